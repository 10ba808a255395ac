import { readdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { cacheFolder } from '../../engine/play/folders.ts'
import { addressIn, readRecord, switchNumber } from '../../engine/provider/lab/subnet.ts'
import type { Json } from '../../engine/report/events.ts'
import { buildMirror } from '../../mirror/build-mirror.ts'
import { convergePlan } from '../support/converge-plan.ts'
import { equal, figure, holds, proof, prove } from '../support/proof.ts'
import { changedIds, type PlaybookResult } from '../support/run-playbook.ts'
import { scratchLab } from '../support/scratch-lab.ts'
import {
  newestKubernetes,
  type SecondUpstream,
  startSecondUpstream,
} from '../support/second-upstream/second-upstream.ts'
import { SmallLab, smallHosts } from '../support/small-lab.ts'

/**
 * Tests `source: upstream` with the roles that also serve the mirror. A second upstream with its own keys and authority
 * runs in the lab's namespace under upstream's names. As for a private copy, the hosts use another DNS and trust
 * another authority, and the inventory pins the other keys. Needs root; about 6 minutes.
 * npm run e2e -- upstream
 */
const { cp, worker1 } = smallHosts
const hosts = { cp, worker1 }
const name = 'e2e-upstream'
/** Only the cluster: packages of storage and the lab's registry are the same with either source. */
const inventory = {
  ...{ hosts, source: 'upstream' },
  groups: { cluster: { children: ['control-plane', 'workers'] }, storage: {}, registry: {} },
}
const vars = {
  ...{ manifests: { folders: [] }, images: { names: [] } },
  'control-plane': { ignorePreflightErrors: ['NumCPU'] },
}
const lab = await SmallLab.make({ name, inventory: { ...inventory, vars } })
let second: SecondUpstream | undefined

async function steps(): Promise<void> {
  await prove('blank hosts, with a second upstream in their network', async () => {
    const options = { cacheFolder: cacheFolder(), emit: () => undefined, signal: new AbortController().signal }
    await buildMirror(options)
    const { provider } = await scratchLab({ name, stateFolder: lab.stateFolder, hosts })
    await convergePlan(provider.create(), 'shared-first')
    const subnet = readRecord(join(lab.stateFolder, 'network.json'))?.subnet
    holds(subnet !== undefined, 'the lab has a network')
    const addresses = [addressIn(subnet, switchNumber), addressIn(subnet, switchNumber + 1)] as const
    second = await startSecondUpstream({
      ...{ lab: name, folder: join(lab.folder, 'second'), addresses },
      cacheFolder: cacheFolder(),
    })
  })
  holds(second !== undefined, 'the second upstream runs')
  const { address, ca, variables, requests } = second

  await prove('the hosts use its DNS and trust its authority', async () => {
    for (const host of Object.keys(hosts)) {
      await lab.on(
        host,
        `printf '%s' '${ca}' >/usr/local/share/ca-certificates/second.crt
update-ca-certificates >/dev/null 2>&1
echo 'nameserver ${address}' >/etc/resolv.conf
curl -sf -o /dev/null https://registry.k8s.io/v2/`,
      )
    }
    await lab.rewrite({ ...inventory, vars: { ...vars, upstream: variables } })
  })

  let predicted: readonly string[] = []
  await prove('check names the newest patches of the tested minors', async () => {
    const authority = join(lab.folder, 'second.crt')
    await writeFile(authority, ca)
    // Applies to every later playbook.
    process.env.NODE_EXTRA_CA_CERTS = authority
    const check = await lab.up('--check')
    equal(check.exit, 2, 'exit status of up --check')
    equal(packagesOf(check, 'cp').get('containerd.io'), '2.3.6', 'version of containerd.io')
    equal(packagesOf(check, 'worker1').get('kubelet'), newestKubernetes, 'version of the kubelet')
    predicted = changedIds(check)
  })

  await prove('up installs everything from there as predicted, and the nodes are ready', async () => {
    const up = await lab.up()
    equal(up.exit, 0, 'exit status of up')
    equal(changedIds(up), predicted, 'actual and predicted changes')
    const script = `dpkg-query -W -f='\${Package} \${Version}\n' containerd.io kubelet kubernetes-cni`
    for (const host of Object.keys(hosts))
      equal(
        (await lab.on(host, script)).trim().split('\n'),
        ['containerd.io 2.3.6-1~debian.12~bookworm', `kubelet ${newestKubernetes}-1.1`, 'kubernetes-cni 1.9.1-1.1'],
        `packages on ${host}`,
      )
    figure('up from a second upstream', up.seconds / 60, { atMost: 15 }, 'min')
    const kubectl = 'kubectl --kubeconfig /etc/kubernetes/admin.conf'
    const ready = await lab.on('cp', `${kubectl} wait --for=condition=Ready node --all --timeout=60s | wc -l`)
    equal(ready.trim(), '2', 'ready nodes')
    const requested = await requests()
    for (const wanted of [/^pkgs\.k8s\.io .*kubelet_.*\.deb$/, /^download\.docker\.com .*containerd\.io_.*\.deb$/])
      holds(
        requested.some(line => wanted.test(line)),
        `${wanted} was fetched from it`,
      )
    for (const image of [`kube-apiserver/manifests/v${newestKubernetes}`, 'flannel-io/flannel/manifests/'])
      holds(
        requested.some(line => line.includes(`/v2/${image}`)),
        `image ${image} was pulled from it`,
      )
    equal((await readdir(lab.stateFolder)).includes('mirror'), false, 'the mirror was served')
    const further = await lab.up()
    figure('changes of another up', changedIds(further).length, { atMost: 0 }, 'changes')
  })
}

/** Returns the packages that a run installs, or would install, on a host. */
function packagesOf({ events }: PlaybookResult, host: string): ReadonlyMap<string, Json> {
  const changes = events.flatMap(event =>
    event.type === 'resource.end' && event.host === host && event.kind === 'apt-packages' ? event.changes : [],
  )
  return new Map(changes.map(({ attribute, after }) => [attribute, after]))
}

await proof('the same roles for mirror and upstream', steps, async () => {
  await second?.end()
  await lab.end()
})
