/**
 * Faults of a lab after it was built, which are named and fixed: names that do not resolve, Services without a way to
 * their pods, a firewall between pods and the API. Needs root; `npm run e2e -- trouble`, about 6 minutes.
 */
import { join } from 'node:path'
import { readRecord } from '../../engine/provider/lab/subnet.ts'
import { nameOfThisRun } from '../support/lab-name.ts'
import { equal, holds, proof, prove, say } from '../support/proof.ts'
import { changedIds, type PlaybookResult } from '../support/run-playbook.ts'
import { SmallLab } from '../support/small-lab.ts'

const lab = await SmallLab.make({ name: nameOfThisRun('trouble') })
const kubectl = 'kubectl --kubeconfig /etc/kubernetes/admin.conf'

/** Returns all output for people as one text. */
const textOf = ({ events }: PlaybookResult): string =>
  events
    .flatMap(event => {
      if (event.type === 'notice') return [event.text]
      const failure = 'failure' in event ? event.failure : undefined
      const changes = event.type === 'resource.end' && event.changes.length > 0 ? [JSON.stringify(event)] : []
      return [...changes, ...(failure ? [failure.message, failure.cause, failure.next] : [])]
    })
    .join('\n')

function names(what: string, result: PlaybookResult, wanted: readonly RegExp[]): void {
  const text = textOf(result)
  for (const each of wanted) {
    const found = text.split('\n').find(line => each.test(line))
    holds(found !== undefined, `${what} has ${each}`)
    say(`${what}: ${found}`)
  }
}

/** Firewall rules of a user who has thought of ssh and the network's hosts, but not of pods. */
const careless = (network: string) => `nft -f - <<'rules'
table inet careless {
  chain input {
    type filter hook input priority filter; policy drop;
    ct state established,related accept
    iif lo accept
    tcp dport 22 accept
    ip saddr ${network} accept
  }
}
rules`

async function steps(): Promise<void> {
  await prove('a lab is built, and healthy', async () => {
    equal((await lab.up()).exit, 0, 'exit status of up')
    equal((await lab.start('status').done).exit, 0, 'exit status of status')
  })

  await prove('CoreDNS is scaled to 0, kube-proxy is deleted, and a firewall drops unknown packets', async () => {
    await lab.on(
      'cp',
      'command -v nft || { apt-get -q update; DEBIAN_FRONTEND=noninteractive apt-get -qy install nftables; }',
    )
    const network = readRecord(join(lab.stateFolder, 'network.json'))?.subnet
    holds(network !== undefined, 'the lab has a network')
    await lab.on('cp', `${kubectl} -n kube-system scale deployment coredns --replicas 0`)
    await lab.on('cp', `${kubectl} -n kube-system delete daemonset kube-proxy`)
    await lab.on('cp', careless(network))
  })

  const firewall = [/The firewall of cp drops what pods need/, /^nft insert rule inet careless input .* 6443 accept$/]

  await prove('status and drift name each fault', async () => {
    const status = await lab.start('status').done
    names('status', status, [/CoreDNS is scaled to 0 replicas/, /kube-proxy lacks DaemonSet/, ...firewall])
    equal(status.exit, 70, 'exit status of status')
    const drift = await lab.start('drift').done
    names('drift', drift, [/"id":"CoreDNS".*replicas/, /"id":"kube-proxy".*DaemonSet/, ...firewall])
    equal(drift.exit, 70, 'exit status of drift')
  })

  await prove('up fixes its own objects, and says what to allow', async () => {
    const up = await lab.up()
    names('up', up, firewall)
    equal(up.exit, 70, 'exit status of up')
    const changed = changedIds(up)
    for (const addon of ['CoreDNS', 'kube-proxy'])
      holds(changed.includes(`cluster kubeadm-addon ${addon}`), `${addon} is among ${changed.join(', ')}`)
  })

  await prove('the suggested commands open the firewall: then up changes nothing, and the lab is healthy', async () => {
    const { events } = await lab.start('drift').done
    const next = events.flatMap(event => (event.type === 'resource.end' && event.failure?.next) || [])
    const commands = next
      .join('\n')
      .split('\n')
      .filter(line => line.startsWith('nft '))
    for (const command of commands) say(`opened by: ${command}`)
    await lab.on('cp', commands.join('\n'))
    await lab.on('cp', `${kubectl} wait --for=condition=Ready pod --all --all-namespaces --timeout=180s`)
    const up = await lab.up()
    equal(changedIds(up), [], 'changes')
    equal(up.exit, 0, 'exit status of up')
    equal((await lab.start('status').done).exit, 0, 'exit status of status')
  })
}

await proof('faults in a lab are named and fixed', steps, () => lab.end())
