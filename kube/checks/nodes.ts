import { failureOf } from '../../engine/play/ending/stop.ts'
import type { Run } from '../../engine/play/run/run.ts'
import { type Check, CheckFailed, expect } from '../../engine/play/steps/checks.ts'
import { notYet, pollUntil } from '../../engine/process/poll.ts'
import { truncateList } from '../../engine/report/text.ts'
import { conditionOf, internalIpOf, type Node, type Pod } from '../api/objects.ts'
import { podReadiness } from '../api/readiness.ts'
import { type BootInfo, bootScript, findStaleStatus, parseBootInfo } from '../nodes/node-reported.ts'
import { expectPresent } from '../nodes/target.ts'
import { clusterOf } from './cluster-reader.ts'

/** Seconds for a lab to settle, e.g. after a stopped host was started. */
const settleSeconds = 180

/** Checks that every host answers, every node is Ready, and every pod of every namespace runs. */
export const nodesAndPods: Check = {
  id: 'S1-A1',
  title: 'Hosts answer, nodes are Ready, pods run',
  async look(run: Run): Promise<string> {
    const boots = await readBootInfos(run)
    const reader = await clusterOf(run)
    const onWait = (missing: string) => run.reach().waiting('cluster', 'nodes and pods', settleSeconds, missing)
    const timeoutError = (missing: string) => new CheckFailed(missing)
    const polling = { limitSeconds: settleSeconds, everySeconds: 2, signal: run.signal, onWait, timeoutError }
    return pollUntil(polling, async () => {
      const [nodes, pods] = await Promise.all([
        reader.list<Node>({ apiVersion: 'v1', kind: 'Node' }),
        reader.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }),
      ])
      const missing = findUnready(run.lab.groups.get('cluster') ?? [], nodes, pods, boots)
      if (missing !== undefined) return notYet(missing)
      return `${nodes.length} nodes Ready (${nodes.map(describeNode).join(', ')}), ${pods.length} pods run`
    })
  },
}

/** The current boot of each host, read in parallel. Fails with the reason if a host does not answer. */
async function readBootInfos(run: Run): Promise<ReadonlyMap<string, BootInfo>> {
  const reads = run.lab.hosts.map(async ({ name }) => {
    await run.hosts.session(name)
    const answer = await run.reach().readOn(name, bootScript)
    return [name, parseBootInfo(expectPresent(answer, `The boot id of ${name}`))] as const
  })
  const results = await Promise.allSettled(reads)
  const failures = results.flatMap(answer => {
    if (answer.status === 'fulfilled') return []
    const { message, cause } = failureOf(answer.reason)
    return [cause ? `${message}: ${cause}` : message]
  })
  expect(failures.length === 0, failures.join('; '))
  return new Map(results.flatMap(answer => (answer.status === 'fulfilled' ? [answer.value] : [])))
}

/** What is not ready yet, or was last reported before its host restarted; undefined if everything is ready. */
export function findUnready(
  hosts: readonly string[],
  nodes: readonly Node[],
  pods: readonly Pod[],
  boots: ReadonlyMap<string, BootInfo>,
): string | undefined {
  const [expected, actual] = [[...hosts].sort(), nodes.map(({ metadata }) => metadata.name).sort()]
  if (String(actual) !== String(expected))
    return `nodes are ${actual.join(', ')}; the inventory has ${expected.join(', ')}`
  const notReady = nodes.filter(({ status }) => conditionOf(status.conditions, 'Ready')?.status !== 'True')
  if (notReady.length > 0) return `not Ready: ${notReady.map(({ metadata }) => metadata.name).join(', ')}`
  const stale = nodes.flatMap(node => {
    const { name } = node.metadata
    const boot = boots.get(name)
    const own = pods.filter(({ spec }) => spec.nodeName === name)
    const why = boot && findStaleStatus(boot, node, own)
    return why ? [`${name}: ${why}`] : []
  })
  if (stale.length > 0) return `status not updated since boot: ${stale.join('; ')}`
  const notRunning = pods
    .map(pod => ({ name: `${pod.metadata.namespace}/${pod.metadata.name}`, ...podReadiness(pod) }))
    .filter(({ ready }) => !ready)
    .map(({ name, why }) => `${name} (${why})`)
  if (notRunning.length === 0) return undefined
  return `not running: ${truncateList(notRunning, 3).join(', ')}`
}

const describeNode = (node: Node): string => `${node.metadata.name} ${internalIpOf(node) ?? '?'}`
