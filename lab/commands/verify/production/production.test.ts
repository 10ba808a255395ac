import { execFile, execFileSync } from 'node:child_process'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { beforeAll, describe, expect, test } from 'vitest'
import { parse, parseAllDocuments, stringify } from 'yaml'
import { parseInventory } from '../../../../engine/inventory/parse.ts'
import { play } from '../../../../engine/play/plays/play.ts'
import { type AnyRole, inventoryView, type RoleView } from '../../../../engine/play/roles/role.ts'
import type { Run } from '../../../../engine/play/run/run.ts'
import type { CheckFailed } from '../../../../engine/play/steps/checks.ts'
import { Late } from '../../../../engine/resource/late.ts'
import type { Reach } from '../../../../engine/resource/probe.ts'
import { absent, flatResources, present, unknown } from '../../../../engine/resource/resource.ts'
import { suiteNeeds } from '../../../../engine/testing/needs.ts'
import { useSharedFolder } from '../../../../engine/testing/scratch.ts'
import { ApiRefusal } from '../../../../kube/api/errors.ts'
import type { AnyObject, KindRef, ObjectRef } from '../../../../kube/api/objects.ts'
import { etcdHostsOf } from '../../../../kube/control-plane/etcd.ts'
import { summarize, surveyFact } from '../../../../kube/control-plane/survey.ts'
import { type NodeSettings, nodePaths } from '../../../../kube/kubeadm/config.ts'
import { encryptionConfig } from '../../../../kube/kubeadm/encryption-config.ts'
import { KubeadmDryRun } from '../../../../kube/kubeadm/render.ts'
import { stringsAt, valuesAt } from '../../../../kube/manifest/references.ts'
import type { NodesReader } from '../../../../kube/nodes/target.ts'
import { credentialsFact } from '../../../../kube/systems/credentials.ts'
import { systemsFact } from '../../../../kube/systems/system.ts'
import hardeningRole from '../../../../playbooks/hardening/role.mjs'
import { settingsOf } from '../../../../roles/control-plane/vars.ts'
import { manifestObjects } from '../../../../roles/manifests/role.ts'
import { systems } from '../../../inventory/lab-systems.ts'
import { inventoryValidator } from '../../../inventory/lab-validation.ts'
import * as roles from '../../../inventory/roles.ts'
import { surveyControlPlane } from '../../../steps/cluster/survey.ts'
import { eventsOf } from '../../../testing/events-of.ts'
import { runInProcess } from '../../../testing/in-process.ts'
import { lineOf, pathOfRole, requirements } from './report.ts'
import { type InventoryValues, mergeValues } from './requirement.ts'
import { type Cluster, type ClusterState, readState } from './state.ts'

// The cluster is what the real kubeadm and the roles render for an inventory, with every pod ready.
suiteNeeds('root', 'kubeadm')

const folder = useSharedFolder()
const file = join(folder, 'lab.yaml')
// Its types are those of the package, not of the sources.
const hardening = hardeningRole as unknown as AnyRole
const controlPlaneRole = 'node-role.kubernetes.io/control-plane'
const size = { memory: '2G', cpus: 1 }

/** Fails every line that names a value. */
const weak: InventoryValues = {
  lab: `weak-${process.pid}`,
  provider: 'local',
  source: 'mirror',
  hosts: {
    cp: { groups: ['control-plane'], ...size },
    worker2: { groups: ['workers'], ...size },
    nfs: { groups: ['storage', 'registry'], ...size },
  },
  groups: { cluster: { children: ['control-plane', 'workers'] } },
  vars: {
    'control-plane': {
      encryptSecrets: false,
      apiServerFlags: { profiling: true, 'audit-log-maxage': 7, 'enable-admission-plugins': 'DenyServiceExternalIPs' },
      controllerManagerFlags: { profiling: true },
      schedulerFlags: { profiling: true },
    },
    kubelet: {
      config: {
        authentication: { anonymous: { enabled: true } },
        readOnlyPort: 10255,
        rotateCertificates: false,
        tlsMinVersion: 'VersionTLS10',
        streamingConnectionIdleTimeout: '4h',
        eventRecordQPS: 1,
      },
    },
  },
}

/** Throws if `up` would refuse the inventory. */
function parseLab(inventory: InventoryValues) {
  const own = inventory.roles ? [hardening] : []
  const roleVars = Object.fromEntries([...Object.values(roles), ...systems, ...own].map(each => [each.name, each.vars]))
  const needs = inventoryValidator([surveyControlPlane(), play('Build', { on: 'all', roles: Object.values(roles) })])
  const knownGroups = ['control-plane', 'workers', 'storage', 'registry', 'etcd']
  return parseInventory(file, stringify(inventory), { roleVars, needs, knownGroups })
}

function viewOf(inventory: InventoryValues): RoleView {
  const lab = parseLab(inventory)
  const credentials = new Proxy({}, { get: (_, name) => String(name) })
  const view = inventoryView(lab, 'cp', {
    ...Object.fromEntries(systems.map(({ name }) => [credentialsFact(name), credentials])),
    [systemsFact]: systems,
    [surveyFact]: summarize(lab.name, new Map([['cp', absent]])),
  })
  return { ...view, lab: { ...view.lab, addressOf: () => new Late('address', () => '10.0.0.10') } }
}

const outputs = new Map<string, Promise<{ stdout: string }>>()
const isolated = {
  async read(_: string, script: string) {
    const output = outputs.get(script) ?? promisify(execFile)('unshare', ['--net', 'sh', '-c', script])
    outputs.set(script, output)
    return present((await output).stdout)
  },
} as NodesReader

/** Without the settings that a recipe does not read, so that most inventories share a rendering. */
async function render(view: RoleView) {
  const kubernetesVersion = execFileSync('kubeadm', ['version', '-o', 'short'], { encoding: 'utf8' }).trim().slice(1)
  const wanted = settingsOf(view.varsOf(roles.controlPlane), view)
  const settings: NodeSettings = { ...wanted, address: '10.0.0.10', kubernetesVersion, etcdServers: undefined }
  const plain = { ...settings, flags: {}, apiServerMounts: [], encryption: undefined }
  const renderings = [
    new KubeadmDryRun('static-pods', { ...settings, kubelet: {} }),
    new KubeadmDryRun('kubelet', plain),
    new KubeadmDryRun('objects', { ...plain, kubelet: {} }),
  ]
  const files = await Promise.all(renderings.map(rendering => rendering.files(isolated)))
  return { key: settings.encryption, files: new Map(files.flatMap(each => [...each])) }
}

const resourcesOf = (each: AnyRole, view: RoleView) => flatResources(each.resources(view.varsOf(each), view), each.name)

interface Hosts {
  readonly sickMember?: string
  /** As `systemctl show` prints it. */
  readonly timerRan?: string
  readonly snapshot?: string
}

/** In the form of kube/control-plane/etcd.test.ts. */
const membersOutput = (hosts: readonly string[], sick?: string): string =>
  hosts
    .flatMap((host, id) => [
      `${id}, started, ${host}, https://${host}:2380, https://${host}:2379, false`,
      `https://${host}:2379 is ${host === sick ? 'unhealthy: failed to commit' : 'healthy: successfully committed'} proposal`,
    ])
    .join('\n')

async function stateOf(
  inventory: InventoryValues,
  { sickMember, timerRan = '', snapshot }: Hosts = {},
): Promise<ClusterState> {
  const view = viewOf(inventory)
  const { key, files } = await render(view)
  const [controlPlanes, workers] = [view.lab.hostsOf('control-plane'), view.lab.hostsOf('workers')]
  const status = { conditions: [{ type: 'Ready', status: 'True' }] }
  const nodes = [...controlPlanes, ...workers].map(name => ({
    kind: 'Node',
    metadata: { name, labels: workers.includes(name) ? {} : { [controlPlaneRole]: '' } },
    spec: { taints: workers.includes(name) ? [] : [{ key: controlPlaneRole }] },
    status,
  }))
  const manifests = [...files].flatMap(([name, text]) => (/^(etcd|kube-.*)\.yaml$/.test(name) ? [parse(text)] : []))
  const pods = controlPlanes.flatMap(nodeName =>
    manifests.map(pod => ({ ...pod, spec: { ...pod.spec, nodeName }, status })),
  )
  const coredns = parseAllDocuments(files.get('coredns')?.replace(/^\[patches\].*/gm, '') ?? '').flatMap(
    document => document.toJS() ?? [],
  )
  const applied = [...manifestObjects(view), ...coredns].map(object => ({
    ...object,
    status: { readyReplicas: valuesAt(object, 'spec.replicas')[0] ?? 1 },
  }))
  const kubeadmConfig = {
    kind: 'ConfigMap',
    metadata: { name: 'kubeadm-config' },
    data: { ClusterConfiguration: files.get('uploads')?.replace(/^ +/gm, '') },
  }
  const objects: readonly AnyObject[] = [...nodes, ...pods, ...applied, kubeadmConfig]

  // An API server whose flag names a file that is not there does not start.
  const written = inventory.roles ? resourcesOf(hardening, view).map(({ id }) => id) : []
  const apiServer = parse(files.get('kube-apiserver.yaml') ?? '')
  const named = stringsAt(apiServer, 'spec.containers.command').flatMap(word => /=(.*\.json)$/.exec(word)?.[1] ?? [])
  const mounts = stringsAt(apiServer, 'spec.containers.volumeMounts.mountPath')
  expect(written).toEqual(expect.arrayContaining(named))
  expect(named.filter(path => !mounts.some(mount => path.startsWith(`${mount}/`)))).toEqual([])

  const cluster = {
    list: async ({ kind }: KindRef) => objects.filter(object => object.kind === kind),
    get: async ({ kind, name }: ObjectRef) => objects.find(each => each.kind === kind && each.metadata.name === name),
    kubeletConfig: async () => parse(files.get('config.yaml') ?? ''),
    // `npm run e2e -- production` shows that the real API server does so.
    async dryRunCreate() {
      if (!named.some(path => path.endsWith('admission-restricted.json'))) return
      throw new ApiRefusal('POST', 403, { message: 'violates PodSecurity "restricted:latest"' })
    },
  } as unknown as Cluster
  const keyLines = key ? encryptionConfig([{ name: key }]).replace(/^/gm, `${nodePaths().encryption}:`) : ''
  const hasTimer = resourcesOf(roles.etcdSnapshots, view).some(({ id }) => id === 'etcd-snapshot.service')
  const outputs = Object.entries({
    'member list': membersOutput(etcdHostsOf(view.lab), sickMember),
    'etcd-snapshot.timer': `${hasTimer ? 'timer:active' : ''}\nran:${timerRan}`,
    '/var/backups': snapshot ? `/var/backups/etcd-snapshots/etcd-${snapshot}.db` : '',
    [nodePaths().encryption]: keyLines,
    [nodePaths().etcdMember]: '',
  })
  const readOn: Reach['readOn'] = async (_, script) =>
    present(outputs.find(([part]) => script.includes(part))?.[1] ?? expect.unreachable(script))
  return readState(cluster, { readOn, hostsOf: view.lab.hostsOf } as Reach)
}

const unmet = (state: ClusterState) => requirements.filter(({ evaluate }) => !evaluate(state).isMet).map(({ id }) => id)
const weakInventory = { hosts: parseLab(weak).hosts, role: pathOfRole(file) }
const reportOf = (state: ClusterState) => requirements.map(each => lineOf(each, state, weakInventory))

let before: ClusterState
beforeAll(async () => {
  before = await stateOf(weak)
}, 120_000)

test.each(requirements.filter(({ fix }) => fix))(
  '$id passes with the values that it prints',
  async requirement => {
    const line = lineOf(requirement, before, weakInventory)
    const { message, next = '' } = await line.look({} as Run).then(
      () => expect.unreachable('it passes already'),
      (error: CheckFailed) => error,
    )
    expect(next).toMatch(/^Set \w/)
    // A terminal shows three lines of 84 characters.
    expect(message.length).toBeLessThan(240)
    const printed = next.replace(/^Set /, '')
    const after = await stateOf(mergeValues([weak, parse(`{ ${printed} }`)]))
    expect(unmet(after)).not.toContain(requirement.id)
    expect(unmet(before)).toEqual(expect.arrayContaining(unmet(after)))
  },
  120_000,
)

test('all values together meet every line but that of the volumes, and `up --check` plans them', async () => {
  const inventory = mergeValues([weak, ...reportOf(before).flatMap(({ fix }) => (fix ? [fix] : []))])
  const after = await stateOf(inventory)
  expect(unmet(after)).toEqual(['S4-30-volumes'])
  expect(reportOf(after).flatMap(({ skip }) => skip ?? [])).toEqual([expect.stringMatching(/^NOT MET.*1 of 1/)])
  expect(stringify(inventory)).toContain('DenyServiceExternalIPs,NodeRestriction')

  await writeFile(file, stringify(inventory))
  const env = { HOME: folder, XDG_STATE_HOME: folder, XDG_CACHE_HOME: folder, XDG_CONFIG_HOME: folder }
  const { exit, stdout, stderr } = await runInProcess('up', ['--check', '--json', '--inventory', file], env)
  // 3, not 2: the role's resources are unknown until their hosts exist.
  expect(exit, stderr).toBe(3)
  const planned = eventsOf(stdout).flatMap(event => (event.type === 'resource.end' ? `${event.host} ${event.id}` : []))
  expect(planned).toContain('cp3 /etc/kube-apiserver/audit-policy.json')
}, 120_000)

test('the guide lists every line, and says which of them the default lab meets', async () => {
  const read = (path: string) => readFile(new URL(`../../../../${path}`, import.meta.url), 'utf8')
  const failing = unmet(await stateOf(parse(await read('inventory/local.yaml'))))
  const rows = (await read('systems/checks.md')).matchAll(/^\| `([\w-]+)` \| (yes|no) \|/gm)
  expect([...rows].map(([, id, isMet]) => [id, isMet])).toEqual(
    requirements.map(({ id }) => [id, failing.includes(id) ? 'no' : 'yes']),
  )
}, 120_000)

describe('where a value would not help', () => {
  const lineAt = (id: string, state: ClusterState) => reportOf(state).find(line => line.id === id)
  const failureAt = async (id: string, state: ClusterState) => {
    const line = lineAt(id, state)
    expect(line?.fix).toBeUndefined()
    return line?.look({} as Run).then(
      () => 'passed',
      (error: CheckFailed) => `${error.message}. ${error.next}`,
    )
  }

  test('hosts that do not answer fail their lines', async () => {
    const silent = {
      list: async ({ kind }: KindRef) => (kind === 'Node' ? before.nodes : []),
      get: async () => undefined,
      dryRunCreate: async () => undefined,
      kubeletConfig: () => Promise.reject(new Error('refused')),
    } as unknown as Cluster
    const readOn: Reach['readOn'] = async () => unknown('timed out')
    const state = await readState(silent, { readOn, hostsOf: viewOf(weak).lab.hostsOf } as Reach)
    expect(await failureAt('CIS-read-only-port', state)).toMatch(/^no answer \(refused\) on cp, worker2\. Find/)
    expect(await failureAt('S4-30-snapshots', state)).toMatch(/^no answer \(timed out\) on cp\. Find/)
    expect(await failureAt('CIS-profiling-api', state)).toMatch(/^no host runs this component/)
    expect(await failureAt('S4-30-dns', state)).toContain('--replicas=2')
  })

  test('a member that is down needs no further host', async () => {
    const three = await stateOf(mergeValues([weak, lineAt('S4-30-etcd', before)?.fix ?? {}]), { sickMember: 'cp2' })
    expect(await failureAt('S4-30-etcd', three)).toMatch(/^2 of 3 ready: cp, cp3\. Find/)
  })

  test('an external etcd counts with its own members', async () => {
    const withMembers = (...names: string[]) =>
      stateOf(
        mergeValues([weak, { hosts: Object.fromEntries(names.map(name => [name, { groups: ['etcd'], ...size }])) }]),
      )
    expect(await failureAt('S4-30-etcd', await withMembers('etcd1', 'etcd2', 'etcd3'))).toBe('passed')
    expect(lineAt('S4-30-etcd', await withMembers('etcd1'))?.fix).toMatchObject({
      hosts: { etcd2: { groups: ['etcd'] } },
    })
  })

  test.each([
    [{}, /there is no snapshot\. See journalctl/],
    [{ snapshot: '20260102T020003Z' }, /the newest snapshot is .* old\. See journalctl/],
    [{ snapshot: '20260102T030003Z' }, /^passed$/],
  ])('an active timer must have saved a snapshot at its last run: %o', async (hosts, result) => {
    const inventory = mergeValues([weak, lineAt('S4-30-snapshots', before)?.fix ?? {}])
    const state = await stateOf(inventory, { ...hosts, timerRan: 'Fri 2026-01-02 03:00:41 UTC' })
    expect(await failureAt('S4-30-snapshots', state)).toMatch(result)
  })

  test('a cluster without volumes does not pass for replicated', () => {
    expect(lineAt('S4-30-volumes', { ...before, volumes: [] })?.skip).toBe('the cluster has no PersistentVolume')
  })
})

test('one node that differs fails the line, and is named', () => {
  const kubelets = new Map([
    ['cp', { podPidsLimit: 100 }],
    ['worker2', { podPidsLimit: -1 }],
  ])
  const verdict = requirements.find(({ id }) => id === 'CIS-pids')?.evaluate({ ...before, kubelets })
  expect(verdict).toEqual({ isMet: false, saw: 'podPidsLimit=-1 on worker2' })
})

test('a lab that was decrypted keeps its flag, and fails', async () => {
  const encrypted = await stateOf(mergeValues([weak, { vars: { 'control-plane': { encryptSecrets: true } } }]))
  const controlPlanes = new Map([['cp', { encryptionKey: 'identity' }]])
  expect(unmet({ ...encrypted, controlPlanes })).toContain('CIS-encryption')
})
