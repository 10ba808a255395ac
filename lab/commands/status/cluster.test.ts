import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { recordUnfinishedRun } from '../../../engine/play/ending/unfinished-run.ts'
import { partialRun } from '../../../engine/play/testing/partial-run.ts'
import type { Found } from '../../../engine/provider/provider.ts'
import type { Event, Unstamped } from '../../../engine/report/events.ts'
import { Late } from '../../../engine/resource/late.ts'
import { absent, present } from '../../../engine/resource/resource.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import type { Node, Pod } from '../../../kube/api/objects.ts'
import { status } from './status.ts'

const condition = (ready: boolean) => [{ type: 'Ready', status: ready ? ('True' as const) : ('False' as const) }]

const node = (name: string, ready = true): Node => ({
  apiVersion: 'v1',
  kind: 'Node',
  metadata: { name },
  spec: {},
  status: { conditions: condition(ready) },
})

function pod(name: string, containers: Pod['status']['containerStatuses'] = [], ready = false): Pod {
  const metadata = { namespace: 'kube-system', name, labels: { tier: 'control-plane' } }
  const status = { phase: 'Running' as const, conditions: condition(ready), containerStatuses: containers }
  return { apiVersion: 'v1', kind: 'Pod', metadata, spec: { nodeName: 'cp', containers: [] }, status }
}

const looping = pod('kube-controller-manager-cp', [
  {
    name: 'manager',
    image: '',
    imageID: '',
    ready: false,
    restartCount: 4,
    state: { waiting: { reason: 'CrashLoopBackOff' } },
  },
])
const well = pod('etcd-cp', [{ name: 'etcd', image: '', imageID: '', ready: true, restartCount: 1 }], true)

/** Runs `status` for a lab of two hosts with these nodes and pods; returns its error and its notices. */
async function statusOf(
  nodes: readonly Node[],
  pods: readonly Pod[],
  hosts: Readonly<Record<string, Found['is']>> = { cp: 'running', worker1: 'running' },
  { replicas = 2, rules = '', stateFolder = '/nonexistent' } = {},
) {
  const events: Unstamped<Event>[] = []
  const names = Object.keys(hosts)
  const run = partialRun({
    lab: {
      name: 'seen',
      hosts: names.map(name => ({ name, groups: ['all', 'cluster'] })),
      groups: new Map([['cluster', names]]),
    },
    hosts: {
      found: new Map(Object.entries(hosts).map(([name, is]) => [name, { is, address: '192.0.2.1' }])),
      session: async () => ({ facts: Promise.resolve({}) }),
      api: async () =>
        hosts.cp === 'absent'
          ? absent
          : present({
              reader: {
                list: async ({ kind }: { kind: string }) =>
                  ({
                    Node: nodes,
                    Pod: pods,
                    Service: [],
                    PersistentVolumeClaim: [],
                    NetworkPolicy: [],
                    Ingress: [],
                    HorizontalPodAutoscaler: [],
                  })[kind],
                get: async (ref: object) => ({ ...ref, metadata: {}, spec: { replicas }, status: {} }),
              },
            }),
    },
    stateFolder,
    options: {},
    gate: { newestBackup: async () => undefined },
    results: { failures: new Map() },
    signal: new AbortController().signal,
    reach: () => ({ readOn: async (host: string) => (host === 'cp' ? present(rules) : absent) }),
    view: (host: string) => ({
      host,
      groups: ['control-plane'],
      lab: {
        fact: () => new Late('systems', () => [] as never),
        hostsOf: () => [host],
        varsOf: (_, { vars }) => vars as never,
        addressOf: () => new Late('address', () => '192.0.2.1'),
      },
    }),
    emit: event => events.push(event),
  })
  const ended = await status()
    .perform(run)
    .catch((error: unknown) => error)
  const notices = events.flatMap(event => (event.type === 'notice' ? [event] : []))
  return { ended, text: notices.map(({ text }) => text), data: notices.flatMap(({ data }) => data ?? []) }
}

it('shows the reason and restarts of a pod that does not run, as text and as data', async () => {
  const { text, data, ended } = await statusOf([node('cp'), node('worker1')], [well, looping])
  expect(text.slice(-3)).toEqual([
    'PODS  1 of 2 are ready  5 restarts so far',
    '  kube-system/kube-controller-manager-cp  CrashLoopBackOff, 4 restarts  cp',
    'CAUSE  Pod kube-system/kube-controller-manager-cp: manager: CrashLoopBackOff (4 restarts)\n' +
      'NEXT   npx andamio kubectl -n kube-system logs kube-controller-manager-cp -c manager',
  ])
  expect(data.at(-3)).toEqual({ cluster: 'present', pods: 2, ready: 1, restarts: 5 })
  expect(data.at(-2)).toEqual({
    namespace: 'kube-system',
    pod: 'kube-controller-manager-cp',
    node: 'cp',
    phase: 'Running',
    reason: 'CrashLoopBackOff',
    container: 'manager',
    message: null,
    restarts: 4,
  })
  expect(ended).toMatchObject({ exit: 70, failure: { code: 'lab-not-ready', cause: '1 of 2 pods not ready' } })
})

it('succeeds if all nodes and pods are ready, also with a completed pod', async () => {
  const done = { ...pod('job'), status: { phase: 'Succeeded' as const } }
  const { ended, text } = await statusOf([node('cp'), node('worker1')], [well, done])
  expect(ended).toBeUndefined()
  expect(text).toEqual([
    'HOST     STATE              NODE    GROUPS',
    'cp       running 192.0.2.1  Ready',
    'worker1  running 192.0.2.1  Ready',
    'PODS  2 of 2 are ready  1 restart so far',
    'the lab works',
  ])
})

it('ends with an unfinished run, after which the ready pods may be the old ones', async () => {
  const stateFolder = writeFolder()
  recordUnfinishedRun(stateFolder, { advice: 'up', command: 'up', isWhole: true })
  const { ended, text } = await statusOf([node('cp'), node('worker1')], [well], undefined, { stateFolder })
  expect(ended).toBeUndefined()
  expect(text.at(-1)).toBe('the cluster works, but an earlier run has not finished')
})

it('reports missing DNS and a blocking firewall although all pods are ready', async () => {
  const rules = readFileSync(new URL('../../../kube/nodes/fixtures/ufw.txt', import.meta.url), 'utf8')
  const wrong = { replicas: 0, rules }
  const { ended, text } = await statusOf([node('cp'), node('worker1')], [well], undefined, wrong)
  expect(text.slice(-3)).toEqual([
    'ADDONS  CoreDNS is scaled to 0 replicas: names do not resolve in pods',
    expect.stringMatching(/^FIREWALL .* cp .*: ufw drops pods to the API, TCP 6443\n.*\nufw allow proto tcp from /),
    expect.stringMatching(/^CAUSE .* scaled to 0 .*\nNEXT .* scale deployment coredns --replicas 2$/),
  ])
  const cause = 'CoreDNS is scaled to 0 replicas: names do not resolve in pods; The firewall of cp drops what pods need'
  expect(ended).toMatchObject({ exit: 70, failure: { cause } })
})

it.each([
  ['a node that is not Ready', [node('cp'), node('worker1', false)], 'running', 70, 'node worker1 is not Ready'],
  ['a host that is not a node', [node('cp')], 'running', 70, 'worker1 is not a node'],
  ['a host that is stopped', [node('cp'), node('worker1')], 'stopped', 69, 'worker1 is stopped'],
] as const)('fails for %s', async (_, nodes, worker1, exit, cause) => {
  const { ended } = await statusOf(nodes, [well], { cp: 'running', worker1 })
  expect(ended).toMatchObject({ exit, failure: { code: 'lab-not-ready', cause } })
})

it('reports that a lab without hosts does not exist, and how to build it', async () => {
  const { ended } = await statusOf([], [], { cp: 'absent', worker1: 'absent' })
  const failure = {
    message: 'The lab seen does not exist',
    cause: 'none of its 2 hosts exists',
    next: /^Build it: npx zx /,
  }
  expect(ended).toMatchObject({ exit: 69, failure: { ...failure, next: expect.stringMatching(failure.next) } })
  const { ended: half } = await statusOf([], [], { cp: 'absent', worker1: 'running' })
  expect(half).toMatchObject({ exit: 69, failure: { message: 'The lab seen is not ready' } })
})

it.each([
  ['beside one that serves', 'ContainerCreating', 120, 'web-1', undefined],
  ['of another revision', 'ContainerCreating', 120, 'web-2', 70],
  ['that hangs', 'ContainerCreating', 700, 'web-1', 70],
  ['that crashes', 'CrashLoopBackOff', 5, 'web-1', 70],
])('judges a new replica %s', async (_, reason, age, set, exit) => {
  const creationTimestamp = new Date(Date.now() - age * 1000).toISOString()
  const inSet = (name: string, one: Pod) =>
    ({
      ...one,
      metadata: { ...one.metadata, creationTimestamp, ownerReferences: [{ kind: 'ReplicaSet', name }] },
    }) as Pod
  const added = pod('new', [
    { name: 'web', image: '', imageID: '', ready: false, restartCount: 0, state: { waiting: { reason } } },
  ])
  const { ended } = await statusOf([node('cp'), node('worker1')], [inSet('web-1', well), inSet(set, added)])
  expect(ended).toEqual(exit && expect.objectContaining({ exit }))
})
