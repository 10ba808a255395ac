import { AndamioError, exitCode, isError } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { adviseUp } from '../../../engine/play/context.ts'
import { stopIfFailed } from '../../../engine/play/ending/stop.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { connectHosts } from '../../../engine/play/steps/checks.ts'
import type { Json } from '../../../engine/report/events.ts'
import { counted, labelLab } from '../../../engine/report/text.ts'
import { cluster } from '../../../kube/api/cluster.ts'
import { conditionOf, type Node, type Pod } from '../../../kube/api/objects.ts'
import { formatRestarts, podState } from '../../../kube/api/readiness.ts'
import { toError, toJson } from '../../../kube/manifest/judge/verdict.ts'
import { findUnserved } from '../../apps/deploy/unserved.ts'
import { summarizeTests } from '../../apps/observe/app-test/summary.ts'
import { hasCluster } from '../../inventory/own-roles.ts'
import { withOtherLabs } from '../../steps/access/other-labs.ts'
import { adviseOnCluster } from '../../steps/cluster/manual-cluster.ts'
import type { Cause } from './causes.ts'
import { findMissingImages } from './images.ts'
import { describeFate, describeLostNode, type LostNode, summarizeMoves } from './lost-nodes.ts'
import { findOutages, type PlaysOfUp } from './outages.ts'
import { adviseRecovery } from './recovery.ts'
import { type LabState, listAddonProblems, listHealthProblems, readState, unavailableHosts } from './state.ts'
import { findUnfinishedRun, isUnfinishedRun } from './unfinished.ts'

/**
 * Prints one line per host: its state at the provider, whether it answers, and its state in the cluster. Then the pods
 * that are not ready, other trouble, and its causes. A host or cluster that does not answer is reported as such.
 * Throws `lab-not-ready`, exit 69 if something does not exist or answer, else 70.
 */
export function status(playsOfUp?: PlaysOfUp): Step {
  return defineStep({
    title: 'Show the state of the lab',
    perform: run =>
      showStatus(run, playsOfUp).catch(async (error: unknown) => {
        const isRepairedByUp = error instanceof AndamioError && error.failure.next?.includes(commandFor({}, 'up'))
        const isOfApp = error instanceof AndamioError && error.failure.code === 'app-failed'
        if (!isRepairedByUp && !isOfApp && !run.signal.aborted) await adviseRecovery(run)
        throw error
      }),
  })
}

async function showStatus(run: Run, playsOfUp: PlaysOfUp | undefined): Promise<void> {
  const print = (line: Line) => run.emit({ type: 'notice', level: 'info', shown: true, ...line })
  const outages = playsOfUp && findOutages(run, playsOfUp)
  if (!hasCluster(run.lab)) {
    await connectHosts(run)
    const causes = [...((await outages?.onHosts) ?? []), ...findUnfinishedRun(run)]
    for (const line of [...hostLines(run, undefined), ...causes.map(causeLine)]) print(line)
    stopIfFailed(run)
    const unavailable = unavailableHosts(run)
    const unready = causes.filter(isError).map(({ message }) => message)
    if (unavailable.length + unready.length > 0) throw notReady(run, { unavailable, unready }, causes)
    return reportWorking(run, causes, 'the hosts answer')
  }
  const [state] = await Promise.all([readState(run, outages), connectHosts(run)])
  for (const line of stateLines(run, state)) print(line)
  const warnings =
    'nodes' in state.seen ? [...(await findUnserved(run)), ...findMissingImages(run, state.seen.pods)] : []
  for (const cause of warnings) print(causeLine(cause))
  // Hosts that do not answer were reported with their next steps; the cluster is reported below.
  if ('exit' in state.seen && run.results.failures.size > 0) run.results.failures.set(cluster.name, state.seen.exit)
  stopIfFailed(run)
  requireReady(run, state)
  reportWorking(run, [...state.causes, ...warnings], 'the cluster works')
  summarizeTests(run, state.verdicts)
}

/** After an unfinished run, the hosts and pods may still have the old configuration, so only `observed` is claimed. */
function reportWorking(run: Run, warnings: readonly Cause[], observed: string): void {
  const caveat = warnings.length > 0 ? `, with ${counted(warnings.length, 'warning')} above` : ''
  const isUnfinished = warnings.some(isUnfinishedRun)
  run.ending.conclude(isUnfinished ? `${observed}, but an earlier run has not finished` : `the lab works${caveat}`)
}

const stateWords = {
  works: 'works',
  fails: 'does not work',
  unknown: 'is in an unknown state',
  starting: 'is starting',
}

const stateLines = (run: Run, { seen, findings, firewalls, causes, verdicts }: LabState): readonly Line[] => [
  ...hostLines(run, 'nodes' in seen ? seen.nodes : undefined),
  ...('pods' in seen ? podLines(seen.pods) : [noCluster(seen.why)]),
  ...('lostNodes' in seen ? seen.lostNodes.flatMap(lostNodeLines) : []),
  ...('addons' in seen ? listAddonProblems(seen) : []).map(trouble => ({
    text: `ADDONS  ${trouble}`,
    data: { trouble },
  })),
  ...verdicts.map(verdict => ({
    text: `APP  ${verdict.app} ${stateWords[verdict.state]}`,
    data: { verdict: toJson(verdict) },
  })),
  ...findings.map(({ text, data }) => ({ text, data })),
  ...firewalls.map(failure => ({
    text: `FIREWALL  ${failure.message}: ${failure.cause}\n${failure.next}`,
    data: { firewall: { ...failure } },
  })),
  ...causes.map(causeLine),
]

/** `data.cause` of a notice. Its fields are public API. */
export type ReportedCause = Readonly<{ part: string; text: string; next: string; isWarning?: true }>

function causeLine({ part, message, next, severity }: Cause): Line {
  const cause: ReportedCause = { part, text: message, next, ...(severity === 'warning' && { isWarning: true }) }
  const label = cause.isWarning ? 'WARN ' : 'CAUSE'
  const indent = (text: string): string => text.replaceAll('\n', '\n       ')
  return { text: `${label}  ${indent(message)}\nNEXT   ${indent(next)}`, data: { cause } }
}

interface Line {
  readonly text: string
  /** The line's content for `--json`; a heading has none. */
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
      cells: [name, formatHost(host), ...(nodes ? [formatNode(node, host.is === 'running')] : []), roles],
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
  if (run.results.failures.has(host)) return { is: 'unreachable' }
  const found = run.hosts.found.get(host)
  if (found?.is === 'unknown') return { is: 'unknown', why: found.why }
  if (found?.is === 'running') return { is: 'running', address: found.address }
  return { is: found?.is ?? 'absent', ...(found?.why === undefined ? {} : { why: found.why }) }
}

function formatHost({ is, why, address }: HostState): string {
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
function formatNode(node: ReturnType<typeof nodeData>, isRunning: boolean): string {
  if (!node) return 'not a node'
  const ready = isRunning ? 'Ready' : 'Ready (stale)'
  return `${node.ready ? ready : 'NotReady'}${node.cordoned ? ', cordoned' : ''} ${node.version ?? ''}`
}

/** One line per pod that is not ready, with its reason as kubectl prints it and its number of restarts. */
function podLines(pods: readonly Pod[]): readonly Line[] {
  const podStates = pods.map(pod => {
    const { namespace = '', name } = pod.metadata
    const data = { namespace, pod: name, node: pod.spec.nodeName ?? null, phase: pod.status.phase }
    return { name: `${namespace}/${name}`, data, ...podState(pod) }
  })
  const unreadyPods = podStates.filter(({ ready }) => !ready)
  const ready = pods.length - unreadyPods.length
  const restarts = podStates.reduce((sum, pod) => sum + pod.restarts, 0)
  return [
    {
      text: ['PODS', `${ready} of ${pods.length} are ready`, restarts === 0 ? '' : `${formatRestarts(restarts)} so far`]
        .filter(Boolean)
        .join('  '),
      data: { cluster: 'present', pods: pods.length, ready, restarts },
    },
    ...table(
      unreadyPods.map(({ name, data, reason, container, message, restarts }) => ({
        cells: [`  ${name}`, [reason, formatRestarts(restarts)].filter(Boolean).join(', '), data.node ?? ''],
        data: { ...data, reason, container: container ?? null, message: message ?? null, restarts },
      })),
    ),
  ]
}

/** A heading, and one line per pod of the node, with what Kubernetes will do about it. */
function lostNodeLines(lost: LostNode): readonly Line[] {
  const now = Date.now()
  const rows = lost.pods.map(affected => {
    const { namespace = '', name } = affected.pod.metadata
    const evictedAt = affected.evictedAt === undefined ? null : new Date(affected.evictedAt).toISOString()
    return {
      cells: [`  ${namespace}/${name}`, describeFate(affected, now)],
      data: { affected: { namespace, pod: name, node: lost.node, fate: affected.fate, evictedAt } },
    }
  })
  return [{ text: `NODE  ${describeLostNode(lost, now)}` }, ...table(rows)]
}

/** Throws `lab-not-ready` if the lab is not healthy. */
function requireReady(run: Run, state: LabState): void {
  if (run.lab.hosts.every(({ name }) => run.hosts.found.get(name)?.is === 'absent'))
    throw new AndamioError(
      {
        code: 'lab-not-ready',
        message: `The ${labelLab(run.lab.name)} does not exist`,
        cause: `none of its ${counted(run.lab.hosts.length, 'host')} exists`,
        next: withOtherLabs(run, adviseUp(run, 'Build it')),
      },
      exitCode.unreachable,
    )
  const problems = listHealthProblems(run, state)
  if (problems.unavailable.length + problems.unready.length === 0) return
  const errors = state.causes.filter(isError)
  const isOnlyApps =
    problems.unavailable.length === 0 && !run.heldBy && errors.length > 0 && errors.every(({ app }) => app)
  const verdict = ['fails', 'unknown'].flatMap(wanted => state.verdicts.filter(({ state }) => state === wanted))[0]
  if (verdict && isOnlyApps) throw toError(verdict)
  const moves = 'lostNodes' in state.seen ? state.seen.lostNodes.flatMap(lost => summarizeMoves(lost, Date.now())) : []
  throw notReady(run, problems, state.causes, moves)
}

/** For scripts: exit 69 if a host or the cluster does not exist or answer, 70 if all do and something else is wrong. */
function notReady(
  run: Run,
  { unavailable, unready }: ReturnType<typeof listHealthProblems>,
  causes: readonly Cause[],
  moves: readonly string[] = [],
): AndamioError {
  const first = run.heldBy ? undefined : causes.find(isError)
  return new AndamioError(
    {
      code: 'lab-not-ready',
      message: [`The ${labelLab(run.lab.name)} is not ready`, ...moves].join('; '),
      cause: [...unavailable, ...unready].join('; '),
      next: withOtherLabs(run, first ? `Begin with ${first.part}: ${first.next}` : adviseOnCluster(run, 'Start it')),
    },
    unavailable.length > 0 ? exitCode.unreachable : exitCode.failed,
  )
}
