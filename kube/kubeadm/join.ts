import { randomInt, X509Certificate } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { AndamioError, exitCode } from '../../engine/errors.ts'
import type { Change, Failure, HostLoss } from '../../engine/report/events.ts'
import type { HostWriter } from '../../engine/resource/host.ts'
import type { Late } from '../../engine/resource/late.ts'
import type { ApiProbe, HostProbe, JointProbe } from '../../engine/resource/probe.ts'
import { type Answer, absent, present, type Resource } from '../../engine/resource/resource.ts'
import { sha256 } from '../../engine/resources/content.ts'
import { Secret } from '../../engine/shell/secret.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { cluster } from '../api/cluster.ts'
import { diagnoseControlPlane } from '../api/control-plane-health.ts'
import { type ConfigMap, internalIpOf, type Node, type ObjectRef } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import { nodeReadiness, restoredNodeMessage } from '../api/readiness.ts'
import type { ClusterWriter } from '../api/writer.ts'
import { isSetByUs } from '../manifest/ownership.ts'
import {
  findForeignAddress,
  ignoreKernelCheckScript,
  joinConfig,
  type NodePaths,
  type NodeSettings,
  nodePaths,
  patchesScript,
} from './config.ts'
import { copyClusterScript, resetNode } from './init-scripts.ts'
import { controlPlaneRole } from './init-status.ts'
import { drainNode, findDrainLosses } from './node-lifecycle.ts'
import { reportProgress } from './progress.ts'

export interface KubeadmJoin {
  readonly lab: string
  readonly host: string
  /** Address of this host. */
  readonly address: Late<string>
  /** Addresses that the host has. */
  readonly own: Late<readonly string[]>
  /** Where nodes reach the API: `10.0.0.10:6443`. */
  readonly apiServer: Late<string>
  /** Removes a node of another cluster from that cluster. */
  readonly takeOver: boolean
  readonly kubelet?: NodeSettings['kubelet']
  /** Set if the host joins as a control plane. */
  readonly controlPlane?: {
    readonly ignorePreflightErrors: readonly string[]
    /** Runs before the host is reset. */
    leave(on: HostWriter): Promise<void>
    /** Runs before each attempt, on a host that has been reset. */
    prepare(on: HostWriter): Promise<void>
  }
}

export type Worker = JoinState & { readonly clusterCa: string | null; readonly node: NodeState['node'] }

const joinLimitSeconds = 900
const readyLimitSeconds = 600
/** Kubernetes notices a lost node after 50 s. */
const goneLimitSeconds = 120
const maxAttempts = 3

/**
 * A worker made by `kubeadm join`. It has joined if the API has a Ready node with its name and machine-id. Leftovers of
 * an interrupted join are removed first, and so is the node of a machine that no longer exists.
 */
export function kubeadmJoin(desired: KubeadmJoin): Resource<Worker> {
  const { host, takeOver } = desired
  const isMember = (node: Worker): boolean =>
    hasJoined(node) && node.controlPlane === (desired.controlPlane !== undefined)
  const probe: JointProbe<Worker> = {
    of: 'both',
    host: joinStateProbe(),
    api: nodeStateProbe(host, desired.controlPlane !== undefined),
    combine: evaluateWorker,
  }
  return {
    kind: 'kubeadm-join',
    id: host,
    probe,
    diff(current) {
      if (current.is === 'absent') return [{ attribute: 'node', before: null, after: 'ready' }]
      const { controlPlane } = current.state
      if (isMember(current.state) || !hasJoined(current.state)) return differences(current.state)
      return [{ attribute: 'control plane', before: controlPlane, after: !controlPlane, ...lossesOf(current.state) }]
    },
    refuse(current) {
      if (current.is === 'absent') return findForeignAddress(desired)
      if (isForeign(current.state) && !takeOver) return foreignNode(host)
      const { node } = current.state
      // A machine that had this host's address is gone, although its node may not show that yet.
      return node?.ready && isOtherMachine(current.state) && node.address !== desired.address.value
        ? duplicateNode(host, node.machineId)
        : findForeignAddress(desired)
    },
    async apply(on, current) {
      const api = await on.on(cluster)
      if (current.is === 'present' && isMember(current.state)) {
        if (current.state.kubelet !== 'active')
          await on.run('systemctl restart kubelet', { what: 'restart the kubelet' })
        if (current.state.node?.cordoned) await api.patch(nodeOf(host), { spec: { unschedulable: null } })
      } else {
        if (current.is === 'present' && hasPods(current.state)) await api.consent(await findDrainLosses(api, host))
        if (current.is === 'present') await untilOtherMachineIsGone(api, host, current.state)
        await desired.controlPlane?.leave(on)
        if (current.is === 'present') await clear(on, api, current.state)
        await join(on, api, desired)
      }
      await untilReady(api, host)
    },
  }
}

const nodeOf = (name: string): ObjectRef => ({ apiVersion: 'v1', kind: 'Node', name })
const isForeign = ({ ca, clusterCa }: Worker): boolean => ca !== null && ca !== clusterCa
const isOtherMachine = ({ node, machineId }: Worker): boolean => node !== null && node.machineId !== machineId
const hasJoined = (worker: Worker): boolean =>
  worker.kubeletConf && worker.node !== null && !isOtherMachine(worker) && !isForeign(worker)

/** A new machine has no pods to lose, and a restored Node keeps its pods. */
const hasPods = (worker: Worker): boolean =>
  worker.node !== null && !isOtherMachine(worker) && worker.node.why !== restoredNodeMessage

const lossesOf = (worker: Worker): Pick<Change, 'loses'> =>
  hasPods(worker) && worker.node?.losses?.length ? { loses: worker.node.losses } : {}

export const foreignNodeLoss = {
  what: 'its node of another cluster',
  detail: 'with its pods and any member of etcd',
  consent: 'take-over',
} as const

/** Combines the state of the host with that of the API. */
export function evaluateWorker(onHost: Answer<JoinState>, api: Answer<NodeState>): Answer<Worker> {
  if (onHost.is !== 'present') return onHost
  if (api.is === 'unknown') return api
  const { ca: clusterCa = null, node = null } = api.is === 'present' ? api.state : {}
  const { kubeletConf, leftovers } = onHost.state
  return kubeletConf || leftovers || node ? present({ ...onHost.state, clusterCa, node }) : absent
}

function differences(worker: Worker): readonly Change[] {
  const { kubelet, node } = worker
  if (isForeign(worker))
    return [{ attribute: 'cluster', before: 'another', after: 'this one', loses: [foreignNodeLoss] }]
  if (isOtherMachine(worker)) return [{ attribute: 'node', before: 'a machine that is gone', after: 'ready' }]
  if (!hasJoined(worker))
    return [
      {
        attribute: 'node',
        before: node ? 'without its kubelet' : 'joined by half',
        after: 'ready',
        ...lossesOf(worker),
      },
    ]
  const changes: Change[] = []
  if (kubelet !== 'active') changes.push({ attribute: 'kubelet', before: kubelet, after: 'active' })
  if (!node?.ready) changes.push({ attribute: 'node', before: 'not ready', after: 'ready' })
  if (node?.cordoned) changes.push({ attribute: 'scheduling', before: 'cordoned', after: 'open' })
  return changes
}

/** A host can be created again before Kubernetes has noticed that the earlier one is lost. */
async function untilOtherMachineIsGone(api: ClusterWriter, host: string, worker: Worker): Promise<void> {
  if (!worker.node?.ready || !isOtherMachine(worker)) return
  const stillReady = 'its node is still Ready'
  const check = async (): Promise<true | string> => {
    const node = await api.get<Node>(nodeOf(host))
    return !node || !nodeReadiness(node).ready || stillReady
  }
  try {
    await api.until(`the cluster to notice that the earlier ${host} is gone`, goneLimitSeconds, check)
  } catch (error) {
    if (!(error instanceof AndamioError) || error.failure.cause !== stillReady) throw error
    throw new AndamioError(duplicateNode(host, worker.node.machineId), exitCode.failed, { cause: error })
  }
}

async function clear(on: HostWriter, api: ClusterWriter, worker: Worker): Promise<void> {
  if (worker.node && hasJoined(worker)) await drainNode(api, on.host)
  if (isForeign(worker) && worker.controlPlane)
    await on.run(copyClusterScript(nodePaths()), { what: "copy etcd's data and the keys", timeoutSeconds: 300 })
  if (worker.kubeletConf || worker.leftovers) await resetNode(on, nodePaths())
  if (worker.controlPlane) await on.run(sh`rm -f ${nodePaths().encryption}`, { what: "remove the Secrets' key" })
  // A restored Node keeps its labels, taints and pods.
  if (worker.node && worker.node.why !== restoredNodeMessage) await api.delete(nodeOf(on.host), worker.node.uid)
}

/** On tmpfs, so that the token is never on a disk; deleted when the script ends. */
const joinFile = '/run/andamio/kubeadm-join.yaml'
const joinCommand = ({ kubelet, controlPlane }: KubeadmJoin, paths = nodePaths()): string => sh`
${raw(patchesScript(paths, kubelet))}
umask 077
mkdir -p /run/andamio
trap ${`rm -f ${joinFile}`} EXIT
trap 'exit 143' HUP INT TERM
cat > ${joinFile}
ignored=none
${raw(ignoreKernelCheckScript(paths))}
join() { kubeadm join --config ${joinFile} --ignore-preflight-errors="$ignored" "$@" >&2; }
join ${raw(controlPlane ? resumeJoin(paths) : '')}
rm -f ${paths.joinMarker}`

/** kubeadm gives etcd 2 s to answer, just when the kubelet is starting. The remaining phases are safe to retry. */
function resumeJoin({ bootstrapConf }: NodePaths): string {
  const resume = sh`{ [ -e ${bootstrapConf} ] && join --skip-phases=preflight,control-plane-prepare,check-etcd,kubelet-start; }`
  return ` || ${resume}`.repeat(4)
}

/** kubeadm gives up if the API server is briefly unavailable, as on a busy machine. The join is then retried. */
async function join(on: HostWriter, api: ClusterWriter, desired: KubeadmJoin): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    let problem: string | undefined
    try {
      return await joinOnce(on, api, desired, latest => {
        problem = latest
      })
    } catch (error) {
      const hasFailed = error instanceof AndamioError && error.failure.code === 'command-failed'
      if (!hasFailed || attempt === maxAttempts) throw error
      const currentProblem = await diagnoseControlPlane(api).catch(() => 'the API server does not answer')
      if ((problem ?? currentProblem) === undefined) throw error
      const check = async () => (await diagnoseControlPlane(api)) ?? true
      await api.until('the control plane to be ready, to join again', readyLimitSeconds, check)
      await desired.controlPlane?.leave(on)
      await resetNode(on, nodePaths())
    }
  }
}

async function joinOnce(
  on: HostWriter,
  api: ClusterWriter,
  desired: KubeadmJoin,
  onProblem: (problem: string) => void,
): Promise<void> {
  await desired.controlPlane?.prepare(on)
  await withJoinToken(api, desired.host, async token => {
    const what = 'kubeadm join'
    const { onStderrLine, setPrefix } = reportProgress(on, what, joinLimitSeconds)
    const config = joinConfig({
      lab: desired.lab,
      host: desired.host,
      address: desired.address.now(),
      apiServer: desired.apiServer.now(),
      controlPlane: desired.controlPlane,
      token: token.reveal(),
      caHash: caHash(api.ca),
    })
    const joining = on.run(joinCommand(desired), {
      what,
      stdin: config,
      timeoutSeconds: joinLimitSeconds,
      onStderrLine,
    })
    const [tokenId = ''] = token.reveal().split('.')
    await withDelayDiagnosis(joining, {
      check: () => diagnoseSlowJoin(api, tokenId),
      onChange: problem => {
        if (problem) onProblem(problem)
        setPrefix(problem)
      },
    })
  })
}

async function untilReady(api: ClusterWriter, host: string): Promise<void> {
  const check = async (): Promise<true | string> => {
    const node = await api.get<Node>(nodeOf(host))
    if (!node) return 'the cluster has no node of this name yet'
    const { ready, why } = nodeReadiness(node)
    return ready || why
  }
  await api.until(`node ${host} to be ready`, readyLimitSeconds, check)
}

const foreignNode = (host: string): Failure => ({
  code: 'foreign-cluster',
  message: `${host} is a node of another cluster`,
  place: host,
  cause: 'The host trusts the CA of another cluster. Nothing on it was changed.',
  next: `Choose another host; or, to remove it from that cluster by force, run again with --take-over ${host}.`,
})

const duplicateNode = (host: string, machineId: string): Failure => ({
  code: 'duplicate-node',
  message: `Another running machine is already the node ${host} of this cluster`,
  place: host,
  cause: `The node ${host} is Ready and has the machine-id ${machineId}, which is not this host's.`,
  next: `Rename one of the two machines. If that machine was destroyed just now, run again in a minute.`,
})

/**
 * Causes of a slow join outside its own host: an unhealthy control plane, or a token that the cluster has not
 * signed yet. Undefined if there are none. Throws the errors of the reader.
 */
export async function diagnoseSlowJoin(reader: ClusterReader, tokenId: string): Promise<string | undefined> {
  const [problem, info] = await Promise.all([
    diagnoseControlPlane(reader),
    reader.get<ConfigMap>({ apiVersion: 'v1', kind: 'ConfigMap', namespace: 'kube-public', name: 'cluster-info' }),
  ])
  const signed = info?.data?.[`jws-kubeconfig-${tokenId}`] !== undefined
  const unsigned = signed ? undefined : 'its token is not signed in kube-public/cluster-info yet'
  return [problem, unsigned].filter(Boolean).join('; ') || undefined
}

interface Watch {
  /** Returns what the work waits for, if anything. */
  check(): Promise<string | undefined>
  /** Called when the result of `check` changes. */
  onChange(problem: string | undefined): void
  readonly everySeconds?: number
}

/** Runs `work` and watches for causes of delay. If it fails, its error includes the latest cause. */
export async function withDelayDiagnosis<T>(
  work: Promise<T>,
  { check, onChange, everySeconds = 5 }: Watch,
): Promise<T> {
  const stop = new AbortController()
  let latest: string | undefined
  const watching = async (): Promise<void> => {
    for (;;) {
      await sleep(everySeconds * 1000, undefined, { signal: stop.signal })
      // An error of the watcher must not fail the work.
      const problem = await check().catch(() => undefined)
      if (problem !== latest && !stop.signal.aborted) onChange(problem)
      latest = problem
    }
  }
  watching().catch(() => undefined) // ends when it is aborted
  try {
    return await work
  } catch (error) {
    if (!(error instanceof AndamioError) || latest === undefined) throw error
    const cause = [error.failure.cause, latest].filter(Boolean).join('; ')
    throw new AndamioError({ ...error.failure, cause }, error.exit, { cause: error })
  } finally {
    stop.abort()
  }
}

const alphabet = 'abcdefghijklmnopqrstuvwxyz0123456789'
const randomText = (count: number): string =>
  Array.from({ length: count }, () => alphabet.charAt(randomInt(alphabet.length))).join('')

const tokenTtlMinutes = 15

/**
 * Creates a bootstrap token for one node, calls `use`, and revokes the token. If we are killed in between, the token
 * expires soon, measured by the API server's clock.
 */
export async function withJoinToken(
  api: ClusterWriter,
  node: string,
  use: (token: Secret) => Promise<void>,
): Promise<void> {
  const [id, secret] = [randomText(6), randomText(16)]
  const ref: ObjectRef = { apiVersion: 'v1', kind: 'Secret', namespace: 'kube-system', name: `bootstrap-token-${id}` }
  const expires = new Date((await api.now()).getTime() + tokenTtlMinutes * 60_000)
  const token = {
    apiVersion: ref.apiVersion,
    kind: ref.kind,
    metadata: { name: ref.name, namespace: 'kube-system' },
    type: 'bootstrap.kubernetes.io/token',
    stringData: {
      description: `for ${node} to join`,
      'token-id': id,
      'token-secret': secret,
      expiration: expires.toISOString(),
      'usage-bootstrap-authentication': 'true',
      'usage-bootstrap-signing': 'true',
      'auth-extra-groups': 'system:bootstrappers:kubeadm:default-node-token',
    },
  }
  try {
    await api.create(token)
    await use(new Secret(`${id}.${secret}`))
  } catch (error) {
    await api.delete(ref).catch(() => undefined)
    throw error
  }
  await api.delete(ref)
}

/** State of the cluster membership, according to a worker's files. */
export type JoinState = {
  readonly machineId: string
  /** kubelet.conf exists: the kubelet has joined some cluster. */
  readonly kubeletConf: boolean
  /** Files left by an interrupted join. */
  readonly leftovers: boolean
  /** The host has the manifest of an API server. */
  readonly controlPlane: boolean
  /** Fingerprint of the CA that the host trusts, if any. */
  readonly ca: string | null
  /** `systemctl is-active kubelet`. */
  readonly kubelet: string
}

/** State of the host's Node object, according to the API. */
type NodeState = {
  readonly ca: string
  readonly node: {
    readonly uid: string
    readonly machineId: string
    readonly address: string
    readonly ready: boolean
    readonly why: string
    /** Cordoned by an interrupted removal or upgrade. A user's own cordon stays. */
    readonly cordoned: boolean
    /** What a new join would lose. Read only for a node that is not ready or changes its role, to save a round trip. */
    readonly losses?: readonly Readonly<HostLoss>[]
  } | null
}

export const joinStateScript = (paths: NodePaths): string => sh`
printf 'machine '; cat ${paths.machineId}
if [ -e ${paths.kubeletConf} ]; then echo kubeletConf; fi
for file in ${paths.bootstrapConf} ${paths.ca} ${paths.kubeletConfig}; do if [ -e "$file" ]; then echo leftovers; break; fi; done
if [ -e ${paths.manifests}/kube-apiserver.yaml ]; then echo controlPlane; fi
if [ -e ${paths.ca} ]; then printf 'ca '; base64 -w0 ${paths.ca}; echo
elif [ -e ${paths.kubeletConf} ]; then sed -n 's/^ *certificate-authority-data: /ca /p' ${paths.kubeletConf}; fi
printf 'kubelet %s\n' "$(systemctl is-active kubelet 2>/dev/null)"`

export function parseJoinState(output: string): JoinState {
  const machineId = output.match(/^machine (\S+)$/m)?.[1]
  if (machineId === undefined) throw new Error('it reports no machine-id')
  const ca = output.match(/^ca (\S+)$/m)?.[1]
  return {
    machineId,
    kubeletConf: /^kubeletConf$/m.test(output),
    leftovers: /^leftovers$/m.test(output),
    controlPlane: /^controlPlane$/m.test(output),
    ca: ca === undefined ? null : fingerprint(Buffer.from(ca, 'base64').toString('utf8')),
    kubelet: output.match(/^kubelet (\S+)$/m)?.[1] ?? 'unknown',
  }
}

const joinStateProbe = (paths: NodePaths = nodePaths()): HostProbe<JoinState> => ({
  of: 'host',
  keys: [],
  script: () => joinStateScript(paths),
  parse: output => present(parseJoinState(output)),
})

const nodeStateProbe = (name: string, isControlPlane: boolean): ApiProbe<NodeState, ClusterReader> => ({
  of: 'api',
  target: cluster,
  async read(reader) {
    const node = await reader.get<Node>({ apiVersion: 'v1', kind: 'Node', name })
    const ca = fingerprint(reader.ca)
    if (!node) return present({ ca, node: null })
    const stays =
      nodeReadiness(node).ready && (node.metadata.labels?.[controlPlaneRole] !== undefined) === isControlPlane
    return present({
      ca,
      node: { ...summarizeNode(node), losses: stays ? [] : await findDrainLosses(reader, name) },
    })
  },
})

const summarizeNode = (node: Node): NonNullable<NodeState['node']> => ({
  uid: node.metadata.uid ?? '',
  machineId: node.status.nodeInfo?.machineID ?? '',
  address: internalIpOf(node) ?? '',
  cordoned: node.spec.unschedulable === true && isSetByUs(node, 'spec', 'unschedulable'),
  ...nodeReadiness(node),
})

/** SHA-256 of the certificate, as `AB:CD:...`, independent of the PEM's formatting. */
export const fingerprint = (pem: string): string => new X509Certificate(pem).fingerprint256

/** `sha256:` and the hash of the public key, by which a joining node verifies the cluster's CA. */
export function caHash(pem: string): string {
  const publicKey = new X509Certificate(pem).publicKey.export({ type: 'spki', format: 'der' })
  return sha256(publicKey)
}
