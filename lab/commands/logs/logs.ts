import { createInterface } from 'node:readline'
import { setTimeout as pause } from 'node:timers/promises'
import { usageError } from '../../../engine/errors.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import { redactKeepingControls } from '../../../engine/shell/redact.ts'
import { cluster } from '../../../kube/api/cluster.ts'
import { conditionOf, type KubeObject, type Node, type Pod } from '../../../kube/api/objects.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import type { ContainerStateTerminated } from '../../../kube/api/schema.ts'
import { clusterOf } from '../../../kube/checks/cluster-reader.ts'
import { objectsOf } from '../../inventory/lab-apps.ts'
import { chosenSystems } from '../../inventory/lab-systems.ts'
import { needCluster } from '../../steps/access/login.ts'

export interface LogOptions {
  /** Pod name prefix. */
  readonly pod: string
  /** Number of earlier lines to show for each container, and for its run that crashed. */
  readonly tail: number
  readonly follow: boolean
  /** Hosts that are off now. Kubernetes takes most of a minute to notice. */
  readonly stoppedHosts?: readonly string[]
  /** In place of `tail`: the lines since this time of `performance.now()`. */
  readonly since?: number
  /** Shared by calls that go on where the previous one has ended. */
  readonly progress?: LogProgress
  isHidden?(line: LogLine): boolean
}

export class LogProgress {
  /** The timestamp of each container's last line. */
  readonly lastTimes = new Map<string, string>()
  readonly reported = new Set<string>()
}

export interface LogLine {
  readonly text: string
  /** By the clock of its node. */
  readonly time: string | undefined
  /** The same for this container in all replicas. */
  readonly program: string
}

/** Prints the logs of a system's pods on stdout, prefixing each line with its pod and container. */
export function logs(name: string, options: LogOptions): Step {
  if (!Number.isInteger(options.tail) || options.tail < 0)
    throw usageError({ message: '--tail takes a whole number of lines', next: 'For example: --tail 100' })
  return defineStep({
    title: 'Print the logs',
    async perform(run) {
      chosenSystems(run, name)
      if ((await run.hosts.api(cluster)).is !== 'present') await needCluster().perform(run)
      const stoppedHosts = [...run.hosts.found].flatMap(([host, { is }]) => (is === 'stopped' ? host : []))
      const owners = objectsOf(run, name)
      const stdoutClosed = new AbortController()
      process.stdout.once('error', () => stdoutClosed.abort())
      await printLogs(
        await clusterOf(run),
        owners,
        { ...options, stoppedHosts },
        {
          line: text => process.stdout.write(`${redactKeepingControls(text)}\n`),
          status: text => process.stderr.write(`${text}\n`),
          signal: AbortSignal.any([run.signal, stdoutClosed.signal]),
        },
      )
    },
  })
}

export interface LogOutput {
  line(text: string): void
  status(text: string): void
  readonly signal: AbortSignal
}

type LogReader = Pick<ClusterReader, 'list' | 'streamLog'>

type ContainerStatus = NonNullable<Pod['status']['containerStatuses']>[number]

/** The reading of one container's log, over all its runs. */
interface Cursor {
  reading?: Promise<void> | undefined
  /** Ends the reading, which would wait forever for a node that has lost its power. */
  stop?: () => void
}

/** A container from one start to its end. */
interface ContainerRun {
  readonly id: string
  readonly end?: ContainerStateTerminated | undefined
  /** A later run has begun. */
  readonly isPrevious?: boolean
}

/** While a container waits for its restart, its current log is still that of the run that has ended. */
function listRuns({ containerID: id, state, lastState }: ContainerStatus): readonly ContainerRun[] {
  if (!id) return []
  const last = lastState?.terminated
  if (!state?.running) return [{ id, end: state?.terminated ?? last }]
  return last?.containerID && hasCrashed(last)
    ? [{ id: last.containerID, end: last, isPrevious: true }, { id }]
    : [{ id }]
}

const keyOf = ({ metadata }: Pod, { name }: ContainerStatus): string => `${metadata.uid ?? metadata.name}/${name}`

/** The reason is `Unknown` after a reboot of the node. */
const hasCrashed = ({ exitCode, reason }: ContainerStateTerminated): boolean => exitCode !== 0 && reason !== 'Unknown'

const describeCrash = ({ exitCode, reason = 'Error', finishedAt }: ContainerStateTerminated): string =>
  `crashed with exit code ${exitCode}${reason === 'Error' ? '' : ` (${reason})`} at ${finishedAt}`

export async function printLogs(
  reader: LogReader,
  owners: readonly KubeObject[],
  { pod: prefix, tail, follow, stoppedHosts = [], since, progress = new LogProgress(), isHidden }: LogOptions,
  output: LogOutput,
): Promise<void> {
  const { signal } = output
  const cursors = new Map<string, Cursor>()
  const [ended, atStart] = [new Set<string>(), new Set<string>()]
  const { lastTimes, reported } = progress
  const reportOnce = (text: string) => {
    if (reported.has(text) || signal.aborted) return
    output.status(text)
    reported.add(text)
  }
  // The node counts these seconds, so its clock need not agree with ours.
  const selectEarlierLines = () =>
    since === undefined
      ? { tailLines: `${tail}` }
      : { sinceSeconds: `${Math.ceil((performance.now() - since) / 1000)}` }

  async function readRuns(pod: Pod, container: ContainerStatus, label: string, cursor: Cursor): Promise<void> {
    const key = keyOf(pod, container)
    const sinceTime = lastTimes.get(key)
    const program = `${pod.metadata.ownerReferences?.[0]?.name ?? pod.metadata.name}/${container.name}`
    for (const { id, end, isPrevious } of listRuns(container).filter(({ id }) => !ended.has(id))) {
      if (isPrevious || !container.state?.running) ended.add(id)
      const start = sinceTime ? { sinceTime } : atStart.has(id) ? selectEarlierLines() : {}
      const query = {
        container: container.name,
        ...start,
        ...(isPrevious ? { previous: 'true' } : { follow: `${follow}` }),
      }
      const printedUntil = lastTimes.get(key) ?? ''
      function print(text: string, time: string | undefined): void {
        // `sinceTime` counts whole seconds, so some lines come again.
        if (signal.aborted || (time !== undefined && time <= printedUntil)) return
        if (time !== undefined) lastTimes.set(key, time)
        if (!isHidden?.({ text, time, program })) output.line(`[${label}${isPrevious ? ' (previous)' : ''}] ${text}`)
      }
      await readLog(reader, pod, query, cursor, print).catch((error: Error) => reportOnce(`${label}: ${error.message}`))
      if (end && hasCrashed(end)) reportOnce(`${label} ${describeCrash(end)}`)
    }
    if (container.state?.waiting) reportOnce(`${label} is waiting: ${container.state.waiting.reason}`)
  }

  for (let isFirst = true; !signal.aborted; isFirst = false) {
    const [all, lostNodes] = await Promise.all([findPods(reader, owners), listLostNodes(reader)])
    const pods = all.filter(({ metadata }) => metadata.name.startsWith(prefix))
    if (isFirst && pods.length === 0) reportOnce(follow ? 'Waiting for pods.' : 'There are no pods.')
    for (const pod of pods) {
      const { name } = pod.metadata
      const node = pod.spec?.nodeName ?? ''
      const isLost = lostNodes.includes(node) || (isFirst && stoppedHosts.includes(node))
      const containers = [...(pod.status.initContainerStatuses ?? []), ...(pod.status.containerStatuses ?? [])]
      if (isLost) reportOnce(`${name} is on ${node}, which is down, so its log cannot be read`)
      else if (containers.length === 0) reportOnce(`${name} is ${pod.status.phase}`)
      for (const container of containers) {
        const cursor = cursors.getOrInsert(keyOf(pod, container), {})
        if (isFirst) for (const { id } of listRuns(container)) atStart.add(id)
        if (isLost) cursor.stop?.()
        if (isLost || cursor.reading) continue
        const label = containers.length > 1 ? `${name}/${container.name}` : name
        cursor.reading = readRuns(pod, container, label, cursor).finally(() => {
          cursor.reading = undefined
        })
        if (!follow) await cursor.reading
      }
    }
    if (!follow) return
    await pause(1000, undefined, { signal }).catch(() => undefined)
  }
  for (const { stop } of cursors.values()) stop?.()
}

/** The nodes whose kubelet has stopped reporting. One that reports that it is not ready still serves logs. */
async function listLostNodes(reader: LogReader): Promise<readonly string[]> {
  const nodes = await reader.list<Node>({ apiVersion: 'v1', kind: 'Node' })
  return nodes
    .filter(({ status }) => conditionOf(status?.conditions, 'Ready')?.status === 'Unknown')
    .map(({ metadata }) => metadata.name)
}

async function readLog(
  reader: LogReader,
  pod: Pod,
  query: Readonly<Record<string, string>>,
  cursor: Cursor,
  print: (text: string, time: string | undefined) => void,
): Promise<void> {
  const input = await reader.streamLog(pod.metadata, { ...query, timestamps: 'true' })
  cursor.stop = () => input.destroy()
  const lines = createInterface({ input, crlfDelay: Number.POSITIVE_INFINITY })
  input.once('close', () => lines.close())
  for await (const line of lines) {
    const [, time, text = line] = /^(\d{4}-\S+) (.*)/s.exec(line) ?? []
    print(text, time)
  }
}

/** The kinds that link a Deployment or a CronJob to its pods. */
const intermediates = { Deployment: ['apps/v1', 'ReplicaSet'], CronJob: ['batch/v1', 'Job'] } as const

/** The pods that are among these objects, or are controlled by them. */
export async function findPods(reader: LogReader, owners: readonly KubeObject[]): Promise<readonly Pod[]> {
  const namespaces = new Set(owners.flatMap(({ metadata }) => metadata.namespace ?? []))
  const idOf = ({ kind, metadata }: KubeObject) => `${kind}/${metadata.name}`
  const found = [...namespaces].map(async namespace => {
    const ids = new Set(owners.filter(({ metadata }) => metadata.namespace === namespace).map(idOf))
    const isOwned = (object: KubeObject) =>
      ids.has(idOf(object)) || object.metadata.ownerReferences?.some(({ kind, name }) => ids.has(`${kind}/${name}`))
    const [pods, ...intermediateLists] = await Promise.all([
      reader.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }, { namespace }),
      ...Object.entries(intermediates)
        .filter(([owner]) => owners.some(({ kind }) => kind === owner))
        .map(([, [apiVersion, kind]]) => reader.list({ apiVersion, kind }, { namespace })),
    ])
    for (const object of intermediateLists.flat().filter(isOwned)) ids.add(idOf(object))
    return pods.filter(isOwned)
  })
  return (await Promise.all(found)).flat()
}
