import { setTimeout } from 'node:timers/promises'
import { AndamioError, type ExitCode, exitCode } from '../../../engine/errors.ts'
import { askHosts } from '../../../engine/play/checks.ts'
import type { Run } from '../../../engine/play/run.ts'
import { byUp } from '../../../engine/play/run-parts.ts'
import type { Step } from '../../../engine/play/step.ts'
import { stopIfFailed } from '../../../engine/play/stop.ts'
import type { Failure, Json } from '../../../engine/report/events.ts'
import { counted } from '../../../engine/report/text.ts'
import { cluster } from '../../../kube/api/cluster.ts'
import { conditionOf, type Node, type Pod } from '../../../kube/api/objects.ts'
import { type AddonName, addons, addonTrouble, readAddon } from '../../../kube/kubeadm/addons.ts'
import { closedFirewall, firewallScript } from '../../../kube/nodes/firewall.ts'
import { podStanding, readiness, restartWords } from '../../../kube/nodes/readiness.ts'
import { hasCluster } from '../lab/own-roles.ts'
import { controlPlaneFindings } from './control-plane-status.ts'

/**
 * Prints one line per host: its state at the provider, whether it answers, and its state in the cluster. Then the pods
 * that are not ready, and other causes of trouble for pods. A host or cluster that does not answer is reported as such.
 * Throws `lab-not-ready`, exit 69 if something does not exist or answer, else 70.
 */
export function status(): Step {
  return {
    title: 'Show the state of the lab',
    roles: [],
    groups: [],
    async perform(run: Run): Promise<void> {
      const say = (line: Line) => run.emit({ type: 'notice', level: 'info', ...line })
      if (!hasCluster(run.lab)) {
        await askHosts(run)
        for (const line of hostLines(run, undefined)) say(line)
        stopIfFailed(run)
        return refuseUnready(run, { nodes: [], pods: [], addons: [] })
      }
      const [seen, closed, findings] = await Promise.all([
        seeCluster(run),
        closedFirewalls(run),
        controlPlaneFindings(run),
        askHosts(run),
      ])
      const nodes = 'nodes' in seen ? seen.nodes : undefined
      for (const line of hostLines(run, nodes)) say(line)
      for (const line of 'pods' in seen ? podLines(seen.pods) : [noCluster(seen.why)]) say(line)
      for (const trouble of 'addons' in seen ? seen.addons : []) say({ text: `ADDONS  ${trouble}`, data: { trouble } })
      for (const { text, data } of findings) say({ text, data })
      for (const failure of closed)
        say({
          text: `FIREWALL  ${failure.message}: ${failure.cause}\n${failure.next}`,
          data: { firewall: { ...failure } },
        })
      // Hosts that do not answer were reported with their next steps; the cluster is reported below.
      if ('exit' in seen && run.failures.size > 0) run.failures.set(cluster.name, seen.exit)
      stopIfFailed(run)
      refuseUnready(run, seen, [
        ...closed.map(({ message }) => message),
        ...findings.flatMap(({ trouble }) => trouble ?? []),
      ])
    },
  }
}

/** Problems with the nodes' firewalls that affect pods; nodes that do not answer are reported separately. */
async function closedFirewalls(run: Run): Promise<readonly Failure[]> {
  const nodes = run.lab.groups.get('cluster') ?? []
  const found = nodes.map(async host => {
    const answer = await run
      .reach()
      .readOn(host, firewallScript)
      .catch(() => undefined)
    return (answer?.is === 'present' && closedFirewall(run.view(host), answer.state)) || []
  })
  return (await Promise.all(found)).flat()
}

interface Line {
  readonly text: string
  /** The same for programs; a heading has none. */
  readonly data?: Readonly<Record<string, Json>>
}

const noCluster = (why: string): Line => ({ text: `CLUSTER  ${why}`, data: { cluster: null, why } })

/** Without `nodes`, the cluster could not be read and the column is left out. */
function hostLines(run: Run, nodes: readonly Node[] | undefined): readonly Line[] {
  const rows = run.lab.hosts.map(({ name, groups }) => {
    const host = hostData(run, name)
    const node = nodeData(nodes?.find(({ metadata }) => metadata.name === name))
    const roles = groups.filter(group => group !== 'all' && group !== 'cluster').join(', ')
    return {
      cells: [name, hostShown(host), ...(nodes ? [nodeShown(node, host.is === 'running')] : []), roles],
      data: { host: name, ...host, groups, ...(nodes ? { node } : {}) },
    }
  })
  const heading = { cells: ['HOST', 'STATE', ...(nodes ? ['NODE'] : []), 'GROUPS'] }
  return table([heading, ...rows])
}

interface Row {
  readonly cells: readonly string[]
  readonly data?: NonNullable<Line['data']>
}

/** Columns as wide as their widest cell. */
function table(rows: readonly Row[]): readonly Line[] {
  const widths = rows[0]?.cells.map((_, column) => Math.max(...rows.map(({ cells }) => cells[column]?.length ?? 0)))
  return rows.map(({ cells, ...data }) => ({
    text: cells
      .map((cell, column) => cell.padEnd(widths?.[column] ?? 0))
      .join('  ')
      .trimEnd(),
    ...data,
  }))
}

interface HostState {
  readonly [field: string]: string
  readonly is: string
}

function hostData(run: Run, host: string): HostState {
  if (run.failures.has(host)) return { is: 'unreachable' }
  const found = run.found.get(host)
  if (found?.is === 'unknown') return { is: 'unknown', why: found.why }
  if (found?.is === 'running') return { is: 'running', address: found.address }
  return { is: found?.is ?? 'absent', ...(found?.why === undefined ? {} : { why: found.why }) }
}

function hostShown({ is, why, address }: HostState): string {
  if (is === 'unreachable') return 'does not answer'
  if (why !== undefined) return `${is}: ${why}`
  return address === undefined ? is : `${is} ${address}`
}

const nodeData = (node: Node | undefined) =>
  node
    ? {
        ready: conditionOf(node.status.conditions, 'Ready')?.status === 'True',
        cordoned: node.spec.unschedulable ?? false,
        version: node.status.nodeInfo?.kubeletVersion ?? null,
      }
    : null

/** Kubernetes takes a while to notice that a host is gone. */
function nodeShown(node: ReturnType<typeof nodeData>, runs: boolean): string {
  if (!node) return 'not a node'
  const ready = runs ? 'Ready' : 'Ready until noticed'
  return `${node.ready ? ready : 'NotReady'}${node.cordoned ? ', cordoned' : ''} ${node.version ?? ''}`
}

/** One line per pod that is not ready, with its reason as kubectl prints it and its number of restarts. */
function podLines(pods: readonly Pod[]): readonly Line[] {
  const stands = pods.map(pod => {
    const { namespace = '', name } = pod.metadata
    const data = { namespace, pod: name, node: pod.spec.nodeName ?? null, phase: pod.status.phase }
    return { name: `${namespace}/${name}`, data, ...podStanding(pod) }
  })
  const others = stands.filter(({ ready }) => !ready)
  const ready = pods.length - others.length
  const restarts = stands.reduce((sum, pod) => sum + pod.restarts, 0)
  return [
    {
      text: ['PODS', `${ready} of ${pods.length} are ready`, restarts === 0 ? '' : `${restartWords(restarts)} so far`]
        .filter(Boolean)
        .join('  '),
      data: { cluster: 'present', pods: pods.length, ready, restarts },
    },
    ...table(
      others.map(({ name, data, reason, container, message, restarts }) => ({
        cells: [`  ${name}`, [reason, restartWords(restarts)].filter(Boolean).join(', '), data.node ?? ''],
        data: { ...data, reason, container: container ?? null, message: message ?? null, restarts },
      })),
    ),
  ]
}

/**
 * Throws `lab-not-ready` if the lab is not healthy, for scripts: exit 69 if a host or the cluster does not exist or
 * answer, 70 if all do and a node or a pod is not ready.
 */
function refuseUnready(run: Run, seen: Seen | Unseen, troubles: readonly string[] = []): void {
  const none = run.lab.hosts.every(({ name }) => run.found.get(name)?.is === 'absent')
  if (none && 'why' in seen)
    throw new AndamioError(
      {
        code: 'lab-not-ready',
        message: `The lab ${run.lab.name} does not exist`,
        cause: `none of its ${counted(run.lab.hosts.length, 'host')} exists`,
        next: byUp(run, 'Build it'),
      },
      exitCode.unreachable,
    )
  const notThere = [...hostsNotThere(run), ...('why' in seen ? [seen.why.replace(/\.$/, '')] : [])]
  const unready = [
    ...('nodes' in seen ? [...nodesUnready(run, seen), ...podsUnready(seen), ...seen.addons] : []),
    ...troubles,
  ]
  if (notThere.length + unready.length === 0) return
  throw new AndamioError(
    {
      code: 'lab-not-ready',
      message: `The lab ${run.lab.name} is not ready`,
      cause: [...notThere, ...unready].join('; '),
      next: byUp(run, 'Start it'),
    },
    notThere.length > 0 ? exitCode.unreachable : exitCode.failed,
  )
}

const hostsNotThere = ({ lab, found }: Run): readonly string[] =>
  lab.hosts.flatMap(({ name }) => {
    const { is } = found.get(name) ?? { is: 'absent' }
    return is === 'running' ? [] : [`${name} is ${is}`]
  })

const nodesUnready = ({ lab }: Run, { nodes }: Seen): readonly string[] =>
  (lab.groups.get('cluster') ?? []).flatMap(host => {
    const node = nodes.find(({ metadata }) => metadata.name === host)
    if (node === undefined) return [`${host} is not a node`]
    return readiness(node).ready ? [] : [`node ${host} is not Ready`]
  })

function podsUnready({ pods }: Seen): readonly string[] {
  const unready = pods.filter(pod => !podStanding(pod).ready).length
  return unready === 0 ? [] : [`${unready} of ${counted(pods.length, 'pod')} not ready`]
}

export interface Seen {
  readonly nodes: readonly Node[]
  readonly pods: readonly Pod[]
  /**
   * What is wrong with the addons that pods depend on: `CoreDNS is scaled to 0 replicas: names do not resolve in pods`.
   */
  readonly addons: readonly string[]
}

/** `exit` if this is a failure, and not just a lab that is not built or not started. */
export interface Unseen {
  readonly why: string
  readonly exit?: ExitCode
}

/** Time limit of a status call, shorter than that of a build. */
const limitSeconds = 20

/** Nodes and pods, or why they cannot be read; does not throw if the cluster does not answer. */
async function seeCluster(run: Run): Promise<Seen | Unseen> {
  const late = { why: `The cluster did not answer within ${limitSeconds} s.`, exit: exitCode.unreachable }
  const clock = new AbortController()
  try {
    return await Promise.race([read(run), setTimeout(limitSeconds * 1000, late, { signal: clock.signal })])
  } catch (error) {
    if (!(error instanceof AndamioError)) throw error
    const { message, cause } = error.failure
    return { why: cause ? `${message}: ${cause}` : message, exit: error.exit }
  } finally {
    clock.abort()
  }
}

async function read(run: Run): Promise<Seen | Unseen> {
  const session = await run.api(cluster)
  if (session.is === 'absent') return { why: 'There is no cluster.' }
  // A stopped control plane is a state to show, not a failure.
  if (session.is === 'unknown') return { why: `The state of the cluster is unknown: ${session.why}.` }
  const { reader } = session.state
  const troubles = (Object.keys(addons) as AddonName[]).map(
    async name => addonTrouble(name, await readAddon(reader, name)) ?? [],
  )
  const [nodes, pods, ...found] = await Promise.all([
    reader.list<Node>({ apiVersion: 'v1', kind: 'Node' }),
    reader.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }),
    ...troubles,
  ])
  return { nodes, pods, addons: found.flat() }
}
