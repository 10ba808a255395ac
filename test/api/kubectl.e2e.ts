/** `up` and the real kubectl take turns on one project, with a real control plane and the real volume provisioner. */
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, describe, expect, test } from 'vitest'
import { AndamioError } from '../../engine/errors.ts'
import { RunStopped } from '../../engine/play/ending/stop.ts'
import { playRoles } from '../../engine/play/plays/play-roles.ts'
import type { Run } from '../../engine/play/run/run.ts'
import { labOf, runningOnLocalhost, strictProvider } from '../../engine/play/testing/lab.ts'
import { createRun } from '../../engine/play/testing/runs.ts'
import { typeAnswers } from '../../engine/play/testing/terminal.ts'
import { present } from '../../engine/resource/resource.ts'
import { writeFiles } from '../../engine/testing/files.ts'
import { type AnyObject, type Node, type Pod, refOf } from '../../kube/api/objects.ts'
import { softwareFact, softwareOf } from '../../kube/lab-versions.ts'
import { withField } from '../../kube/manifest/normalize.ts'
import { ownerLabel } from '../../kube/manifest/ownership.ts'
import { stringsAt } from '../../kube/manifest/references.ts'
import { statusOf } from '../../kube/manifest/status.ts'
import {
  claim,
  claimSpec,
  configMap,
  deployment,
  ingress,
  job,
  objectOf,
  secret,
  service,
  textOf,
  withMetadata,
  workload,
} from '../../kube/manifest/testing/objects.ts'
import { credentialsFact } from '../../kube/systems/credentials.ts'
import { selectedAppFact, systemsFact } from '../../kube/systems/system.ts'
import { askToAdopt } from '../../lab/apps/deploy/adoption.ts'
import { readVerdicts } from '../../lab/apps/observe/await-verdicts.ts'
import { readApps } from '../../lab/apps/read/app.ts'
import { findPods } from '../../lab/commands/logs/logs.ts'
import { deletePods } from '../../lab/commands/restart/restart.ts'
import { readLostNodes } from '../../lab/commands/status/lost-nodes.ts'
import { objectsOf } from '../../lab/inventory/lab-apps.ts'
import { systems } from '../../lab/inventory/lab-systems.ts'
import { manifests } from '../../roles/manifests/role.ts'
import { Cluster, credentials, viewOfLab } from '../support/manifests/cluster.ts'
import { runProvisioner } from '../support/manifests/provisioner.ts'
import { liveField, podsOf } from '../support/manifests/trial.ts'

const disk = '/run/volumes'
mkdirSync(disk)
const cluster = await Cluster.start({ runPod: runProvisioner(disk) })
afterAll(() => cluster.stop())
const { api } = cluster
const { folder } = cluster.controlPlane
const file = join(folder, 'shop.yaml')

/** Each case has a namespace of its own. */
let namespace = ''
let count = 0

function begin(...objects: readonly AnyObject[]): void {
  if (namespace) kubectl('delete -f FILE --ignore-not-found --wait=false')
  namespace = `case-${++count}`
  cluster.kubectl(`create namespace ${namespace}`)
  save(...objects)
}

const save = (...objects: readonly AnyObject[]) => writeFiles(folder, { 'shop.yaml': textOf(objects) })
const kubectl = (words: string): string => cluster.kubectl(`-n ${namespace} ${words.replace('FILE', file)}`)
const placed = (object: AnyObject): AnyObject => withMetadata(object, { namespace })
const read = (object: AnyObject, path: string) => liveField(cluster, placed(object), path)
const pods = (object: AnyObject): Promise<string> => podsOf(cluster, placed(object))

interface Options {
  readonly check?: boolean
  readonly yes?: boolean
  readonly known?: Readonly<Record<string, unknown>>
  /** Comes before the manifests are applied. */
  readonly step?: (run: Run) => Promise<unknown>
}

/** The end of `up`. Returns its failures, its notices of adoptions, and its changes in this case's namespace. */
async function up({ known, step, ...options }: Options = {}): Promise<readonly string[]> {
  const hosts = labOf(['cp', 'nfs'], { 'control-plane': ['cp'], workers: ['cp'], cluster: ['cp'], storage: ['nfs'] })
  const apps = { shop: { manifests: ['shop.yaml'], namespace } }
  const [app] = await readApps({ apps, file: join(folder, 'lab.yaml'), groups: hosts.groups })
  const vars = {
    manifests: { folders: [], readySeconds: 60 },
    'file-manager': { variant: 'none' },
    volumes: { installed: true },
    ingress: { installed: true },
  }
  const log: string[] = []
  const run = createRun({
    options,
    lab: { ...hosts, name: 'demo', apps, vars, hosts: hosts.hosts.map(host => ({ ...host, vars })) },
    provider: strictProvider({ cp: runningOnLocalhost, nfs: runningOnLocalhost }),
    stateFolder: folder,
    known: { [systemsFact]: [...systems, app?.system], [credentialsFact('ingress')]: credentials, ...known },
    emit(event) {
      if (event.type === 'notice' && (event.data?.adopts || event.text.includes('is left to'))) log.push(event.text)
      if (event.type !== 'resource.end') return
      if (event.failure) log.push(`failed: ${Object.values(event.failure).join('\n')}`)
      else if (event.kind === 'manifest' && event.id.includes(`${namespace}/`))
        log.push(...event.changes.map(({ attribute }) => `${event.id.replace(`${namespace}/`, '')}: ${attribute}`))
    },
  })
  run.hosts.api = async () => present({ reader: api, writerFor: () => api } as never)
  await run.hosts.find()
  try {
    await askToAdopt().perform(run)
    await step?.(run)
    await playRoles(run, 'apply', 'cluster', false, [manifests])
  } catch (error) {
    if (error instanceof AndamioError) log.push(`failed: ${Object.values(error.failure).join('\n')}`)
    else if (!(error instanceof RunStopped)) throw error
  }
  await run.close()
  return log
}

/** `up`, which must do what it has planned, and leave nothing for a second run. */
async function converge(options: Options = {}): Promise<readonly string[]> {
  const plan = await up({ ...options, check: true })
  const changes = await up(options)
  expect(changes.filter(line => line.startsWith('failed'))).toEqual([])
  expect(changes.toSorted()).toEqual(plan.map(line => line.replace('Would adopt', 'Adopting')).toSorted())
  expect(await up({ ...options, yes: false })).toEqual([])
  return changes
}

/** The API server loads a changed admission policy within a second, and tells nobody. */
const untilAccepted = (words: string) =>
  expect.poll(() => kubectl(`${words} --dry-run=server`), { timeout: 10_000 }).toBeTruthy()

/** `kubectl rollout status` would block the simulated kubelets, which run in this process. */
const untilReady = (object: AnyObject) =>
  expect
    .poll(async () => statusOf((await api.get(refOf(placed(object)))) ?? object).ready, { timeout: 60_000 })
    .toBe(true)

const mounting = (...claims: readonly string[]) => ({
  pod: { volumes: claims.map(name => ({ name, persistentVolumeClaim: { claimName: name } })) },
})
const database = (spec: object = {}) =>
  workload('StatefulSet', 'db', {
    spec: { volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: { ...claimSpec, ...spec } }] },
  })
const many = { accessModes: ['ReadWriteMany'] }

/** The class of a claim, and the type of its volume, once it has one. */
async function storageOf(name: string): Promise<string> {
  await expect.poll(() => read(claim(name), 'status.phase'), { timeout: 60_000 }).toBe('Bound')
  const volume = await api.get(
    refOf(objectOf('v1', 'PersistentVolume', `${await read(claim(name), 'spec.volumeName')}`)),
  )
  const type = ['local', 'nfs', 'hostPath'].find(source => stringsAt(volume, `spec.${source}.path`).length > 0)
  return [await read(claim(name), 'spec.storageClassName'), type, ...stringsAt(volume, 'spec.mountOptions')].join(' ')
}

async function deleteAndApply(): Promise<void> {
  kubectl('delete -f FILE --wait=false')
  await expect.poll(() => kubectl('get -f FILE --ignore-not-found'), { timeout: 60_000 }).toBe('')
  kubectl('apply -f FILE')
}

describe('after up, kubectl applies and deletes the files', () => {
  test('with the usual classes', async () => {
    begin(
      claim('one', { storageClassName: 'standard' }),
      claim('shared', { storageClassName: 'standard', ...many }),
      claim('plain', many),
      deployment('web', mounting('one', 'shared', 'plain')),
      database({ storageClassName: 'gp2' }),
      service('web'),
      ingress('web', { spec: { ingressClassName: 'nginx' } }),
      job('migrate'),
    )
    const onNfs = 'nfs nfsvers=4.1 hard noatime'
    const storage = ['standard local', `standard ${onNfs}`, `local ${onNfs}`, 'gp2 local']
    const readStorage = () => Promise.all(['one', 'shared', 'plain', 'data-db-0'].map(storageOf))
    await converge()
    expect(await readStorage()).toEqual(storage)
    const before = await pods(deployment('web'))
    kubectl('apply -f FILE')
    expect([await up(), await pods(deployment('web'))]).toEqual([[], before])
    await deleteAndApply()
    expect(await readStorage()).toEqual(storage)
    const volumes = () => kubectl('get pv -o name').trim().split('\n')
    await expect.poll(volumes, { timeout: 60_000 }).toHaveLength(4)
  })

  test("with a cloud's class, and with a volume of their own", async () => {
    const own = objectOf('v1', 'PersistentVolume', 'own', {
      spec: { accessModes: ['ReadWriteOnce'], capacity: { storage: '1Gi' }, hostPath: { path: '/data' } },
    })
    begin(
      objectOf('storage.k8s.io/v1', 'StorageClass', 'fast', { provisioner: 'ebs.csi.aws.com' }),
      own,
      claim('cloud', { storageClassName: 'fast' }),
      claim('static'),
      deployment('web', mounting('cloud', 'static')),
      database({ storageClassName: 'fast' }),
    )
    const readStorage = () => Promise.all(['cloud', 'static', 'data-db-0'].map(storageOf))
    await converge({ yes: true })
    await untilAccepted('apply -f FILE')
    kubectl('apply -f FILE')
    expect(await up()).toEqual([])
    await deleteAndApply()
    expect(await readStorage()).toEqual(['local local', ' hostPath', 'local local'])
    kubectl('apply -f FILE')
    expect((await converge({ yes: true })).filter(line => line.endsWith(': object'))).toEqual([])
  })

  test('whose claims have the classes that 0.9.0 gave them', async () => {
    const files = (one?: string, shared?: string, template?: string) => [
      claim('one', { storageClassName: one }),
      claim('shared', { storageClassName: shared, ...many }),
      deployment('web', mounting('one', 'shared')),
      database({ storageClassName: template }),
    ]
    begin(...files('local', 'nfs', 'local'))
    await converge({ yes: true })
    for (const name of ['standard', undefined]) {
      save(...files(name, name, name))
      expect(await up()).toEqual([])
      kubectl('apply -f FILE')
      expect(await up()).toEqual([])
    }
    save(...files('nfs'))
    expect(await up()).toEqual([expect.stringMatching(/refuses PersistentVolumeClaim .*one/)])
    expect(() => kubectl('apply -f FILE')).toThrow(/immutable/)
    for (const changed of [files('manual'), files(undefined, 'manual'), files(undefined, undefined, 'manual')]) {
      save(...changed)
      expect(() => kubectl('apply -f FILE')).toThrow(/Forbidden/)
    }
  })

  test('and a template keeps no class that is pruned', async () => {
    begin(database({ storageClassName: 'gp2' }))
    await converge({ yes: true })
    save(database({ storageClassName: 'standard' }))
    await converge({ yes: true })
    kubectl('scale statefulset/db --replicas=2')
    expect(await Promise.all(['data-db-0', 'data-db-1'].map(storageOf))).toEqual(['gp2 local', 'standard local'])
  })

  test('on a lab whose class nginx has another controller', async () => {
    begin(ingress('web', { spec: { ingressClassName: 'nginx' } }))
    const own = objectOf('networking.k8s.io/v1', 'IngressClass', 'nginx', {
      spec: { controller: 'k8s.io/ingress-nginx' },
    })
    kubectl('delete ingressclass nginx --ignore-not-found')
    cluster.kubectl('apply -f -', textOf([own]))
    const log = await up({ yes: true })
    kubectl('delete ingressclass nginx')
    expect(log).toContainEqual(expect.stringMatching(/Ingress .*web is left to k8s.io\/ingress-nginx/))
  })

  test('on a lab that keeps the provisioner of 0.9.0', async () => {
    begin(claim('shared', { storageClassName: 'standard', ...many }), deployment('web', mounting('shared')))
    const images = { 'volumes linux/amd64': { tag: '3e51512f5da79a1f' } }
    await converge({ yes: true, known: { [softwareFact]: { ...softwareOf(viewOfLab({})), images } } })
    expect(await storageOf('shared')).toMatch(/^nfs nfs/)
    await untilAccepted('apply -f FILE')
    await deleteAndApply()
    expect(await storageOf('shared')).toMatch(/^nfs nfs/)
    kubectl('apply -f FILE')
  })
})

describe('up after kubectl', () => {
  const env = (...names: readonly string[]) => ({ container: { env: names.map(name => ({ name, value: '1' })) } })
  const web = deployment('web')
  const container = 'spec.template.spec.containers'

  test('lists all objects from kubectl, asks once, and adopts them with their data and pods', async () => {
    const objects = [claim('data', { storageClassName: 'standard' }), deployment('web', mounting('data')), database()]
    begin(...objects, service('web'), secret('login', { user: 'ana' }))
    await converge({ yes: true })
    await deleteAndApply()
    await untilReady(web)
    await untilReady(database())
    const readState = () => Promise.all([read(claim('data'), 'spec.volumeName'), pods(web), pods(database())])
    const before = await readState()
    const list =
      /5 objects.*\n {2}PersistentVolumeClaim .*\n {2}Deployment .*\n {2}StatefulSet .*\n {2}Service .*\n {2}Secret /
    expect((await up()).join()).toMatch(new RegExp(`cannot-ask[\\s\\S]*${list.source}`))

    const questions = typeAnswers('no', 'yes')
    expect((await up()).join()).toContain('not-confirmed')
    expect(await read(web, 'metadata.labels')).toBeUndefined()
    expect((await up()).map(line => line.split(': ')[1])).toEqual(Array(5).fill(`metadata.labels.${ownerLabel}`))
    expect([await up(), await readState()]).toEqual([[], before])
    expect(questions).toEqual([expect.stringMatching(list), expect.stringMatching(list)])

    save(...objects)
    await up()
    expect(kubectl('get service,secret -o name')).toBe('')
  })

  test('status, logs and restart cover the pods from kubectl', async () => {
    begin(web, deployment('absent'))
    kubectl('apply -f FILE')
    kubectl('delete deployment absent --wait=false')
    await untilReady(web)
    const before = await pods(web)
    async function step(run: Run): Promise<void> {
      const [shop] = await readVerdicts(run)
      expect(shop?.snapshot.workloads.map(({ pods }) => pods.length)).toEqual([1, 0])
      // A simulated node shows no process.
      expect(shop?.verdict.problems.map(({ message }) => message)).toEqual([
        `Deployment ${namespace}/absent does not exist`,
        `Deployment ${namespace}/web could not be checked`,
      ])
      const logged = await findPods(api, objectsOf(run, 'shop'))
      expect(logged.filter(({ metadata }) => metadata.name.startsWith('web-'))).toHaveLength(1)
      await deletePods('shop').perform(run)
    }
    await expect.poll(() => kubectl('get pods -l app=absent -o name'), { timeout: 60_000 }).toBe('')
    expect((await up({ yes: true, step })).join()).not.toContain('failed')
    expect(await pods(web)).not.toBe(before)
  })

  test('status promises no move for a pod whose template names its node', async () => {
    const pinned = deployment('pinned', { pod: { nodeName: 'worker1' } })
    begin(web, pinned)
    kubectl('apply -f FILE')
    await Promise.all([web, pinned].map(untilReady))
    const [nodes, all] = await Promise.all([
      api.list<Node>({ apiVersion: 'v1', kind: 'Node' }),
      api.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }, { namespace }),
    ])
    const fates = all.map(async pod => {
      const [lost] = await readLostNodes(api, { nodes, pods: [pod], off: [pod.spec.nodeName ?? ''] })
      return `${pod.metadata.labels?.app} ${lost?.pods[0]?.fate}`
    })
    expect(await Promise.all(fates)).toEqual(['pinned pending', 'web moves'])
  })

  test('adopts nothing of Helm or of another lab, and names all of it', async () => {
    begin(configMap('helm'), configMap('other'), configMap('mine'))
    kubectl('apply -f FILE')
    kubectl('annotate configmap helm meta.helm.sh/release-name=cache')
    kubectl(`label configmap other ${ownerLabel}=next.blog`)
    expect(await up({ yes: true })).toEqual([
      expect.stringMatching(
        /manifest-not-ours[\s\S]*helm belongs to the Helm release cache.\n.*other belongs to next.blog/,
      ),
    ])
    expect(await read(configMap('mine'), 'metadata.labels')).toBeUndefined()
  })

  test('asks before it replaces the password of a Secret that it adopts', async () => {
    begin(secret('db', { password: 'placeholder' }))
    kubectl('create secret generic db --from-literal=password=real --from-literal=extra=kept')
    const questions = typeAnswers('yes', 'no')
    expect((await up()).join()).toContain('not-confirmed')
    expect(questions[1]).toContain('the old value of password')
    await converge({ yes: true })
    expect(await read(secret('db', {}), 'data')).toEqual({ password: btoa('placeholder'), extra: btoa('kept') })
  })

  test.each(['apply', 'create'])('removes a field that has left the file since kubectl %s', async verb => {
    const probe = { ports: [{ containerPort: 80 }], livenessProbe: { tcpSocket: { port: 80 } } }
    begin(deployment('web', { container: { ...env('A', 'B').container, ...probe } }))
    kubectl(`${verb} -f FILE`)
    await converge({ yes: true })
    kubectl('set env deployment/web BY_HAND=1')
    save(deployment('web', env('A')))
    await converge()
    expect(stringsAt(await read(web, container), 'env.name')).toEqual(['A', 'BY_HAND'])
    expect(JSON.stringify(await read(web, container))).not.toMatch(/ports|liveness/)
  })

  test('follows edits that kubectl and up apply in turn', async () => {
    begin(deployment('web', env('A')))
    await converge({ yes: true })
    const uid = await read(web, 'metadata.uid')
    save(deployment('web', env('A', 'B', 'C')))
    kubectl('apply -f FILE')
    expect(await up()).toEqual([])
    const valueFrom = { fieldRef: { fieldPath: 'metadata.name' } }
    save(deployment('web', { container: { env: [{ name: 'B', valueFrom }] } }))
    await up()
    expect(await read(web, container)).toMatchObject({ env: [{ name: 'B', valueFrom }] })
    expect([await up(), await read(web, 'metadata.uid')]).toEqual([[], uid])
  })

  test('restarts the pods whose ConfigMap kubectl has changed', async () => {
    const reader = deployment('web', { container: { envFrom: [{ configMapRef: { name: 'settings' } }] } })
    begin(configMap('settings'), reader)
    await converge({ yes: true })
    const before = await pods(web)
    save(configMap('settings', { colour: 'red' }), reader)
    kubectl('apply -f FILE')
    await converge()
    expect(await pods(web)).not.toBe(before)
  })

  test('undoes scale, set image and delete, and keeps a restart', async () => {
    begin(withField(web, ['spec', 'replicas'], 2), service('web'))
    await converge({ yes: true })
    kubectl('rollout restart deployment/web')
    await untilReady(web)
    expect(await up()).toEqual([])
    kubectl('scale deployment/web --replicas=3')
    kubectl('set image deployment/web main=web:2')
    kubectl('delete service web')
    expect((await converge({ known: { [selectedAppFact]: 'shop' } })).toSorted()).toEqual([
      'Deployment web: spec.replicas',
      `Deployment web: ${container}[main].image`,
      'Service web: object',
    ])
  })
})
