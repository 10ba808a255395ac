import { describe, expect, test } from 'vitest'
import { isError } from '../../../engine/errors.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { Catalog } from '../../../kube/manifest/catalog.ts'
import { hostnameLabel } from '../../../kube/manifest/selectors.ts'
import {
  autoscaler,
  claim,
  claimSpec,
  configMap,
  crd,
  deployment,
  documentsOf,
  ingress,
  job,
  note,
  objectOf,
  secret,
  service,
  withMetadata,
  workload,
} from '../../../kube/manifest/testing/objects.ts'
import { kubernetesMinors } from '../../../kube/versions.ts'
import {
  invalidObjects,
  lintApp,
  serviceWith,
  strictCrd,
  validObjects,
  withContainer,
  withPod,
} from '../testing/checked-objects.ts'
import { dataFolderOf } from './databases.ts'
import type { Finding } from './finding.ts'
import { mergeRepeats, wordFinding } from './finding.ts'
import { loadDefinitions } from './schemas.ts'
import { findEarlyHooks } from './services.ts'

function show(finding: Finding): string {
  const { message, next } = wordFinding(finding)
  return `${message} ${next}`
}

describe('validation', () => {
  const refusalsOf = (object: AnyObject) =>
    lintApp([object, strictCrd]).filter(({ isInvalid }) => isInvalid !== undefined)

  test.each(invalidObjects)('%s', (text, object) => {
    const refusals = refusalsOf(object)
    expect(refusals.map(show)).toEqual([expect.stringContaining(text)])
    expect(refusals[0]?.isInvalid).toBe(true)
  })

  test.each(validObjects)('an odd $kind is valid', object => expect(refusalsOf(object).map(show)).toEqual([]))

  test('a mutating webhook may complete an object', () => {
    const webhook = objectOf('admissionregistration.k8s.io/v1', 'MutatingWebhookConfiguration', 'inject')
    expect(lintApp([withContainer({ image: undefined }), webhook])).toMatchObject([{ isInvalid: false }])
  })

  test.each(Object.keys(kubernetesMinors))('Kubernetes %s has schemas', minor => {
    expect(loadDefinitions(`${minor}.0`)).toHaveProperty(['apps/v1 Deployment'])
  })
})

const web = deployment('web')
const readsKey = (more = {}) =>
  withContainer({ env: [{ name: 'A', valueFrom: { secretKeyRef: { name: 'db', key: 'password', ...more } } }] })
const readsSecret = (name: string) => withContainer({ envFrom: [{ secretRef: { name } }] })
const calls = (value: string, name = 'URL') => withContainer({ env: [{ name, value }] })
const rbac = (kind: string, fields: object) => objectOf('rbac.authorization.k8s.io/v1', kind, 'init', fields)
const binding = rbac('RoleBinding', {
  roleRef: { kind: 'Role', name: 'init' },
  subjects: [{ kind: 'ServiceAccount', name: 'init' }],
})
const jobThatMay = (verb: string) => [
  job('init', { pod: { serviceAccountName: 'init' } }),
  objectOf('v1', 'ServiceAccount', 'init'),
  rbac('Role', { rules: [{ resources: ['secrets'], verbs: [verb] }] }),
  binding,
]
const volumes = [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }]
const volume = (spec: object) =>
  objectOf('v1', 'PersistentVolume', 'disk', {
    spec: { accessModes: claimSpec.accessModes, capacity: { storage: '1Gi' }, ...spec },
  })
const onNode = (name: string) =>
  volume({
    nodeAffinity: {
      required: { nodeSelectorTerms: [{ matchExpressions: [{ key: hostnameLabel, operator: 'In', values: [name] }] }] },
    },
  })
const onAnyWorker = { affinity: { nodeAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [] } } }
const hostPath = { hostPath: { path: '/data' } }
const mounts = (path: string, pod = {}) =>
  deployment('web', {
    pod: { volumes: [{ name: 'a', hostPath: { path } }], ...pod },
    container: { volumeMounts: [{ name: 'a', mountPath: '/a' }] },
  })
const listening = (containerPort: number) => ({ container: { ports: [{ containerPort }] } })
const hostPort = { ports: [{ containerPort: 80, hostPort: 80 }] }
const database = (replicas: number) =>
  workload('StatefulSet', 'db', { spec: { replicas, volumeClaimTemplates: [claim('data')] } })

const recreate = { strategy: { type: 'Recreate' } }
const postgres = (image: string, spec: object = recreate, env: readonly object[] = []) => [
  deployment('db', {
    spec,
    pod: { volumes },
    container: {
      image,
      env: [{ name: 'POSTGRES_PASSWORD', value: 'a' }, ...env],
      volumeMounts: [{ name: 'data', mountPath: '/var/lib/postgresql/data' }],
    },
  }),
  claim('data'),
  onNode('a'),
]

const mongo = (mountPath: string) =>
  deployment('db', {
    pod: { volumes: [{ name: 'a', emptyDir: {} }] },
    container: { image: 'mongo', volumeMounts: [{ name: 'a', mountPath }] },
  })

const withEnv = (...pairs: readonly (readonly [string, string])[]) =>
  withContainer({ env: pairs.map(([name, value]) => ({ name, value })) })
const kafka = (pod = {}) => [
  deployment('kafka', { pod, container: { image: 'confluentinc/cp-kafka:7.6.0' } }),
  service('kafka'),
]
const api = [deployment('api'), service('api')]
const redisWithClaim = (mountPath: string) => [
  deployment('db', {
    spec: { replicas: 2 },
    pod: { volumes },
    container: { image: 'redis', volumeMounts: [{ name: 'data', mountPath }] },
  }),
  claim('data'),
  onNode('a'),
]

const redis = (script: string) =>
  deployment('db', {
    pod: { volumes: [{ name: 'a', emptyDir: {} }] },
    container: { image: 'redis', command: ['sh', '-c', script], volumeMounts: [{ name: 'a', mountPath: '/data' }] },
  })

const rewriting = (path: string, target: string, spec = {}) =>
  withMetadata(ingress(`a${path.length}`, { path, spec }), {
    annotations: { 'nginx.ingress.kubernetes.io/rewrite-target': target },
  })

const databaseWith = (image: string, variables: Readonly<Record<string, string | object>>) =>
  deployment('db', {
    pod: { volumes: [{ name: 'a', emptyDir: {} }] },
    container: {
      image,
      env: Object.entries(variables).map(([name, value]) => ({
        name,
        [typeof value === 'string' ? 'value' : 'valueFrom']: value,
      })),
      volumeMounts: [{ name: 'a', mountPath: dataFolderOf(image) }],
    },
  })
const mountsFile = (text: string) => [
  withPod({ volumes: [{ name: 'a', configMap: { name: 'a' } }] }),
  configMap('a', { 'a.js': text }),
]
const cloudDisk = [withPod({ volumes }), claim('data'), volume({ gcePersistentDisk: { pdName: 'a' } })]

type Objects = readonly AnyObject[]

/** A part of the warning, objects that cause it, and similar ones that do not. */
const cases: readonly (readonly [string, Objects, Objects])[] = [
  ['Secret default/db (keys: password), which no file', [readsKey()], [readsKey({ optional: true })]],
  [
    'Secret other/db, at k8s/all.yaml:4:1, is in another',
    [readsKey(), withMetadata(secret('db', {}), { namespace: 'other' })],
    [],
  ],
  [
    'Did you mean PASSWORD?',
    [readsKey(), secret('db', { PASSWORD: 'a' })],
    [readsKey(), secret('db', { password: 'a' })],
  ],
  ['`secrets: { db: { envFile: ./.env } }`', [readsKey(), ...jobThatMay('get')], [readsKey(), ...jobThatMay('create')]],
  [
    'Secret default/db',
    [readsKey(), crd('a.test'), note('a.test', 'x')],
    [readsKey(), crd('a.test'), note('a.test', 'db')],
  ],
  [
    '`configMaps: { conf: { files: [./FILE] } }`',
    [withPod({ volumes: [{ name: 'a', configMap: { name: 'conf' } }] })],
    [withPod({ volumes: [{ name: 'a', configMap: { name: 'kube-root-ca.crt' } }] })],
  ],
  [
    'ServiceAccount default/web',
    [withPod({ serviceAccountName: 'web' })],
    [withPod({ serviceAccountName: 'default' })],
  ],
  ['Role default/init', [binding, objectOf('v1', 'ServiceAccount', 'init')], jobThatMay('get')],
  [
    'Remove `clusterIP`',
    [web, serviceWith({ clusterIP: '10.0.0.12' })],
    [web, serviceWith({ clusterIP: '10.100.0.12' })],
  ],
  [
    'Did you mean app-configmap?',
    [
      withPod({ volumes: [{ name: 'a', configMap: { name: 'app-config' } }] }),
      objectOf('v1', 'ConfigMap', 'app-configmap', {}),
    ],
    [
      withPod({ volumes: [{ name: 'a', configMap: { name: 'app-config' } }] }),
      objectOf('v1', 'ConfigMap', 'app-config', {}),
    ],
  ],
  [
    'Did you mean web?',
    [web, autoscaler('wep', 1)],
    [withContainer({ resources: { requests: { cpu: '10m' } } }), autoscaler('web', 1)],
  ],
  [
    'Service default/web, which no file',
    [ingress('a')],
    [ingress('a'), serviceWith({ type: 'ExternalName', externalName: 'a.test', selector: null, ports: null })],
  ],
  [
    'port 8080 of Service default/web, which has only 80',
    [web, service('web'), ingress('a', { port: 8080 })],
    [web, service('web'), ingress('a')],
  ],
  [
    'a request for /api/a arrives as //a',
    [web, service('web'), rewriting('/api', '/')],
    [
      web,
      service('web'),
      rewriting('/', '/'),
      rewriting('/api/(.*)', '/$1'),
      rewriting('/api', '/', { ingressClassName: 'traefik' }),
      objectOf('networking.k8s.io/v1', 'IngressClass', 'traefik', { spec: { controller: 'a.test/b' } }),
    ],
  ],
  [
    'write the host db.other.svc',
    [
      calls('db', 'DB_HOST'),
      ...[deployment('db'), service('db')].map(each => withMetadata(each, { namespace: 'other' })),
    ],
    [],
  ],
  ['which no file declares Supply it', [readsSecret('ssl-secret'), secret('db-secret', {})], []],
  ['select `{ app: web }`', [web, service('web-svc')], [web, service('web')]],
  [
    'targetPort http, but no port of its pods has that name',
    [web, serviceWith({ ports: [{ port: 80, targetPort: 'http' }] })],
    [web, serviceWith({ ports: [{ port: 80, targetPort: 81 }] })],
  ],
  [
    '`targetPort: 3000`',
    [withContainer({ ports: [{ containerPort: 3000 }] }), service('web')],
    [withContainer(hostPort), service('web')],
  ],
  [
    'targetPort 80, which its pods do not declare It selects pod api. For the pods of Deployment default/web, select',
    [
      deployment('api', listening(3000)),
      deployment('web', listening(80)),
      serviceWith({ selector: { app: 'api' }, ports: [80, 443].map(port => ({ name: `p${port}`, port })) }),
    ],
    [],
  ],
  [
    'which its pods do not declare Write `targetPort: 4000`',
    [
      deployment('api', { labels: { tier: 'a' }, ...listening(3000) }),
      deployment('web', { labels: { tier: 'a' }, ...listening(4000) }),
      serviceWith({ selector: { tier: 'a' } }),
    ],
    [],
  ],
  ['Service default/mongo,', [calls('mongodb://a:b@mongo:27017/x')], [calls('mongodb://db.example.org/x')]],
  ['Service other/db,', [calls('db.other.svc', 'DB_HOST')], [calls('localhost', 'DB_HOST')]],
  [
    'port 81 of Service default/web',
    [
      withContainer({ envFrom: [{ configMapRef: { name: 'a' } }] }),
      configMap('a', { URL: 'http://web:81' }),
      service('web'),
    ],
    [calls('http://web:81'), serviceWith({ clusterIP: 'None' })],
  ],
  ['`omit: [Note]`', [note('a.test', 'a'), note('a.test', 'b')], [note('a.test', 'a'), crd('a.test')]],
  ['`apiVersion: a.test/v1`', [objectOf('a.test/v2', 'Note', 'a'), crd('a.test')], []],
  ['the kind Deployment of apps/v2', [{ ...web, apiVersion: 'apps/v2' }], [web]],
  ['no node has the name minikube', [withPod({ nodeName: 'minikube' })], [withPod({ nodeName: 'a' })]],
  [
    'labels: { disk: "ssd" }',
    [withPod({ nodeSelector: { disk: 'ssd' } })],
    [withPod({ nodeSelector: { disk: 'ssd' } }, 0)],
  ],
  [
    '`replicas: 2`',
    [deployment('web', { container: hostPort, spec: { replicas: 3 } })],
    [deployment('web', { container: hostPort, spec: { replicas: 2 } })],
  ],
  ['uses host port 80/TCP', [withContainer(hostPort), workload('DaemonSet', 'proxy', { container: hostPort })], []],
  [
    'requests nvidia.com/gpu',
    [withContainer({ resources: { limits: { 'nvidia.com/gpu': 1 } } })],
    [withContainer({ resources: { limits: { 'nvidia.com/gpu': 0 } } })],
  ],
  ['PersistentVolumeClaim default/data, which', [withPod({ volumes })], []],
  [
    'in the storage class "odd"',
    [claim('data', { storageClassName: 'odd' })],
    [claim('data', { storageClassName: 'odd' }), volume({ storageClassName: 'odd' })],
  ],
  ['StatefulSet default/db stays Pending', [database(2), onNode('a')], [database(1), onNode('a')]],
  [
    'In (my-laptop)',
    [withPod({ volumes }), claim('data'), onNode('my-laptop')],
    [withPod({ volumes }), claim('data'), onNode('b')],
  ],
  [
    'finds an empty folder',
    [withPod({ volumes, ...onAnyWorker }), claim('data'), volume(hostPath)],
    [withPod({ volumes }), claim('data'), volume(hostPath)],
  ],
  ['keeps data in a hostPath', [mounts('/data', onAnyWorker)], [mounts('/var/log', onAnyWorker)]],
  ['the files of your machine', [mounts('/Users/ana/sql', { nodeName: 'a' })], [mounts('/data', { nodeName: 'a' })]],
  ['since version 18', postgres('postgres'), postgres('postgres:17-alpine')],
  [
    '`image: postgres:17`',
    postgres('postgres:18'),
    postgres('postgres:18', recreate, [{ name: 'PGDATA', value: '/a' }]),
  ],
  ['2 database servers', postgres('postgres:16', { replicas: 2 }), postgres('ana/web', { replicas: 2 })],
  [
    'with an empty POSTGRES_PASSWORD',
    [databaseWith('postgres:17', { POSTGRES_PASSWORD: '' })],
    [databaseWith('postgres:17', { POSTGRES_PASSWORD: '', POSTGRES_HOST_AUTH_METHOD: 'trust' })],
  ],
  [
    'with an empty MYSQL_ROOT_PASSWORD',
    [databaseWith('mariadb', { MYSQL_ROOT_PASSWORD: '' })],
    [
      databaseWith('mariadb', { MYSQL_ROOT_PASSWORD: { secretKeyRef: { name: 'a', key: 'a' } } }),
      secret('a', { a: 'a' }),
    ],
  ],
  [
    'MYSQL_USER=root',
    [databaseWith('mysql', { MYSQL_USER: 'root' })],
    [databaseWith('mysql', { MYSQL_USER: 'ana', MYSQL_ROOT_PASSWORD: 'a' })],
  ],
  [
    'without POSTGRES_PASSWORD',
    [databaseWith('postgres:17', {})],
    [databaseWith('postgres:17', { POSTGRES_PASSWORD_FILE: '/a' })],
  ],
  [
    'a cloud volume (gcePersistentDisk)',
    cloudDisk,
    [...cloudDisk, objectOf('storage.k8s.io/v1', 'CSIDriver', 'a', { spec: {} })],
  ],
  ['Mount a PersistentVolumeClaim in', [withPod({ volumes: [{ name: 'a', csi: { driver: 'ebs.csi.aws.com' } }] })], []],
  [
    'YOUR-SERVER-IP in a.js',
    mountsFile('api = "http://YOUR-SERVER-IP:80"'),
    mountsFile('// http://<HOST>\nredis://<user>:<word>@db'),
  ],
  ['may not pass on SIGTERM', [redis('redis-server\n')], [redis('exec redis-server\n')]],
  ['exactly there', [mongo('/data')], [mongo('/data/db/')]],
  ['without a volume at /data/db', [withContainer({ image: 'mongo:7' })], [withContainer({ image: 'redis:7' })]],
  ['on the files of one claim', redisWithClaim('/data'), redisWithClaim('/backup')],
  ['`omit: [Note, Memo]`', [note('a.test', 'a'), objectOf('a.test/v1', 'Memo', 'b')], []],
  [
    'Move PIN above URL.',
    [withEnv(['URL', 'a:$(PIN)'], ['PIN', '1'])],
    [withEnv(['PIN', '1'], ['URL', '$(PIN) $$(LATER) $(date)'], ['LATER', '2'])],
  ],
  ['`enableServiceLinks: false`', kafka(), kafka({ enableServiceLinks: false })],
  [
    'has 10.98.7.7 in DB_HOST',
    [calls('10.98.7.7', 'DB_HOST')],
    [calls('10.98.7.7', 'DB_HOST'), serviceWith({ clusterIP: '10.98.7.7' })],
  ],
  ['only Docker Desktop', [calls('postgresql://shop@host.docker.internal/shop')], [calls('http://db.internal')]],
  ['an address of minikube', [calls('http://192.168.49.2:30001')], [calls('http://192.168.1.2:30001')]],
  [
    'a placeholder',
    [calls('http://<EXTERNAL-IP>/api', 'VITE_API')],
    [calls('https://yourshop.example/api', 'VITE_API')],
  ],
  [
    'forward 8080:default/api:80`',
    [calls('http://api', 'VITE_API'), ...api],
    [calls('http://api', 'VITE_PROXY'), ...api],
  ],
  [
    "the browser's own machine",
    [calls('http://localhost:80', 'VITE_API'), ...api],
    [calls('/api', 'VITE_API'), ...api],
  ],
]

test.each(cases)('a warning: %s', (text, wrong, right) => {
  expect(lintApp(wrong).map(show)).toEqual([expect.stringContaining(text)])
  expect(lintApp(right).map(show)).toEqual([])
})

const mounted = { volumes: [{ name: 'a', secret: { secretName: 'db' } }] }

/** Objects that will not work, and similar ones that only get advice. */
const classes: readonly (readonly [string, Objects, Objects])[] = [
  [
    'a Secret',
    [readsKey()],
    [deployment('web', { pod: { imagePullSecrets: [{ name: 'login' }] }, container: { image: 'ana/web' } })],
  ],
  [
    'a volume',
    [deployment('web', { pod: mounted, container: { volumeMounts: [{ name: 'a', mountPath: '/a' }] } })],
    [withPod(mounted)],
  ],
  ['a ServiceAccount', [withPod({ serviceAccountName: 'web' })], [withPod({ serviceAccountName: 'web' }, 0)]],
  ['a selector', [web, service('web-svc')], [web, service('web'), service('old')]],
  ['a claim', [withPod({ volumes }), claim('data')], [claim('data')]],
]

test.each(classes)('the class of a finding about %s', (_, fatal, doubtful) => {
  const classesOf = (objects: Objects) => lintApp(objects).map(isError)
  expect([classesOf(fatal), classesOf(doubtful)]).toEqual([[true], [false]])
})

test.each([
  ['an empty password', [databaseWith('postgres:9.4', { POSTGRES_PASSWORD: '' })]],
  ['a missing database', [calls('db', 'DB_HOST')]],
  ['a missing port', [calls('http://api:81'), deployment('api'), service('api')]],
  ['an unused cluster IP', [calls('10.98.7.7', 'DB_HOST')]],
  ['a placeholder', [calls('<DB-IP>', 'DB_HOST')]],
])('%s in a variable is advice, because only the program knows what it does', (_, objects) => {
  expect(lintApp(objects).map(isError)).toEqual([false])
})

test.each([
  ['pre', ['Job default/fill is a pre-install hook, so it runs before Service default/api exists']],
  ['post', []],
] as const)("a %s-install hook with the address of its chart's Service", (phase, messages) => {
  const hooks = documentsOf([job('fill', { container: { env: [{ name: 'URL', value: 'http://api' }] } })])
  const documents = [...documentsOf(api), ...hooks.map(each => ({ ...each, hook: { phase, weight: 0 } }))]
  const catalog = new Catalog('demo', [{ name: 'shop', documents }])
  expect(findEarlyHooks(catalog, catalog.objects).map(finding => wordFinding(finding).message)).toEqual(messages)
})

test('the same finding about several objects is one', () => {
  const databases = ['a', 'b'].map(name => deployment(name, { container: { image: 'mongo' } }))
  expect(mergeRepeats(lintApp([...databases, withPod({ nodeName: 'minikube' })])).map(show)).toEqual([
    expect.stringContaining('minikube'),
    expect.stringMatching(/^Deployment default\/a runs mongo .* The same applies to Deployment default\/b \(k8s/),
  ])
})

test('a Secret that several namespaces lack is one finding, as one line supplies it', () => {
  const readers = ['a', 'b'].map(namespace => withMetadata(readsKey(), { namespace }))
  expect(mergeRepeats(lintApp(readers)).map(show)).toEqual([expect.stringContaining('applies to Deployment b/web')])
})

test('no finding quotes the login in an address', () => {
  const findings = ['10.98.7.7', 'db', '<HOST>'].flatMap(host => lintApp([calls(`mysql://ana:hunter2@${host}/a`)]))
  expect(findings.map(show)).toEqual(Array(3).fill(expect.not.stringContaining('hunter2')))
})

test('a value of the wrong shape in any field is no crash', () => {
  function* damage(value: unknown): Iterable<unknown> {
    yield* [null, 'text', [null], {}]
    if (typeof value === 'object' && value !== null)
      for (const [key, inner] of Object.entries(value))
        for (const odd of damage(inner)) yield Object.assign(structuredClone(value), { [key]: odd })
  }
  const samples = [
    calls('http://api:1', 'VITE_API'),
    readsKey(),
    service('web'),
    ingress('a'),
    database(1),
    onNode('a'),
    mounts('/data'),
    strictCrd,
  ]
  const damaged = samples.flatMap(object => [...damage(object.spec)].map(spec => ({ ...object, spec }) as AnyObject))
  expect(lintApp(damaged.map((object, index) => withMetadata(object, { name: `o${index}` }))).length).toBeGreaterThan(
    100,
  )
})
