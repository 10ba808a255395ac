// The only way to add to the end of a command. engine/report/ending.ts decides what is printed, and in which order.
import type { Description } from '../../provider/provider.ts'
import type { ClosingEntry, Emit, Failure, Notice } from '../../report/events.ts'

type Details = Pick<Notice, 'data' | 'entry' | 'routine'>

export class Ending {
  readonly reminders: string[] = []
  readonly earlyExitReminders: (() => Description | undefined)[] = []
  /** Every failure so far, for reminders that depend on their kind. */
  readonly reportedFailures: Failure[] = []
  /** False once the same command would be refused, and so cannot resume this run. */
  isRepeatable = true

  readonly #run: { readonly emit: Emit }
  /** Several steps may meet the same blocker. */
  readonly #blockers = new Set<string>()
  #outcome: string | undefined

  constructor(run: { readonly emit: Emit }) {
    this.#run = run
  }

  /** Completes the last line after `Done: `, unless the run fails: `the lab "shop" is stopped`. The last call counts. */
  conclude(outcome: string): void {
    this.#outcome = outcome
    this.note(outcome, { entry: { kind: 'outcome', key: 'outcome' } })
  }

  /** Adds to the last line what the run has not shown: `shop has no test`. */
  qualify(caveat: string): void {
    if (this.#outcome !== undefined) this.conclude(`${this.#outcome}; ${caveat}`)
  }

  /** Adds a row to the closing table. `label` is its key: `hosts`, `file`. Only `--verbose` prints a routine one. */
  summarize(label: string, text: string, rank = 0, { isRoutine = false } = {}): void {
    this.note(text, { entry: { kind: 'summary', key: label, rank }, ...(isRoutine && { routine: true }) })
  }

  /** Offers a command from `commandFor`. Only the three of the lowest rank are printed. */
  suggest(command: string, purpose: string, rank = 0): void {
    this.note(`\`${command}\` ${purpose}`, { entry: { kind: 'next', key: command, rank, purpose } })
  }

  /** After a failure: offers a command that takes the lab back to an earlier state. */
  offerRecovery(command: string, purpose: string): void {
    this.note(`${purpose}: ${command}`, { entry: { kind: 'recovery', key: command, purpose } })
  }

  /** Adds a sentence that needs no action. */
  note(text: string, details: Details = {}): void {
    this.#run.emit({ type: 'notice', level: 'info', text, closing: true, ...details })
  }

  /** Adds a warning. With a `key`, a later step may replace or resolve it. */
  warn(text: string, { key, ...details }: Details & { readonly key?: string } = {}): void {
    const keyed = key !== undefined && { entry: { kind: 'warning', key } satisfies ClosingEntry }
    this.#run.emit({ type: 'notice', level: 'warning', text, closing: true, ...details, ...keyed })
  }

  /** Withdraws the warning of this key, if there is one. `repair` says in the events what has removed its cause. */
  resolveWarning(key: string, repair: string): void {
    this.note(repair, { entry: { kind: 'resolved', key } })
  }

  /** Says what is left for the user to do. It is printed once, after all other warnings. */
  remind(text: string): void {
    this.reminders.push(text)
  }

  /** Adds a reminder for a run that fails or is interrupted. `describe` is called only then. */
  remindIfEndedEarly(describe: () => Description | undefined): void {
    this.earlyExitReminders.push(describe)
  }

  /** In check mode: reports a failure that would stop the real run at its start. The exit status stays that of the plan. */
  reportBlocker(failure: Failure, rank = 0): void {
    const { message, cause, next } = failure
    const problem = [message, cause].flatMap(part => part?.replace(/\.$/, '') ?? []).join(': ')
    if (this.#blockers.has(problem)) return
    this.#blockers.add(problem)
    const advice = next === undefined ? '' : `${next.includes('\n') ? '\nNext:\n' : ' '}${next}`
    const text = `Without --check the run would fail immediately. ${problem.replace(/(?<![?!])$/, '.')}${advice}`
    this.warn(text, { entry: { kind: 'blocker', key: problem, rank, failure } })
  }

  /** Called once, as the run ends. */
  emitReminders(hasEndedEarly: boolean): void {
    const early = hasEndedEarly ? this.earlyExitReminders.flatMap(describe => describe() ?? []) : []
    for (const text of new Set(this.reminders)) this.warn(text)
    for (const { text, ...details } of early) this.warn(text, details)
  }
}
