import assert from 'node:assert'
import { readdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, expect } from 'vitest'
import { cacheFolder } from '../../engine/play/folders.ts'
import { addressIn, readRecord, switchNumber } from '../../engine/provider/lab/subnet.ts'
import type { Json } from '../../engine/report/events.ts'
import { buildMirror } from '../../mirror/build-mirror.ts'
import { convergePlan } from '../support/converge-plan.ts'
import { smallHosts } from '../support/lab.ts'
import { useNewLab } from '../support/lab-fixture.ts'
import { figure } from '../support/log.ts'
import { changedIds, type PlaybookResult } from '../support/run-playbook.ts'
import { scratchLab } from '../support/scratch-lab.ts'
import {
  newestKubernetes,
  type SecondUpstream,
  startSecondUpstream,
} from '../support/second-upstream/second-upstream.ts'
import { step } from '../support/step.ts'

/**
 * Tests `source: upstream` with the roles that also serve the mirror. A second upstream with its own keys and authority
 * runs in the lab's namespace under upstream's names. As for a private copy, the hosts use another DNS and trust
 * another authority, and the inventory pins the other keys. Needs root; about 6 minutes.
 * npm run e2e -- upstream
 */
const { cp, worker1 } = smallHosts
const hosts = { cp, worker1 }
/** Only the cluster: packages of storage and the lab's registry are the same with either source. */
const inventory = {
  ...{ hosts, source: 'upstream' },
  groups: { cluster: { children: ['control-plane', 'workers'] }, storage: {}, registry: {} },
}
const vars = {
  ...{ manifests: { folders: [] }, images: { names: [] } },
  'control-plane': { ignorePreflightErrors: ['NumCPU'] },
}
const lab = useNewLab({ name: 'upstream', inventory: { ...inventory, vars } })
const { name } = lab
let second: SecondUpstream

step('blank hosts, with a second upstream in their network', async () => {
  const options = { cacheFolder: cacheFolder(), emit: () => undefined, signal: new AbortController().signal }
  await buildMirror(options)
  const { provider } = await scratchLab({ name, stateFolder: lab.stateFolder, hosts })
  await convergePlan(provider.create(), 'shared-first')
  const subnet = readRecord(join(lab.stateFolder, 'network.json'))?.subnet
  assert(subnet !== undefined, 'the lab has a network')
  const addresses = [addressIn(subnet, switchNumber), addressIn(subnet, switchNumber + 1)] as const
  second = await startSecondUpstream({
    ...{ lab: name, folder: join(lab.folder, 'second'), addresses },
    cacheFolder: cacheFolder(),
  })
})

step('the hosts use its DNS and trust its authority', async () => {
  for (const host of Object.keys(hosts)) {
    await lab.on(
      host,
      `printf '%s' '${second.ca}' >/usr/local/share/ca-certificates/second.crt
update-ca-certificates >/dev/null 2>&1
echo 'nameserver ${second.address}' >/etc/resolv.conf
curl -sf -o /dev/null https://registry.k8s.io/v2/`,
    )
  }
  await lab.rewrite({ ...inventory, vars: { ...vars, upstream: second.variables } })
})

let predicted: readonly string[] = []
step('check names the newest patches of the tested minors', async () => {
  const authority = join(lab.folder, 'second.crt')
  await writeFile(authority, second.ca)
  // Applies to every later playbook.
  process.env.NODE_EXTRA_CA_CERTS = authority
  const check = await lab.up('--check')
  expect(check.exit, 'exit status of up --check').toBe(2)
  expect(packagesOf(check, 'cp').get('containerd.io'), 'version of containerd.io').toBe('2.3.6')
  expect(packagesOf(check, 'worker1').get('kubelet'), 'version of the kubelet').toEqual(newestKubernetes)
  predicted = changedIds(check)
})

step('up installs everything from there as predicted, and the nodes are ready', async () => {
  const up = await lab.up()
  expect(up.exit, 'exit status of up').toBe(0)
  expect(changedIds(up), 'actual and predicted changes').toEqual(predicted)
  const script = `dpkg-query -W -f='\${Package} \${Version}\n' containerd.io kubelet kubernetes-cni`
  for (const host of Object.keys(hosts))
    expect((await lab.on(host, script)).trim().split('\n'), `packages on ${host}`).toEqual([
      'containerd.io 2.3.6-1~debian.12~bookworm',
      `kubelet ${newestKubernetes}-1.1`,
      'kubernetes-cni 1.9.1-1.1',
    ])
  figure('up from a second upstream', up.seconds / 60, { atMost: 15 }, 'min')
  const kubectl = 'kubectl --kubeconfig /etc/kubernetes/admin.conf'
  const ready = await lab.on('cp', `${kubectl} wait --for=condition=Ready node --all --timeout=60s | wc -l`)
  expect(ready.trim(), 'ready nodes').toBe('2')
  const requested = await second.requests()
  for (const wanted of [/^pkgs\.k8s\.io .*kubelet_.*\.deb$/, /^download\.docker\.com .*containerd\.io_.*\.deb$/])
    assert(
      requested.some(line => wanted.test(line)),
      `${wanted} was fetched from it`,
    )
  for (const image of [`kube-apiserver/manifests/v${newestKubernetes}`, 'flannel-io/flannel/manifests/'])
    assert(
      requested.some(line => line.includes(`/v2/${image}`)),
      `image ${image} was pulled from it`,
    )
  expect((await readdir(lab.stateFolder)).includes('mirror'), 'the mirror was served').toBe(false)
  const further = await lab.up()
  figure('changes of another up', changedIds(further).length, { atMost: 0 }, 'changes')
})

/** Returns the packages that a run installs, or would install, on a host. */
function packagesOf({ events }: PlaybookResult, host: string): ReadonlyMap<string, Json> {
  const changes = events.flatMap(event =>
    event.type === 'resource.end' && event.host === host && event.kind === 'apt-packages' ? event.changes : [],
  )
  return new Map(changes.map(({ attribute, after }) => [attribute, after]))
}

afterAll(() => second?.end())
