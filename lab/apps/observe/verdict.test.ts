import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { writeFiles } from '../../../engine/testing/files.ts'
import { useEmptyFolder } from '../../../engine/testing/scratch.ts'
import type { AnyObject, Pod, Service } from '../../../kube/api/objects.ts'
import { Catalog } from '../../../kube/manifest/catalog.ts'
import { findCause } from '../../../kube/manifest/judge/pod-failures/cause.ts'
import { findCrash, findWaitingInitContainer } from '../../../kube/manifest/judge/pod-failures/evidence.ts'
import { podTemplatePath } from '../../../kube/manifest/references.ts'
import type { Listeners } from '../../../kube/manifest/service-ports.ts'
import { isAwaited } from '../../../kube/manifest/status.ts'
import {
  configMap,
  deployment,
  documentsOf,
  ingress,
  job,
  objectOf,
  secret,
  service,
  withMetadata,
} from '../../../kube/manifest/testing/objects.ts'
import { at, crashed, podOf, running, warning } from '../../../kube/manifest/testing/pods.ts'
import type { Announcing, History, Observation, Response } from './observation.ts'
import { judge, toError } from './verdict.ts'

interface Scene {
  readonly objects: readonly AnyObject[]
  /** By name. Default: one pod for each Deployment, which has run since 1. */
  readonly pods?: Readonly<Record<string, Pod | null>>
  /** By name. Default: port 80. */
  readonly sockets?: Readonly<Record<string, Partial<Listeners> | null>>
  readonly status?: object
  readonly answer?: string
  readonly log?: string
  readonly now?: number
  /** When the liveness probe of the pod web has last failed, and how often. */
  readonly liveness?: readonly [time: number, count: number]
  readonly announcing?: Partial<Announcing>
  readonly isForwarded?: boolean
}

function observationOf(scene: Scene): Observation {
  const { objects, pods = {}, sockets = {}, status, answer, log = '', now = 100, liveness, isForwarded } = scene
  const catalog = new Catalog('lab', [{ name: 'shop', system: 'shop', documents: documentsOf(objects) }])
  const liveOf = (kind: string) => catalog.ofKind(kind).map(({ object }) => object)
  const all = catalog.objects
    .filter(({ ref }) => podTemplatePath(ref))
    .map(declared => {
      const { name, kind } = declared.ref
      const pod = pods[name] === undefined && kind === 'Deployment' ? podOf(name, running(1)) : pods[name]
      const count = pod?.status.containerStatuses?.[0]?.ready ? 1 : 0
      const counts = { observedGeneration: 1, updatedReplicas: count, availableReplicas: count, readyReplicas: count }
      const evidence = pod && {
        pod,
        warnings: [],
        crash: findCrash(pod, now),
        initContainer: findWaitingInitContainer(pod, now),
        log,
      }
      const cause = evidence ? findCause(evidence) : undefined
      const failure = evidence && cause ? { evidence, cause } : undefined
      return {
        declared,
        live: { ...declared.object, status: { ...counts, ...status } },
        pods: pod ? [pod] : [],
        failure,
      }
    })
  const livePods = all.flatMap(({ pods }) => pods)
  const services = liveOf('Service') as unknown as Service[]
  const listeners = livePods.flatMap(({ metadata: { name } }): [string, Listeners][] =>
    sockets[name] === null ? [] : [[name, { open: sockets[name] ? [] : [80], local: [], ...sockets[name] }]],
  )
  const response = {
    url: 'http://127.0.0.1:30001',
    via: { target: 'cp', port: 30001 },
    isForwarded,
    route: { scheme: 'http', host: undefined },
    outcome: {
      status: Number.parseInt(answer ?? '', 10) || undefined,
      text: answer,
      isFailure: !answer?.startsWith('2'),
    },
    backend: { service: services[0], port: { port: 80 } },
    log: { container: { name: 'main' }, text: log },
  }
  return {
    ...{
      app: 'shop',
      lab: { asked: { inventory: undefined } },
      now,
      catalog,
      services,
      pods: livePods,
      listeners: new Map(listeners),
    },
    workloads: all.filter(({ declared }) => isAwaited(declared.object)),
    policies: liveOf('NetworkPolicy'),
    namespaces: [],
    warnings: liveness ? [livenessFailure(...liveness)] : [],
    announcing: {
      network: { hosts: ['cp'], controlPlane: 'cp', serviceSubnet: '10.96.0.0/12' },
      ...{ builds: {}, knownTexts: [], publicKey: undefined, hostsWithAddress: [] },
      ...scene.announcing,
    },
    responses: answer ? [response as Response] : [],
  }
}

/** As pkg/kubelet/prober of Kubernetes records it. */
const livenessFailure = (time: number, count: number) => ({
  ...warning(podOf('web', {}), 'Liveness probe failed: HTTP probe failed with statuscode: 404', time),
  involvedObject: { uid: 'web', fieldPath: 'spec.containers{main}' },
  count,
})

const history = (more: Partial<History> = {}): History => ({
  ...{ startSeconds: 600, waitedSeconds: 0, hasChanged: true },
  ...{ isCertain: () => false, idleSeconds: () => 0, quietSeconds: () => 0 },
  ...more,
})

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
  liveness: [955, 6],
  now: 1000,
})
function initializing(restartPolicy?: string): Pod {
  const { spec, status, ...pod } = podOf('web', { state: { waiting: { reason: 'PodInitializing' } } })
  const initContainerStatuses = podOf('web', { ...running(1, false), name: 'wait' }).status.containerStatuses
  const initContainers = [{ name: 'wait', restartPolicy }]
  return { ...pod, spec: { ...spec, initContainers }, status: { ...status, initContainerStatuses } } as Pod
}

const announcer = (address: string, more: Partial<Scene> = {}): Scene => {
  const env = [{ name: 'NODE', valueFrom: { fieldRef: { fieldPath: 'status.hostIP' } } }]
  const server = deployment('web', { container: { args: [address, '30001'], env } })
  return { objects: [server, exposed], answer: '200 OK', ...more }
}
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
  ['a liveness probe that fails again', { ...stopped(2), liveness: [1000, 7], now: 1005 }, /keeps being restarted/],
  [
    'a liveness probe whose events are throttled',
    { ...stopped(9), liveness: [955, 25], now: 1005 },
    /keeps being restarted/,
  ],
  [
    'an init container that waits',
    { objects: [web], pods: { web: initializing() }, log: 'waiting for database' },
    /init container wait has not finished.*log wait: waiting for database/s,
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
  ['an announced address of another cluster', announcer('44.1.2.3'), /`replace: { 44.1.2.3: public }`/],
  ['an announced node behind forward', announcer('$(NODE)', { isForwarded: true }), /NODE\) 30001: public/],
  [
    'an announced node behind a firewall',
    announcer('10.55.0.10', { isForwarded: true, announcing: { publicKey: 'OLD', hostsWithAddress: ['cp'] } }),
    /replace OLD by text\/127.0.0.1/,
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
  ['TCP for a UDP server', { objects: [web, exposed], sockets: { web: { udp: [80] } } }, /nothing listens/],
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
  const verdict = judge(observationOf(scene))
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
  ['one restart by a liveness probe after two of its node', { ...stopped(3), liveness: [955, 3] }],
  ['a liveness probe that has passed since its restarts', { ...stopped(2), now: 1005 }],
  ['a Job whose init container runs', { objects: [job('web')], pods: { web: initializing() } }],
  ['a liveness probe that has ended a long run', stopped(2, 100)],
  ['an announced address that is kept', announcer('44.1.2.3', { announcing: { knownTexts: ['44.1.2.3'] } })],
  ['an announced node that this machine reaches', announcer('$(NODE)')],
  [
    'a wrong targetPort of an unused Service beside one that works',
    { objects: [web, service('web'), db, service('db')], sockets: { db: { open: [3000] } } },
  ],
  ['a selectorless Service', { objects: [withSpec(exposed, { selector: {} })] }],
  ['a silent Service that nothing uses', { objects: [web, db, service('db')], ...silentDb }],
  [
    'a workload that is scaled to 0',
    {
      objects: [deployment('web', { spec: { replicas: 0 } }), exposed],
      pods: { web: null },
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
])('an app works with %s', (_, scene) => expect(judge(observationOf(scene)).state).toBe('works'))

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
    expect(judge(observationOf({ objects: [...objects, db, service('db')], ...silentDb })).state).toBe(
      isNamed ? 'fails' : 'works',
    )
})

test('a node that cannot be asked gives unknown, with the exit status 69', () => {
  const verdict = judge(observationOf({ objects: [web, exposed], sockets: { web: null } }))
  expect([verdict.state, toError(verdict).exit]).toEqual(['unknown', 69])
})

test('a replica that listens does not hide one whose node cannot be asked', () => {
  const { metadata, ...pod } = podOf('db', running(1))
  const pods = { db: { ...pod, metadata: { ...metadata, labels: { app: 'web' } } } }
  const stateOf = (db: Partial<Listeners> | null) =>
    judge(observationOf({ objects: [web, deployment('db'), exposed], pods, sockets: { db } })).state
  expect([stateOf({ open: [80] }), stateOf(null)]).toEqual(['works', 'unknown'])
})

describe('a run waits', () => {
  const stateOf = (scene: Scene, more?: Partial<History>) => judge(observationOf(scene), history(more)).state
  const [busy, idle] = [{ idleSeconds: () => 2 }, { idleSeconds: () => 90 }]

  test('for an idle program without any port only while something else is starting', () => {
    const scene = { objects: [web, exposed], sockets: { web: {} } }
    const states = [0, 130].map(quiet => stateOf(scene, { idleSeconds: () => 130, quietSeconds: () => quiet }))
    expect(states).toEqual(['starting', 'fails'])
  })

  test('for a pod that only stays alive no longer than for any new container', () => {
    const scene = { objects: [web, exposed], sockets: { web: { placeholder: 'sleep' } } }
    expect([stateOf(scene, busy), stateOf(scene, { idleSeconds: () => 10 })]).toEqual(['starting', 'fails'])
  })

  test.each<[string, Partial<Scene>]>([
    ['a program without any port', { sockets: { web: {} } }],
    ['a 503', { answer: '503 Service Unavailable' }],
  ])('for %s only briefly if the pod is old, and nothing has changed', (_, more) => {
    const stateAt = (startedAt: number, hasChanged: boolean, seconds = 20) =>
      stateOf(
        { objects: [web, exposed], pods: { web: podOf('web', running(startedAt)) }, ...more, now: 300 },
        { hasChanged, waitedSeconds: seconds, idleSeconds: () => seconds, quietSeconds: () => 200 },
      )
    expect([stateAt(1, true), stateAt(250, false), stateAt(1, false, 5)]).toEqual(Array(3).fill('starting'))
    expect(stateAt(1, false)).toBe('fails')
  })

  test('for a program without any port, at most until the limit', () => {
    const scene = { objects: [web, exposed], sockets: { web: {} } }
    expect([stateOf(scene, idle), stateOf(scene, { startSeconds: 50 })]).toEqual(['starting', 'fails'])
  })

  test.each([{ local: [80] }, { open: [4369] }])('for a program with %j only while it is busy', sockets => {
    const scene = { objects: [web, exposed], sockets: { web: sockets } }
    expect([stateOf(scene, busy), stateOf(scene, idle)]).toEqual(['starting', 'fails'])
  })

  test('for a new container, but not if it has changed nothing', () => {
    const scene = { objects: [web], pods: { web: podOf('web', running(97)) } }
    expect([stateOf(scene), stateOf(scene, { hasChanged: false }), stateOf({ objects: [web] })]).toEqual([
      'starting',
      'works',
      'works',
    ])
  })

  test('longer for a new worker that is busy', () => {
    const scene = { objects: [web], pods: { web: podOf('web', running(70)) }, sockets: { web: {} } }
    expect([stateOf(scene, busy), stateOf(scene, idle)]).toEqual(['starting', 'works'])
  })

  test('for an old pod whose node has restarted, before its Deployment has noticed', () => {
    const pod = podOf('web', { state: { terminated: { exitCode: 255, reason: 'Unknown' } } })
    const conditions = [{ type: 'Ready', status: 'False', lastTransitionTime: at(95) }]
    const scene = {
      objects: [web, exposed],
      pods: { web: { ...pod, status: { ...pod.status, conditions } } },
      status: { updatedReplicas: 1, availableReplicas: 1, readyReplicas: 1 },
    }
    expect(stateOf(scene, { startSeconds: 50 })).toBe('starting')
  })

  test('for the first liveness probe, and for as long as it fails', () => {
    const stateAt = (now: number, liveness?: Scene['liveness']) =>
      stateOf({
        objects: [web],
        pods: { web: podOf('web', running(1), withLiveness) },
        now,
        ...(liveness && { liveness }),
      })
    expect([stateAt(12), stateAt(20, [11, 1]), stateAt(55, [31, 3])]).toEqual(Array(3).fill('starting'))
    expect([stateAt(20), stateAt(30, [11, 1])]).toEqual(['works', 'works'])
  })

  test('until a crash is certain', () => {
    const scene = { objects: [web], pods: { web: podOf('web', crashed()) } }
    expect([stateOf(scene), stateOf(scene, { isCertain: () => true })]).toEqual(['starting', 'fails'])
  })

  test('for a server error to last while nothing starts', () => {
    const scene = { objects: [web, exposed], answer: '500 Oops' }
    const states = [0, 30].map(quiet => stateOf(scene, { waitedSeconds: 30, quietSeconds: () => quiet }))
    expect(states).toEqual(['starting', 'fails'])
  })
})

const project = useEmptyFolder()

test("an address in a Dockerfile's CMD fails the app, unless the inventory replaces it", () => {
  writeFiles(project, { Dockerfile: 'FROM scratch\nCMD ["/server", "44.1.2.3", "30001"]\n' })
  const builds = { server: { name: 'server', folder: project, dockerfile: join(project, 'Dockerfile') } }
  const objects = [deployment('web', { container: { image: 'server:1' } }), exposed]
  const verdictWith = (knownTexts: string[]) =>
    judge(observationOf({ objects, answer: '200 OK', announcing: { builds, knownTexts } }))
  expect(verdictWith([]).problems).toMatchObject([
    { cause: '44.1.2.3 is no address of this lab', place: expect.stringMatching(/Dockerfile:2$/) },
  ])
  expect(verdictWith(['44.1.2.3']).state).toBe('works')
})

test('a run does not blame a restarted container before its next probe, nor while its database may start', () => {
  expect(judge(observationOf(stopped(2)), history()).state).toBe('starting')
  const failingAgain: Scene = { ...stopped(2), objects: withDb, liveness: [1000, 7], now: 1005 }
  const states = [running(1, false), running(1)].map(status => {
    const pods = { ...failingAgain.pods, db: podOf('db', status) }
    return judge(observationOf({ ...failingAgain, pods }), history()).state
  })
  expect(states).toEqual(['starting', 'fails'])
})
