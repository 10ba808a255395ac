/** One rule for every loss: without a terminal and without `--yes`, the run exits 64, and the data is still there. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import { playResources } from '../../engine/play/plays/play.ts'
import type { Step } from '../../engine/play/plays/step.ts'
import { noHosts } from '../../engine/play/steps/hosts.ts'
import { labOf, runningOnLocalhost, strictProvider } from '../../engine/play/testing/lab.ts'
import { absent, present } from '../../engine/resource/resource.ts'
import { sha256 } from '../../engine/resources/content.ts'
import { stateFolder } from '../../engine/state/folders.ts'
import { write } from '../../engine/testing/files.ts'
import { cluster as clusterTarget } from '../../kube/api/cluster.ts'
import { gatewayGroup } from '../../kube/api/kinds.ts'
import { type AnyObject, refOf } from '../../kube/api/objects.ts'
import { ClusterWriter } from '../../kube/api/writer.ts'
import { parseName, readLoaded, writeLoaded } from '../../kube/images/loaded.ts'
import { labLabel } from '../../kube/kubeadm/config.ts'
import { drainNode } from '../../kube/kubeadm/node-lifecycle.ts'
import { suppliedAnnotation } from '../../kube/manifest/ownership.ts'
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
  route,
  secret,
  withMetadata,
  workload,
} from '../../kube/manifest/testing/objects.ts'
import { systemsFact } from '../../kube/systems/system.ts'
import { confirmEndedPods } from '../../lab/commands/checkpoint/ended-pods.ts'
import { confirmDown } from '../../lab/commands/down/down.ts'
import { manageImages } from '../../lab/commands/image/image.ts'
import { deletePods } from '../../lab/commands/restart/restart.ts'
import { systems } from '../../lab/inventory/lab-systems.ts'
import { askToRetire } from '../../lab/steps/hosts/retire.ts'
import { forgetLab } from '../../lab/steps/hosts/state-folder.ts'
import { askToStopNodes } from '../../lab/steps/storage/pod-data.ts'
import { readTree, stepOf, TestMachine } from '../../lab/testing/machine.ts'
import { Cluster, type Lab, resourcesOf } from '../support/manifests/cluster.ts'
import { liveField, podsOf, shop, uidOf } from '../support/manifests/trial.ts'

const cluster = await Cluster.start()
const { api } = cluster
afterAll(() => cluster.stop())

let machine: TestMachine
beforeEach(() => {
  machine = new TestMachine()
})
afterEach(() => cluster.up({ pruneData: true }))

type Outcome = ReturnType<TestMachine['run']>

/** A command that would lose data, and how to read that data. */
interface Attempt {
  run(): Outcome
  read(): unknown
}

const nodes = ['cp', 'worker1']
const groups = { 'control-plane': ['cp'], cluster: nodes, registry: ['cp'] }

/** Performs steps as a script does, on the real control plane. Hosts and the registry are empty. */
function perform(steps: readonly Step[], lab: Partial<LabHosts> = {}, app: Lab = {}): Outcome {
  const useCluster = stepOf(run => {
    const writer = new ClusterWriter(cluster.client, vi.fn(), run.signal, undefined, undefined, losses =>
      run.gate.consent(losses),
    )
    const readerOf = ({ name }: { readonly name: string }) =>
      name === 'registry' ? { digestOf: async () => absent } : api
    run.hosts.api = async target => present({ reader: readerOf(target), writerFor: () => writer } as never)
    run.hosts.readOn = async () => absent
  })
  const noPlans = () => new Map(nodes.map(host => [host, []]))
  return machine.run('test', { ...labOf(nodes, groups), name: 'demo', ...lab }, [useCluster, ...steps], {
    yes: false,
    pruneData: app.pruneData ?? false,
    known: { [systemsFact]: [...systems, ...(app.systems ?? [])] },
    provider: async () => ({
      ...strictProvider({ cp: runningOnLocalhost, worker1: runningOnLocalhost }),
      ...(lab.settings?.hostsStay === true && { hostsStay: true as const }),
      stop: noPlans,
      destroy: () => ({ shared: [], hosts: noPlans() }),
    }),
  })
}

function up(lab: Lab): Outcome {
  const wanted = resourcesOf(lab, true).map(resource => ({ resource, role: 'manifests' }))
  return perform([stepOf(run => playResources(run, 'Apply', 'cluster', wanted))], {}, lab)
}

/** Applies `before`, and then attempts `after`. */
async function edit(before: Lab, after: Lab, read: Attempt['read']): Promise<Attempt> {
  await cluster.up(before)
  return { run: () => up(after), read }
}

/** Undefined once the object's deletion has begun. */
const readAlive = (object: AnyObject) => async () =>
  (await liveField(cluster, object, 'metadata.deletionTimestamp')) ? undefined : uidOf(cluster, object)

const rest = configMap('rest')
const volumes = { vars: { volumes: { installed: true } } }
const onWorker = { nodeName: 'worker1' }
const bare = objectOf('v1', 'Pod', 'bare', { spec: podSpec({ pod: onWorker }) })

const uploads = (image = 'web:1'): AnyObject =>
  withMetadata(
    deployment('web', { container: { image }, pod: { ...onWorker, volumes: [{ name: 'uploads', emptyDir: {} }] } }),
    { annotations: { 'andamio.dev/data-volumes': 'uploads' } },
  )
const readUploads = () => podsOf(cluster, uploads())

function database({ template = 'data', image = 'db:1', replicas = 1, whenScaled = 'Retain' } = {}): Lab {
  const spec = {
    replicas,
    persistentVolumeClaimRetentionPolicy: { whenScaled },
    volumeClaimTemplates: [{ metadata: { name: template }, spec: { ...claimSpec, storageClassName: 'local' } }],
  }
  const container = { image, volumeMounts: [{ name: template, mountPath: '/data' }] }
  return { ...shop(workload('StatefulSet', 'db', { container, spec })), ...volumes }
}
const readDatabase = () => podsOf(cluster, workload('StatefulSet', 'db'))

async function editDatabase(before: Lab, after: Lab): Promise<Attempt> {
  await cluster.up(volumes)
  return edit(before, after, readDatabase)
}

const login = (password: string): AnyObject =>
  withMetadata(secret('login', { password }), { annotations: { [suppliedAnnotation]: 'true' } })

const traefik = (servesRoutes: boolean): AnyObject =>
  withMetadata(
    workload('DaemonSet', 'traefik', { container: { args: [`--providers.kubernetesgateway=${servesRoutes}`] } }),
    { namespace: 'ingress' },
  )

/** The loss depends only on the route's kind, so its CRD has no schema. */
async function createRoute(name: string): Promise<void> {
  const { spec, ...definition } = crd(gatewayGroup)
  const routes = withMetadata(
    { ...definition, spec: { ...(spec as object), names: { kind: 'HTTPRoute', plural: 'httproutes' } } },
    { name: `httproutes.${gatewayGroup}`, annotations: { 'api-approved.kubernetes.io': 'unapproved' } },
  )
  await api.create(routes)
  onTestFinished(() => api.delete(refOf(routes)))
  await expect
    .poll(() => api.otherKinds(), { timeout: 30_000 })
    .toContainEqual(expect.objectContaining({ kind: 'HTTPRoute' }))
  await api.create(withMetadata(route(name), { namespace: 'default' }))
}

/** By the file that declares the loss, and the words that name it. */
const losses: Readonly<Record<string, Readonly<Record<string, () => Promise<Attempt>>>>> = {
  'kube/manifest/losses.ts': {
    'the app shop': () => edit(shop(rest), {}, readAlive(rest)),
    async 'whatever its operator deletes'() {
      const [definition, custom] = [crd('db.test'), note('db.test', 'one')]
      const ref = { ...refOf(custom), namespace: 'default' }
      await cluster.up(shop(definition, custom))
      await api.patch(ref, { metadata: { finalizers: ['db.test/operator'] } })
      const run = () => up(shop(definition)).finally(() => api.patch(ref, { metadata: { finalizers: null } }))
      return { run, read: readAlive(custom) }
    },
    async 'the gateway that serves HTTPRoute default/homework'() {
      const lab = (servesRoutes: boolean) => shop(namespace('ingress'), traefik(servesRoutes))
      await createRoute('homework')
      return edit(lab(true), lab(false), () => liveField(cluster, traefik(true), 'spec.template.spec.containers.args'))
    },
    async 'Secret shop/mine (not created by andamio)'() {
      const mine = withMetadata(secret('mine', { key: 'value' }), { namespace: 'shop' })
      const attempt = await edit(
        shop(namespace('shop'), rest),
        { ...shop(rest), pruneData: true },
        readAlive(namespace('shop')),
      )
      await api.create(mine)
      return attempt
    },
    'the access of StatefulSet default/db': () => editDatabase(database(), database({ template: 'renamed' })),
    async 'which is being deleted'() {
      const attempt = await editDatabase(database(), database({ image: 'db:2' }))
      await api.delete({ ...refOf(claim('data-db-0')), namespace: 'default' })
      return attempt
    },
    'whenScaled: Delete': () =>
      editDatabase(database({ replicas: 2, whenScaled: 'Delete' }), database({ whenScaled: 'Delete' })),
    'the volume "uploads"': () => edit(shop(uploads()), shop(uploads('web:2')), readUploads),
    'the old value of password': () =>
      edit(shop(login('old')), shop(login('new')), () => liveField(cluster, login(''), 'data.password')),
  },
  'kube/manifest/pod-data.ts': {
    async 'Pod default/bare, which no controller'() {
      await cluster.up(shop(bare))
      return { run: () => perform([askToStopNodes()], { selected: ['worker1'] }), read: readAlive(bare) }
    },
    async 'emptyDir volumes of Deployment default/web'() {
      await cluster.up(shop(uploads()))
      return { run: () => perform([deletePods('shop')], {}, shop(uploads())), read: readUploads }
    },
    async 'emptyDir volumes of Deployment default/web, on worker1'() {
      await cluster.up(shop(uploads()))
      const drain = stepOf(async run => drainNode(await run.hosts.apiWriter(clusterTarget, 'cluster'), 'worker1'))
      return { run: () => perform([drain]), read: readUploads }
    },
  },
  'lab/commands/checkpoint/ended-pods.ts': {
    async 'restartPolicy: Never'() {
      // The simulated kubelet would end any other such pod at once.
      const spec = podSpec({ pod: { ...onWorker, restartPolicy: 'Never' }, container: { image: 'missing' } })
      const pod = withMetadata(objectOf('v1', 'Pod', 'once', { spec }), { namespace: 'default' })
      await api.create(pod)
      await expect.poll(() => liveField(cluster, pod, 'status.containerStatuses'), { timeout: 30_000 }).toBeDefined()
      await api.patch(refOf(pod), { status: { phase: 'Running' } }, 'status')
      onTestFinished(() => api.delete(refOf(pod)))
      return { run: () => perform([stepOf(run => confirmEndedPods(run, nodes))]), read: readAlive(pod) }
    },
  },
  'lab/commands/image/advice.ts': {
    async 'the image hola'() {
      const image = { name: parseName('hola'), digest: sha256('hola'), bytes: 1, time: new Date().toISOString() }
      await writeLoaded(stateFolder('demo'), { images: [image], obsolete: [] })
      await cluster.up(shop(deployment('web', { container: { image: 'hola' } })))
      const steps = manageImages({ args: { action: 'remove' }, rest: ['hola'], values: {}, extra: {} })
      return { run: () => perform(steps), read: () => readLoaded(stateFolder('demo')).images[0] }
    },
  },
  'lab/steps/hosts/retire.ts': {
    async 'its Node'() {
      const node = objectOf('v1', 'Node', 'worker2')
      await api.patch(refOf(node), { metadata: { labels: { [labLabel]: 'demo' } } })
      return { run: () => perform([askToRetire()], { settings: { hostsStay: true } }), read: readAlive(node) }
    },
  },
  'lab/steps/storage/host-data.ts': {
    async 'etcd, with every object'() {
      await cluster.up(shop(rest))
      return { run: () => perform([confirmDown(), noHosts()], { selected: ['cp'] }), read: readAlive(rest) }
    },
  },
  'engine/play/steps/hosts.ts': {
    async 'cp: its disk'() {
      const lab = machine.lab('local')
      const { folder } = await machine.up(lab)
      return { run: () => machine.run('down', lab, [noHosts()], { yes: false }), read: () => readTree(folder) }
    },
  },
  'lab/state/losses.ts': {
    async 'notes.txt'() {
      const file = join(stateFolder('test'), 'notes.txt')
      write(file, 'mine')
      const run = () => machine.run('down', machine.lab('local'), [forgetLab()], { yes: false })
      return { run, read: () => existsSync(file) }
    },
  },
}

const rows = Object.values(losses).flatMap(attempts => Object.entries(attempts))

test.each(rows)('a script keeps the data: %s', async (words, prepare) => {
  const { run, read } = await prepare()
  const data = await read()
  expect(data, 'the data before').toBeTruthy()
  const failure = { code: 'cannot-ask', cause: expect.stringContaining(words), next: expect.stringContaining('--yes') }
  expect(await run()).toMatchObject({ exit: 64, failure, changes: [] })
  expect(await read()).toEqual(data)
})

/** These losses need hosts, a backup or a registry. Each value is a test in which their command refuses a script. */
const elsewhere = {
  'kube/images/published.ts': 'lab/apps/deploy/publish.test.ts',
  'lab/commands/backup/images.ts': 'test/hosts/backup-hosts.e2e.ts',
  'lab/commands/backup/restore-encryption.ts': 'test/hosts/backup-hosts.e2e.ts',
  'lab/commands/backup/restore-losses.ts': 'test/hosts/backup-hosts.e2e.ts',
  'lab/commands/backup/restore-volumes.ts': 'test/hosts/backup-hosts.e2e.ts',
  'lab/commands/checkpoint/checkpoint.ts': 'lab/commands/checkpoint/checkpoint.test.ts',
  'lab/steps/hosts/uninstall.ts': 'test/hosts/uninstall.e2e.ts',
  'lab/steps/storage/app-volumes.ts': 'test/api/app-volumes.e2e.ts',
  'lab/steps/storage/power-cut.ts': 'test/api/losses.e2e.ts',
  'roles/local-storage/filled-folder.ts': 'test/lab/data-stays.e2e.ts',
}

test('every file that declares a loss for --yes is in the table', () => {
  const root = fileURLToPath(new URL('../..', import.meta.url))
  const matches = (file: string, pattern: RegExp): boolean => pattern.test(readFileSync(join(root, file), 'utf8'))
  const declaring = ['course', 'engine', 'kube', 'lab', 'providers', 'roles', 'systems']
    .flatMap(top => readdirSync(join(root, top), { recursive: true, encoding: 'utf8' }).map(file => join(top, file)))
    .filter(
      file =>
        file.endsWith('.ts') &&
        !/\.test\.ts$|\/testing\//.test(file) &&
        matches(file, /consent(: |'\] = )'yes'(?! \|)/),
    )
  expect(declaring.sort()).toEqual([...Object.keys(losses), ...Object.keys(elsewhere)].sort())
  expect(Object.values(elsewhere).filter(file => !matches(file, /cannot-ask|give --yes/))).toEqual([])
})
