// The stages of a smoke test, and what counts as passing.

import { exitCode } from '../../../engine/errors.ts'
import type { Event, Failure } from '../../../engine/report/events.ts'
import { findPlannedPrice } from '../../inventory/planned-price.ts'

export interface Stage {
  readonly name: string
  readonly playbook: 'up' | 'verify' | 'stop' | 'diagnose' | 'down'
  readonly flags: readonly string[]
  /** Default: only 0. */
  readonly exits?: readonly number[]
  readonly changesNothing?: true
  /** For a stage that only reads: it is killed after this time, or at an interrupt. */
  readonly limitSeconds?: number
}

export interface PlaybookRun {
  readonly exit: number
  readonly events: readonly Event[]
  readonly hasTimedOut?: boolean
}

export interface Runner {
  readonly isInterrupted: boolean
  run(stage: Stage): Promise<PlaybookRun>
}

export interface StageResult {
  readonly name: string
  readonly verdict: 'passed' | 'failed' | 'interrupted' | 'not run' | 'no cluster'
  readonly run?: PlaybookRun
  readonly problems: readonly string[]
}

const plan: Stage = {
  name: 'plan',
  playbook: 'up',
  flags: ['--check'],
  exits: [exitCode.changesFound, exitCode.unknownsFound],
}
const life: readonly Stage[] = [
  { name: 'up', playbook: 'up', flags: ['--yes'] },
  { name: 'verify', playbook: 'verify', flags: [] },
  { name: 'second up', playbook: 'up', flags: ['--yes'], changesNothing: true },
  { name: 'stop', playbook: 'stop', flags: ['--yes'] },
  { name: 'up after stop', playbook: 'up', flags: ['--yes'] },
]
const diagnose: Stage = { name: 'diagnose', playbook: 'diagnose', flags: [], limitSeconds: 180 }
const down: Stage = { name: 'down', playbook: 'down', flags: ['--yes'] }

/** Stops at the first failure, and saves the hosts' logs. Once `confirm` has returned, `down` runs whatever happens. */
export async function runStages(
  runner: Runner,
  confirm: (price: string | undefined) => Promise<void>,
): Promise<readonly StageResult[]> {
  const planned = await runner.run(plan)
  const results = [judge(plan, planned)]
  const hasEnded = () =>
    runner.isInterrupted || results.some(({ verdict }) => verdict === 'failed' || verdict === 'interrupted')
  if (hasEnded()) return [...results, ...life.map(stage => skip(stage, 'not run'))]
  await confirm(findPlannedPrice(planned.events))
  const hasCluster = planned.events.some(event => event.type === 'resource.end' && event.kind === 'kubeadm-init')
  try {
    for (const stage of life) {
      if (hasEnded()) results.push(skip(stage, 'not run'))
      else if (stage.playbook === 'verify' && !hasCluster) results.push(skip(stage, 'no cluster'))
      else results.push(judge(stage, await runner.run(stage)))
    }
    const hasFailed = results.some(({ verdict }) => verdict === 'failed')
    if (hasFailed && !runner.isInterrupted) results.push(judge(diagnose, await runner.run(diagnose)))
  } finally {
    results.push(judge(down, await runner.run(down)))
  }
  return results
}

const skip = ({ name }: Stage, verdict: StageResult['verdict']): StageResult => ({ name, verdict, problems: [] })

export const listChanged = ({ events }: PlaybookRun): readonly string[] =>
  events.flatMap(event =>
    event.type === 'resource.end' && event.outcome === 'changed' ? `${event.host} ${event.kind} ${event.id}` : [],
  )

function judge({ name, exits = [exitCode.done], changesNothing, limitSeconds }: Stage, run: PlaybookRun): StageResult {
  if (run.exit === exitCode.interrupted) return { name, run, verdict: 'interrupted', problems: [] }
  const findings = [
    ...run.events.flatMap(describeBlocker),
    ...(changesNothing ? listChanged(run).map(resource => `changed again: ${resource}`) : []),
    ...(run.hasTimedOut ? [`timed out after ${limitSeconds} s`] : []),
  ]
  if (exits.includes(run.exit) && findings.length === 0) return { name, run, verdict: 'passed', problems: [] }
  return { name, run, verdict: 'failed', problems: [...new Set([...run.events.flatMap(describeProblem), ...findings])] }
}

/** A plan that `up` could not start has the exit status of any other. */
function describeBlocker(event: Event): readonly string[] {
  if (event.type !== 'notice' || event.entry?.kind !== 'blocker' || !event.entry.failure) return []
  const { failure } = event.entry
  return [[formatFailure(failure), failure.next].filter(Boolean).join('. ')]
}

/** Leaves out the output of commands, which may have secrets that the run does not know. */
function describeProblem(event: Event): readonly string[] {
  if (event.type === 'check.end' && !event.passed) return [`${event.id} ${event.title}: ${event.saw}`]
  return 'failure' in event && event.failure ? [formatFailure(event.failure)] : []
}

const formatFailure = ({ code, place, message, cause }: Failure): string =>
  [code, place, message, cause].filter(Boolean).join(': ')
