import { AndamioError } from '../../engine/errors.ts'
import type { Change, Failure } from '../../engine/report/events.ts'
import type { HostWriter } from '../../engine/resource/host.ts'
import type { Late } from '../../engine/resource/late.ts'
import type { HostProbe, JointProbe } from '../../engine/resource/probe.ts'
import { type Answer, absent, present, type Resource, unknown } from '../../engine/resource/resource.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { cluster } from '../api/cluster.ts'
import type { ClusterWriter } from '../api/writer.ts'
import { type ClusterParts, clusterParts, readParts } from './cluster-parts.ts'
import {
  type NodePaths,
  type NodeSettings,
  nodePaths,
  resolveSettings,
  runsHereScript,
  strangeAddress,
  type WantedSettings,
} from './config.ts'
import { initScript, resetNode, restoreObjectsScript, snapshotScript } from './init-scripts.ts'
import { toldRun } from './told-run.ts'

interface KubeadmInit extends WantedSettings {
  /** Addresses of the host. */
  readonly own: Late<readonly string[]>
  /** The host is one of several members of an existing control plane: it is never initialized or reset. */
  readonly hasPeers?: boolean
  /** Runs before each `kubeadm init`. */
  readonly prepare?: ((on: HostWriter) => Promise<void>) | undefined
  /** Removes another cluster from this host, or our own that does not start, after a snapshot. */
  readonly takeOver: boolean
}

export type ControlPlane = InitEvidence & {
  readonly api: 'ready' | 'not ready' | 'down'
  readonly lacking: readonly string[]
}

const apiLimitSeconds = 480

/**
 * A control plane made by `kubeadm init`, judged by the API and the state of the host, not by a single file. An
 * interrupted init is completed by the same `kubeadm init`, with those preflight checks disabled that fail because of
 * its own leftovers: each phase keeps correct certificates, kubeconfigs, manifests and objects and writes the missing
 * ones. Only if that fails, and no data can be lost, the host is reset and init runs again. Data that may belong to a
 * cluster is copied and left in place.
 */
export function kubeadmInit(wish: KubeadmInit): Resource<ControlPlane> {
  const { host, lab, takeOver } = wish
  const paths = nodePaths()
  const settings = resolveSettings(wish)
  const foreign = ({ cluster }: InitEvidence): boolean => cluster !== null && cluster !== lab

  const probe: JointProbe<ControlPlane> = {
    of: 'both',
    host: initEvidence(paths),
    api: clusterParts(host),
    combine: (onHost: Answer<InitEvidence>, api: Answer<ClusterParts>) => judge(onHost, api, host),
  }

  return {
    kind: 'kubeadm-init',
    id: host,
    probe,
    diff(is) {
      if (is.is === 'absent') return [{ attribute: 'control plane', before: null, after: 'ready' }]
      return differences(is.state, lab)
    },
    refuse(is) {
      if (is.is !== 'absent' && !takeOver && foreign(is.state)) return foreignControlPlane(host, is.state.cluster)
      return strangeAddress(wish)
    },
    async apply(on, is) {
      if (wish.hasPeers) return restoreObjects(on)
      const strange = is.is === 'present' && foreign(is.state)
      if (strange) await clear(on)
      try {
        await bringUp(on, strange || is.is === 'absent' || isUnfinished(is.state))
      } catch (error) {
        if (!tellsOfIt(error) || is.is === 'absent') throw error
        await clearIfAllowed(on, error)
        await bringUp(on, true)
      }
    },
  }

  async function bringUp(on: HostWriter, unfinished: boolean): Promise<void> {
    if (unfinished) {
      await wish.prepare?.(on)
      await runInit(on, paths, settings.now())
    } else await on.run('systemctl start containerd kubelet', { what: 'start the kubelet' })
    await untilComplete(await on.on(cluster))
  }

  async function restoreObjects(on: HostWriter): Promise<void> {
    const api = await on.on(cluster)
    await api.until('the API', apiLimitSeconds, async () => (await api.readiness()).failing.join(', ') || true)
    if ((await readParts(api, host)).missing.length > 0)
      await on.run(restoreObjectsScript(paths, settings.now()), { what: 'kubeadm init phase', timeoutSeconds: 600 })
    await untilComplete(api)
  }

  function untilComplete(api: ClusterWriter): Promise<void> {
    return api.until(`the API server on ${host}`, apiLimitSeconds, async () => {
      const { failing, missing } = await readParts(api, host)
      return failing.length + missing.length === 0 || [...failing, ...missing].join(', ')
    })
  }

  /** Checks the current state of the host, which may have changed since the probe. */
  async function clearIfAllowed(on: HostWriter, failure: AndamioError): Promise<void> {
    const script = `${evidenceScript(paths)}\n${runsHereScript(paths)}\nruns_here etcd || echo external`
    const output = await on.run(script, { what: 'look how far init came' })
    // A reset would lose the keys, and leave the objects that need them in the external etcd.
    if (output.split('\n').includes('external')) throw failure
    const evidence = readEvidence(output)
    if (takeOver) return clear(on)
    if (mayReset(evidence)) return resetNode(on, paths)
    throw controlPlaneDown(host, failure, await snapshot(on).catch(() => undefined))
  }

  async function clear(on: HostWriter): Promise<void> {
    const evidence = readEvidence(await on.run(evidenceScript(paths), { what: 'look for data of etcd' }))
    if (evidence.etcdMember) on.waiting('etcd is copied', 300, await snapshot(on))
    await resetNode(on, paths)
  }

  function snapshot(on: HostWriter): Promise<string> {
    return on.run(snapshotScript(paths), { what: "copy etcd's data", timeoutSeconds: 300 })
  }
}

/** Whether the error means that the control plane does not start. A lost lease or an unreachable host does not. */
const tellsOfIt = (error: unknown): error is AndamioError =>
  error instanceof AndamioError &&
  ['command-failed', 'command-timeout', 'wait-timeout', 'api-refused'].includes(error.failure.code)

const isUnfinished = (state: ControlPlane): boolean =>
  state.begun || !state.finalized || !state.adminConf || state.lacking.length > 0

/** Combines the state of the host with that of the API. */
export function judge(onHost: Answer<InitEvidence>, api: Answer<ClusterParts>, host: string): Answer<ControlPlane> {
  if (onHost.is !== 'present') return onHost.is === 'absent' ? absent : onHost
  const evidence = onHost.state
  if (api.is === 'present') {
    const ready = api.state.failing.length === 0
    return present({ ...evidence, api: ready ? 'ready' : 'not ready', lacking: ready ? api.state.missing : [] })
  }
  // The API may run and be unreachable from here: it is down only if nothing listens on its port.
  if (evidence.listening) {
    const why = api.is === 'unknown' ? api.why : 'there is no admin.conf'
    if (evidence.adminConf) return unknown(`${host} listens on port 6443, but does not answer this machine: ${why}`)
  }
  return present({ ...evidence, api: 'down', lacking: [] })
}

function differences(state: ControlPlane, lab: string): readonly Change[] {
  const changes: Change[] = []
  if (state.cluster !== null && state.cluster !== lab)
    changes.push({ attribute: 'cluster', before: state.cluster, after: lab })
  if (state.begun || !state.finalized || !state.adminConf)
    changes.push({ attribute: 'init', before: 'unfinished', after: 'finished' })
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

/** The control plane does not start, and a reset could lose data of etcd. */
const controlPlaneDown = (host: string, failure: AndamioError, snapshot: string | undefined): AndamioError =>
  new AndamioError(
    {
      ...failure.failure,
      code: 'control-plane-down',
      message: `The control plane on ${host} does not start, and its etcd has data that a reset would lose`,
      place: host,
      cause: [failure.failure.message, failure.failure.cause].filter(Boolean).join(': '),
      next: [
        snapshot ? `etcd's data was copied to ${snapshot} on ${host}.` : '',
        `Check journalctl -u kubelet and /var/log/pods there, fix the cause and run again;`,
        `or discard the cluster's objects and start over with --take-over ${host}.`,
      ]
        .filter(Boolean)
        .join(' '),
    },
    failure.exit,
    { cause: failure },
  )

const limitSeconds = 1500

/** An overloaded host may lose its API server more than once. */
const attempts = 4

/**
 * Runs `kubeadm init`, and again if the API disappeared during it: on an overloaded host its server may be restarted after
 * its first answer, and the next run completes the one before.
 */
export async function runInit(on: HostWriter, paths: NodePaths, settings: NodeSettings): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    const what = 'kubeadm init'
    const again = attempt > 1 ? 'again, because the API server did not answer' : undefined
    const { onStderrLine } = toldRun(on, what, limitSeconds, again)
    try {
      await on.run(initScript(paths, settings), { what, timeoutSeconds: limitSeconds, onStderrLine })
      return
    } catch (error) {
      if (attempt === attempts || !(error instanceof AndamioError) || !lostApi(error.failure.stderr)) throw error
    }
  }
}

/** Errors of kubeadm's client if a server that has answered before no longer does. */
const lostApi = (stderr: readonly string[] = []): boolean =>
  /:6443.*(connection refused|connection reset|EOF|TLS handshake timeout|deadline exceeded)|etcdserver: (request timed out|leader changed)/.test(
    stderr.join(' '),
  )

/** Progress of an init, according to a control plane's files and sockets. */
export type InitEvidence = {
  /** Cluster name in admin.conf, else in kubelet.conf: the lab's name if we created the cluster. */
  readonly cluster: string | null
  readonly adminConf: boolean
  /** An init of ours started on an empty host and has not succeeded. */
  readonly begun: boolean
  /** kubelet.conf uses the rotating certificate, which one of init's last phases sets. */
  readonly finalized: boolean
  readonly manifests: boolean
  readonly etcdMember: boolean
  /** Something listens on port 6443. */
  readonly listening: boolean
}

const apiPortInHex = '192B'

/** Prints one word per line for each file that exists. A partly written file counts. */
export const evidenceScript = (paths: NodePaths): string => sh`
there() { if [ -e "$1" ]; then echo "$2"; fi; }
there ${paths.adminConf} adminConf
there ${paths.initBegun} begun
there ${paths.etcdMember} etcdMember
for file in ${raw(paths.manifests)}/*.yaml; do if [ -e "$file" ]; then echo manifests; break; fi; done
if grep -qs kubelet-client-current.pem ${paths.kubeletConf}; then echo finalized; fi
if grep -qsE ':${raw(apiPortInHex)} [0-9A-F:]+ 0A ' ${paths.listening}/tcp ${paths.listening}/tcp6; then echo listening; fi
for file in ${paths.adminConf} ${paths.kubeletConf}; do
  if [ -e "$file" ]; then echo "cluster $(sed -n 's/^  name: //p' <"$file")"; break; fi
done`

export function readEvidence(output: string): InitEvidence {
  const lines = new Set(output.split('\n'))
  const cluster = output.match(/^cluster ?(.*)$/m)
  return {
    cluster: cluster?.[1] ? cluster[1] : null,
    adminConf: lines.has('adminConf'),
    begun: lines.has('begun'),
    finalized: lines.has('finalized'),
    manifests: lines.has('manifests'),
    etcdMember: lines.has('etcdMember'),
    listening: lines.has('listening'),
  }
}

const initEvidence = (paths: NodePaths = nodePaths()): HostProbe<InitEvidence> => ({
  of: 'host',
  keys: [],
  script: () => evidenceScript(paths),
  parse: output => {
    const found = readEvidence(output)
    const { listening: _, ...onDisk } = found
    return Object.values(onDisk).some(Boolean) ? present(found) : absent
  },
})

/**
 * Whether a reset loses nothing: etcd has no data, or only that of an init of ours that never succeeded. The second
 * case needs both signs, so that neither a leftover marker nor a restored kubelet.conf can cost a cluster.
 */
export const mayReset = ({ etcdMember, begun, finalized }: InitEvidence): boolean =>
  !etcdMember || (begun && !finalized)
