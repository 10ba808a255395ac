import { describe, expect, test } from 'vitest'
import type { AnyObject, Pod } from '../../api/objects.ts'
import type { Listeners } from '../service-ports.ts'
import { configMap, deployment, ingress, job, objectOf, secret, service, withMetadata } from '../testing/objects.ts'
import { at, crashed, podOf, running, warning } from '../testing/pods.ts'
import type { History, Snapshot } from './snapshot.ts'
import { type Scene, snapshotOf, watch } from './testing/scene.ts'
import { judge, toError } from './verdict.ts'

/** When the liveness probe of the pod web has last failed, and how often; as pkg/kubelet/prober records it. */
const liveness = (time: number, count: number) => [
  {
    ...warning(podOf('web', {}), 'Liveness probe failed: HTTP probe failed with statuscode: 404', time),
    involvedObject: { uid: 'web', fieldPath: 'spec.containers{main}' },
    count,
  },
]

const [web, db, exposed] = [deployment('web'), deployment('db'), service('web', 30001)]
const withSpec = (object: AnyObject, spec: object): AnyObject => ({
  ...object,
  spec: { ...(object.spec as object), ...spec },
})
const client = (name: string, value: string, variable = 'DB_HOST') =>
  deployment(name, { container: { env: [{ name: variable, value }] } })
const optedOut = (object: AnyObject) => withMetadata(object, { annotations: { 'andamio.dev/wait': 'false' } })
const policy = (name: string, spec: object) =>
  objectOf('networking.k8s.io/v1', 'NetworkPolicy', name, {
    spec: { podSelector: {}, policyTypes: ['Ingress'], ...spec },
  })
const from = (app: string, port = 80) => ({
  ingress: [{ from: [{ podSelector: { matchLabels: { app } } }], ports: [{ port }] }],
})
const ingressTo = (name: string, number = 80) =>
  objectOf('networking.k8s.io/v1', 'Ingress', 'shop', {
    spec: { defaultBackend: { service: { name, port: { number } } } },
  })
const withDb = [client('web', 'db'), db, service('db')]
const withLiveness = { livenessProbe: { httpGet: { path: '/healthz', port: 80 } } }
const slowLiveness = { livenessProbe: { ...withLiveness.livenessProbe, initialDelaySeconds: 10, timeoutSeconds: 10 } }
/** Its program ignores SIGTERM, so each run lasts longer than a minute. */
const stopped = (restartCount: number, startedAt = 920): Scene => ({
  objects: [web],
  pods: {
    web: podOf(
      'web',
      { ...crashed({ exitCode: 137, startedAt: at(startedAt), finishedAt: at(985) }, 990), restartCount },
      withLiveness,
    ),
  },
  warnings: liveness(955, 6),
  now: 1000,
})
function initializing(restartPolicy?: string): Pod {
  const { spec, status, ...pod } = podOf('web', { state: { waiting: { reason: 'PodInitializing' } } })
  const initContainerStatuses = podOf('web', { ...running(1, false), name: 'wait' }).status.containerStatuses
  const initContainers = [{ name: 'wait', restartPolicy }]
  return { ...pod, spec: { ...spec, initContainers }, status: { ...status, initContainerStatuses } } as Pod
}

/** A further pod with the labels of web. */
function replica(name: string, status: Parameters<typeof podOf>[1]): Pod {
  const { metadata, ...pod } = podOf(name, status)
  return { ...pod, metadata: { ...metadata, labels: { app: 'web' } } }
}
const pair = (second: Pod): Scene => ({
  objects: [deployment('web', { spec: { replicas: 2 } }), exposed],
  pods: { web: [podOf('web', running(1)), second] },
})
const withStandby = pair(replica('standby', running(1, false)))
const misdirected = withSpec(service('db'), { clusterIP: '10.96.0.9', selector: { app: 'bd' } })
const silentDb = { sockets: { db: {} } }

test.each<[string, Scene, RegExp]>([
  [
    'a crash',
    { objects: [web, exposed], pods: { web: podOf('web', crashed()) }, log: 'panic: boom' },
    /Deployment default\/web keeps crashing.*log main: panic: boom/s,
  ],
  [
    'a crash loop between two crashes',
    { objects: [web], pods: { web: podOf('web', crashed({}, 98)) } },
    /keeps crashing/,
  ],
  ['no ready pod', { objects: [web], pods: { web: podOf('web', running(1, false)) } }, /has no ready pod/],
  [
    'a stuck rollout',
    { objects: [web], status: { conditions: [{ type: 'Progressing', reason: 'ProgressDeadlineExceeded' }] } },
    /stuck/,
  ],
  [
    'a failed Job',
    { objects: [job('seed')], status: { conditions: [{ type: 'Failed', status: 'True' }] } },
    /Job default\/seed has failed/,
  ],
  [
    'a wrong selector',
    { objects: [web, withSpec(exposed, { selector: { app: 'wbe' } })] },
    /app=wbe matches no pod.*`{ app: web }`/s,
  ],
  ['a liveness probe that never passes', stopped(2), /restarted by its probe: .*404/],
  [
    'a liveness probe that fails again',
    { ...stopped(2), warnings: liveness(1000, 7), now: 1005 },
    /keeps being restarted/,
  ],
  [
    'a liveness probe whose events are throttled',
    { ...stopped(9), warnings: liveness(955, 25), now: 1005 },
    /keeps being restarted/,
  ],
  [
    'an init container that waits',
    { objects: [web, exposed], pods: { web: initializing() }, log: 'waiting for database' },
    /init container wait has not finished.*log wait: waiting for database.*Services: web\./s,
  ],
  ['a sidecar that is starting', { objects: [web], pods: { web: initializing('Always') } }, /has no ready pod/],
  [
    'a database that is not ready, before its client that crashes',
    { objects: withDb, pods: { web: podOf('web', crashed()), db: podOf('db', running(1, false)) } },
    /does not work: Deployment default\/db has no ready pod/,
  ],
  [
    'a client that nothing can cure, before its database',
    { objects: withDb, pods: { web: podOf('web', crashed({ reason: 'OOMKilled' })), db: podOf('db', crashed()) } },
    /does not work: Deployment default\/web/,
  ],
  [
    'a Service without pods, before its client that crashes',
    { objects: [client('web', 'db'), db, misdirected], pods: { web: podOf('web', crashed()) } },
    /does not work: Service default\/db has no endpoints/,
  ],
  [
    'a Service without pods, before a client whose log has its address',
    { objects: [web, db, misdirected], pods: { web: podOf('web', crashed()) }, log: 'ECONNREFUSED 10.96.0.9:80' },
    /does not work: Service default\/db has no endpoints/,
  ],
  [
    'a readiness probe that never passes',
    {
      objects: [web],
      pods: { web: podOf('web', running(1, false), { readinessProbe: { exec: {} } }) },
      warnings: [warning(podOf('web', {}), 'Readiness probe failed: no response', 90)],
      log: 'no such role',
    },
    /is not ready: Readiness probe failed: no response.*log main: no such role/s,
  ],
  [
    'a wrong targetPort of a Service that no variable names',
    { objects: [web, exposed, db, service('db')], sockets: { db: { open: [3000] } } },
    /Service default\/db leads to no listener.*targetPort: 3000/s,
  ],
  [
    'a selector that also matches the database',
    {
      objects: [deployment('web', { labels: { tier: 'front' } }), db, exposed],
      pods: {
        web: withMetadata(podOf('web', running(1)) as never, { labels: { app: 'web', tier: 'front' } }) as never,
        db: replica('db', running(1)),
      },
      sockets: { db: { open: [5432] } },
    },
    /listens on 5432.*selects pod db\. .*select `{ app: web, tier: front }`/s,
  ],
  [
    'a wrong targetPort of its only Service',
    { objects: [web, service('web')], sockets: { web: { open: [3000] } } },
    /targetPort: 3000/,
  ],
  ['a wrong targetPort', { objects: [web, exposed], sockets: { web: { open: [3000] } } }, /targetPort: 3000/],
  ['loopback', { objects: [web, exposed], sockets: { web: { local: [80] } } }, /bound to localhost/],
  ['IPv6 alone', { objects: [web, exposed], sockets: { web: { ipv6Only: [80] } } }, /bound to IPv6 alone/],
  [
    'a pod that only stays alive',
    { objects: [web, exposed], sockets: { web: { placeholder: 'tail' } } },
    /tail is all that runs in its pod.*in the foreground/s,
  ],
  [
    'TCP for a UDP server',
    { objects: [web, exposed], sockets: { web: { udp: [80] } } },
    /only for UDP.*`protocol: UDP`/s,
  ],
  [
    'TCP for a UDP server that no variable names',
    { objects: [web, exposed, db, service('db')], sockets: { db: { udp: [80] } } },
    /Service default\/db .*only for UDP/s,
  ],
  [
    'a silent Service behind an Ingress',
    { objects: [db, service('db'), ingressTo('db')], ...silentDb },
    /nothing listens/,
  ],
  ['an Ingress with a wrong name', { objects: [web, service('web'), ingressTo('wbe')] }, /no Service wbe/],
  [
    'an Ingress with a wrong port',
    { objects: [web, service('web'), ingressTo('web', 8080)] },
    /lacks its port, and has 80/,
  ],
  [
    'a server error',
    { objects: [web, exposed], answer: '500 Oops', log: 'connect ECONNREFUSED 127.0.0.1:5432' },
    /500 Oops.*localhost/s,
  ],
  ['deny-all', { objects: [...withDb, policy('deny', {})] }, /Service default\/db is blocked by NetworkPolicy deny/],
  [
    'a policy with another port',
    { objects: [...withDb, policy('deny', from('web', 81))] },
    /blocked by NetworkPolicy deny/,
  ],
  [
    'a policy without DNS',
    { objects: [...withDb, policy('out', { policyTypes: ['Egress'], egress: [{ ports: [{ port: 80 }] }] })] },
    /port 53/,
  ],
  [
    'a policy before a NodePort',
    { objects: [web, exposed, policy('deny', {})], answer: 'timeout' },
    /blocked by NetworkPolicy deny/,
  ],
])('an app fails with %s', (_, scene, pattern) => {
  const verdict = judge(snapshotOf(scene))
  expect(verdict.state).toBe('fails')
  const { failure, exit } = toError(verdict)
  expect(Object.values(failure).flat().join('\n')).toMatch(pattern)
  expect([exit, failure.place]).toEqual([70, expect.stringMatching(/^k8s\/all.yaml:/)])
})

test.each<[string, Scene]>([
  ['an unused port', { objects: [web, withSpec(exposed, { ports: [{ port: 81 }, { port: 80 }] })] }],
  [
    'UDP',
    { objects: [web, withSpec(exposed, { ports: [{ port: 53, protocol: 'UDP' }] })], sockets: { web: { udp: [53] } } },
  ],
  [
    'a headless Service with another port',
    {
      objects: [client('web', 'db'), db, withSpec(service('db'), { clusterIP: 'None' })],
      sockets: { db: { open: [9] } },
    },
  ],
  ['a leftover Service', { objects: [web, exposed, service('old'), service('older', 30002)] }],
  ['a leftover NodePort beside an Ingress', { objects: [web, service('web'), ingress('web'), service('old', 30002)] }],
  ['one restart by a liveness probe', stopped(1)],
  ['one restart by a liveness probe after two of its node', { ...stopped(3), warnings: liveness(955, 3) }],
  ['a liveness probe that has passed since its restarts', { ...stopped(2), now: 1005 }],
  [
    'a liveness probe that has passed after one more failure',
    { ...stopped(2), warnings: liveness(1000, 7), now: 1055 },
  ],
  ['a Job whose init container runs', { objects: [job('web')], pods: { web: initializing() } }],
  ['a liveness probe that has ended a long run', stopped(2, 100)],
  ['a standby', withStandby],
  ['a standby without a port', { ...pair(replica('standby', running(1))), sockets: { standby: {} } }],
  [
    'a standby beyond the deadline of its rollout',
    { ...withStandby, status: { conditions: [{ type: 'Progressing', reason: 'ProgressDeadlineExceeded' }] } },
  ],
  ['a selectorless Service', { objects: [withSpec(exposed, { selector: {} })] }],
  ['a silent Service that nothing uses', { objects: [web, db, service('db')], ...silentDb }],
  [
    'a workload that is scaled to 0',
    {
      objects: [deployment('web', { spec: { replicas: 0 } }), exposed],
      pods: { web: [] },
      answer: '503 Unavailable',
    },
  ],
  ['a crash that is not awaited', { objects: [optedOut(web), exposed], pods: { web: podOf('web', crashed()) } }],
  ['a Job that runs', { objects: [job('web')], pods: { web: podOf('web', crashed()) } }],
  ['a single crash', { objects: [web], pods: { web: podOf('web', { ...crashed({}, 98), restartCount: 1 }) } }],
  ['a page that is not found', { objects: [web, exposed], answer: '404 Not Found' }],
  ['no handler for GET', { objects: [web, exposed], answer: '501 Unsupported method' }],
  [
    'a policy that blocks only an intruder',
    { objects: [...withDb, client('intruder', 'db'), policy('deny', {}), policy('web', from('web'))] },
  ],
  ['a policy that the request has passed', { objects: [web, exposed, policy('deny', {})], answer: '200 OK' }],
])('an app works with %s', (_, scene) => expect(judge(snapshotOf(scene)).state).toBe('works'))

test.each([
  ['DB_HOST', 'db', true],
  ['URL', 'postgres://ana:x@db/shop', true],
  ['PEERS', 'a:1,db:5432', true],
  ['X', 'db.default.svc.cluster.local', true],
  ['DB_USER', 'db', false],
  ['URL', 'postgres://db:1234@other/db', false],
  ['DB_HOST', 'db.example.org', false],
  ['DB_HOST', 'my-db:5432', false],
])('%s=%s names the Service db: %s', (variable, value, isNamed) => {
  const envFrom = (field: string) => deployment('web', { container: { envFrom: [{ [field]: { name: 'env' } }] } })
  const ways = [
    [client('web', value, variable)],
    [envFrom('configMapRef'), configMap('env', { [variable]: value })],
    [envFrom('secretRef'), secret('env', { [variable]: value })],
  ]
  for (const objects of ways)
    expect(judge(snapshotOf({ objects: [...objects, db, service('db')], ...silentDb })).state).toBe(
      isNamed ? 'fails' : 'works',
    )
})

test('a pod on a node that cannot be asked gives unknown, with the exit status 69', () => {
  const pod = replica('lost', running(1))
  const conditions = [
    { type: 'Ready', status: 'False' },
    { type: 'ContainersReady', status: 'True' },
  ]
  const scenes: readonly Scene[] = [
    { objects: [web], sockets: { web: null } },
    { ...pair(pod), sockets: { lost: null } },
    { ...pair({ ...pod, status: { ...pod.status, conditions } }), sockets: { lost: null } },
  ]
  const verdicts = scenes.map(scene => judge(snapshotOf(scene)))
  expect(verdicts.map(verdict => [verdict.state, toError(verdict).exit])).toEqual(Array(3).fill(['unknown', 69]))
})

test.each<[string, Partial<Listeners>, boolean]>([
  ['another port', { open: [3000] }, true],
  ['no port', {}, false],
  ['its port on loopback', { local: [80] }, false],
])('whether a test can excuse the pod of a NodePort with %s', (_, sockets, yieldsToTest) => {
  const { problems } = judge(snapshotOf({ objects: [web, exposed], sockets: { web: sockets } }))
  expect(problems).toMatchObject([{ severity: 'error', yieldsToTest }])
})

describe('a run waits', () => {
  /** Looks every 5 s from 100 on, and returns the first state that is not `starting`, with the time since then. */
  function decide(sceneAt: (now: number) => Scene, run?: Partial<History>): string {
    const scenes = Array.from({ length: 31 }, (_, index) => 100 + 5 * index).map(now => ({ ...sceneAt(now), now }))
    const last = watch(scenes, run).find(snapshot => judge(snapshot).state !== 'starting')
    return last ? `${judge(last).state} after ${last.now - 100}` : 'starting'
  }
  const stateOf = (scene: Scene, run?: Partial<History>) =>
    watch([scene], run).map(snapshot => judge(snapshot).state)[0]
  const serving = (sockets: Partial<Listeners>, container = {}): Scene => ({
    objects: [web, exposed],
    pods: { web: podOf('web', running(1), container) },
    sockets: { web: sockets },
  })
  const answering = (answer: string): Scene => ({ objects: [web, exposed], answer })

  test.each<[string, (now: number) => Scene, string]>([
    ['a placeholder', () => serving({ placeholder: 'sleep' }), 'fails after 10'],
    ['a port on loopback', () => serving({ local: [80] }), 'fails after 15'],
    ['another declared port', () => serving({ open: [9] }, { ports: [{ containerPort: 9 }] }), 'fails after 15'],
    ['another port', () => serving({ open: [4369] }), 'fails after 60'],
    ['no port', () => serving({}), 'fails after 120'],
    ['a program that is busy', now => serving({ local: [80], cpuSeconds: now }), 'starting'],
    ['a program that was busy', now => serving({ local: [80], cpuSeconds: Math.min(now, 130) }), 'fails after 45'],
    ['a slow start', now => serving(now < 200 ? {} : { open: [80] }), 'works after 100'],
    ['a server error', () => answering('500 Oops'), 'fails after 15'],
    ['a 503', () => answering('503 Service Unavailable'), 'fails after 120'],
    ['a standby', () => withStandby, 'works after 10'],
    ['a busy replica', now => ({ ...withStandby, sockets: { standby: { cpuSeconds: now } } }), 'works after 25'],
    ['a new container', () => ({ objects: [web], pods: { web: podOf('web', running(99)) } }), 'works after 10'],
    [
      'a new worker that is busy',
      now => ({ objects: [web], pods: { web: podOf('web', running(70)) }, sockets: { web: { cpuSeconds: now } } }),
      'works after 30',
    ],
    [
      'a server error while a database starts',
      now => ({
        ...answering('500 Oops'),
        objects: [web, exposed, db],
        pods: { db: podOf('db', running(95, now >= 150)) },
      }),
      'fails after 65',
    ],
    ['a node that does not answer', () => ({ objects: [web], sockets: { web: null } }), 'unknown after 60'],
  ])('for %s', (_, sceneAt, outcome) => expect(decide(sceneAt)).toBe(outcome))

  test.each<[string, Scene, string]>([
    ['an old pod without a port', serving({}), 'fails after 25'],
    ['an old server error', answering('500 Oops'), 'fails after 0'],
    ['a new container', { objects: [web], pods: { web: podOf('web', running(99)) } }, 'works after 0'],
  ])('less for %s if it has changed nothing', (_, scene, outcome) => {
    expect(decide(() => scene, { hasChanged: false })).toBe(outcome)
  })

  test('for a busy program without its port at most until the limit', () => {
    expect(decide(now => serving({ cpuSeconds: now }), { limitSeconds: 150 })).toBe('fails after 55')
  })

  test('for a rollout, whose old pods may listen on the previous port', () => {
    const [snapshot] = watch([{ ...serving({ open: [9] }), now: 1000 }]) as [Snapshot]
    const rolling = snapshot.workloads.map(workload => ({ ...workload, outdated: workload.pods }))
    const counts = [snapshot.workloads, rolling, []].map(workloads => judge({ ...snapshot, workloads }).problems.length)
    expect(counts).toEqual([1, 0, 0])
  })

  test('for an old pod whose node has restarted, before its Deployment has noticed', () => {
    const pod = podOf('web', { state: { terminated: { exitCode: 255, reason: 'Unknown' } } })
    const conditions = [{ type: 'Ready', status: 'False', lastTransitionTime: at(995) }]
    const scene = {
      objects: [web, exposed],
      pods: { web: { ...pod, status: { ...pod.status, conditions } } },
      status: { updatedReplicas: 1, availableReplicas: 1, readyReplicas: 1 },
      now: 1000,
    }
    expect(stateOf(scene)).toBe('starting')
  })

  test('for the first liveness probe, and for as long as it fails', () => {
    const stateAt = (now: number, warnings: Scene['warnings'] = []) =>
      stateOf({ objects: [web], pods: { web: podOf('web', running(1), withLiveness) }, now, warnings })
    const states = [stateAt(12), stateAt(20, liveness(11, 1)), stateAt(55, liveness(31, 3))]
    expect(states).toEqual(Array(3).fill('starting'))
    expect([stateAt(20), stateAt(30, liveness(11, 1))]).toEqual(['works', 'works'])
  })

  test('for a liveness probe that gets no answer, unless the pod has passed it as its readiness probe', () => {
    const livenessProbe = { ...withLiveness.livenessProbe, periodSeconds: 3, timeoutSeconds: 10 }
    const stateAt = (now: number, warnings: Scene['warnings'] = [], more = {}) =>
      stateOf({ objects: [web], pods: { web: podOf('web', running(1), { livenessProbe, ...more }) }, now, warnings })
    expect([stateAt(14), stateAt(23, liveness(14, 1))]).toEqual(['starting', 'starting'])
    expect([stateAt(18), stateAt(14, [], { readinessProbe: livenessProbe })]).toEqual(['works', 'works'])
    const hanging = { ...crashed({ exitCode: 137, startedAt: at(923), finishedAt: at(985) }, 990), restartCount: 2 }
    const scene = { ...stopped(2), pods: { web: podOf('web', hanging, { livenessProbe }) } }
    expect(judge(snapshotOf(scene)).state).toBe('fails')
  })

  // As on a lab after `stop`: the pod also has the events of its first start, and its runs have lasted 40 s.
  test('until a container has outlived the runs that its probe has ended, however many failures are recorded', () => {
    const status = { ...crashed({ exitCode: 0, startedAt: at(50), finishedAt: at(90) }, 100), restartCount: 4 }
    const scene = { objects: [web], pods: { web: podOf('web', status, slowLiveness) }, warnings: liveness(90, 12) }
    expect(decide(() => scene)).toBe('works after 80')
    const unhurried = { ...stopped(4), warnings: liveness(955, 12) }
    expect([1005, 1070].map(now => stateOf({ ...unhurried, now }))).toEqual(['starting', 'works'])
  })

  test('before it blames a restarted container: for its next probe, and while its database may start', () => {
    expect(stateOf(stopped(2))).toBe('starting')
    const failingAgain: Scene = { ...stopped(2), objects: withDb, warnings: liveness(1000, 7), now: 1005 }
    const states = [running(1, false), running(1)].map(status =>
      stateOf({ ...failingAgain, pods: { ...failingAgain.pods, db: podOf('db', status) } }, { began: 900 }),
    )
    expect(states).toEqual(['starting', 'fails'])
  })
})
