import { expect, test } from 'vitest'
import type { AnyObject } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import { Catalog } from './catalog.ts'
import { differences } from './differences.ts'
import { type Leftovers, noLeftovers } from './leftovers.ts'
import { findTerminatingClaimLosses, findUpdateLosses, pruneLosses } from './losses.ts'
import { ownerLabel, suppliedAnnotation } from './ownership.ts'
import { claim as claimOf, job, objectOf, withMetadata, workload } from './testing/objects.ts'
import { describeUnchangedClaims } from './update.ts'

const emptyDir = { emptyDir: {} }
const claim = { persistentVolumeClaim: { claimName: 'db' } }

function mounting(name: string, source: object, mountPath = '/data', list = 'containers') {
  const spec = { [list]: [{ name: 'db', volumeMounts: [{ name, mountPath }] }], volumes: [{ name, ...source }] }
  return { apiVersion: 'apps/v1', kind: 'Deployment', metadata: { name: 'db' }, spec: { template: { spec } } }
}

test.each([
  ['a claim replaces an emptyDir', emptyDir, mounting('new', claim), ['the volume "old"']],
  ['an emptyDir replaces a claim', claim, mounting('new', emptyDir), ['to claim db']],
  ['its path ends with a slash', claim, mounting('new', emptyDir, '/data/'), ['to claim db']],
  ['a sidecar mounts it', claim, mounting('new', emptyDir, '/data', 'initContainers'), ['to claim db']],
  ['a claim stays', claim, mounting('new', claim), []],
  ['a claim is mounted elsewhere', emptyDir, mounting('new', claim, '/other'), []],
])('under another volume name, %s', async (_, source, desired, expected) => {
  const live = mounting('old', source)
  const losses = await findUpdateLosses({} as ClusterReader, live, desired, differences(live, desired))
  expect(losses.map(({ what }) => what)).toEqual(expected.map(words => expect.stringContaining(words)))
})

test('an init container that keeps the old volume does not hide its loss', async () => {
  const [live, desired] = [mounting('old', emptyDir), mounting('new', claim)]
  const initContainers = [{ name: 'chown', volumeMounts: [{ name: 'old', mountPath: '/data' }] }]
  for (const { spec } of [live, desired]) Object.assign(spec.template.spec, { initContainers })
  desired.spec.template.spec.volumes.push({ name: 'old', ...emptyDir })
  const losses = await findUpdateLosses({} as ClusterReader, live, desired, differences(live, desired))
  expect(losses).toMatchObject([{ what: expect.stringContaining('the volume "old"') }])
})

interface Reader {
  readonly name?: string
  readonly namespace?: string
  readonly mount?: object
}

/** Mounts this source at /data. A string is the name of a claim template. */
function reader(source?: object | string, { name = 'db', namespace = 'shop', mount }: Reader = {}): AnyObject {
  const isTemplate = typeof source === 'string'
  const volumeMounts = source ? [{ name: isTemplate ? source : 'v', mountPath: '/data', ...mount }] : []
  const object = workload(isTemplate ? 'StatefulSet' : 'Deployment', name, {
    container: { volumeMounts },
    ...(isTemplate
      ? { spec: { volumeClaimTemplates: [{ metadata: { name: source } }] } }
      : { pod: { volumes: source ? [{ name: 'v', ...source }] : [] } }),
  })
  return withMetadata(object, { namespace, labels: { [ownerLabel]: 'lab.shop' } })
}

const named = (claimName: string) => ({ persistentVolumeClaim: { claimName } })
const hostPath = (path: string) => ({ hostPath: { path } })
const nfs = (server: string, path: string) => ({ nfs: { server, path } })
const below = (subPath: string): Reader => ({ mount: { subPath } })
const backupJob = withMetadata(
  job('backup', {
    container: { volumeMounts: [{ name: 'v', mountPath: '/data' }] },
    pod: { volumes: [{ name: 'v', ...claim }] },
  }),
  { namespace: 'shop' },
)
const storesIn = (losses: readonly { what: string }[]): string => losses.map(({ what }) => what.split(' to ')[1]).join()

test.each<[string, AnyObject, AnyObject, string, AnyObject?]>([
  ['a renamed claim template', reader('vol1'), reader('vol2'), 'claim vol1-db-*'],
  [
    'a claim template that becomes an emptyDir',
    reader('v'),
    { ...reader(emptyDir), kind: 'StatefulSet' },
    'claim v-db-*',
  ],
  ['a new subPath', reader(claim), reader(claim, below('pg')), 'claim db'],
  ['a removed subPath', reader(claim, below('pg')), reader(claim), 'claim db'],
  ['another mount path', reader(claim), reader(claim, { mount: { mountPath: '/dta' } }), 'claim db'],
  ['a removed volume', reader(claim), reader(), 'claim db'],
  ['a removed volume that only a Job still mounts', reader(claim), reader(), 'claim db', backupJob],
  [
    'another claim, although the old one has a reader',
    reader(claim),
    reader(named('new')),
    'claim db',
    reader(claim, { name: 'web' }),
  ],
  ['a hostPath that becomes a claim', reader(hostPath('/data')), reader(claim), 'hostPath /data'],
  ['another NFS folder', reader(nfs('a', '/one')), reader(nfs('a', '/two')), 'NFS folder /one'],
  ['a removed volume that has another reader', reader(claim), reader(), '', reader(claim, { name: 'web' })],
  ['a new address of the NFS server', reader(nfs('a', '/one')), reader(nfs('b', '/one')), ''],
  ['another spelling of a folder', reader(hostPath('/data/pg/')), reader(hostPath('/data'), below('pg')), ''],
  ['a removed folder of the system', reader(hostPath('/var/log')), reader(), ''],
  ['a removed ConfigMap', reader({ configMap: { name: 'db' } }), reader(), ''],
  ['a mount that becomes read-only', reader(claim), reader(claim, { mount: { readOnly: true } }), ''],
  [
    'a hostPath that becomes read-only',
    reader(hostPath('/d')),
    reader(hostPath('/d'), { mount: { readOnly: true } }),
    '',
  ],
  ['a first volume', reader(), reader(claim), ''],
])('%s', async (_, live, next, expected, other) => {
  const losses = await findUpdateLosses({} as ClusterReader, live, next, differences(live, next), other && [other])
  expect(storesIn(losses)).toBe(expected)
})

const catalog = new Catalog('lab', [{ name: 'shop', documents: [] }])
const prune = (object: AnyObject, leftovers: Partial<Leftovers> = {}) =>
  pruneLosses(object, { ...noLeftovers, ...leftovers }, catalog)

test.each<[string, AnyObject, AnyObject, string]>([
  ['a renamed StatefulSet', reader('v'), reader('v', { name: 'pg' }), 'claim v-db-*'],
  ['a workload in another namespace', reader(claim), reader(claim, { namespace: 'new' }), 'claim db'],
  ['a Deployment that becomes a StatefulSet', reader(claim), reader('v'), 'claim db'],
  ['a renamed Deployment with the same claim', reader(claim), reader(claim, { name: 'pg' }), ''],
  ["a Deployment on a StatefulSet's claim", reader('v'), reader(named('v-db-0')), ''],
  ['a Job beside its database', backupJob, reader(claim, below('pg')), ''],
])('pruning for %s', (_, pruned, successor, expected) => {
  expect(storesIn(prune(pruned, { staying: [successor] }))).toBe(expected)
})

test('a bundled system is a loss only for its data, and an app always', () => {
  const of = (owner: string, object: AnyObject) => prune(withMetadata(object, { labels: { [ownerLabel]: owner } }))
  expect(of('lab.metrics', reader(emptyDir))).toEqual([])
  expect(storesIn(of('lab.raft', reader('data')))).toBe('claim data-db-*')
  expect(of('lab.thesis', reader())).toMatchObject([{ what: 'the app thesis' }])
})

const bound = withMetadata(claimOf('db', { volumeName: 'pv' }), { namespace: 'shop' })
const volumeWith = (persistentVolumeReclaimPolicy: string): AnyObject =>
  withMetadata(
    objectOf('v1', 'PersistentVolume', 'pv', { spec: { persistentVolumeReclaimPolicy, ...nfs('nfs', '/share') } }),
    {
      annotations:
        persistentVolumeReclaimPolicy === 'Delete' ? { 'pv.kubernetes.io/provisioned-by': 'andamio.dev/nfs' } : {},
    },
  )

test.each([
  ['Recycle', 'with its files in nfs:/share'],
  ['Delete', 'with its files in nfs:/share'],
  ['Retain', 'whose files stay in nfs:/share'],
])('a pruned claim with the policy %s goes %s, and is named once', (policy, detail) => {
  const leftovers = { objects: [bound], claims: [bound], volumes: [volumeWith(policy)] }
  expect([bound, reader(claim)].flatMap(object => prune(object, leftovers))).toMatchObject([{ detail }])
})

test.each([
  ['Delete', true, 1],
  ['Retain', true, 0],
  ['Delete', false, 0],
])(
  'the last pod of a claim with the policy %s (being deleted: %s) takes %i losses',
  async (policy, isDeleted, count) => {
    const found = isDeleted ? withMetadata(bound, { deletionTimestamp: '2026-01-02T03:04:05Z' }) : bound
    const api = { list: async ({ kind }: AnyObject) => [found, volumeWith(policy)].filter(one => one.kind === kind) }
    expect(await findTerminatingClaimLosses(api as never, [reader(claim)])).toHaveLength(count)
    expect(await findTerminatingClaimLosses(api as never, [reader(named('other'))])).toEqual([])
  },
)

test.each([
  ...['DB_PASS', 'PGPASSWORD', 'MYSQL_PWD', 'SECRET_KEY_BASE', 'apiKey', 'master.key'].map(key => [key, 'a', 'b', 1]),
  ...['KEYCLOAK_URL', 'BYPASS_CACHE', 'tls.key', 'PASSWORD_FILE', 'MONKEY'].map(key => [key, 'a', 'b', 0]),
  ['DATABASE_URL', 'postgres://ana:old@db/shop', 'postgres://ana:new@db/shop', 1],
  ['DATABASE_URL', 'postgres://ana:old@db/shop', 'postgres://ana:old@pg/shop', 0],
  ['CONNECTION', 'Server=db;Password=old', 'Server=db;Password=new', 1],
] as [string, string, string, number][])('%s from %s to %s loses %i passwords', async (key, before, after, count) => {
  const supplied = (value: string): AnyObject =>
    withMetadata(objectOf('v1', 'Secret', 'env', { data: { [key]: btoa(value) } }), {
      annotations: { [suppliedAnnotation]: '' },
    })
  const [live, next] = [supplied(before), supplied(after)]
  expect(await findUpdateLosses({} as ClusterReader, live, next, differences(live, next))).toHaveLength(count)
})

test('existing claims are named if a template gets another size or class', () => {
  const specOf = (storage: string, storageClassName?: string) => ({
    resources: { requests: { storage } },
    storageClassName,
  })
  const describe = (spec: object): readonly string[] =>
    describeUnchangedClaims(
      workload('StatefulSet', 'db', { spec: { volumeClaimTemplates: [{ metadata: { name: 'v' }, spec }] } }),
      ['v-db-0', 'v-other-0'].map(name => claimOf(name, specOf('1Gi', 'local'))),
    )
  expect(describe(specOf('1024Mi'))).toEqual([])
  expect(describe(specOf('2Gi', 'nfs'))).toEqual([
    expect.stringContaining('v-db-0 keeps its size 1Gi and its class "local"'),
  ])
})
