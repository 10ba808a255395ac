import { AndamioError } from '../../../../engine/errors.ts'
import type { Reach } from '../../../../engine/resource/probe.ts'
import { raw, sh } from '../../../../engine/shell/sh.ts'
import { ApiRefusal } from '../../../../kube/api/errors.ts'
import type { AnyObject, ConfigMap, Node, Pod } from '../../../../kube/api/objects.ts'
import type { ClusterReader } from '../../../../kube/api/reader.ts'
import { nodePaths } from '../../../../kube/kubeadm/config.ts'
import { keyNameLine, parseKeyNames } from '../../../../kube/kubeadm/encryption-config.ts'
import { filesScript, parseFiles } from '../../../../kube/nodes/target.ts'

export type KubeletConfig = Readonly<Record<string, unknown>>

export interface ControlPlaneHost {
  /** The key that new Secrets are stored with; undefined without andamio's encryption configuration. */
  readonly encryptionKey: string | undefined
  readonly hasSnapshotTimer: boolean
}

/** What the production report judges, all read from the running cluster. An `Error` says why a host did not answer. */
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
}

export type Cluster = Pick<ClusterReader, 'get' | 'list' | 'kubeletConfig' | 'dryRunCreate'>

export async function readState(
  cluster: Cluster,
  readOn: Reach['readOn'],
  controlPlanes: readonly string[],
): Promise<ClusterState> {
  const readConfig = async (namespace: string, name: string, key: string): Promise<string> =>
    (await cluster.get<ConfigMap>({ apiVersion: 'v1', kind: 'ConfigMap', namespace, name }))?.data?.[key] ?? ''
  const nodes = await cluster.list<Node>({ apiVersion: 'v1', kind: 'Node' })
  const nodeNames = nodes.map(({ metadata }) => metadata.name)
  const [kubelets, hosts] = await Promise.all([
    readEach(nodeNames, node => cluster.kubeletConfig(node)),
    readEach(controlPlanes, host => readControlPlane(readOn, host)),
  ])
  return {
    nodes,
    kubelets,
    controlPlanes: hosts,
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

/** Prints the names of the encryption keys, never the keys. */
const hostScript = sh`${raw(filesScript([nodePaths().encryption], keyNameLine))}
if systemctl is-active --quiet etcd-snapshot.timer; then echo timer:active; fi`

async function readControlPlane(readOn: Reach['readOn'], host: string): Promise<ControlPlaneHost> {
  const answer = await readOn(host, hostScript)
  if (answer.is !== 'present') throw new Error(answer.is === 'unknown' ? answer.why : 'it does not exist')
  const files = parseFiles(answer.state)
  const [encryptionKey] = parseKeyNames(files.get(nodePaths().encryption) ?? '')
  return { encryptionKey, hasSnapshotTimer: files.has('timer') }
}

/** The API shows its default level only by its effect. Every cluster has this namespace, and nobody labels it. */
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
