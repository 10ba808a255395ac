// The rule of consent: how `--check`, `--yes` and a missing terminal answer a question. Every question goes through it.
import { AndamioError, usageError } from '../../errors.ts'
import type { Failure } from '../../report/events.ts'
import { printable } from '../../report/text.ts'
import { RunStopped } from '../ending/stop.ts'
import { hasTerminal, isYes, promptUser } from './prompt.ts'

/** `refuse` ends the command with `cannot-ask`. */
type Decision = 'yes' | 'no' | 'ask' | 'refuse'

interface Rule {
  /** The answer under `--yes`, and under `--check`, which shows what a yes does. Without it, neither flag answers. */
  readonly withFlag?: 'yes' | 'no'
  readonly withoutTerminal: 'yes' | 'no' | 'refuse'
}

/** What a question can be about. */
const rules = {
  /** A yes destroys data, interrupts the lab, or takes over what the user made. */
  loss: { withFlag: 'yes', withoutTerminal: 'refuse' },
  /** A yes starts a bill. */
  money: { withFlag: 'yes', withoutTerminal: 'refuse' },
  /** A yes loses nothing, and costs nothing that the user has not accepted. */
  harmless: { withFlag: 'yes', withoutTerminal: 'yes' },
  /** A yes may lose something, and the command can go on without it. */
  optional: { withFlag: 'yes', withoutTerminal: 'no' },
  /** Only a person at the terminal can accept, as for a command under sudo. */
  offer: { withFlag: 'no', withoutTerminal: 'no' },
  /** It is unclear which lab the user means, so the flags may be meant for another one. */
  'which-lab': { withoutTerminal: 'no' },
} as const satisfies Readonly<Record<string, Rule>>

type Topic = keyof typeof rules

export interface ConsentFlags {
  readonly yes?: boolean | undefined
  readonly check?: boolean | undefined
}

/** A run, or a command before its run has begun. The latter has no signal. */
interface Asker {
  readonly options: ConsentFlags
  readonly signal?: AbortSignal
}

export interface Question {
  readonly about: Topic
  /** What the user must know to answer. A refusal gives it as its cause. */
  readonly text?: string
  /** Default: `Continue?` */
  readonly prompt?: string
  /** Every answer but a no accepts, also a bare Enter. */
  readonly isYesByDefault?: boolean
  /** The user must type this name of the lab instead of yes. */
  readonly labName?: string
  /** How a script can consent. Default: with `--yes`. */
  readonly adviceForScripts?: string
}

/** For a caller whose question takes time to prepare, or that prints a notice in its place. */
export function decide({ yes, check }: ConsentFlags, about: Topic): Decision {
  const { withFlag, withoutTerminal }: Rule = rules[about]
  if (withFlag && (yes || check)) return withFlag
  return hasTerminal() ? 'ask' : withoutTerminal
}

/** Returns whether the answer is yes. Throws `cannot-ask` for a refusal, and `RunStopped` on an interrupt. */
export async function confirm({ options, signal }: Asker, question: Question): Promise<boolean> {
  const { about, text, prompt = 'Continue?', labName, isYesByDefault } = question
  const decision = decide(options, about)
  if (decision === 'refuse') throw cannotAsk(question)
  if (decision !== 'ask') return decision === 'yes'
  const ask = async (lastLine: string): Promise<string> =>
    (await promptUser(text ? `${text}\n${lastLine}` : lastLine, signal ?? new AbortController().signal)).trim()
  if (labName !== undefined) return (await ask(labNamePrompt(labName))) === labName
  if (isYesByDefault) return !/^n/i.test(await ask(`${prompt} (YES/no) `))
  return isYes(await ask(`${prompt} (yes/no) `))
}

/** Says what a missing answer leaves undone. Its default code is `not-confirmed`. */
type Declined = Omit<Failure, 'code'> & Partial<Pick<Failure, 'code'>>

/** Throws unless the answer is yes. */
export async function requireConsent(asker: Asker, question: Question, declined: Declined): Promise<void> {
  const failure = { code: 'not-confirmed', ...declined }
  const isAccepted = await confirm(asker, question).catch((error: unknown) => {
    // A run reports an interrupt itself.
    if (asker.signal || !(error instanceof RunStopped)) throw error
    throw new AndamioError(failure, error.exit)
  })
  if (!isAccepted) throw usageError(failure)
}

export interface Choice<T> {
  readonly text: string
  /** The first is the default. */
  readonly options: readonly { readonly text: string; readonly value: T }[]
  /** For an answer that is no number. If `parse` throws an error for users, the question is asked again. */
  readonly otherwise?: { readonly text: string; parse(line: string): T }
}

/** For a command without a run. Only a person can choose, so the result is undefined without a terminal. */
export async function choose<T>(
  { text, options, otherwise }: Choice<T>,
  interrupted: Declined,
): Promise<T | undefined> {
  if (decide({}, 'offer') !== 'ask') return undefined
  const items = [
    ...options.map((option, index) => `${index + 1}) ${option.text}`),
    ...(otherwise ? [otherwise.text] : []),
  ]
  let preface = ['', text, ...items.map(item => `  ${item}`)].map(line => printable(line)).join('\n')
  for (;;) {
    const answer = await promptUser(`${preface}\nYour choice (1): `, new AbortController().signal).catch(error => {
      throw error instanceof RunStopped
        ? new AndamioError({ code: 'not-confirmed', ...interrupted }, error.exit)
        : error
    })
    const isNumber = /^\s*\d*\s*$/.test(answer)
    const option = isNumber ? options[Number(answer.trim() || 1) - 1] : undefined
    if (option) return option.value
    preface = `Type a number from 1 to ${options.length}.`
    try {
      if (otherwise && !isNumber) return otherwise.parse(answer)
    } catch (error) {
      if (!(error instanceof AndamioError)) throw error
      preface = `${error.failure.message}. ${error.failure.next}`
    }
  }
}

export const labNamePrompt = (name: string): string => `Type the lab's name, ${name}, to go on: `

const cannotAsk = ({ about, text, adviceForScripts = 'To go on, give --yes.' }: Question): AndamioError =>
  usageError({
    code: 'cannot-ask',
    message: `This ${about === 'money' ? 'costs money' : 'needs your consent'}, and there is no terminal to ask on`,
    ...(text && { cause: text }),
    next: adviceForScripts,
  })
