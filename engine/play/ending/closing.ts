// What a step may say at the end of its command. engine/report/ending.ts decides what is printed, and in which order.
import type { ClosingEntry, Emit, Failure, Notice } from '../../report/events.ts'

/** A run, or the context of a provider. */
interface Sender {
  readonly emit: Emit
}

function send({ emit }: Sender, level: Notice['level'], text: string, entry: ClosingEntry): void {
  emit({ type: 'notice', level, text, closing: true, entry })
}

/** Completes the last line after `Done: `, unless the run fails: `the lab "shop" is stopped`. The last call counts. */
export function conclude(run: Sender, outcome: string): void {
  send(run, 'info', outcome, { kind: 'outcome', key: 'outcome' })
}

/** Adds a row to the closing table. `label` is its key: `hosts`, `file`. */
export function summarize(run: Sender, label: string, text: string, rank = 0): void {
  send(run, 'info', text, { kind: 'summary', key: label, rank })
}

/** Offers a command from `commandFor`. Only the three of the lowest rank are printed. */
export function suggest(run: Sender, command: string, purpose: string, rank = 0): void {
  send(run, 'info', `\`${command}\` ${purpose}`, { kind: 'next', key: command, rank, purpose })
}

/** After a failure: offers a command that takes the lab back to an earlier state. */
export function offerRecovery(run: Sender, command: string, purpose: string): void {
  send(run, 'info', `${purpose}: ${command}`, { kind: 'recovery', key: command, purpose })
}

/** Like `run.remind`, for a warning that a later step may replace or resolve. */
export function warnAtEnd(run: Sender, key: string, text: string): void {
  send(run, 'warning', text, { kind: 'warning', key })
}

/** Withdraws the warning of this key, if there is one. `repair` says in the events what has removed its cause. */
export function resolveWarning(run: Sender, key: string, repair: string): void {
  send(run, 'info', repair, { kind: 'resolved', key })
}

/** Several steps may meet the same blocker. */
const reportedBlockers = new WeakMap<Sender, Set<string>>()

/** In check mode: reports a failure that would stop the real run at its start. The exit status stays that of the plan. */
export function reportBlocker(run: Sender, failure: Failure, rank = 0): void {
  const { message, cause, next } = failure
  const problem = [message, cause].flatMap(part => part?.replace(/\.$/, '') ?? []).join(': ')
  const reported = reportedBlockers.get(run) ?? new Set<string>()
  if (reported.has(problem)) return
  reportedBlockers.set(run, reported.add(problem))
  const advice = next === undefined ? '' : `${next.includes('\n') ? '\nNext:\n' : ' '}${next}`
  const text = `Without --check the run would fail immediately. ${problem.replace(/(?<![?!])$/, '.')}${advice}`
  send(run, 'warning', text, { kind: 'blocker', key: problem, rank, failure })
}
