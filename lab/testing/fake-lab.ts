// A lab for tests of `status` and of drills. Its hosts are folders in which the real script of `status` runs.

import { execFile } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { LossGate } from '../../engine/play/consent/loss-gate.ts'
import { inventoryView } from '../../engine/play/roles/role.ts'
import { SharedValues } from '../../engine/play/run/host-values.ts'
import { ReadAhead } from '../../engine/play/run/read-ahead.ts'
import type { Run } from '../../engine/play/run/run.ts'
import { labOf } from '../../engine/play/testing/lab.ts'
import { partialRun } from '../../engine/play/testing/partial-run.ts'
import type { Found } from '../../engine/provider/provider.ts'
import type { Event, Unstamped } from '../../engine/report/events.ts'
import { absent, present, unknown } from '../../engine/resource/resource.ts'
import { write, writeProgram } from '../../engine/testing/files.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { type AnyObject, keyOf, type ObjectRef, refOf } from '../../kube/api/objects.ts'
import { restartAnnotation } from '../../kube/control-plane/restart.ts'
import { recordedEtcd } from '../../kube/control-plane/testing/recorded.ts'
import { addons } from '../../kube/kubeadm/addons.ts'
import { components } from '../../kube/kubeadm/config.ts'
import { withField } from '../../kube/manifest/normalize.ts'
import { isMapping } from '../../kube/manifest/read/parsed.ts'
import { labelledBy } from '../../kube/manifest/testing/objects.ts'
import { type AnySystem, systemsFact } from '../../kube/systems/system.ts'

const ready = [{ type: 'Ready', status: 'True' }]

const node = (name: string) => ({
  apiVersion: 'v1',
  kind: 'Node',
  metadata: { name },
  spec: {},
  status: { conditions: ready },
})

function application(namespace: string, name: string, labels: Record<string, string>, nodeName: string) {
  const containers = [
    { name, ports: [{ name: 'http', containerPort: 8080 }], resources: { requests: { cpu: '100m' } } },
  ]
  const ports = [{ port: 80, targetPort: 8080, protocol: 'TCP' }]
  const owner = namespace === 'default' ? labelledBy('test.web') : {}
  const deployment = name.replace('kube-dns', 'coredns')
  // The Deployment owns the pod directly, without a ReplicaSet.
  const ownerReferences = [{ apiVersion: 'apps/v1', kind: 'Deployment', name: deployment, controller: true }]
  return [
    {
      apiVersion: 'v1',
      kind: 'Service',
      metadata: { namespace, name, ...owner },
      spec: { selector: labels, ports },
    },
    {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { namespace, name: `${name}-1`, uid: `uid-${name}`, labels, ownerReferences },
      spec: { nodeName, containers },
      status: { phase: 'Running', podIP: '10.244.1.2', conditions: ready },
    },
    {
      apiVersion: 'apps/v1',
      kind: 'Deployment',
      metadata: { namespace, name: deployment, ...owner },
      spec: { replicas: 1, template: { metadata: { labels }, spec: { containers } } },
      status: { observedGeneration: 1, replicas: 1, updatedReplicas: 1, readyReplicas: 1, availableReplicas: 1 },
    },
  ]
}

/** Applies a JSON merge patch (RFC 7386). */
const merge = (target: unknown, patch: unknown): unknown =>
  isMapping(patch)
    ? Object.entries(patch).reduce(
        (sum, [key, value]) =>
          withField(sum, [key], value === null ? undefined : (merge(Reflect.get(sum, key), value) as never)),
        isMapping(target) ? target : {},
      )
    : patch

export const haGroups = {
  'control-plane': ['cp', 'cp2', 'cp3'],
  workers: ['worker1', 'worker2'],
  cluster: ['cp', 'cp2', 'cp3', 'worker1', 'worker2'],
}

export class FakeLab {
  readonly folder: string = writeFolder()
  readonly events: Unstamped<Event>[] = []
  readonly objects = new Map<string, AnyObject>()
  readonly found: Map<string, Pick<Found, 'is'>>
  /** The requests to the API, as `list Pod`. */
  readonly requests: string[] = []
  readonly interrupt = new AbortController()
  etcd = recordedEtcd('healthy')
  /** Output of `etcdctl alarm list`. */
  alarms = ''
  /** Output of `df`, by host. */
  readonly disks = new Map<string, string>()
  /** A hanging API never answers. */
  isApiHanging = false
  systems: readonly AnySystem[] = []
  openPorts = [8080]
  readonly #groups: Readonly<Record<string, readonly string[]>>

  constructor(groups: Readonly<Record<string, readonly string[]>> = haGroups) {
    this.#groups = groups
    const { cluster = [], workers = [], 'control-plane': controlPlanes = [], etcd = controlPlanes } = groups
    this.found = new Map(Object.values(groups).flatMap(hosts => hosts.map(host => [host, { is: 'running' }])))
    for (const host of this.found.keys()) {
      const own = components.filter(name => (name === 'etcd' ? etcd : controlPlanes).includes(host))
      const files = own.flatMap(name => [`etc/kubernetes/manifests/${name}.yaml`, `running/${name}`])
      if (own.includes('etcd')) files.push('var/lib/etcd/member/wal', 'etc/kubernetes/pki/etcd/ca.crt')
      if (cluster.includes(host)) files.push('etc/kubernetes/pki/ca.crt')
      for (const file of files) write(this.path(host, file))
      write(this.path(host, 'proc/sys/net/ipv4/ip_forward'), '1\n')
    }
    writeProgram(this.folder, 'bin/pidof', '[ -e "$ROOT/running/$2" ]')
    writeProgram(this.folder, 'bin/systemctl', 'cat "$ROOT/units/$2" 2>/dev/null || echo active')
    const objects = [
      ...Object.values(addons).flatMap(({ objects }) =>
        objects.map(({ name, namespace, ...kind }) => ({ ...kind, metadata: { name, namespace }, status: {} })),
      ),
      ...cluster.map(node),
      ...application('kube-system', 'kube-dns', { 'k8s-app': 'kube-dns' }, 'cp'),
      ...application('default', 'web', { app: 'web' }, workers[0] ?? 'cp'),
    ] as unknown as AnyObject[]
    for (const object of objects) this.objects.set(keyOf(refOf(object)), object)
  }

  path = (host: string, file: string): string => join(this.folder, host, file)

  /** Ends a component's process, and removes these files too. */
  kill(host: string, name: string, ...files: readonly string[]): void {
    for (const file of [`running/${name}`, ...files]) rmSync(this.path(host, file), { recursive: true })
  }

  edit(kind: string, name: string, patch: unknown): void {
    for (const [key, object] of this.objects)
      if (object.kind === kind && object.metadata.name === name)
        this.objects.set(key, merge(object, patch) as AnyObject)
  }

  /** Everything that was printed. */
  get text(): string {
    return this.events.flatMap(event => (event.type === 'notice' ? [event.text] : [])).join('\n')
  }

  async #readOn(host: string, script: string) {
    if (this.found.get(host)?.is !== 'running') return unknown(`${host} is stopped`)
    if (script.includes('member list')) return present(this.etcd)
    if (script.includes('alarm list')) return present(this.alarms)
    if (script.includes('/cgroup')) return present(this.#listSockets())
    if (script.startsWith('df ')) return present(this.disks.get(host) ?? '')
    if (!['/var/lib/etcd/member', restartAnnotation].some(text => script.includes(text))) return absent
    const ROOT = this.path(host, '')
    const inRoot = script.replace(/(?<=[ '])\/(etc|var|proc)\//g, `${ROOT}$&`)
    const env = { ROOT, PATH: `${this.folder}/bin:${process.env.PATH}` }
    return present((await promisify(execFile)('sh', ['-c', inRoot], { env })).stdout.replaceAll(ROOT, ''))
  }

  /** In the format of /proc/net/tcp: proc_net_tcp(5) and the kernel's Documentation/networking/proc_net_tcp.rst. */
  #listSockets(): string {
    const hex = (port: number): string => port.toString(16).toUpperCase().padStart(4, '0')
    return [
      '7/cgroup:poduid-web',
      ...this.openPorts.map(port => `7/net/tcp:   0: 00000000:${hex(port)} 00000000:0000 0A `),
    ].join('\n')
  }

  #answer<T>(request: string, answer: () => T): Promise<T> {
    this.requests.push(request)
    return this.isApiHanging ? new Promise(() => undefined) : Promise.resolve(answer())
  }

  run(options: Partial<Run['options']> = {}): Run {
    const get = (ref: ObjectRef) => this.#answer(`get ${ref.kind}`, () => this.objects.get(keyOf(ref)))
    const reader = {
      list: ({ kind }: ObjectRef) =>
        this.#answer(`list ${kind}`, () => [...this.objects.values()].filter(object => object.kind === kind)),
      get,
      find: get,
    }
    const patch = (ref: ObjectRef, change: unknown) =>
      this.#answer(`patch ${ref.kind}`, () => this.edit(ref.kind, ref.name, change))
    const forward = () => Promise.reject(new Error('(SSH) Channel open failure: Connection refused'))
    const reminders: string[] = []
    const changed = new Set<string>()
    const run = partialRun({
      lab: labOf([...this.found.keys()], this.#groups),
      hosts: {
        found: this.found,
        session: async () => ({ facts: Promise.resolve({}), connection: { forward } }),
        api: async () => present({ reader, writerFor: () => ({ ...reader, patch }) }),
        apiWriter: async () => undefined,
      },
      stateFolder: join(this.folder, 'state'),
      options: { yes: true, check: false, ...options },
      provider: {},
      playbook: { steps: [] },
      signal: this.interrupt.signal,
      results: { failures: new Map(), count: () => undefined, changedOn: () => changed },
      ending: { earlyExitReminders: [], reminders, remind: (text: string) => reminders.push(text) },
      ahead: new ReadAhead(),
      values: new SharedValues(({ host, script }) => this.#readOn(host, script)),
      emit: event => this.events.push(event),
      view: (host: string) =>
        inventoryView(labOf([...this.found.keys()], this.#groups), host, { [systemsFact]: this.systems }),
      reach: () => ({ readOn: this.#readOn.bind(this), waiting: () => undefined }),
    })
    const gate = new LossGate(run, () => undefined)
    return Object.assign(run, { gate })
  }
}
