/** An app with `replace` takes over from the sample, and its volume is pointed elsewhere, on a real control plane. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, expect, vi } from 'vitest'
import fileManager from '../../course/systems/file-manager/system.ts'
import { sshEndpoint } from '../../engine/connection/testing/endpoint.ts'
import { connectLocal } from '../../engine/connection/testing/local.ts'
import { AndamioError } from '../../engine/errors.ts'
import { RunStopped } from '../../engine/play/ending/stop.ts'
import { playRoles } from '../../engine/play/plays/play-roles.ts'
import { labOf, strictProvider } from '../../engine/play/testing/lab.ts'
import { createRun } from '../../engine/play/testing/runs.ts'
import type { Found } from '../../engine/provider/provider.ts'
import { present } from '../../engine/resource/resource.ts'
import { writeFiles } from '../../engine/testing/files.ts'
import { type AnyObject, type Pod, refOf } from '../../kube/api/objects.ts'
import { podsOfWorkload } from '../../kube/manifest/diagnosis.ts'
import { objectOf, withMetadata } from '../../kube/manifest/testing/objects.ts'
import { credentialsFact } from '../../kube/systems/credentials.ts'
import { systemsFact } from '../../kube/systems/system.ts'
import { readApps } from '../../lab/apps/read/app.ts'
import { deletePods } from '../../lab/commands/restart/restart.ts'
import { retire } from '../../lab/steps/hosts/retire.ts'
import { manifests } from '../../roles/manifests/role.ts'
import probe from '../../systems/probe/system.ts'
import { Cluster, credentials } from '../support/manifests/cluster.ts'
import { liveField, podsOf } from '../support/manifests/trial.ts'
import { step } from '../support/step.ts'

const cluster = await Cluster.start()
afterAll(() => cluster.stop())
const { api } = cluster
const { folder } = cluster.controlPlane
const exportPath = join(folder, 'export')
const practica = fileURLToPath(new URL('../support/assignment/practica', import.meta.url))
const volumeText = readFileSync(join(practica, 'nfs/volume.yaml'), 'utf8')

const inDefault = (kind: string, name: string, apiVersion = 'v1') =>
  withMetadata(objectOf(apiVersion, kind, name), { namespace: 'default' })
const volume = objectOf('v1', 'PersistentVolume', 'nfs-pv')
const claim = inDefault('PersistentVolumeClaim', 'nfs-pvc')
const servers = inDefault('Deployment', 'server-deployment', 'apps/v1')

/** The lab and the project, which the steps change. */
const lab = { variant: 'advanced2', hasApp: false, path: '/srv/one', storage: '127.0.0.2', public: '127.0.0.10' }

const running = (address: string, from = address): Found => ({
  is: 'running',
  address,
  endpoint: sshEndpoint({ address: from }),
})

/** The end of `up`; this machine is every host. Returns its changes, losses and failures. */
async function up({
  restarts,
  ...options
}: {
  check?: boolean
  yes?: boolean
  restarts?: boolean
} = {}): Promise<readonly string[]> {
  writeFiles(folder, { 'volume.yaml': volumeText.replace('/mnt/nfs-share', lab.path), [`export${lab.path}/file`]: '' })
  const hosts = labOf(['cp', 'nfs'], { 'control-plane': ['cp'], workers: ['cp'], cluster: ['cp'], storage: ['nfs'] })
  const replace = {
    '172.31.76.253': 'storage',
    '172.31.31.30': 'service/broker-service',
    '$(curl -s https://ipify.example)': 'public',
  }
  const entry = {
    manifests: [join(practica, 'broker'), join(practica, 'server'), 'volume.yaml'],
    images: { 'student/server': { context: practica, dockerfile: 'server/Dockerfile' } },
    replace,
  }
  const apps = lab.hasApp ? { practica: entry } : {}
  const read = await readApps({ apps, file: join(folder, 'lab.yaml'), groups: hosts.groups, exportPath })
  const vars = { 'nfs-server': { path: exportPath }, 'file-manager': { variant: lab.variant } }
  const log: string[] = []
  const run = createRun({
    options: { yes: false, ...options },
    lab: { ...hosts, name: 'demo', apps, vars, hosts: hosts.hosts.map(host => ({ ...host, vars })) },
    provider: {
      ...strictProvider({ cp: running('127.0.0.1', lab.public), nfs: running(lab.storage) }),
      destroy: () => ({ shared: [], hosts: new Map() }),
    },
    stateFolder: folder,
    known: {
      [systemsFact]: [probe, fileManager, ...read.map(({ system }) => system)],
      [credentialsFact('file-manager')]: credentials,
    },
    connect: async host => connectLocal(host),
    emit(event) {
      if (event.type === 'notice' && event.loss) log.push(`loss: ${event.loss.what}`)
      if (event.type !== 'resource.end' || event.outcome === 'ok') return
      log.push(event.failure ? `failed: ${JSON.stringify(event.failure)}` : `${event.kind} ${event.id}`)
    },
  })
  run.hosts.api = async () => present({ reader: api, writerFor: () => api } as never)
  await run.hosts.find()
  try {
    await (restarts ? deletePods('practica') : retire()).perform(run)
    await playRoles(run, 'apply', 'cluster', false, [manifests])
  } catch (error) {
    if (error instanceof AndamioError) log.push(`failed: ${JSON.stringify(error.failure)}`)
    else if (!(error instanceof RunStopped)) throw error
  }
  await run.close()
  return log
}

/** Returns the losses. */
async function applyAsPlanned(): Promise<readonly string[]> {
  const plan = await up({ check: true })
  expect(plan.filter(line => line.startsWith('failed'))).toEqual([])
  expect((await up({ yes: true })).toSorted()).toEqual(plan.toSorted())
  expect([await up(), await liveField(cluster, claim, 'status.phase')]).toEqual([[], 'Bound'])
  return plan.filter(line => line.startsWith('loss'))
}

const readLocation = () => liveField(cluster, volume, 'spec.nfs')

async function expectCommand(publicAddress: string): Promise<void> {
  const brokerIp = await liveField(cluster, inDefault('Service', 'broker-service'), 'spec.clusterIP')
  expect(JSON.stringify(await liveField(cluster, servers, 'spec.template'))).toContain(
    `server ${brokerIp} 32002 ${publicAddress} 32001`,
  )
}

step('the conflict with the sample is one error, which names the remedy', async () => {
  await applyAsPlanned()
  lab.hasApp = true
  expect(await up()).toEqual([expect.stringMatching(/conflicts with the sample file-manager.*variant: none/)])
})

step("the app takes over the sample's volume and claim, and a script needs --yes for that", async () => {
  lab.variant = 'none'
  expect(await up()).toEqual([expect.stringContaining('cannot-ask')])
  expect(await readLocation()).toEqual({ server: lab.storage, path: exportPath })
  expect(await applyAsPlanned()).toContain(`loss: the access of PersistentVolume nfs-pv to 127.0.0.2:${exportPath}`)
  expect(await readLocation()).toEqual({ server: lab.storage, path: `${exportPath}/srv/one` })
  await expectCommand(lab.public)
})

step('a new public address reaches the servers, after a new broker has forgotten the old one', async () => {
  lab.public = '127.0.0.11'
  expect((await up({ check: true })).slice(0, 4)).toEqual([
    'servers-ended practica',
    'manifest Deployment default/broker-deployment',
    'manifest-ready practica (servers of its replaced addresses)',
    'manifest Deployment default/server-deployment',
  ])
  expect(await applyAsPlanned()).toEqual([])
  await expectCommand('127.0.0.11')
})

step('a restart ends broker and servers together, and starts no broker beside an old server', async () => {
  const broker = refOf(inDefault('Deployment', 'broker-deployment', 'apps/v1'))
  const plan = await up({ restarts: true, check: true })
  const [pod] = await podsOfWorkload(api, (await api.get(refOf(servers))) as AnyObject)
  const slow = refOf(pod as Pod)
  await api.patch(slow, { metadata: { finalizers: ['a.test/slow'] } })
  const restart = up({ restarts: true, yes: true })
  try {
    await expect.poll(() => api.find(broker), { timeout: 60_000 }).toBeUndefined()
  } finally {
    await api.patch(slow, { metadata: { finalizers: null } })
  }
  expect((await restart).toSorted()).toEqual(plan.toSorted())
  expect(await up()).toEqual([])
})

step('a new address of the storage host is no loss', async () => {
  lab.storage = '127.0.0.3'
  expect(await applyAsPlanned()).toEqual([])
  expect(await readLocation()).toEqual({ server: '127.0.0.3', path: `${exportPath}/srv/one` })
})

step('another path is a loss, and the pods are replaced, also after an interruption', async () => {
  lab.path = '/srv/two'
  const pods = await podsOf(cluster, servers)
  expect(await up({ check: true })).toContain(
    `loss: the access of PersistentVolume nfs-pv to 127.0.0.3:${exportPath}/srv/one`,
  )
  const remove = api.delete.bind(api)
  const killed = vi
    .spyOn(api, 'delete')
    .mockImplementation((ref, ...rest) =>
      ref.kind === 'Pod' ? Promise.reject(new Error('killed')) : remove(ref, ...rest),
    )
  expect((await up({ yes: true })).join()).toContain('killed')
  killed.mockRestore()
  expect(await applyAsPlanned()).toEqual([])
  expect(await readLocation()).toEqual({ server: '127.0.0.3', path: `${exportPath}/srv/two` })
  for (const uid of pods.split(' ')) expect(await podsOf(cluster, servers)).not.toContain(uid)
})

step('no volume is deleted for a manifest that the API refuses', async () => {
  const uid = await liveField(cluster, volume, 'metadata.uid')
  lab.path = '/srv/three\n  volumeMode: Wrong'
  expect((await up({ yes: true })).join()).toContain('manifest-refused')
  expect(await liveField(cluster, volume, 'metadata.uid')).toBe(uid)
  lab.path = '/srv/two'
})

step('a Service that is created again has its new cluster IP in the servers', async () => {
  await api.delete({ apiVersion: 'v1', kind: 'Service', namespace: 'default', name: 'broker-service' })
  expect(await applyAsPlanned()).toEqual([])
  await expectCommand(lab.public)
})
