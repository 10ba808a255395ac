import { execFileSync } from 'node:child_process'
import { describe, expect, test } from 'vitest'
import { labOf, strictProvider } from '../../../engine/play/testing/lab.ts'
import { createRun } from '../../../engine/play/testing/runs.ts'
import { Late } from '../../../engine/resource/late.ts'
import { present, unknown } from '../../../engine/resource/resource.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import { type AnyObject, keyOf, type ObjectRef, type Pod, refOf } from '../../../kube/api/objects.ts'
import { Catalog } from '../../../kube/manifest/catalog.ts'
import { type Desired, readDesired } from '../../../kube/manifest/desired.ts'
import { withFileNode, withNodeOfNeighbours } from '../../../kube/manifest/file-nodes.ts'
import { findCause } from '../../../kube/manifest/judge/pod-failures/cause.ts'
import { fieldAt } from '../../../kube/manifest/read/parsed.ts'
import { podSpecOf } from '../../../kube/manifest/references.ts'
import { hostnameLabel } from '../../../kube/manifest/selectors.ts'
import {
  autoscaler,
  claim,
  claimSpec,
  deployment,
  documentsOf,
  job,
  labelledBy,
  objectOf,
  podSpec,
  type Workload,
  withMetadata,
  workload,
} from '../../../kube/manifest/testing/objects.ts'
import { systemsFact } from '../../../kube/systems/system.ts'
import { labObjects } from '../../../roles/manifests/role.ts'
import { locateHostPaths } from './host-paths.ts'

const workers = ['worker1', 'worker2', 'worker3']

interface Lab {
  /** As `worker2/data/file`. */
  readonly files?: readonly string[]
  readonly live?: readonly AnyObject[]
  readonly stopped?: string
  readonly skipsStep?: boolean
}

/** Performs the step on hosts that are folders, and returns what the play of the manifests would apply. */
async function plan(objects: readonly AnyObject[], { files = [], live = [], stopped, skipsStep }: Lab = {}) {
  const root = writeFolder(Object.fromEntries(files.map(file => [file, 'data'])))
  const app = { name: 'shop', summary: '', vars: {}, use: () => ({ documents: documentsOf(objects) }) }
  const hosts = labOf(['cp', ...workers], { 'control-plane': ['cp'], workers, cluster: ['cp', ...workers] })
  const vars = { manifests: { folders: [] } }
  const notices: string[] = []
  const run = createRun({
    lab: {
      ...hosts,
      hosts: hosts.hosts.map(host => ({ ...host, size: { memory: '2G', cpus: 2 } })),
      provider: 'local',
      apps: { shop: {} },
      vars,
    },
    provider: strictProvider({}),
    known: { [systemsFact]: [app] },
    emit: event => void (event.type === 'notice' && notices.push(`${event.level}: ${event.text}`)),
  })
  const all = live.map(one => (one.kind === 'PersistentVolume' ? one : withMetadata(one, { namespace: 'default' })))
  const reader = {
    list: async ({ kind }: ObjectRef) => all.filter(object => object.kind === kind),
    find: async (ref: ObjectRef) => all.find(object => keyOf(refOf(object)) === keyOf(ref)),
  }
  run.hosts.api = async () => present({ reader } as never)
  run.hosts.readOn = async (host, script) =>
    host === stopped
      ? unknown(`${host} is stopped`)
      : present(execFileSync('sh', ['-c', script.replaceAll('/data', `${root}/${host}/data`)], { encoding: 'utf8' }))
  if (!skipsStep) await locateHostPaths().perform(run)
  const catalog = labObjects(run.view('cluster'))
  const desired: Desired[] = []
  for (const declared of catalog.objects.filter(({ object }) => podSpecOf(object))) {
    const [, one] = await readDesired(reader as never, catalog, declared)
    if (!(one instanceof Late)) desired.push(one)
  }
  return { notices, desired, nodes: desired.map(({ object }) => nodeOf(object)) }
}

const nodeOf = (object: AnyObject) => fieldAt(podSpecOf(object), ['nodeSelector', hostnameLabel])

const mounting = (source: object, { spec, pod, container }: Workload = {}, mount: object = {}): Workload => ({
  ...(spec && { spec }),
  pod: { volumes: [{ name: 'v', ...source }], ...pod },
  container: { volumeMounts: [{ name: 'v', mountPath: '/files', ...mount }], ...container },
})
const at = (path: string) => ({ hostPath: { path } })
const ofClaim = (claimName: string) => ({ persistentVolumeClaim: { claimName } })
const volume = (name: string, spec: object) =>
  objectOf('v1', 'PersistentVolume', name, { spec: { ...claimSpec, capacity: { storage: '1Gi' }, ...spec } })

const web = deployment('web', mounting(at('/data')))
const webWith = (parts: Workload) => deployment('web', mounting(at('/data'), parts))
const viewer = deployment('viewer', mounting(at('/data/photos'), {}, { readOnly: true }))
const postgres = { container: { image: 'postgres:17' } }
const large = { resources: { requests: { memory: '1200Mi' } } }
const spread = { affinity: { podAntiAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 1 }] } } }
const onWorker3 = {
  nodeAffinity: {
    required: {
      nodeSelectorTerms: [{ matchExpressions: [{ key: hostnameLabel, operator: 'In', values: ['worker3'] }] }],
    },
  },
}

test.each<[string, readonly AnyObject[], Lab, readonly (string | undefined)[]]>([
  ['a new app gets the first worker', [web], {}, ['worker1']],
  ['an app follows its files', [web], { live: [web], files: ['worker3/data/a/b'] }, ['worker3']],
  ['also after it was deleted', [web], { files: ['worker2/data/a'] }, ['worker2']],
  ['a reader joins the writer', [viewer, web], { files: ['worker2/data/a'] }, ['worker2', 'worker2']],
  ['a reader alone is free', [viewer], {}, [undefined]],
  ['other files get another node', [web, deployment('api', mounting(at('/data2')))], {}, ['worker1', 'worker2']],
  [
    'a claim leads to the hostPath of its volume',
    [deployment('web', mounting(ofClaim('c'))), claim('c'), volume('v', at('/data/'))],
    { files: ['worker2/data/a'] },
    ['worker2'],
  ],
  [
    'the cluster knows which volume a claim has',
    [deployment('web', mounting(ofClaim('c'))), claim('c'), volume('a', at('/data/a'))],
    {
      live: [volume('b', { ...at('/data/b'), claimRef: { namespace: 'default', name: 'c' } })],
      files: ['worker2/data/a/file', 'worker3/data/b/file'],
    },
    ['worker3'],
  ],
  [
    'a volume with an affinity needs nothing',
    [deployment('web', mounting(ofClaim('c'))), claim('c'), volume('v', { ...at('/data'), ...onWorker3 })],
    {},
    [undefined],
  ],
  [
    'a local volume of the same pod decides',
    [
      webWith({
        pod: {
          volumes: [
            { name: 'v', ...at('/data') },
            { name: 'w', ...ofClaim('c') },
          ],
        },
        container: { volumeMounts: ['v', 'w'].map(name => ({ name, mountPath: `/${name}` })) },
      }),
      claim('c'),
      volume('v', { local: { path: '/srv/c' }, ...onWorker3 }),
    ],
    {},
    ['worker3'],
  ],
  ['a placed writer decides', [webWith({ pod: { nodeName: 'worker2' } }), viewer], {}, [undefined, 'worker2']],
  ['a DaemonSet stays as it is', [workload('DaemonSet', 'agent', mounting(at('/data')))], {}, [undefined]],
  ['so do those of an autoscaler', [webWith({ pod: spread }), autoscaler('web', 1)], {}, [undefined]],
  ['so do replicas that ask to be spread', [webWith({ spec: { replicas: 2 }, pod: spread })], {}, [undefined]],
  [
    "a chart's defaults are no placement",
    [webWith({ pod: { ...spread, nodeSelector: { 'kubernetes.io/os': 'linux' } } })],
    {},
    ['worker1'],
  ],
  ["the node's logs are no data", [deployment('web', mounting(at('/var/log')))], {}, [undefined]],
  [
    'a socket is none either',
    [objectOf('v1', 'Pod', 'a', { spec: podSpec(mounting({ hostPath: { path: '/data/s', type: 'Socket' } })) })],
    {},
    [undefined],
  ],
  ['a choice is kept', [web], { live: [withFileNode(web, 'worker2')], stopped: 'worker1' }, ['worker2']],
  [
    'also by a playbook without the step',
    [web],
    { live: [withFileNode(web, 'worker2')], skipsStep: true },
    ['worker2'],
  ],
  ['but not after its node has left', [web], { live: [withFileNode(web, 'worker4')] }, ['worker1']],
  ['nor after the hostPath has gone', [deployment('web')], { live: [withFileNode(web, 'worker2')] }, [undefined]],
])('%s', async (_, objects, lab, nodes) => {
  const planned = await plan(objects, lab)
  expect(planned.nodes).toEqual(nodes)
  expect(planned.notices.filter(text => text.startsWith('warning'))).toEqual([])
})

test.each<[string, readonly AnyObject[], Lab]>([
  ['the files are on worker1, worker3', [web], { live: [web], files: ['worker1/data/a', 'worker3/data/b'] }],
  ['worker2 may have the files', [web], { live: [web], stopped: 'worker2' }],
  ['no node has room', [webWith({ spec: { replicas: 3 }, container: large })], {}],
  ['several database servers', [webWith({ ...postgres, spec: { replicas: 2 } })], {}],
])('pods stay as they are, with a warning, if %s', async (cause, objects, lab) => {
  expect(await plan(objects, lab)).toMatchObject({ nodes: [undefined], notices: [expect.stringContaining(cause)] })
})

test('a finished Job does not run again for its node, but gets it when it is replaced', async () => {
  const seed = job('seed', mounting(at('/data')))
  const { desired } = await plan([seed], { live: [seed], files: ['worker2/data/a'] })
  expect(desired.map(({ object, replacement }) => [object, replacement].map(nodeOf))).toEqual([[undefined, 'worker2']])
})

test('a new claim goes to the node of a local volume that the same pod mounts', () => {
  const volumes = ['fixed', 'new'].map(name => ({ name, ...ofClaim(name) }))
  const objects = [claim('new'), claim('other'), claim('fixed', { volumeName: 'v' }), volume('v', onWorker3)]
  const documents = documentsOf([...objects, deployment('web', { pod: { volumes } })])
  const catalog = new Catalog('test', [{ name: 'shop', documents }])
  const claims = catalog
    .ofKind('PersistentVolumeClaim')
    .map(({ object }) => withNodeOfNeighbours(object, undefined, catalog))
  expect(claims.map(({ metadata }) => Object.values(metadata.annotations ?? {}))).toEqual([['worker3'], [], []])
})

test('a pod that waits for its node says so', () => {
  // The message of kube-scheduler 1.37 while the node is cordoned.
  const message =
    "0/3 nodes are available: 1 node(s) were unschedulable, 2 node(s) didn't match Pod's node affinity/selector."
  const conditions = [{ type: 'PodScheduled', status: 'False', reason: 'Unschedulable', message }]
  const template = fieldAt(withFileNode(web, 'worker2'), ['spec', 'template']) as object
  const pod = { ...template, status: { phase: 'Pending', conditions } } as unknown as Pod
  expect(findCause({ pod, warnings: [], crash: undefined })).toMatchObject({
    message: expect.stringContaining('waits for worker2, which has the files'),
    next: expect.stringContaining('kubectl uncordon worker2'),
  })
})

describe('the rollout of a Deployment', () => {
  const database = (parts: Workload, mount?: object, source: object = ofClaim('c')) =>
    deployment('db', mounting(source, parts, mount))
  const image = (name: string) => ({ container: { image: name } })

  test.each([
    ['PostgreSQL on a claim', database(postgres), true],
    ['on a hostPath', database(postgres, {}, at('/data')), true],
    ['on NFS', database(postgres, {}, { nfs: { server: '10.0.0.1', path: '/db' } }), true],
    ['with maxSurge 0', database({ ...postgres, spec: { strategy: { rollingUpdate: { maxSurge: 0 } } } }), true],
    ["another maker's image", database(image('docker.io/bitnami/mongodb@sha256:ab')), true],
    ['SQL Server', database(image('mcr.microsoft.com/mssql/server:2022-latest')), true],
    ["an own image at MySQL's folder", database({}, { mountPath: '/var/lib/mysql' }), true],
    ["an own image at Redis's port", database({ container: { ports: [{ containerPort: 6379 }] } }), true],
    ['a host port on one node', webWith({ container: { ports: [{ containerPort: 80, hostPort: 80 }] } }), true],
    ['a node without room for a second pod', webWith({ container: large }), true],
    ['a hostPath alone', web, false],
    ['a database without stored files', database(postgres, {}, { emptyDir: {} }), false],
    ['a database that only reads a claim', database(postgres, { readOnly: true }), false],
    ["a database's client", database(image('ana/node-mysql-app')), false],
  ])('%s', async (_, object, endsFirst) => {
    const [desired] = (await plan([object])).desired
    expect(fieldAt(desired?.object, ['spec', 'strategy'])).toEqual(endsFirst ? { type: 'Recreate' } : undefined)
  })

  test('a renamed database ends its former self first, and no other', async () => {
    const former = withMetadata(database(postgres), { name: 'old', ...labelledBy('test.shop') })
    const other = withMetadata(database(postgres, {}, ofClaim('d')), { name: 'other', ...labelledBy('test.shop') })
    const [desired] = (await plan([database(postgres)], { live: [former, other] })).desired
    expect(desired?.rivals.map(({ metadata }) => metadata.name)).toEqual(['old'])
  })
})
