import { existsSync } from 'node:fs'
import { join } from 'node:path'
import pLimit from 'p-limit'
import { usageError } from '../../errors.ts'
import { commandFor } from '../../inventory/command-for.ts'
import type { Failure, HostLoss, NewestBackup } from '../../report/events.ts'
import { joinHosts, labelLab } from '../../report/text.ts'
import type { RunCore } from '../context.ts'
import type { Ending } from '../ending/ending.ts'
import { decide, labNamePrompt } from './consent.ts'
import { hasTerminal, isYes, promptUser } from './prompt.ts'

/** The lab's backups, which the engine cannot make itself. */
export interface Backups {
  /** The summary of the result notes if the backup lacks any of these hosts. */
  newest(hosts?: readonly string[]): Promise<NewestBackup>
  /** Returns warnings about what the backup lacks. Missing if no backup is possible. */
  readonly take?: (() => Promise<readonly string[]>) | undefined
}

/** Options of the confirmation prompt, for a step that asks before it makes its changes. */
export interface ConsentPrompt {
  /** Comes before the list: `The inventory no longer lists worker3.` */
  readonly reason?: string
  /** The user must type the lab's name instead of yes. */
  readonly byName?: boolean
  /** Advice on how to keep the data. */
  readonly next?: string
  /** For actions that must always be possible: a protected lab asks like any other. */
  readonly ignoresProtection?: boolean
  /** For data that a backup may well lack: none is named or offered. */
  readonly ignoresBackups?: boolean
}

/** While this file exists the lab is protected, whichever inventory a command is given. */
export const protectionFile = (stateFolder: string): string => join(stateFolder, 'protected')

type GatedRun = Pick<RunCore, 'options' | 'lab' | 'stateFolder' | 'emit' | 'signal'> & { readonly ending: Ending }

/** Reports every data loss of a run before it happens, and gets the user's consent. */
export class LossGate {
  /** Set once the user has answered a playbook's own confirmation prompt, which then counts as `--yes` for losses. */
  isConfirmed = false
  /** Set by a command that stores the inventory's `protect`: the new value applies at once, even in check mode. */
  storesProtection = false
  /** Set during a restore, to suppress the advice to restore a backup. */
  isRestoring = false
  /** Set during a backup requested at the prompt, which is allowed although no saved plan contains it. */
  isBackingUp = false

  readonly #run: GatedRun
  readonly #backups: () => Backups | undefined
  readonly #accepted = new Set<string>()
  /** Losses that an answer has covered before their turn. Undefined until the first question. */
  #foreseen: ReadonlySet<string> | undefined
  /** Serializes prompts: hosts run in parallel but share one terminal. */
  readonly #oneAtATime = pLimit(1)
  #refusal: unknown

  constructor(run: GatedRun, backups: () => Backups | undefined) {
    this.#run = run
    this.#backups = backups
  }

  /** Throws `lab-protected`, `cannot-ask` or `not-confirmed`. Check mode only reports. Prompts once for each loss. */
  async consent(losses: readonly HostLoss[], question: ConsentPrompt = {}): Promise<void> {
    const relevant = losses.filter(({ risk }) => risk !== 'fallback' || this.#run.options.check)
    if (relevant.length === 0) return
    await this.#oneAtATime(async () => {
      const pending = new Map(relevant.map(loss => [keyOf(loss), loss]))
      for (const key of this.#accepted) pending.delete(key)
      if (pending.size === 0) return
      if (this.#refusal) throw this.#refusal
      const wasAsked = await this.#decide([...pending.values()], question).catch((error: unknown) => {
        this.#refusal = error
        throw error
      })
      for (const key of pending.keys()) this.#accepted.add(key)
      await this.#report([...pending.values()], question, wasAsked)
    })
  }

  async newestBackup(
    losses: readonly HostLoss[] = [],
    question: ConsentPrompt = {},
  ): Promise<NewestBackup | undefined> {
    return this.#findBackups(question)?.newest(losses.map(({ host }) => host))
  }

  #findBackups({ ignoresBackups }: ConsentPrompt): Backups | undefined {
    return ignoresBackups ? undefined : this.#backups()
  }

  /** Returns whether the user was asked. */
  async #decide(losses: readonly HostLoss[], question: ConsentPrompt): Promise<boolean> {
    const { options, lab, stateFolder } = this.#run
    const isLifted = this.storesProtection && lab.protect === false
    const isProtected = lab.protect || (!isLifted && existsSync(protectionFile(stateFolder)))
    if (isProtected && !question.ignoresProtection) {
      const rerun = this.storesProtection
        ? 'this command again.'
        : `${commandFor(lab, 'up')}\nAfter that, repeat this command.`
      const failure = labProtected(this.#run, losses, question, rerun)
      if (!options.check) throw usageError(failure)
      // The plan lists the losses itself.
      const { cause: _, ...blocker } = failure
      if (this.#accepted.size === 0) this.#run.ending.reportBlocker(blocker)
    }
    const unpermitted = options.check ? [] : losses.filter(loss => !this.#isPermitted(loss))
    if (unpermitted.length === 0) return false
    // A question with a reason is about more than its losses, such as an upgrade.
    if (!question.reason && unpermitted.every(loss => this.#foreseen?.has(keyOf(loss)))) return true
    if (hasTerminal()) {
      const later = this.#foreseen ? [] : await this.#planLaterLosses(losses)
      await this.#ask([...losses, ...later], question)
      this.#foreseen ??= new Set(later.map(keyOf))
      return true
    }
    const flags = new Set(unpermitted.map(flagFor))
    throw usageError({
      code: 'cannot-ask',
      message: 'This destroys data, and there is no terminal to ask on',
      cause: listLosses(losses, question, await this.newestBackup(losses, question)),
      next: lines(question.next, `To accept the loss, give ${[...flags].join(' ')}.`),
    })
  }

  async #planLaterLosses(current: readonly HostLoss[]): Promise<readonly HostLoss[]> {
    const planned = (await this.#run.options.planLosses?.()) ?? []
    this.#run.signal.throwIfAborted()
    const known = new Set([...this.#accepted, ...current.map(keyOf)])
    return planned.filter(loss => loss.risk !== 'fallback' && !this.#isPermitted(loss) && !known.has(keyOf(loss)))
  }

  #isPermitted({ consent, host }: HostLoss): boolean {
    const { options } = this.#run
    const { pruneData = false, takeOver = [] } = options
    if (consent === 'prune-data') return pruneData
    if (consent === 'take-over') return takeOver.includes(host)
    return consent === 'given' || decide(options, 'loss') === 'yes' || this.isConfirmed
  }

  async #ask(losses: readonly HostLoss[], question: ConsentPrompt): Promise<void> {
    const { lab, signal } = this.#run
    const backups = this.#findBackups(question)
    const prompt = question.byName ? labNamePrompt(lab.name) : 'Continue? (yes/no) '
    const isAccepted = (answer: string): boolean => (question.byName ? answer === lab.name : isYes(answer))
    const askWith = async (notes: readonly string[]): Promise<string> => {
      const list = listLosses(losses, question, await this.newestBackup(losses, question))
      return (await promptUser(lines(list, ...notes, prompt), signal)).trim()
    }

    let answer = await askWith(backups?.take ? ['To make a backup first, type: back up'] : [])
    if (backups?.take && !isAccepted(answer) && /^back ?up$/i.test(answer)) {
      this.isBackingUp = true
      const warnings = await backups.take().finally(() => {
        this.isBackingUp = false
      })
      answer = await askWith(warnings)
    }
    if (isAccepted(answer)) return
    throw usageError({
      code: 'not-confirmed',
      message: 'Not confirmed, so the data was kept',
      next: lines(question.next, `To accept the loss, run again and type ${question.byName ? lab.name : 'yes'}.`),
    })
  }

  async #report(losses: readonly HostLoss[], question: ConsentPrompt, confirmed: boolean): Promise<void> {
    const { options, emit } = this.#run
    const newestBackup = await this.newestBackup(losses, question)
    for (const loss of losses) {
      const verb = options.check ? 'Would destroy' : 'Destroying'
      const text = `${loss.risk ? 'May destroy' : verb} on ${describeLoss(loss)}`
      emit({
        type: 'notice',
        level: 'warning',
        text,
        loss,
        ...(newestBackup && { newestBackup }),
        ...(confirmed && { confirmed }),
      })
    }
  }
}

const keyOf = ({ host, what }: HostLoss): string => `${host}\0${what}`

const lines = (...texts: readonly (string | undefined)[]): string => texts.filter(Boolean).join('\n')

const flagFor = ({ consent, host }: HostLoss): string =>
  consent === 'take-over' ? `--take-over ${host}` : consent === 'prune-data' ? '--prune-data' : '--yes'

const describeLoss = ({ host, what, detail }: HostLoss): string => `${host}: ${what}${detail ? `, ${detail}` : ''}`

const listLosses = (losses: readonly HostLoss[], { reason }: ConsentPrompt, newest?: NewestBackup): string =>
  lines(
    reason,
    'This would destroy:',
    ...joinHosts(losses, ({ what, detail }) => `${what}\0${detail}`).map(loss => `  ${describeLoss(loss)}`),
    newest && `Newest backup: ${newest.summary}.`,
  )

const labProtected = (
  { lab }: GatedRun,
  losses: readonly HostLoss[],
  question: ConsentPrompt,
  rerun: string,
): Failure => ({
  code: 'lab-protected',
  message: `The ${labelLab(lab.name)} is protected`,
  place: lab.file,
  cause: listLosses(losses, question),
  next: lines(
    question.next ?? 'Check that this is the inventory that you meant.',
    `To accept the loss, set protect: false in the inventory, then run ${rerun}`,
  ),
})
