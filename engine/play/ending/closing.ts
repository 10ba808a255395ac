// The methods of `Ending` as functions of a run. New code calls `run.ending`.
import type { Emit, Failure } from '../../report/events.ts'
import { Ending } from './ending.ts'

interface Sender {
  readonly emit: Emit
  readonly ending?: Ending
}

const endingOf = (run: Sender): Ending => run.ending ?? new Ending(run)

export const conclude = (run: Sender, outcome: string): void => endingOf(run).conclude(outcome)

export const summarize = (run: Sender, label: string, text: string, rank = 0): void =>
  endingOf(run).summarize(label, text, rank)

export const suggest = (run: Sender, command: string, purpose: string, rank = 0): void =>
  endingOf(run).suggest(command, purpose, rank)

export const offerRecovery = (run: Sender, command: string, purpose: string): void =>
  endingOf(run).offerRecovery(command, purpose)

export const warnAtEnd = (run: Sender, key: string, text: string): void => endingOf(run).warn(text, { key })

export const resolveWarning = (run: Sender, key: string, repair: string): void =>
  endingOf(run).resolveWarning(key, repair)

export const reportBlocker = (run: Sender, failure: Failure, rank = 0): void =>
  endingOf(run).reportBlocker(failure, rank)
