/** What pruning, updates, restarts and the removal of hosts destroy, on a real control plane with its garbage collector. */

import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, afterEach, expect, test, vi } from 'vitest'
import { sshEndpoint } from '../../engine/connection/testing/endpoint.ts'
import { connectLocal } from '../../engine/connection/testing/local.ts'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import type { RunOptions } from '../../engine/play/context.ts'
import { failureOf, RunStopped } from '../../engine/play/ending/stop.ts'
import { playList } from '../../engine/play/plays/play-roles.ts'
import type { Run } from '../../engine/play/run/run.ts'
import { labOf, strictProvider } from '../../engine/play/testing/lab.ts'
import { createRun } from '../../engine/play/testing/runs.ts'
import { typeAnswers } from '../../engine/play/testing/terminal.ts'
import type { Found } from '../../engine/provider/provider.ts'
import { present } from '../../engine/resource/resource.ts'
import { type AnyObject, type Pod, refOf } from '../../kube/api/objects.ts'
import { indexKeyOf, indexObjects, type ObjectIndex } from '../../kube/backup/object-index.ts'
import { listEditedSince } from '../../kube/backup/objects.ts'
import { podsOfWorkload } from '../../kube/manifest/diagnosis.ts'
import {
  claim,
  claimSpec,
  configMap,
  crd,
  deployment,
  namespace,
  note,
  objectOf,
  podSpec,
  secret,
  withMetadata,
  workload,
} from '../../kube/manifest/testing/objects.ts'
import { findUsedBuilds } from '../../kube/registry/builds.ts'
import { systemsFact } from '../../kube/systems/system.ts'
import { findNewerVolumes, remindOfMismatches } from '../../lab/commands/backup/restore-volumes.ts'
import { confirmDown } from '../../lab/commands/down/down.ts'
import { deletePods } from '../../lab/commands/restart/restart.ts'
import { systems } from '../../lab/inventory/lab-systems.ts'
import { askToRetire } from '../../lab/steps/hosts/retire.ts'
import { refuseEmptyExport } from '../../lab/steps/storage/export-move.ts'
import { askToStopNodes } from '../../lab/steps/storage/pod-data.ts'
import { noteNewExport, replaceStaleMounts } from '../../lab/steps/storage/stale-mounts.ts'
import { Cluster, type Lab, resourcesOf } from '../support/manifests/cluster.ts'
import { podsOf, shop, uidOf } from '../support/manifests/trial.ts'

const cluster = await Cluster.start()
const { api } = cluster
const { folder } = cluster.controlPlane
afterEach(async () => {
  vi.restoreAllMocks()
  await cluster.up({ pruneData: true })
})
afterAll(() => cluster.stop())

interface Setting extends Partial<RunOptions> {
  readonly lab?: Partial<LabHosts>
  /** Hosts that exist, although the inventory does not list them. */
  readonly retired?: Readonly<Record<string, Found>>
  /** Beside or in place of cp and nfs. */
  readonly found?: Readonly<Record<string, Found>>
}

const running = (address: string): Found => ({ is: 'running', address, endpoint: sshEndpoint({ address }) })

/** Runs `work` with the real gate. This machine is every host. Returns the run's notices and error codes. */
async function perform(
  work: (run: Run) => Promise<void>,
  { lab, retired = {}, found, ...options }: Setting = {},
): Promise<readonly string[]> {
  const log: string[] = []
  const hosts = { cp: running('127.0.0.1'), nfs: running('127.0.0.2') }
  const run = createRun({
    options: { forks: 1, ...options },
    lab: { ...labOf(['cp', 'nfs'], { 'control-plane': ['cp'], storage: ['nfs'] }), name: 'demo', ...lab },
    provider: {
      ...strictProvider({}),
      stop: () => new Map(),
      cutPower: () => new Map(),
      find: async also => new Map(Object.entries({ ...hosts, ...found, ...(also && retired) })),
      destroy: () => ({ shared: [], hosts: new Map(Object.keys({ ...hosts, ...retired }).map(host => [host, []])) }),
    },
    stateFolder: folder,
    known: { [systemsFact]: systems },
    connect: async host => connectLocal(host),
    emit(event) {
      if (event.type === 'notice') log.push(event.text)
      if (event.type === 'resource.end' && event.failure) log.push(event.failure.code)
    },
  })
  run.hosts.api = async () => present({ reader: api, writerFor: () => api } as never)
  await run.hosts.find()
  await work(run).catch((error: unknown) => error instanceof RunStopped || log.push(failureOf(error).code))
  await run.close()
  return [...log, ...run.ending.reminders]
}

function up(lab: Lab, setting: Setting = {}): Promise<readonly string[]> {
  const list = async () => resourcesOf(lab, !setting.check).map(resource => ({ resource, role: 'manifests' }))
  return perform(run => playList(run, 'apply', 'cluster', false, list), {
    pruneData: lab.pruneData ?? false,
    ...setting,
  })
}

const exists = async (object: AnyObject): Promise<boolean> => (await uidOf(cluster, object)) !== undefined
const unbound = (name: string): AnyObject => claim(name, { storageClassName: '' })

/** Acts as the owner's operator. */
async function createOwned(owner: AnyObject, object: AnyObject): Promise<void> {
  const ownerReferences = [{ ...refOf(owner), uid: await uidOf(cluster, owner) }]
  await api.create(withMetadata(object, { namespace: 'default', ownerReferences }))
}

test('a custom resource that owns a claim, even indirectly, goes only with --prune-data', async () => {
  const [db, between, data] = [note('db.test', 'one'), configMap('between'), unbound('data')]
  await cluster.up(shop(crd('db.test'), db))
  await createOwned(db, between)
  await createOwned(between, data)
  const log = await up({}, { yes: true })
  expect([await exists(db), await exists(data)]).toEqual([true, true])
  expect(log).toEqual([expect.stringMatching(/Note default\/one .* is kept.* default\/data/)])
  expect(await up({ pruneData: true }, { yes: true })).toContain(
    'Destroying on cluster: PersistentVolumeClaim default/data',
  )
  expect(await exists(data)).toBe(false)
})

test('a StatefulSet that deletes its claims stays with its Secret, and names those that scaling deletes', async () => {
  const set = (replicas: number): AnyObject =>
    workload('StatefulSet', 'db', {
      container: { envFrom: [{ secretRef: { name: 'login' } }] },
      spec: {
        replicas,
        persistentVolumeClaimRetentionPolicy: { whenDeleted: 'Delete', whenScaled: 'Delete' },
        volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: { ...claimSpec, storageClassName: 'local' } }],
      },
    })
  const login = secret('login', { password: 'secret' })
  const vars = { volumes: { installed: true } }
  await cluster.up({ vars })
  await cluster.up({ ...shop(login, set(2)), vars })
  expect(await up({ ...shop(login, set(1)), vars }, { check: true })).toEqual([
    expect.stringContaining('default/data-db-1'),
  ])
  await up({ vars }, { yes: true })
  expect([await exists(set(2)), await exists(login)]).toEqual([true, true])
  expect((await up({ pruneData: true }, { yes: true })).join('\n')).toMatch(
    /default\/data-db-0, with its files in \S+data-db-0/,
  )
})

test('an object that owns a claim is not replaced', async () => {
  await cluster.up(shop(deployment('web')))
  await createOwned(deployment('web'), unbound('uploads'))
  expect(await up(shop(deployment('web', { labels: { tier: 'new' } })), { yes: true })).toEqual(['manifest-refused'])
  expect(await exists(unbound('uploads'))).toBe(true)
})

test('a Namespace names what was made by hand in it, and stays if that cannot be read', async () => {
  const mine = withMetadata(secret('mine', { key: 'value' }), { namespace: 'shop' })
  await cluster.up(shop(namespace('shop'), withMetadata(deployment('web'), { namespace: 'shop' })))
  await api.create(mine)
  expect(await up({ pruneData: true }, { check: true })).toContain(
    'Would destroy on cluster: Namespace shop, with Secret shop/mine (not created by andamio)',
  )
  const list = api.listMetadata.bind(api)
  vi.spyOn(api, 'listMetadata').mockImplementation((kind, where) =>
    where.labelSelector ? list(kind, where) : Promise.reject(new Error('timed out')),
  )
  expect(await up({ pruneData: true }, { yes: true })).toEqual(['state-unknown'])
  expect(await exists(mine)).toBe(true)
})

test('a terminal is asked before an app goes, but not before one of its objects does', async () => {
  await cluster.up(shop(configMap('one'), configMap('two')))
  const questions = typeAnswers('no')
  expect(await up(shop(configMap('one')))).toEqual([])
  expect(await up({ vars: { manifests: { folders: ['probe'] } } })).toEqual(['not-confirmed'])
  expect(questions).toEqual([expect.stringContaining('the app shop')])
  expect([await exists(configMap('one')), await exists(namespace('probe'))]).toEqual([true, false])
})

test("another variant, a rollout and a restart name the file manager's files", async () => {
  const variant = (variant: string) => ({ vars: { 'file-manager': { variant } } })
  const [basic, server] = [variant('basic'), deployment('server-deployment')]
  const files = [expect.stringContaining('the volume "files" of Deployment default/server-deployment')]
  await cluster.up(variant('advanced2'))
  expect(await up(basic, { yes: true })).toEqual([expect.stringContaining('to claim nfs-pvc, whose files stay')])
  expect(await up(basic)).toEqual([])
  expect(await up(variant('advanced2'), { check: true })).toEqual(files)

  const [pods, restart] = [await podsOf(cluster, server), deletePods('file-manager').perform]
  expect(await perform(restart, { lab: basic, check: true })).toEqual([
    expect.stringContaining('emptyDir volumes of Deployment default/server-deployment,'),
  ])
  expect(await perform(restart, { lab: { ...basic, protect: true }, yes: true })).toEqual(['lab-protected'])
  expect(await podsOf(cluster, server)).toBe(pods)

  await api.patch(refOf(server), { spec: { template: { spec: { enableServiceLinks: true } } } })
  expect(await up(basic, { check: true })).toEqual(files)
})

test('a restart starts no second pod on a claim while the first one terminates', async () => {
  const lab = { vars: { 'file-manager': { variant: 'advanced2' } } }
  const server = deployment('server-deployment')
  const readServer = async () => (await api.get(refOf(server))) as AnyObject
  const listPods = async () => podsOfWorkload(api, await readServer())
  const patient = { timeout: 30_000 }
  await cluster.up(lab)
  await api.patch(refOf(server), { spec: { replicas: 1 } })
  await expect.poll(listPods, patient).toHaveLength(1)
  await expect.poll(readServer, patient).toMatchObject({ status: { replicas: 1 } })
  const old = refOf((await listPods())[0] as Pod)
  await api.patch(old, { metadata: { finalizers: ['a.test/slow'] } })

  const restart = perform(deletePods('file-manager').perform, { lab, yes: true })
  try {
    await expect.poll(readServer, patient).not.toHaveProperty('status.replicas')
    expect(await listPods()).toMatchObject([{ metadata: { name: old.name } }])
  } finally {
    await api.patch(old, { metadata: { finalizers: null } })
    await restart
  }
  await expect.poll(readServer, patient).toMatchObject({ status: { availableReplicas: 1 } })
})

const withVolumes = { vars: { volumes: { installed: true } } }

function database({
  template = 'data',
  storage = '10Mi',
  image = 'db:1',
  storageClassName = 'local',
  spec = {},
} = {}): Lab {
  const claims = [
    { metadata: { name: template }, spec: { ...claimSpec, storageClassName, resources: { requests: { storage } } } },
  ]
  const container = { image, volumeMounts: [{ name: template, mountPath: '/data' }] }
  return {
    ...shop(workload('StatefulSet', 'db', { container, spec: { volumeClaimTemplates: claims, ...spec } })),
    ...withVolumes,
  }
}

const protectedLab: Setting = { lab: { protect: true }, yes: true }

test('a protected database does not start empty, and a larger claim template names the claims that stay small', async () => {
  await cluster.up(withVolumes)
  await cluster.up(database())
  expect(await up(database({ template: 'renamed' }), protectedLab)).toEqual(['lab-protected'])
  expect(await up({ ...shop(configMap('rest')), ...withVolumes }, protectedLab)).toEqual(['lab-protected'])
  expect(await up(database({ image: 'db:2' }), protectedLab)).toEqual([])
  expect((await up(database({ storage: '20Mi' }), protectedLab)).join()).toContain('data-db-0 keeps its size 10Mi')
})

test('a StatefulSet that deletes its claims is advised to leave them behind', async () => {
  const spec = { persistentVolumeClaimRetentionPolicy: { whenDeleted: 'Delete' } }
  await cluster.up(withVolumes)
  await cluster.up(database({ spec }))
  await expect(cluster.up(database({ spec, storage: '20Mi' }))).rejects.toMatchObject({
    failure: { next: expect.stringMatching(/andamio kubectl delete --cascade=orphan StatefulSet db -n default/) },
  })
})

test('a rollout and a restart name a claim that only its pod still keeps', async () => {
  await cluster.up(withVolumes)
  await cluster.up(database())
  await api.delete({ ...refOf(claim('data-db-0')), namespace: 'default' })
  const named = [expect.stringMatching(/PersistentVolumeClaim default\/data-db-0, which is being deleted/)]
  expect(await up(database({ image: 'db:2' }), { check: true })).toEqual(named)
  const restart = async (run: Run): Promise<void> => {
    run.facts.set(systemsFact, [...systems, ...(database().systems ?? [])])
    await deletePods('shop').perform(run)
  }
  expect(await perform(restart, { check: true })).toEqual(named)
})

test('up does not wait for a deleted claim that its pods keep, and creates it again after them', async () => {
  const lab = { vars: { 'file-manager': { variant: 'advanced2' } } }
  const ref = { ...refOf(claim('nfs-pvc')), namespace: 'default' }
  await cluster.up(lab)
  await api.delete(ref)
  const pods = await podsOfWorkload(api, (await api.get(refOf(deployment('server-deployment')))) as AnyObject)
  await expect(cluster.up(lab)).rejects.toMatchObject({
    failure: { code: 'claim-terminating', next: expect.stringContaining(pods[0]?.metadata.name ?? '?') },
  })
  for (const pod of pods) await api.delete(refOf(pod))
  await expect.poll(() => api.find(ref), { timeout: 60_000 }).toBeUndefined()
  await cluster.up(lab)
  expect(await api.get(ref)).toMatchObject({ status: { phase: 'Bound' } })
})

test('stopping a node names its bare pods and emptyDirs, and protection does not refuse it', async () => {
  const pod = { nodeName: 'worker1', volumes: [{ name: 'uploads', emptyDir: {} }] }
  await cluster.up(shop(deployment('web', { pod }), objectOf('v1', 'Pod', 'bare', { spec: podSpec({ pod }) })))
  const nodes = ['cp', 'worker1', 'worker2']
  let yes = true
  const stop = (...selected: string[]) =>
    perform(askToStopNodes().perform, {
      yes,
      lab: { ...labOf(nodes, { 'control-plane': ['cp'], cluster: nodes }), selected, protect: true },
      found: { worker1: running('127.0.0.3'), worker2: running('127.0.0.4') },
    })
  expect(await stop('worker1')).toEqual([
    expect.stringContaining('May destroy on cluster: Pod default/bare'),
    expect.stringContaining('the emptyDir volumes of Deployment default/web'),
  ])
  yes = false
  expect([await stop('worker2'), await stop(...nodes)]).toEqual([[], []])
  typeAnswers('no')
  expect(await stop('worker1')).toEqual(['not-confirmed'])
})

test('a power cut names the data that a host stores or writes, and protection refuses it', async () => {
  const nfs = { server: '127.0.0.2', path: '/export/shop' }
  const spec = { capacity: { storage: '1Gi' }, accessModes: ['ReadWriteOnce'], nfs }
  const claimRef = { namespace: 'default', name: 'uploads' }
  const volume = objectOf('v1', 'PersistentVolume', 'uploads', { spec: { ...spec, claimRef } })
  const pod = { nodeName: 'worker1', volumes: [{ name: 'data', persistentVolumeClaim: { claimName: 'uploads' } }] }
  await cluster.up(shop(volume, unbound('uploads'), deployment('web', { pod })))
  const nodes = ['cp', 'worker1', 'worker2']
  const groups = { 'control-plane': ['cp'], cluster: nodes, storage: ['nfs'] }
  const cut = (host: string, { yes = true, protect = false } = {}) =>
    perform(askToStopNodes({ cutsPower: true }).perform, {
      yes,
      lab: { ...labOf([...nodes, 'nfs'], groups), selected: [host], protect },
      found: { worker1: running('127.0.0.3'), worker2: running('127.0.0.4') },
    })
  const loss = (host: string, data: string) => [
    expect.stringMatching(`^May destroy on ${host}: its unsynced .*${data}`),
  ]
  expect(await cut('nfs')).toEqual(loss('nfs', 'claim default/uploads'))
  expect(await cut('worker1')).toEqual(loss('worker1', 'claim default/uploads'))
  expect(await cut('cp')).toEqual(loss('cp', 'etcd'))
  expect(await cut('worker2', { yes: false, protect: true })).toEqual([])
  expect(await cut('nfs', { yes: false })).toEqual(['cannot-ask'])
  expect(await cut('nfs', { protect: true })).toEqual(['lab-protected'])
})

test("a restore lists the user's objects, and not those of Kubernetes", async () => {
  await cluster.up(withVolumes)
  await cluster.up(database())
  await api.create(withMetadata(objectOf('v1', 'ConfigMap', 'thesis'), { namespace: 'default' }))
  const edited = await listEditedSince(api, new Date(0))
  await api.delete({ ...refOf(configMap('thesis')), namespace: 'default' })
  const own = ['StatefulSet default/db', 'PersistentVolumeClaim default/data-db-0', 'ConfigMap default/thesis']
  expect(edited).toEqual(expect.arrayContaining(own))
  expect(
    edited.filter(name =>
      /kube-root-ca|system:|\/default$|\/kubernetes$|FlowSchema|ServiceCIDR|pvc-|-controller$/.test(name),
    ),
  ).toEqual([])
})

function writeFolder(name: string): string {
  mkdirSync(join(folder, name))
  writeFileSync(join(folder, name, 'thesis.txt'), 'x'.repeat(2_500_000))
  return join(folder, name)
}

const volume = (name: string, source: object): AnyObject =>
  objectOf('v1', 'PersistentVolume', name, {
    spec: {
      capacity: { storage: '1Gi' },
      accessModes: ['ReadWriteOnce'],
      claimRef: { namespace: 'shop', name },
      ...source,
    },
  })

test('a host that leaves names its volumes and bare pods, also without a size', async () => {
  const matchExpressions = [{ key: 'kubernetes.io/hostname', operator: 'In', values: ['worker3'] }]
  const nodeAffinity = { required: { nodeSelectorTerms: [{ matchExpressions }] } }
  await api.create(volume('db', { local: { path: writeFolder('my db') }, nodeAffinity }))
  await cluster.up(shop(objectOf('v1', 'Pod', 'bare', { spec: podSpec({ pod: { nodeName: 'worker3' } }) })))
  const plan = (worker3: Found) => perform(askToRetire().perform, { retired: { worker3 }, check: true })
  expect(await plan(running('127.0.0.3'))).toEqual([
    expect.stringContaining('worker3: its disk, with the volume of claim shop/db (3 MB)'),
    'Would destroy on cluster: Pod default/bare, which no controller creates again',
  ])
  expect((await plan({ is: 'stopped' }))[0]).toContain('claim shop/db (size unknown)')
})

test('the export does not move to an empty folder or host, and down names what is on it', async () => {
  const path = writeFolder('export')
  const annotations = { 'pv.kubernetes.io/provisioned-by': 'andamio.dev/nfs' }
  await api.create(withMetadata(volume('files', { nfs: { server: '127.0.0.2', path } }), { annotations }))
  function exportFrom(host: string, path: string): Promise<readonly string[]> {
    const { hosts, groups } = labOf(['cp', 'nfs'], { storage: [host] })
    return perform(refuseEmptyExport, {
      lab: { groups, hosts: hosts.map(each => ({ ...each, vars: { 'nfs-server': { path } } })) },
    })
  }
  expect(await exportFrom('nfs', path)).toEqual([])
  expect(await exportFrom('nfs', join(folder, 'empty'))).toEqual(['export-moved'])
  expect(await exportFrom('cp', join(folder, 'empty'))).toEqual(['export-moved'])
  expect(await exportFrom('nfs', writeFolder('copy'))).toEqual([])

  const { hosts, groups, selected } = labOf(['cp', 'nfs', 'new'], { storage: ['new'] })
  let next: string | undefined
  const readAdvice = async (run: Run): Promise<void> => {
    next = await refuseEmptyExport(run).then(
      () => undefined,
      error => failureOf(error).next,
    )
  }
  await perform(readAdvice, { lab: { hosts, groups, selected } })
  expect(next).toContain('keep new in the inventory, and run up')
  expect(next).not.toContain('exec')

  const renamed = labOf(['cp', 'new'], { storage: ['new'] })
  const lab = { hosts: renamed.hosts, groups: renamed.groups, selected: renamed.selected }
  expect(await perform(refuseEmptyExport, { lab, retired: { nfs: { is: 'stopped' } } })).toEqual(['export-moved'])

  const questions = typeAnswers('yes')
  expect(await perform(confirmDown().perform, { lab: { selected: ['nfs'] } })).toEqual(['not-confirmed'])
  expect(questions[0]).toMatch(/^This removes nfs from the lab demo\..*claim shop\/files \(3 MB\)/s)
})

const provisioned = (name: string, path: string): AnyObject =>
  withMetadata(volume(name, { nfs: { server: '127.0.0.2', path } }), {
    annotations: { 'pv.kubernetes.io/provisioned-by': 'andamio.dev/nfs' },
  })

function exporting(path: string): Partial<LabHosts> {
  return { hosts: labOf(['cp', 'nfs']).hosts.map(host => ({ ...host, vars: { 'nfs-server': { path, uid: 0 } } })) }
}

test('a restore without volumes names the volumes and the folders that do not match', async () => {
  const path = writeFolder('restored')
  const folderOf = (name: string): string => join(path, 'volumes', `shop_${name}_pvc-1`)
  for (const name of ['kept', 'newer']) mkdirSync(folderOf(name), { recursive: true })
  for (const name of ['kept', 'deleted']) await api.create(provisioned(name, folderOf(name)))
  expect(await perform(remindOfMismatches, { lab: exporting(path) })).toEqual([
    expect.stringMatching(/_deleted_pvc-1 is gone.* claim shop\/deleted/),
    expect.stringMatching(/_newer_pvc-1, which were those of claim shop\/newer/),
  ])
  const plan = (index: ObjectIndex) =>
    perform(async run => run.gate.consent(await findNewerVolumes(api, volume => !(indexKeyOf(volume) in index))), {
      check: true,
    })
  expect(await plan({})).toContainEqual(expect.stringMatching(/claim shop\/kept, .* stay in .*_kept_pvc-1/))
  expect(await plan(await indexObjects(api))).toEqual([])
})

test('a new storage host gets the folders of its volumes, and the pods with its mounts are replaced once', async () => {
  // For the writer's lock. The isolation gives this test an empty /run of its own.
  mkdirSync('/run/lock', { recursive: true })
  const path = writeFolder('new export')
  const lab = exporting(path)
  const user = deployment('user', { pod: { volumes: [{ name: 'share', nfs: { server: '127.0.0.2', path } }] } })
  const other = deployment('other')
  await api.create(provisioned('lost', join(path, 'lost')))
  await cluster.up(shop(user, other))
  const before = [await podsOf(cluster, user), await podsOf(cluster, other)]
  const replace = () => perform(run => replaceStaleMounts(run, 'replace'), { lab })

  await perform(async run => noteNewExport(run), { lab, found: { nfs: { is: 'absent' } } })
  expect(await replace()).toEqual([])
  await cluster.up(shop(user, other))
  const after = [await podsOf(cluster, user), await podsOf(cluster, other)]
  expect([after[0] === before[0], after[1] === before[1], existsSync(join(path, 'lost'))]).toEqual([false, true, true])
  await replace()
  expect(await podsOf(cluster, user)).toBe(after[0])
})

test('a build counts as used while a rollout can return to it, or a custom resource names it', async () => {
  const builds = [...'abcdefg'].map(letter => ({
    name: letter,
    tag: letter.repeat(16),
    digest: `sha256:${letter}0${letter}`,
    time: '',
  }))
  const using = (letter: string) => ({
    container: { image: `web:${letter.repeat(16)}` },
    spec: { revisionHistoryLimit: 1 },
  })
  const custom = [crd('builds.test'), note('builds.test', 'one', { image: 'web@sha256:f0f' })]
  for (const [web, db] of [
    ['a', 'd'],
    ['b', 'd'],
    ['c', 'e'],
  ] as const)
    await cluster.up(shop(deployment('web', using(web)), workload('StatefulSet', 'db', using(db)), ...custom))
  await expect
    .poll(async () => (await findUsedBuilds(api, builds)).map(({ name }) => name).sort())
    .toEqual([...'bcdef'])
})
