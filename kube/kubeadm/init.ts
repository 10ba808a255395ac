import { AndamioError } from '../../engine/errors.ts'
import type { Change, Failure } from '../../engine/report/events.ts'
import type { HostWriter } from '../../engine/resource/host.ts'
import type { Late } from '../../engine/resource/late.ts'
import type { HostProbe, JointProbe } from '../../engine/resource/probe.ts'
import { type Answer, absent, present, type Resource, unknown } from '../../engine/resource/resource.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { cluster } from '../api/cluster.ts'
import type { ClusterWriter } from '../api/writer.ts'
import { nodes } from '../nodes/target.ts'
import {
  type DesiredSettings,
  findForeignAddress,
  type NodePaths,
  type NodeSettings,
  nodePaths,
  resolveSettings,
} from './config.ts'
import {
  copyClusterScript,
  initScript,
  resetNode,
  restoreObjectsScript,
  startControlPlaneScript,
} from './init-scripts.ts'
import { type InitStatus, initStatusProbe, readInitStatus } from './init-status.ts'
import { reportProgress } from './progress.ts'
import { clusterLoss } from './wipe.ts'

interface KubeadmInit extends DesiredSettings {
  /** Addresses of the host. */
  readonly own: Late<readonly string[]>
  /** The host is one of several members of an existing control plane: it is never initialized or reset. */
  readonly hasPeers?: boolean
  /** Runs before each `kubeadm init`. */
  readonly prepare?: ((on: HostWriter) => Promise<void>) | undefined
  /** Called once the API server runs, and before kubeadm writes to it. */
  readonly prepareApi?: ((api: ClusterWriter) => Promise<void>) | undefined
  /** Removes another cluster from this host, or ours if it does not start, after backing up its data and keys. */
  readonly takeOver: boolean
}

export type ControlPlane = InitState & {
  readonly api: 'ready' | 'not ready' | 'down'
  /** Descriptions of the API objects that an init creates and that are missing. */
  readonly lacking: readonly string[]
}

const apiLimitSeconds = 480

/**
 * A control plane made by `kubeadm init`, whose state is read from the API and the host, not from a single file. An
 * incomplete one is completed by the same `kubeadm init`, with those preflight checks disabled that fail because of its
 * own leftovers: each phase keeps correct certificates, kubeconfigs, manifests and objects and writes the missing ones.
 * The host is reset only if the diff says so.
 */
export function kubeadmInit(desired: KubeadmInit): Resource<ControlPlane> {
  const { host, lab, takeOver } = desired
  const paths = nodePaths()
  const settings = resolveSettings(desired)
  const isForeign = ({ cluster }: InitState): boolean => cluster !== null && cluster !== lab
  // With an external etcd, a reset would leave objects without their keys.
  const mayDiscardCluster = takeOver && !desired.hasPeers && !desired.etcdServers

  const probe: JointProbe<ControlPlane> = {
    of: 'both',
    host: initStateProbe(paths),
    api: initStatusProbe(host),
    combine: (onHost: Answer<InitState>, api: Answer<InitStatus>) => evaluateControlPlane(onHost, api, host),
  }

  return {
    kind: 'kubeadm-init',
    id: host,
    probe,
    diff(current) {
      if (current.is === 'absent') return [{ attribute: 'control plane', before: null, after: 'ready' }]
      const changes = differences(current.state, lab)
      if (!mayDiscardCluster || isForeign(current.state) || isSafeToReset(current.state)) return changes
      const loses = [
        { ...clusterLoss, detail: `only if it does not start, ${clusterLoss.detail}`, risk: 'fallback' as const },
      ]
      return changes.map((change, index) => (index === 0 ? { ...change, loses } : change))
    },
    refuse(current) {
      if (current.is !== 'absent' && !takeOver && isForeign(current.state))
        return foreignControlPlane(host, current.state.cluster)
      if (current.is !== 'absent' && !isForeign(current.state) && !desired.etcdServers && hasLostData(current.state))
        return lostData(host)
      return findForeignAddress(desired)
    },
    async apply(on, current) {
      if (desired.hasPeers) return restoreObjects(on)
      if (current.is === 'absent') return bringUp(on, true)
      if (isForeign(current.state) || isSafeToReset(current.state)) {
        await clear(on)
        return bringUp(on, true)
      }
      await bringUp(on, isUnfinished(current.state)).catch(async error => {
        if (!isStartupFailure(error)) throw error
        if (!mayDiscardCluster) throw controlPlaneDown(host, error)
        await (await on.on(nodes)).consent([{ ...clusterLoss, host }])
        await copyCluster(on)
        await resetNode(on, paths)
        await bringUp(on, true)
      })
    },
  }

  async function bringUp(on: HostWriter, unfinished: boolean): Promise<void> {
    if (unfinished) {
      await desired.prepare?.(on)
      if (desired.prepareApi) {
        await runInit(on, paths, settings.now(), startControlPlaneScript)
        await desired.prepareApi(await waitForApi(on))
      }
      await runInit(on, paths, settings.now())
    } else await on.run('systemctl start containerd kubelet', { what: 'start the kubelet' })
    await untilComplete(await on.on(cluster))
  }

  async function restoreObjects(on: HostWriter): Promise<void> {
    const api = await waitForApi(on)
    if ((await readInitStatus(api, host)).missing.length > 0)
      await on.run(restoreObjectsScript(paths, settings.now()), { what: 'kubeadm init phase', timeoutSeconds: 600 })
    await untilComplete(api)
  }

  function untilComplete(api: ClusterWriter): Promise<void> {
    return api.until(`the API server on ${host}`, apiLimitSeconds, async () => {
      const { failing, missing } = await readInitStatus(api, host)
      return failing.length + missing.length === 0 || [...failing, ...missing].join(', ')
    })
  }

  function copyCluster(on: HostWriter): Promise<string> {
    return on.run(copyClusterScript(paths), { what: "copy etcd's data and the keys", timeoutSeconds: 300 })
  }

  /** Reads the host again: the init of a killed run may have succeeded since the probe. */
  async function clear(on: HostWriter): Promise<void> {
    const hostState = parseInitState(
      await on.run(initStateScript(paths), { what: 'check the progress of kubeadm init' }),
    )
    if (isForeign(hostState)) await copyCluster(on)
    else if (!isSafeToReset(hostState)) return
    await resetNode(on, paths)
  }
}

async function waitForApi(on: HostWriter): Promise<ClusterWriter> {
  const api = await on.on(cluster)
  await api.until('the API', apiLimitSeconds, async () => (await api.readiness()).failing.join(', ') || true)
  return api
}

/** Whether the error means that the control plane does not start. A lost lease or an unreachable host does not. */
const isStartupFailure = (error: unknown): error is AndamioError =>
  error instanceof AndamioError &&
  ['command-failed', 'command-timeout', 'wait-timeout', 'api-refused'].includes(error.failure.code)

const isUnfinished = (state: ControlPlane): boolean =>
  state.begun || !state.finalized || !state.adminConf || state.lacking.length > 0

/** Combines the state of the host with that of the API. */
export function evaluateControlPlane(
  onHost: Answer<InitState>,
  api: Answer<InitStatus>,
  host: string,
): Answer<ControlPlane> {
  if (onHost.is !== 'present') return onHost.is === 'absent' ? absent : onHost
  const hostState = onHost.state
  if (api.is === 'present') {
    const ready = api.state.failing.length === 0
    return present({ ...hostState, api: ready ? 'ready' : 'not ready', lacking: ready ? api.state.missing : [] })
  }
  // The API may run and be unreachable from here: it is down only if nothing listens on its port.
  if (hostState.listening) {
    const why = api.is === 'unknown' ? api.why : 'there is no admin.conf'
    if (hostState.adminConf) return unknown(`${host} listens on port 6443, but does not answer this machine: ${why}`)
  }
  return present({ ...hostState, api: 'down', lacking: [] })
}

function differences(state: ControlPlane, lab: string): readonly Change[] {
  const changes: Change[] = []
  if (state.cluster !== null && state.cluster !== lab)
    changes.push({ attribute: 'cluster', before: state.cluster, after: lab, loses: [clusterLoss] })
  if (state.begun || !state.finalized || !state.adminConf)
    changes.push({ attribute: 'init', before: 'unfinished', after: 'finished' })
  if (isSafeToReset(state)) changes.push({ attribute: 'files of that init', before: 'present', after: 'reset' })
  for (const part of state.lacking) changes.push({ attribute: part, before: null, after: 'present' })
  if (state.api !== 'ready') changes.push({ attribute: 'API', before: state.api, after: 'ready' })
  return changes
}

/** The host runs a cluster of another lab. */
const foreignControlPlane = (host: string, cluster: string | null): Failure => ({
  code: 'foreign-cluster',
  message: `${host} belongs to another cluster${cluster ? `, "${cluster}"` : ''}`,
  place: host,
  cause: 'Its Kubernetes configuration was not made for this lab. Nothing on it was changed.',
  next: `Choose another host; or, to remove that cluster from ${host} after a snapshot of its etcd, run again with --take-over ${host}.`,
})

/** Only reached by a playbook that skips the cluster survey, which reports lost data earlier. */
const lostData = (host: string): Failure => ({
  code: 'etcd-data-lost',
  message: `The cluster's data is gone from /var/lib/etcd on ${host}`,
  place: host,
  next: 'Put it back, or restore a backup with --no-volumes. andamio up shows how to start an empty cluster instead.',
})

const controlPlaneDown = (host: string, failure: AndamioError): AndamioError =>
  new AndamioError(
    {
      ...failure.failure,
      code: 'control-plane-down',
      message: `The control plane on ${host} does not start; its data and keys were kept`,
      place: host,
      cause: [failure.failure.message, failure.failure.cause].filter(Boolean).join(': '),
      next: 'Check journalctl -u kubelet and /var/log/pods there, fix the cause and run again; or restore a backup with --no-volumes.',
    },
    failure.exit,
    { cause: failure },
  )

const limitSeconds = 1500

/** An overloaded host may lose its API server more than once. */
const maxAttempts = 4

/**
 * Runs `kubeadm init`, and retries if the API became unreachable: on an overloaded host the API server may be
 * restarted after its first response. Each attempt continues the previous one.
 */
export async function runInit(
  on: HostWriter,
  paths: NodePaths,
  settings: NodeSettings,
  script = initScript,
): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    const what = 'kubeadm init'
    const retryNote = attempt > 1 ? 'retrying, because the API server did not answer' : undefined
    const { onStderrLine } = reportProgress(on, what, limitSeconds, retryNote)
    try {
      await on.run(script(paths, settings), { what, timeoutSeconds: limitSeconds, onStderrLine })
      return
    } catch (error) {
      if (attempt === maxAttempts || !(error instanceof AndamioError) || !hasLostApi(error.failure.stderr)) throw error
    }
  }
}

/** Matches kubeadm's errors for an API server that has stopped responding. */
const hasLostApi = (stderr: readonly string[] = []): boolean =>
  /:6443.*(connection refused|connection reset|EOF|TLS handshake timeout|deadline exceeded)|etcdserver: (request timed out|leader changed)/.test(
    stderr.join(' '),
  )

/** Progress of an init, according to a control plane's files and sockets. */
export type InitState = {
  /** Cluster name in admin.conf, else in kubelet.conf: the lab's name if we created the cluster. */
  readonly cluster: string | null
  readonly adminConf: boolean
  /** An init of ours started on an empty host and has not succeeded. */
  readonly begun: boolean
  /** That init found existing keys: the user's own CA, or that of an external etcd. */
  readonly foundKeys: boolean
  /** kubelet.conf uses the rotating certificate, which one of init's last phases sets. */
  readonly finalized: boolean
  readonly manifests: boolean
  readonly etcdMember: boolean
  /** Something listens on port 6443. */
  readonly listening: boolean
}

const apiPortInHex = '192B'

/** Prints one word per line for each file that exists. A partly written file counts. */
export const initStateScript = (paths: NodePaths): string => sh`
there() { if [ -e "$1" ]; then echo "$2"; fi; }
there ${paths.adminConf} adminConf
there ${paths.initMarker} begun
if [ -s ${paths.initMarker} ]; then echo foundKeys; fi
there ${paths.etcdMember} etcdMember
for file in ${raw(paths.manifests)}/*.yaml; do if [ -e "$file" ]; then echo manifests; break; fi; done
if grep -qs kubelet-client-current.pem ${paths.kubeletConf}; then echo finalized; fi
if grep -qsE ':${raw(apiPortInHex)} [0-9A-F:]+ 0A ' ${paths.procNet}/tcp ${paths.procNet}/tcp6; then echo listening; fi
for file in ${paths.adminConf} ${paths.kubeletConf}; do
  if [ -e "$file" ]; then echo "cluster $(sed -n 's/^  name: //p' <"$file")"; break; fi
done`

export function parseInitState(output: string): InitState {
  const lines = new Set(output.split('\n'))
  const cluster = output.match(/^cluster ?(.*)$/m)
  return {
    cluster: cluster?.[1] ? cluster[1] : null,
    adminConf: lines.has('adminConf'),
    begun: lines.has('begun'),
    foundKeys: lines.has('foundKeys'),
    finalized: lines.has('finalized'),
    manifests: lines.has('manifests'),
    etcdMember: lines.has('etcdMember'),
    listening: lines.has('listening'),
  }
}

const initStateProbe = (paths: NodePaths = nodePaths()): HostProbe<InitState> => ({
  of: 'host',
  keys: [],
  script: () => initStateScript(paths),
  parse: output => {
    const found = parseInitState(output)
    const { listening: _, ...onDisk } = found
    return Object.values(onDisk).some(Boolean) ? present(found) : absent
  },
})

/**
 * Whether a reset loses nothing: the host has only the (possibly partial) files of our own unsuccessful init.
 * That needs both the marker and an unfinished kubelet.conf, so that neither a leftover marker nor a restored
 * kubelet.conf can destroy a cluster.
 */
export const isSafeToReset = ({ begun, foundKeys, finalized }: InitState): boolean => begun && !foundKeys && !finalized

const hasLostData = ({ etcdMember, begun, finalized }: InitState): boolean => finalized && !begun && !etcdMember
