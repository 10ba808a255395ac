import { present, type Resource } from '../../engine/resource/resource.ts'
import { cluster } from '../api/cluster.ts'
import type { Event, Pod } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import { podReadiness, podState } from '../api/readiness.ts'
import type { ClusterWriter } from '../api/writer.ts'
import { summarizeMountError } from './mount-failure.ts'

interface PodsReadyOptions {
  /** Description and id of the resource: `flannel on worker1`. */
  readonly what: string
  readonly namespace: string
  readonly selector: string
  /** Limits the check to pods on this node. */
  readonly node?: string
  /** Default: 1. */
  readonly atLeast?: number
  /** Default: 600. */
  readonly limitSeconds?: number
}

/** Number of ready pods, and why each other pod is not ready. */
type Pods = { readonly ready: number; readonly trouble: readonly string[] }

/** Waits until pods are ready, and reports which are not and why: an image that cannot be pulled, a failing probe. */
export function podsReady(options: PodsReadyOptions): Resource<Pods, ClusterWriter> {
  const { what, namespace, selector, node, atLeast = 1, limitSeconds = 600 } = options

  const listPods = (reader: ClusterReader): Promise<readonly Pod[]> =>
    reader.list<Pod>(
      { apiVersion: 'v1', kind: 'Pod' },
      { namespace, labelSelector: selector, ...(node ? { fieldSelector: `spec.nodeName=${node}` } : {}) },
    )
  function summarize(pods: readonly Pod[]): Pods {
    const states = pods.map(pod => ({ name: pod.metadata.name, ...podReadiness(pod) }))
    return {
      ready: states.filter(({ ready }) => ready).length,
      trouble: states.filter(({ ready }) => !ready).map(({ name, why }) => `${name}: ${why}`),
    }
  }
  const isSatisfied = ({ ready, trouble }: Pods): boolean => trouble.length === 0 && ready >= atLeast

  return {
    kind: 'pods-ready',
    id: what,
    waits: true,
    probe: {
      of: 'api',
      target: cluster,
      read: async (reader: ClusterReader) => present(summarize(await listPods(reader))),
    },
    diff: current =>
      current.is === 'present' && isSatisfied(current.state)
        ? []
        : [{ attribute: 'ready', before: false, after: true }],
    async apply(on) {
      await on.until(`${what} to be ready`, limitSeconds, async () => {
        const pods = await listPods(on)
        const found = summarize(pods)
        if (isSatisfied(found)) return true
        const problems = await diagnosePods(on, pods)
        return problems.length > 0 ? problems.join('; ') : `${found.ready} of ${atLeast} pods exist`
      })
    },
  }
}

/** Longer messages keep only their end, which has the cause if they quote other errors. */
const maxMessageLength = 240

/**
 * Reasons why pods are not ready, one per pod. A failed container's reason includes its last log line.
 * If the containers have no reason, the last warning about the pod is used: a missing network or volume, a failing probe.
 * This takes another request for each of those pods, so use it for waits and not for probes.
 */
export async function diagnosePods(reader: ClusterReader, pods: readonly Pod[]): Promise<readonly string[]> {
  const problems = pods.map(async pod => {
    const { ready, why } = podReadiness(pod)
    if (ready) return []
    const { message, reason, container } = podState(pod)
    let detail: string | undefined
    if (container && (reason === 'Error' || reason === 'CrashLoopBackOff'))
      detail = await lastLine(reader, pod, container)
    else if (message === undefined && reason !== 'Terminating') detail = await lastWarning(reader, pod)
    return [`pod ${pod.metadata.name}: ${[why, detail].filter(Boolean).join(': ')}`]
  })
  const all = (await Promise.all(problems)).flat()
  // The replicas of a workload fail to mount alike.
  const mountErrorOf = (problem: string) => /: cannot mount .*/.exec(problem)?.[0] ?? problem
  return all.filter((problem, index) => all.findIndex(other => mountErrorOf(other) === mountErrorOf(problem)) === index)
}

/** The last line of a container's log. Errors are ignored, because the log only explains a known failure. */
async function lastLine(reader: ClusterReader, { metadata }: Pod, container: string): Promise<string | undefined> {
  const log = await reader.logs(metadata.namespace ?? '', metadata.name, container, 1).catch(() => '')
  return log.trim() === '' ? undefined : truncate(log.trim())
}

async function lastWarning(reader: ClusterReader, { metadata, spec }: Pod): Promise<string | undefined> {
  const { namespace, name, uid } = metadata
  if (namespace === undefined) return undefined
  const fieldSelector = `involvedObject.name=${name},involvedObject.uid=${uid},type=Warning`
  const events = await reader.list<Event>({ apiVersion: 'v1', kind: 'Event' }, { namespace, fieldSelector })
  const timeOf = ({ lastTimestamp, eventTime }: Event) => Date.parse(lastTimestamp ?? eventTime ?? '') || 0
  // Scheduling warnings are outdated once the pod has a node.
  const current = events.filter(({ reason }) => reason !== 'FailedScheduling' || spec.nodeName === undefined)
  const last = current.toSorted((a, b) => timeOf(a) - timeOf(b)).at(-1)
  return last?.message === undefined ? undefined : truncate(summarizeMountError(last.message) ?? last.message.trim())
}

const truncate = (text: string): string =>
  text.length <= maxMessageLength ? text : `... ${text.slice(-maxMessageLength).replace(/^\S*\s/, '')}`
