/**
 * Faults of a lab after it was built, which are named and fixed: names that do not resolve, Services without a way to
 * their pods, a firewall between pods and the API. Needs root; `npm run e2e -- trouble`, about 6 minutes.
 */

import assert from 'node:assert'
import { join } from 'node:path'
import { expect } from 'vitest'
import { readRecord } from '../../engine/state/subnet.ts'
import { useNewLab } from '../support/lab-fixture.ts'
import { say } from '../support/log.ts'
import { changedIds, type PlaybookResult } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

const lab = useNewLab({ name: 'trouble' })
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
    assert(found !== undefined, `${what} has ${each}`)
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

step('a lab is built, and healthy', async () => {
  expect((await lab.up()).exit, 'exit status of up').toBe(0)
  await lab.succeed('status')
})

step('CoreDNS is scaled to 0, kube-proxy is deleted, and a firewall drops unknown packets', async () => {
  await lab.on(
    'cp',
    'command -v nft || { apt-get -q update; DEBIAN_FRONTEND=noninteractive apt-get -qy install nftables; }',
  )
  const network = readRecord(join(lab.stateFolder, 'network.json'))?.subnet
  assert(network !== undefined, 'the lab has a network')
  await lab.on('cp', `${kubectl} -n kube-system scale deployment coredns --replicas 0`)
  await lab.on('cp', `${kubectl} -n kube-system delete daemonset kube-proxy`)
  await lab.on('cp', careless(network))
})

const firewall = [/The firewall of cp drops what pods need/, /^nft insert rule inet careless input .* 6443 accept$/]

step('status and drift name each fault', async () => {
  const status = await lab.run('status')
  names('status', status, [/CoreDNS is scaled to 0 replicas/, /kube-proxy lacks DaemonSet/, ...firewall])
  expect(status.exit, 'exit status of status').toBe(70)
  const drift = await lab.run('drift')
  names('drift', drift, [/"id":"CoreDNS".*replicas/, /"id":"kube-proxy".*DaemonSet/, ...firewall])
  expect(drift.exit, 'exit status of drift').toBe(70)
})

step('up fixes its own objects, and says what to allow', async () => {
  const up = await lab.up()
  names('up', up, firewall)
  expect(up.exit, 'exit status of up').toBe(70)
  const changed = changedIds(up)
  for (const addon of ['CoreDNS', 'kube-proxy'])
    assert(changed.includes(`cluster kubeadm-addon ${addon}`), `${addon} is among ${changed.join(', ')}`)
})

step('the suggested commands open the firewall: then up changes nothing, and the lab is healthy', async () => {
  const { events } = await lab.run('drift')
  const next = events.flatMap(event => (event.type === 'resource.end' && event.failure?.next) || [])
  const commands = next
    .join('\n')
    .split('\n')
    .filter(line => line.startsWith('nft '))
  for (const command of commands) say(`opened by: ${command}`)
  await lab.on('cp', commands.join('\n'))
  await lab.on('cp', `${kubectl} wait --for=condition=Ready pod --all --all-namespaces --timeout=180s`)
  const up = await lab.up()
  expect(changedIds(up), 'changes').toEqual([])
  expect(up.exit, 'exit status of up').toBe(0)
  await lab.succeed('status')
})
