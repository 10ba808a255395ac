import { AndamioError } from '../../../../engine/errors.ts'
import type { Answer, Reach } from '../../../../engine/resource/probe.ts'
import { controlPlaneGroup } from '../../../../kube/api/cluster.ts'
import { ApiRefusal } from '../../../../kube/api/errors.ts'
import type { AnyObject, ConfigMap, Node, Pod } from '../../../../kube/api/objects.ts'
import type { ClusterReader } from '../../../../kube/api/reader.ts'
import { scheduledSnapshotFolder } from '../../../../kube/backup/snapshot.ts'
import { listSnapshots } from '../../../../kube/backup/stored-snapshots.ts'
import { type EtcdMember, findEtcdHosts, readMembers } from '../../../../kube/control-plane/etcd.ts'
import { nodePaths } from '../../../../kube/kubeadm/config.ts'
import { keyNameLine, parseKeyNames } from '../../../../kube/kubeadm/encryption-config.ts'
import { expectPresent, filesScript, parseFiles, readerOf } from '../../../../kube/nodes/target.ts'

export type KubeletConfig = Readonly<Record<string, unknown>>

export interface ControlPlaneHost {
  /** The key that new Secrets are stored with; undefined without andamio's encryption configuration. */
  readonly encryptionKey: string | undefined
}

interface SnapshotTimer {
  readonly isActive: boolean
  /** Undefined while a snapshot is being taken, and before the timer's first run after a boot. */
  readonly lastRun: Date | undefined
}

/** What the production report evaluates, all read from the running cluster. An `Error` says why a host did not answer. */
export interface ClusterState {
  readonly nodes: readonly Node[]
  readonly pods: readonly Pod[]
  /** Deployments and DaemonSets. */
  readonly workloads: readonly AnyObject[]
  readonly volumes: readonly AnyObject[]
  readonly kubeadmConfig: string
  readonly alertRules: string
  /** Whether a namespace without a Pod Security label refuses a pod that is not restricted. */
  readonly restrictsPods: boolean
  readonly kubelets: ReadonlyMap<string, KubeletConfig | Error>
  readonly controlPlanes: ReadonlyMap<string, ControlPlaneHost | Error>
  readonly etcd: Answer<readonly EtcdMember[]>
  /** The snapshot timer of each etcd host. */
  readonly timers: ReadonlyMap<string, SnapshotTimer | Error>
  /** The time of the newest automatic snapshot on the storage host. */
  readonly newestSnapshot: Date | Error | undefined
}

export type Cluster = Pick<ClusterReader, 'get' | 'list' | 'kubeletConfig' | 'dryRunCreate'>

export async function readState(cluster: Cluster, lab: Reach): Promise<ClusterState> {
  const readConfig = async (namespace: string, name: string, key: string): Promise<string> =>
    (await cluster.get<ConfigMap>({ apiVersion: 'v1', kind: 'ConfigMap', namespace, name }))?.data?.[key] ?? ''
  const nodes = await cluster.list<Node>({ apiVersion: 'v1', kind: 'Node' })
  const nodeNames = nodes.map(({ metadata }) => metadata.name)
  const etcdHosts = await findEtcdHosts(lab)
  const [kubelets, hosts] = await Promise.all([
    readEach(nodeNames, node => cluster.kubeletConfig(node)),
    readEach(lab.hostsOf(controlPlaneGroup), host => readControlPlane(lab, host)),
  ])
  return {
    nodes,
    kubelets,
    controlPlanes: hosts,
    etcd: await readMembers(readerOf(lab), etcdHosts),
    timers: await readEach(etcdHosts, host => readTimer(lab, host)),
    newestSnapshot: await findNewestSnapshot(lab),
    pods: await cluster.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }),
    workloads: [
      ...(await cluster.list({ apiVersion: 'apps/v1', kind: 'Deployment' })),
      ...(await cluster.list({ apiVersion: 'apps/v1', kind: 'DaemonSet' })),
    ],
    volumes: await cluster.list({ apiVersion: 'v1', kind: 'PersistentVolume' }),
    kubeadmConfig: await readConfig('kube-system', 'kubeadm-config', 'ClusterConfiguration'),
    alertRules: await readConfig('monitoring', 'prometheus', 'rules.yml'),
    restrictsPods: await restrictsPods(cluster),
  }
}

async function readEach<T>(hosts: readonly string[], read: (host: string) => Promise<T>) {
  const toError = (error: Error): Error =>
    error instanceof AndamioError ? new Error(error.failure.cause ?? error.message) : error
  return new Map(await Promise.all(hosts.map(async host => [host, await read(host).catch(toError)] as const)))
}

/** Reads the names of the encryption keys, never the keys. */
async function readControlPlane({ readOn }: Reach, host: string): Promise<ControlPlaneHost> {
  const [encryptionKey] = parseKeyNames(
    expectPresent(await readOn(host, filesScript([nodePaths().encryption], keyNameLine)), host),
  )
  return { encryptionKey }
}

const timerScript = `if systemctl is-active --quiet etcd-snapshot.timer; then echo timer:active; fi
[ "$(systemctl is-active etcd-snapshot.service)" = activating ] ||
  echo "ran:$(TZ=UTC systemctl show --value --property LastTriggerUSec etcd-snapshot.timer)"`

export async function readTimer({ readOn }: Pick<Reach, 'readOn'>, host: string): Promise<SnapshotTimer> {
  const output = expectPresent(await readOn(host, timerScript), host)
  const [, day, time] = /^ran:\w+ (\S+) (\S+) UTC$/m.exec(output) ?? []
  return { isActive: parseFiles(output).has('timer'), lastRun: day ? new Date(`${day}T${time}Z`) : undefined }
}

async function findNewestSnapshot(lab: Reach): Promise<ClusterState['newestSnapshot']> {
  const { snapshots, unread } = await listSnapshots(lab, lab.hostsOf('storage'))
  return unread.length > 0
    ? new Error(unread.join('; '))
    : snapshots.findLast(({ path }) => path.startsWith(scheduledSnapshotFolder))?.time
}

/** Tests the default Pod Security level with a dry run in kube-node-lease, which always exists and has no label. */
async function restrictsPods(cluster: Cluster): Promise<boolean> {
  try {
    await cluster.dryRunCreate({
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { namespace: 'kube-node-lease', name: 'production-report' },
      spec: { containers: [{ name: 'unrestricted', image: 'none' }] },
    })
    return false
  } catch (error) {
    if (!(error instanceof ApiRefusal && error.status === 403)) throw error
    return error.failure.cause?.includes('violates PodSecurity "restricted') ?? false
  }
}
