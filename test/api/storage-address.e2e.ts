/** Volumes that follow the storage host to a new address, on a real control plane with its volume controller. */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { sshEndpoint } from '../../engine/connection/testing/endpoint.ts'
import { connectLocal } from '../../engine/connection/testing/local.ts'
import { AndamioError } from '../../engine/errors.ts'
import { RunStopped } from '../../engine/play/ending/stop.ts'
import { playRoles } from '../../engine/play/plays/play-roles.ts'
import type { Run } from '../../engine/play/run/run.ts'
import { labOf, strictProvider } from '../../engine/play/testing/lab.ts'
import { createRun } from '../../engine/play/testing/runs.ts'
import type { Found } from '../../engine/provider/provider.ts'
import { present } from '../../engine/resource/resource.ts'
import { sh } from '../../engine/shell/sh.ts'
import { type AnyObject, type PersistentVolume, refOf } from '../../kube/api/objects.ts'
import { claim, claimSpec, deployment, objectOf, podSpec, withMetadata } from '../../kube/manifest/testing/objects.ts'
import { volumeKind } from '../../kube/nodes/data.ts'
import { systemsFact } from '../../kube/systems/system.ts'
import { findStaleAddress } from '../../lab/commands/status/unfinished.ts'
import { retire } from '../../lab/steps/hosts/retire.ts'
import { manifests } from '../../roles/manifests/role.ts'
import probe from '../../systems/probe/system.ts'
import { Cluster } from '../support/manifests/cluster.ts'
import { liveField, podsOf, shop, uidOf } from '../support/manifests/trial.ts'

const cluster = await Cluster.start()
afterAll(() => cluster.stop())
const { api } = cluster
const path = join(cluster.controlPlane.folder, 'export')
const running = (address: string): Found => ({ is: 'running', address, endpoint: sshEndpoint({ address }) })
let address = '127.0.0.2'

const volume = (name: string, server: string): AnyObject =>
  objectOf('v1', 'PersistentVolume', name, {
    spec: { accessModes: claimSpec.accessModes, capacity: { storage: '1Gi' }, nfs: { server, path: join(path, name) } },
  })
const annotations = { 'pv.kubernetes.io/provisioned-by': 'andamio.dev/nfs' }
const mounting = { pod: { volumes: [{ name: 'data', persistentVolumeClaim: { claimName: 'db' } }] } }
const inDefault = (object: AnyObject): AnyObject => withMetadata(object, { namespace: 'default' })
const [db, web] = [inDefault(deployment('db', mounting)), inDefault(deployment('web'))]
const data = inDefault(claim('db', { storageClassName: '', volumeName: 'db' }))
const bare = inDefault(objectOf('v1', 'Pod', 'practice', { spec: podSpec(mounting) }))
const declared = [data, db, web, withMetadata(bare, { name: 'declared' })]
/** Shell functions that stand in for programs of the hosts. */
let standIns = ''

/** This machine is every host. The lab has the probe and an app. */
async function openRun({
  check = false,
  cp = running('127.0.0.1'),
  hostsStay = false,
  storage = 'nfs',
  log = [] as string[],
}): Promise<Run> {
  const lab = labOf(['cp', 'nfs'], { 'control-plane': ['cp'], cluster: ['cp'], storage: [storage] })
  const run = createRun({
    options: { check },
    lab: { ...lab, name: 'demo', hosts: lab.hosts.map(host => ({ ...host, vars: { 'nfs-server': { path } } })) },
    provider: {
      ...strictProvider({ cp, nfs: running(address) }),
      ...(hostsStay && { hostsStay }),
      stop: () => new Map(),
      destroy: () => ({ shared: [], hosts: new Map() }),
    },
    stateFolder: cluster.controlPlane.folder,
    known: { [systemsFact]: [probe, ...(shop(...declared).systems ?? [])] },
    connect: async host => connectLocal(host),
    emit(event) {
      if (event.type === 'notice' && event.loss) log.push(`loss: ${event.text}`)
      if (event.type !== 'resource.end' || event.outcome === 'ok') return
      log.push(event.failure ? `failed: ${JSON.stringify(event.failure)}` : `${event.kind} ${event.id}`)
    },
  })
  run.hosts.api = async () => present({ reader: api, writerFor: () => api } as never)
  await run.hosts.find()
  const reach = run.reach()
  run.reach = () => ({ ...reach, readOn: (host, script) => reach.readOn(host, standIns + script) })
  return run
}

/** The end of `up`. Returns its changes, failures, losses and warnings. */
async function up(check = false, hostsStay = false): Promise<readonly string[]> {
  const log: string[] = []
  const run = await openRun({ check, hostsStay, log })
  try {
    await retire().perform(run)
    await playRoles(run, 'apply', 'cluster', false, [manifests])
  } catch (error) {
    if (error instanceof AndamioError) log.push(`failed: ${error.failure.message}. ${error.failure.next}`)
    else if (!(error instanceof RunStopped)) throw error
  }
  await run.close()
  return [...log, ...run.ending.reminders]
}

async function status(setting: Parameters<typeof openRun>[0] = {}): Promise<readonly string[]> {
  const run = await openRun(setting)
  return (await findStaleAddress(run, api).finally(() => run.close())).map(({ message }) => message)
}

async function expectFollowed(): Promise<void> {
  const staying = () => Promise.all([podsOf(cluster, web), uidOf(cluster, data), uidOf(cluster, bare)])
  const [before, pods] = [await staying(), await podsOf(cluster, db)]
  const plan = await up(true)
  expect(plan.join('\n')).not.toMatch(/^(failed|loss):/m)
  expect(plan.at(-1)).toContain('Pod default/practice has no controller')
  expect(plan).toContain('manifest Pod default/declared')
  expect(await up()).toEqual(plan)
  const servers = (await api.list<PersistentVolume>(volumeKind)).map(({ metadata, spec }) => [
    metadata.name,
    spec.nfs?.server,
  ])
  expect(Object.fromEntries(servers)).toEqual({
    db: address,
    unbound: address,
    'probe-volume': address,
    own: address,
    nas: '127.0.0.99',
  })
  expect(await liveField(cluster, data, 'status.phase')).toBe('Bound')
  expect(await staying()).toEqual(before)
  expect(await podsOf(cluster, db)).not.toBe(pods)
  expect([await up(), await status()]).toEqual([[], []])
}

beforeAll(async () => {
  mkdirSync(join(path, 'db'), { recursive: true })
  const provisioned = withMetadata(volume('db', address), { annotations })
  await api.create(withMetadata(volume('unbound', address), { annotations }))
  for (const object of [provisioned, volume('own', address), volume('nas', '127.0.0.99')]) await api.create(object)
  expect((await up()).join('\n')).not.toContain('failed:')
  await api.create(bare)
})

test('status names a new address, and up follows it as planned, or both say why the files may be elsewhere', async () => {
  expect(await status()).toEqual([])
  address = '127.0.0.3'
  expect((await status({ cp: { is: 'stopped' } })).join()).toContain('cp does not answer')
  expect((await status({ hostsStay: true })).join()).toContain('nfs lacks any file')
  rmSync(join(path, 'db'), { recursive: true })
  expect(await up()).toEqual([expect.stringMatching(/^failed: .* nfs lacks .*\/db\. .*install -d/)])
  mkdirSync(join(path, 'db'))
  writeFileSync(join(path, 'db/rows'), 'row')
  expect(await status({ hostsStay: true })).toEqual([
    expect.stringMatching(/nfs .* from 127.0.0.2 to 127.0.0.3.* 4 volumes/),
  ])
  await expectFollowed()
})

test.each(['127.0.0.3', '127.0.0.4'])('a volume that a killed run has deleted returns at %s', async next => {
  address = '127.0.0.4'
  const create = api.create.bind(api)
  const ending = vi
    .spyOn(api, 'create')
    .mockImplementation(object =>
      object.metadata.name === 'probe-volume' ? Promise.reject(new Error('killed')) : create(object),
    )
  expect((await up()).join()).toContain('killed')
  ending.mockRestore()
  expect(await api.get(refOf(volume('probe-volume', '')))).toBeUndefined()
  expect((await status({ storage: 'cp' })).join()).toContain('their move to nfs is unfinished')
  address = next
  expect(await status()).toHaveLength(1)
  await expectFollowed()
})

test('with a mount that hangs, up moves the volumes, deletes no pod, and ends with the restart of its node', async () => {
  const mount = sh`findmnt() { printf '%s /\n' ${`${address}:${path}/db`.replaceAll(' ', '\\x20')}; }; `
  standIns = `${mount}timeout() { return 137; }; `
  address = '127.0.0.5'
  const pods = await podsOf(cluster, db)
  expect((await up()).at(-1)).toMatch(/^failed: .* hang on cp.*stop\S* --limit cp && .*up/)
  expect(await liveField(cluster, volume('db', ''), 'spec.nfs.server')).toBe(address)
  expect(await podsOf(cluster, db)).toBe(pods)
  standIns = mount
  await expectFollowed()
})

test('manifests with a former address are named until they have the new one', async () => {
  const inline = (name: string) =>
    inDefault(deployment(name, { pod: { volumes: [{ name, nfs: { server: address, path } }] } }))
  await api.create(inline('by-hand'))
  declared.push(volume('pinned', address), inline('inline'))
  await up()
  address = '127.0.0.6'
  expect(await up()).toContain('Deployment default/by-hand names the NFS server 127.0.0.5. Change it to 127.0.0.6.')
  const named = ['PersistentVolume pinned', 'Deployment default/inline'].map(name => expect.stringContaining(name))
  expect([await up(), await status()]).toEqual([named, named])
  declared.splice(-2, 2, volume('pinned', address), inline('inline'))
  await up()
  expect([await up(), await status()]).toEqual([[], []])
})

test("the provisioner's volumes on another host do not stop up", async () => {
  await api.create(withMetadata(volume('left', '127.0.0.98'), { annotations }))
  rmSync(join(path, 'db/rows'))
  expect(await up(false, true)).toEqual([expect.stringMatching(/^Volumes name 127.0.0.98/)])
})
