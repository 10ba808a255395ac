import { rmSync } from 'node:fs'
import { expect, test, vi } from 'vitest'
import { write } from '../../../engine/testing/files.ts'
import { recordedEtcd } from '../../../kube/control-plane/testing/recorded.ts'
import { labelledBy } from '../../../kube/manifest/testing/objects.ts'
import { writeEncryptedFile } from '../../testing/backups.ts'
import { FakeLab } from '../../testing/fake-lab.ts'
import { recordBackup } from '../backup/history.ts'
import { status } from './status.ts'

/** The exit status, and each cause as `PART > NEXT`. */
async function causesIn(lab: FakeLab) {
  const exit = await status()
    .perform(lab.run())
    .then(
      () => 0,
      error => error.exit ?? Promise.reject(error),
    )
  const causes = lab.events.flatMap(event => (event.type === 'notice' && event.data?.cause) || [])
  const lines = (causes as { part: string; next: string }[]).map(({ part, next }) => `${part} > ${next}`)
  return [exit, ...lines.map(line => line.replace(/npx (?:zx playbooks\/|andamio )(\w+)(?:\.mjs)?/, '$1'))]
}

const manifests = '/etc/kubernetes/manifests'

function moveAside(lab: FakeLab, host: string, name: string): void {
  lab.kill(host, name, `${manifests}/${name}.yaml`)
  write(lab.path(host, `etc/kubernetes/${name}.yaml`))
}

const notReady = { status: { conditions: [{ type: 'Ready', status: 'Unknown', message: 'Kubelet stopped posting' }] } }
const unschedulable = {
  status: { phase: 'Pending', conditions: [{ type: 'PodScheduled', status: 'False', message: 'Insufficient cpu' }] },
}
const creating = (seconds: number) => ({
  metadata: { creationTimestamp: new Date(Date.now() - seconds * 1000).toISOString() },
  status: {
    conditions: [],
    containerStatuses: [{ restartCount: 0, state: { waiting: { reason: 'ContainerCreating' } } }],
  },
})
function misspelledSelector(labeller: string, manager = 'kubectl-edit', operation = 'Update') {
  const { labels, managedFields } = labelledBy('test.shop', labeller)
  const edit = { manager, operation, fieldsV1: { 'f:spec': { 'f:selector': {} } } }
  return { metadata: { labels, managedFields: [...managedFields, edit] }, spec: { selector: { app: 'wbe' } } }
}

const toPort = (targetPort: number | string) => ({ spec: { ports: [{ port: 80, targetPort, protocol: 'TCP' }] } })

test('a healthy lab has no cause, and no workload is listed for it', async () => {
  const lab = new FakeLab()
  expect(await causesIn(lab)).toEqual([0])
  expect(lab.requests).not.toContain('list Deployment')
})

test('a stopped kubelet is named before its node turns NotReady, and alone afterwards', async () => {
  for (const isNoticed of [false, true]) {
    const lab = new FakeLab()
    write(lab.path('worker1', 'units/kubelet'), 'inactive')
    if (isNoticed) lab.edit('Node', 'worker1', notReady)
    if (isNoticed) lab.edit('Pod', 'web-1', unschedulable)
    expect(await causesIn(lab)).toEqual([70, 'kubelet on worker1 > exec worker1 -- systemctl start kubelet'])
  }
})

test('a worker that kubeadm has reset is named while its node is still Ready', async () => {
  const lab = new FakeLab()
  rmSync(lab.path('worker1', 'etc/kubernetes/pki'), { recursive: true })
  expect(await causesIn(lab)).toEqual([70, 'host worker1 > up'])
})

test('a kubelet that keeps exiting is the cause only while its runtime runs', async () => {
  const [alone, withRuntime] = [new FakeLab(), new FakeLab()]
  for (const lab of [alone, withRuntime]) write(lab.path('worker1', 'units/kubelet'), 'activating')
  write(withRuntime.path('worker1', 'units/containerd'), 'inactive')
  expect(await causesIn(alone)).toEqual([70, 'kubelet on worker1 > exec worker1 -- journalctl -u kubelet -n 30'])
  expect(await causesIn(withRuntime)).toEqual([
    70,
    'containerd on worker1 > exec worker1 -- systemctl start containerd',
  ])
})

test('without a quorum, the stopped members are named at once, and not what has exited because of them', async () => {
  const lab = new FakeLab()
  for (const host of ['cp', 'cp2']) moveAside(lab, host, 'etcd')
  lab.kill('cp3', 'kube-scheduler')
  lab.etcd = recordedEtcd('no-quorum')
  lab.isApiHanging = true
  const moveBack = (host: string) => `etcd on ${host} > exec ${host} -- mv /etc/kubernetes/etcd.yaml ${manifests}`
  expect(await causesIn(lab)).toEqual([69, moveBack('cp'), moveBack('cp2')])
  expect(lab.text).toContain('The API is down: etcd has no quorum.')
})

test('an etcd without data is not to be started by hand', async () => {
  const lab = new FakeLab()
  lab.kill('cp', 'etcd', 'var/lib/etcd/member', `${manifests}/etcd.yaml`)
  write(lab.path('cp', 'etc/kubernetes/etcd.yaml'))
  lab.etcd = recordedEtcd('one-down')
  expect(await causesIn(lab)).toEqual([70, 'etcd on cp > up'])
})

const single = { 'control-plane': ['cp'], workers: ['worker1'], cluster: ['cp', 'worker1'] }

test.each<[string, (lab: FakeLab) => unknown]>([
  ['missing', lab => lab.kill('cp', 'etcd', 'var/lib/etcd/member', `${manifests}/etcd.yaml`)],
  ['empty', lab => write(lab.path('cp', 'var/lib/etcd/member/snap/db'), '/registry/namespaces/kube-system')],
  ['gone with its host', lab => lab.found.set('cp', { is: 'absent' })],
])("if the only member's data is %s, the only advice is a restore or a new start", async (_, lose) => {
  const lab = new FakeLab(single)
  lab.kill('cp', 'kube-apiserver', `${manifests}/kube-apiserver.yaml`)
  lose(lab)
  lab.isApiHanging = lab.found.get('cp')?.is === 'running'
  expect(await causesIn(lab)).toEqual([
    69,
    expect.stringMatching(/^etcd on cp > Restore a backup: .*\n.*--take-over cp --take-over worker1$/),
  ])
})

test('the advice to restore names the newest backup', async () => {
  const lab = new FakeLab(single)
  const file = `${lab.folder}/monday.tar.age`
  vi.stubEnv('XDG_CONFIG_HOME', lab.folder)
  await writeEncryptedFile(file)
  await recordBackup(lab.run(), { file, hasVolumes: true, time: new Date(Date.now() - 2 * 3600_000).toISOString() })
  lab.found.set('cp', { is: 'absent' })
  expect(await causesIn(lab)).toEqual([
    69,
    expect.stringContaining(`(newest: 2 hours ago): restore ${file} --no-volumes\n`),
  ])
})

test('up replaces a control plane that is gone, but not two of three', async () => {
  const [one, two] = [new FakeLab(), new FakeLab()]
  for (const lab of [one, two]) lab.found.set('cp', { is: 'absent' })
  two.found.set('cp2', { is: 'absent' })
  one.etcd = recordedEtcd('one-down')
  two.etcd = recordedEtcd('no-quorum')
  expect(await causesIn(one)).toEqual([69, 'host cp > up'])
  expect(await causesIn(two)).toEqual([
    69,
    ...['cp', 'cp2'].map(host => `etcd on ${host} > Restore a backup: restore FILE --no-volumes`),
  ])
})

test.each([
  ['NOSPACE', 'up'],
  ['CORRUPT', 'Restore a backup: restore FILE --no-volumes'],
])('the alarm %s of a single member makes the lab unhealthy', async (alarm, next) => {
  const lab = new FakeLab(single)
  // As in etcd's "Maintenance" guide.
  lab.alarms = `memberID:13803658152347727308 alarm:${alarm}`
  expect(await causesIn(lab)).toEqual([70, `etcd > ${next}`])
})

test.each([
  ['0 100%', 70, 1],
  ['500000 94%', 0, 1],
  ['50000000 94%', 0, 0],
])('a disk with "%s" in the POSIX format of df', async (columns, exit, count) => {
  const lab = new FakeLab()
  lab.disks.set('worker1', `/dev/root 8000000 7500000 ${columns} /\n`.repeat(2))
  expect(await causesIn(lab)).toEqual([
    exit,
    ...Array(count).fill(expect.stringMatching(/^disk \/ on worker1 > .*du /)),
  ])
})

test('an API server without anonymous access needs another inventory, not the same up', async () => {
  const lab = new FakeLab(single)
  write(lab.path('cp', `${manifests}/kube-apiserver.yaml`), '- --anonymous-auth=false\nhttpGet:')
  expect(await causesIn(lab)).toEqual([
    70,
    'kube-apiserver on cp > Leave anonymous-auth out of apiServerFlags, then: up',
  ])
})

test('a member that runs without its peers is named with its log', async () => {
  const lab = new FakeLab()
  lab.etcd = recordedEtcd('one-down')
  expect(await causesIn(lab)).toEqual([70, expect.stringMatching(/^etcd on cp > exec cp -- 'tail .*etcd\/\*\.log'$/)])
})

test('a component that crashes is named with the error in its log', async () => {
  const lab = new FakeLab()
  lab.kill('cp2', 'kube-scheduler')
  const log = ['  --version  Print version', 'Error: unknown flag: --kubeconfg', ''].map(
    line => `2026Z stderr F ${line}\n`,
  )
  write(lab.path('cp2', 'var/log/pods/kube-system_kube-scheduler-cp2_1f/kube-scheduler/3.log'), log.join(''))
  expect(await causesIn(lab)).toEqual([70, `kube-scheduler on cp2 > exec cp2 -- cat ${manifests}/kube-scheduler.yaml`])
  expect(lab.text).toContain('its log ends with: Error: unknown flag: --kubeconfg\n')
})

test('API servers that run but do not answer are asked themselves', async () => {
  const lab = new FakeLab({ 'control-plane': ['cp'], cluster: ['cp'] })
  const run = lab.run()
  Object.assign(run.hosts, { api: async () => ({ is: 'unknown', why: 'no answer' }) })
  await expect(status().perform(run)).rejects.toMatchObject({ exit: 69 })
  expect(lab.text).toMatch(/CAUSE {2}kube-apiserver on cp is not ready: .*Connection refused/)
})

test.each<[string, (lab: FakeLab) => unknown, ...unknown[]]>([
  ['a host that is off', lab => lab.found.set('worker2', { is: 'stopped' }), 69, 'host worker2 > up'],
  [
    'a node that does not forward',
    lab => write(lab.path('worker1', 'proc/sys/net/ipv4/ip_forward'), '0\n'),
    70,
    'IP forwarding on worker1 > exec worker1 -- sysctl -w net.ipv4.ip_forward=1',
  ],
  ['a node that is silent', lab => lab.edit('Node', 'cp', notReady), 70, 'Node cp > kubectl describe node cp'],
  ['one cordon', lab => lab.edit('Node', 'worker1', { spec: { unschedulable: true } }), 0],
  [
    'no worker that takes pods',
    lab => {
      lab.edit('Node', 'worker1', { spec: { unschedulable: true } })
      lab.edit('Node', 'worker2', { spec: { taints: [{ key: 'repair', effect: 'NoSchedule' }] } })
    },
    70,
    'Node worker1 > kubectl uncordon worker1',
    'Node worker2 > kubectl taint node worker2 repair:NoSchedule-',
  ],
  [
    'taints of the inventory',
    lab => {
      const metadata = { annotations: { 'andamio.dev/node-marks': 'taint gpu:NoSchedule' } }
      for (const name of ['worker1', 'worker2'])
        lab.edit('Node', name, { metadata, spec: { taints: [{ key: 'gpu', effect: 'NoSchedule' }] } })
    },
    0,
  ],
  [
    'a pod without a node',
    lab => lab.edit('Pod', 'web-1', unschedulable),
    70,
    'Deployment default/web > kubectl -n default describe pod web-1',
  ],
  [
    'a wrong selector',
    lab => lab.edit('Service', 'web', { spec: { selector: { app: 'wbe' } } }),
    0,
    'Service default/web > kubectl -n default get pods --show-labels',
  ],
  [
    'a selector of the manifests that was edited by hand',
    lab => {
      lab.edit('Service', 'web', misspelledSelector('andamio'))
    },
    70,
    expect.stringMatching(/^Service default\/web > up\nIf up does not undo the edit: .* get pods --show-labels$/),
  ],
  [
    'a selector of the manifests that a drill has patched',
    lab => lab.edit('Service', 'web', misspelledSelector('andamio', 'andamio')),
    70,
    'Service default/web > kubectl -n default get pods --show-labels',
  ],
  [
    'a wrong selector that the manifests declare',
    lab => lab.edit('Service', 'web', misspelledSelector('andamio', 'andamio', 'Apply')),
    0,
    'Service default/web > kubectl -n default get pods --show-labels',
  ],
  [
    'a wrong selector of a Service that has inherited our label',
    lab => lab.edit('Service', 'web', misspelledSelector('kubectl-expose')),
    0,
    'Service default/web > kubectl -n default get pods --show-labels',
  ],
  [
    'a wrong selector of the DNS',
    lab => lab.edit('Service', 'kube-dns', { spec: { selector: { tier: 'dns' } } }),
    70,
    'Service kube-system/kube-dns > kubectl -n kube-system get pods --show-labels',
  ],
  ['a pod that is starting', lab => lab.edit('Pod', 'web-1', creating(5)), 70],
  [
    'a pod that is stuck',
    lab => lab.edit('Pod', 'web-1', creating(90)),
    70,
    'Deployment default/web > kubectl -n default describe pod web-1',
  ],
  [
    'a pod without a node, after an edit of its Deployment',
    lab => {
      const fieldsV1 = { 'f:spec': { 'f:template': { 'f:spec': { 'f:nodeSelector': {} } } } }
      const { managedFields } = labelledBy('test.web', 'andamio')
      lab.edit('Deployment', 'web', {
        metadata: { managedFields: [...managedFields, { manager: 'kubectl-patch', fieldsV1 }] },
      })
      lab.edit('Pod', 'web-1', unschedulable)
    },
    70,
    expect.stringMatching(/describe pod web-1\nIf your last edit .* rollout undo deployment\/web && .*up/),
  ],
  [
    'a pod that has only just got a node',
    lab =>
      lab.edit('Pod', 'web-1', {
        ...creating(90),
        status: { ...creating(90).status, startTime: new Date().toISOString() },
      }),
    70,
  ],
  [
    'a failed pod that was started by hand',
    lab => lab.edit('Pod', 'web-1', { metadata: { ownerReferences: null }, status: { phase: 'Failed' } }),
    0,
    'Pod default/web-1 > kubectl -n default describe pod web-1',
  ],
  [
    'a stuck pod of a copy of our Deployment',
    lab => {
      lab.edit('Deployment', 'web', { metadata: labelledBy('test.web', 'kubectl-create') })
      lab.edit('Pod', 'web-1', creating(90))
    },
    0,
    'Deployment default/web > kubectl -n default describe pod web-1',
  ],
  [
    'an evicted pod, which its controller replaces',
    lab => lab.edit('Pod', 'web-1', { status: { phase: 'Failed', reason: 'Evicted' } }),
    0,
    'Deployment default/web > kubectl -n default describe pod web-1',
  ],
  [
    "a pod without a node, of a Deployment like the probe's",
    lab => {
      lab.edit('Deployment', 'web', { metadata: { annotations: { 'andamio.dev/wait': 'open-nodes' } } })
      lab.edit('Pod', 'web-1', unschedulable)
    },
    0,
    'Deployment default/web > kubectl -n default describe pod web-1',
  ],
  [
    'a stuck pod of CoreDNS, behind a ReplicaSet',
    lab => {
      const set = { apiVersion: 'apps/v1', kind: 'ReplicaSet', name: 'coredns-5d9f' }
      const ownerReferences = [{ ...set, kind: 'Deployment', name: 'coredns', controller: true }]
      lab.objects.set('apps/ReplicaSet/kube-system/coredns-5d9f', {
        ...set,
        metadata: { namespace: 'kube-system', name: set.name, ownerReferences },
      })
      const metadata = { labels: { 'pod-template-hash': '5d9f' }, ownerReferences: [{ ...set, controller: true }] }
      lab.edit('Pod', 'kube-dns-1', { ...unschedulable, metadata })
    },
    70,
    'Deployment kube-system/coredns > kubectl -n kube-system describe pod kube-dns-1',
  ],
  [
    'a Node that was deleted',
    lab => {
      lab.objects.delete('/Node//worker1')
      lab.edit('Pod', 'web-1', unschedulable)
    },
    70,
    'Node worker1 > up',
  ],
  ['a workload without pods', lab => lab.objects.delete('/Pod/default/web-1'), 0],
  ...[81, 'htpp'].map((port): [string, (lab: FakeLab) => unknown, ...unknown[]] => [
    `the targetPort ${port}`,
    lab => lab.edit('Service', 'web', toPort(port)),
    0,
    'Service default/web > kubectl -n default edit service web',
  ]),
  [
    'a declared port on which nothing listens',
    lab => lab.openPorts.pop(),
    0,
    'Service default/web > kubectl -n default logs web-1',
  ],
  [
    'an open port that is not declared',
    lab => {
      lab.edit('Service', 'web', toPort(81))
      lab.openPorts.push(81)
    },
    0,
  ],
])('%s', async (_, change, ...expected) => {
  const lab = new FakeLab()
  change(lab)
  expect(await causesIn(lab)).toEqual(expected)
})
