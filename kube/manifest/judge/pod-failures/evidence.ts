/** What the cluster shows of a pod that does not work: its crash, its warnings, and the last words of its container. */

import { stripVTControlCharacters } from 'node:util'
import type { Problem } from '../../../../engine/errors.ts'
import { clip } from '../../../../engine/report/text.ts'
import type { Reach } from '../../../../engine/resource/probe.ts'
import { sh } from '../../../../engine/shell/sh.ts'
import { type ContainerStatus, conditionOf, type Event, type KubeObject, type Pod } from '../../../api/objects.ts'
import type { ClusterReader } from '../../../api/reader.ts'
import { podState } from '../../../api/readiness.ts'
import { stringsAt } from '../../references.ts'
import { type Listeners, readListeners } from '../../service-ports.ts'
import { type Patience, patience } from '../patience.ts'

export type Nodes = Pick<Reach, 'readOn'>

/** All times are seconds since 1970, by the cluster's clock. */
export const secondsOf = (time: string | undefined): number => (Date.parse(time ?? '') || 0) / 1000

export const creationOf = (object: KubeObject): number => secondsOf(stringsAt(object, 'metadata.creationTimestamp')[0])

/** When the pod was created, or a container of it was last started. */
export function startOf(pod: Pod): number {
  const lists = ['status.initContainerStatuses', 'status.containerStatuses']
  return Math.max(
    creationOf(pod),
    ...stringsAt(pod, ...lists.map(at => `${at}.state.running.startedAt`)).map(secondsOf),
  )
}

/** When the pod last became ready, or stopped being so. */
export const lastTransitionOf = ({ status }: Pod): number =>
  secondsOf(conditionOf(status.conditions, 'Ready')?.lastTransitionTime)

/** After a restart of its node, an old pod starts again. */
export const lastChangeOf = (pod: Pod): number => Math.max(startOf(pod), lastTransitionOf(pod))

export const hasEnded = ({ status }: Pod): boolean => ['Succeeded', 'Failed'].includes(status.phase)

export const readTime = async (reader: ClusterReader): Promise<number> => (await reader.now()).getTime() / 1000

/** The last run of a container that should not have ended. */
export interface Crash {
  readonly container: string
  /** `containerd://ID`. */
  readonly id: string | undefined
  readonly exitCode: number | undefined
  /** `Error`, `OOMKilled`, `StartError`. */
  readonly reason: string | undefined
  readonly message: string
  readonly startedAt: number
  readonly count: number
  /** The container runs again, but not yet for long enough to have recovered. */
  readonly isRestarted: boolean
}

/** A container that ran for longer before it ended is not in a crash loop. */
const shortRunSeconds = 60

/** After a restart of the node, the kubelet gives this reason to the containers that ran before. */
export const hasEndedWithNode = (ended: { readonly reason?: string } | undefined): boolean =>
  ended?.reason?.endsWith('Unknown') ?? false

/** Undefined if no container of the pod has crashed, or all have recovered. */
export function findCrash(pod: Pod, now: number): Crash | undefined {
  const { metadata, spec, status } = pod
  const mustRun = (spec.restartPolicy ?? 'Always') === 'Always'
  // The controller of an evicted pod has replaced it.
  if (metadata.deletionTimestamp || status.phase === 'Succeeded' || (mustRun && status.phase === 'Failed'))
    return undefined
  // The kubelet kills the sidecars once the containers have completed.
  if (!mustRun && status.containerStatuses?.every(({ state }) => state?.terminated?.exitCode === 0)) return undefined
  const crashes = [
    ...(status.initContainerStatuses ?? []).map(container => crashOf(container, false, now)),
    ...(status.containerStatuses ?? []).map(container => crashOf(container, mustRun, now)),
  ]
  return crashes.find(crash => crash?.isRestarted === false) ?? crashes.find(Boolean)
}

function crashOf(
  { name, state = {}, lastState, restartCount }: ContainerStatus,
  mustRun: boolean,
  now: number,
): Crash | undefined {
  const ended = state.terminated ?? lastState?.terminated
  if (hasEndedWithNode(ended) || (ended?.exitCode === 0 && !mustRun)) return undefined
  if (state.waiting ? !/^(CrashLoopBackOff|RunContainerError)$/.test(state.waiting.reason ?? '') : !ended)
    return undefined
  // A container that could not be started has the time 0.
  const startedAt = secondsOf(ended?.startedAt) || secondsOf(ended?.finishedAt)
  const lasted = secondsOf(ended?.finishedAt) - startedAt
  const runsFor = now - secondsOf(state.running?.startedAt)
  if (state.running && (lasted > shortRunSeconds || runsFor >= Math.max(patience.settle, 2 * lasted))) return undefined
  return {
    container: name,
    id: ended?.containerID,
    exitCode: ended?.exitCode,
    reason: ended?.reason,
    message: ended?.message ?? '',
    startedAt,
    count: restartCount + (state.running ? 0 : 1),
    isRestarted: state.running !== undefined,
  }
}

export interface Evidence {
  readonly pod: Pod
  /** About the pod and its claims, oldest first. */
  readonly warnings: readonly Event[]
  readonly crash?: Crash | undefined
  /** An init container that has been running for a while. */
  readonly initContainer?: string | undefined
  /** The end of the log of the run that crashed, of that init container, or of the container that fails its probe. */
  readonly log?: string
  /** Read only for a pod that fails its readiness probe. */
  readonly listeners?: Listeners | undefined
  /** Why the image cannot be pulled, where the pod's state wrongly says "not found". */
  readonly pullError?: string | undefined
  /** A file that the log says could not be executed, with its first bytes in the image as Latin-1. */
  readonly program?: { readonly path: string; readonly head: string } | undefined
}

/** What the evidence means, and from when on that is final. Its message follows the name of the pod. */
export interface Cause extends Problem, Patience {
  /** A crash is final only after this many. */
  readonly crashes?: number
  /** It is normal for a short while, and is shown only after this time. */
  readonly warnAfterSeconds?: number
  /** The pod may have a wrong name for a Service. */
  readonly isAboutAddress?: true
}

export const timeOf = ({ series, lastTimestamp, eventTime }: Event): number =>
  secondsOf(series?.lastObservedTime ?? lastTimestamp ?? eventTime)

export const listWarnings = (reader: ClusterReader): Promise<readonly Event[]> =>
  reader.list<Event>({ apiVersion: 'v1', kind: 'Event' }, { fieldSelector: 'type=Warning' })

export function warningsOf({ metadata, spec }: Pod, all: readonly Event[]): readonly Event[] {
  const claims = spec.nodeName ? [] : (spec.volumes ?? []).map(volume => volume.persistentVolumeClaim?.claimName)
  const isAboutClaim = ({ kind, namespace, name }: Event['involvedObject']): boolean =>
    kind === 'PersistentVolumeClaim' && namespace === metadata.namespace && claims.includes(name)
  return all
    .filter(({ involvedObject }) => involvedObject.uid === metadata.uid || isAboutClaim(involvedObject))
    .filter(({ reason }) => reason !== 'BackOff' && !(reason === 'FailedScheduling' && spec.nodeName))
    .sort((one, other) => timeOf(one) - timeOf(other))
}

/** A stack trace may follow the line that names the cause. */
const logLines = 60

/** A log only explains a failure that is known already, so it is empty if it cannot be read. */
export async function readLog(reader: ClusterReader, pod: Pod, container: string, previous = false): Promise<string> {
  if (isOnLostNode(pod)) return ''
  const { namespace = '', name } = pod.metadata
  return reader.logs(namespace, name, container, logLines, { previous }).catch(() => '')
}

/** The node controller changes only the condition Ready. A request for the log of such a pod takes a minute to fail. */
export const isOnLostNode = ({ spec, status: { conditions } }: Pod): boolean =>
  conditionOf(conditions, 'Ready')?.status === 'False' &&
  conditionOf(conditions, 'ContainersReady')?.status === 'True' &&
  !spec.readinessGates?.length

/** The container that runs, and is not ready because of its readiness probe. */
export function findFailedProbe({ spec, status }: Pod, warnings: readonly Event[]) {
  const unready = status.containerStatuses?.find(({ ready, state }) => !ready && state?.running)
  const container = spec.containers.find(({ name }) => name === unready?.name)
  const { message } = warnings.findLast(({ message }) => /^Readiness probe (failed|errored)/.test(message ?? '')) ?? {}
  const startedAt = secondsOf(unready?.state?.running?.startedAt)
  return container?.readinessProbe && message ? { container, message, startedAt } : undefined
}

/** The init container that holds up the pod. A sidecar keeps running, and does not count. */
export function findWaitingInitContainer({ spec, status }: Pod, now: number): string | undefined {
  const isSidecar = (name: string) => spec.initContainers?.some(each => each.name === name && each.restartPolicy)
  return status.initContainerStatuses?.find(
    ({ name, state }) =>
      state?.running && !isSidecar(name) && now - secondsOf(state.running.startedAt) >= patience.settle,
  )?.name
}

export async function readEvidence(
  reader: ClusterReader,
  nodes: Nodes,
  pod: Pod,
  all: readonly Event[],
  now: number,
): Promise<Evidence> {
  const crash = findCrash(pod, now)
  const warnings = warningsOf(pod, all)
  if (crash) {
    const log = await readLog(reader, pod, crash.container, crash.isRestarted)
    return { pod, warnings, crash, log, program: await readProgram(nodes, pod, crash, log) }
  }
  const pullError = await readHiddenPullError(nodes, pod)
  if (pullError !== undefined) return { pod, warnings, pullError }
  const initContainer = findWaitingInitContainer(pod, now)
  if (initContainer) return { pod, warnings, initContainer, log: await readLog(reader, pod, initContainer) }
  const probe = findFailedProbe(pod, warnings)
  // Most programs fail their first probes.
  if (!probe || now - probe.startedAt < patience.settle) return { pod, warnings }
  const [listeners, log] = await Promise.all([readListeners(nodes, [pod]), readLog(reader, pod, probe.container.name)])
  return { pod, warnings, log, listeners: listeners.get(pod.metadata.uid) }
}

export const isPullFailure = (reason: string | undefined): boolean =>
  reason === 'ErrImagePull' || reason === 'ImagePullBackOff'

/**
 * Prints what the registry itself has last answered for this manifest. It is the last host in line, unless the lab's cache
 * follows it. containerd adds `?ns=` to its requests to mirrors.
 */
const lastAnswerScript = (path: string): string =>
  sh`journalctl --unit containerd --since -10min --output cat | grep -vF /v2/public/ |
  grep -E ${`fetch failed.*${path}[?"]|trying next host.*${path}"`} | tail -n 1`

/**
 * The registry's own error behind a "not found". containerd also asks the lab's registry and the mirrors, and prefers
 * their 404 to a request that has failed; only its log has both. Undefined if the registry itself has answered 404.
 */
export async function readHiddenPullError(nodes: Nodes, pod: Pod): Promise<string | undefined> {
  const { reason, message = '' } = podState(pod)
  const [, repository, tag, digest] = /[\w.:-]+\/([\w./-]+)(?::([\w.-]+))?(?:@([\w:]+))?: not found/.exec(message) ?? []
  if (!isPullFailure(reason) || repository === undefined || !pod.spec.nodeName) return undefined
  const script = lastAnswerScript(`/${repository}/manifests/${digest ?? tag}`)
  const answer = await nodes.readOn(pod.spec.nodeName, script).catch(() => undefined)
  const [, error] = (answer?.is === 'present' && /\berror"?[=:]"((?:[^"\\]|\\.)*)"/.exec(answer.state)) || []
  return error?.replaceAll(/\\(.)/g, '$1')
}

/** The messages of runc, dash and bash. */
const notExecuted =
  /(?:^exec |: )([\w./-]*\/[\w.-]+): (?:no such file or directory|exec format error|not found|cannot execute.*)\s*$/i

/** Prints the first bytes of a file in the layers of a container's image. It follows no link, which could leave them. */
const headScript = (container: string, path: string): string => sh`container=${container}; path=${path}
if [ "\${path#/}" = "$path" ]; then
  path=$(ctr -n k8s.io containers info --spec "$container" | sed -n 's/.*"cwd": "\(.*\)".*/\1/p')/$path
fi
for layer in $(ctr -n k8s.io snapshots mounts / "$container" | sed -n 's/.*lowerdir=\([^,]*\).*/\1/p' | tr : ' '); do
  [ -f "$layer/$path" ] || continue
  [ "$(realpath "$layer/$path")" = "$(realpath "$layer")$(realpath -sm "$path")" ] || break
  head -c 128 "$layer/$path" | base64
  break
done`

async function readProgram(nodes: Nodes, { spec }: Pod, { id }: Crash, log: string): Promise<Evidence['program']> {
  const [, path] = notExecuted.exec(log.trimEnd().split('\n').at(-1) ?? '') ?? []
  if (!path || !id || !spec.nodeName) return undefined
  const answer = await nodes.readOn(spec.nodeName, headScript(id.replace(/.*\//, ''), path)).catch(() => undefined)
  const head = answer?.is === 'present' ? Buffer.from(answer.state, 'base64').toString('latin1') : ''
  return head === '' ? undefined : { path, head }
}

const shownLines = 3
const stackFrame = /^\s+(at |File "|\.\.\. \d+ )|^[\s{}^~]*$|^Node\.js v|^Traceback \(|^During handling of /
/** Python prints the source below each frame. */
const sourceLine = /(?<=^ +File ".*\n)( {4}.*\n)+/gm
const namesError = /error|exception|fatal|panic|refused|denied/i

/** The end of a log without its stack frames. If an earlier line names the error, it comes first. */
export function lastWords(container: string, log: string): readonly string[] {
  const lines = stripVTControlCharacters(log)
    .replaceAll(sourceLine, '')
    .split('\n')
    .filter(line => !stackFrame.test(line))
  // Indented lines continue an error, as its fields do in Node.js.
  const error = lines.findLastIndex(line => /^\S/.test(line) && namesError.test(line))
  const isCutOff = error >= 0 && error < lines.length - shownLines
  const shown = isCutOff ? [lines[error] ?? '', ...lines.slice(1 - shownLines)] : lines.slice(-shownLines)
  return shown.map(line => `log ${container}: ${clip(line.trim(), line === lines[error] ? 320 : 200)}`)
}

/** The container's own last words; without any, the last warning. */
export function quoteEvidence({
  pod,
  warnings,
  crash,
  initContainer,
  log = '',
  pullError,
}: Evidence): readonly string[] {
  // The warnings repeat the wrong "not found".
  if (pullError !== undefined) return []
  const words = lastWords(
    crash?.container ?? initContainer ?? findFailedProbe(pod, warnings)?.container.name ?? '',
    log,
  )
  return words.length > 0
    ? words
    : warnings.slice(-1).map(({ reason, message = '' }) => clip(`event ${reason}: ${message.trim()}`, 220))
}
