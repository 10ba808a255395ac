import { createInterface } from 'node:readline/promises'
import { Writable } from 'node:stream'
import { type AndamioError, exitCode, usageError } from '../errors.ts'
import { keptOf } from './forget-lab.ts'
import type { Run } from './run.ts'
import { hasHosts } from './run-parts.ts'
import type { Step } from './step.ts'
import { RunStopped } from './stop.ts'

/** Discards the echo of readline. */
const nowhere = (): Writable => new Writable({ write: (_chunk, _encoding, done) => done() })

/**
 * Reads one line from the terminal. Meanwhile the terminal sends no signals: Ctrl-C arrives as a key, and Ctrl-D ends
 * the input. Both are passed to the run as an interrupt. Throws `RunStopped`, exit 130.
 */
export async function answerTo(question: string, { echo }: { echo: boolean }, signal: AbortSignal): Promise<string> {
  const output = echo ? process.stderr : nowhere()
  const terminal = createInterface({ input: process.stdin, output, terminal: true })
  // Print the question only after readline has the terminal; an earlier Ctrl-D would be lost.
  if (!echo) process.stderr.write(question)
  let answered = false
  try {
    const left = new Promise<never>((_, reject) => {
      terminal.once('close', () => {
        if (!answered && !signal.aborted) process.emit('SIGINT')
        reject(new RunStopped(exitCode.interrupted))
      })
      signal.addEventListener('abort', () => terminal.close(), { once: true })
      if (signal.aborted) terminal.close()
    })
    left.catch(() => undefined)
    const typed = terminal.question(question).catch(() => left)
    const answer = await Promise.race([typed, left])
    answered = true
    return answer
  } finally {
    terminal.close()
  }
}

/**
 * Asks for the lab's name before anything is removed, unless there is no lab. `--yes` skips the question. Throws
 * `hosts-stay` if the provider cannot remove hosts.
 */
export function confirmName(consequence: string): Step {
  return {
    title: 'Ask before anything is removed',
    roles: [],
    groups: [],
    async perform(run: Run): Promise<void> {
      if (run.provider.hostsStay) throw hostsStay(run.provider.name)
      const { name } = run.lab
      if (!hasHosts(run) && (await keptOf(run)).length === 0) {
        run.emit({ type: 'notice', level: 'info', text: `There is no lab ${name} on this machine.` })
        return
      }
      if (!run.options.check)
        await askName(run, [consequence, ...(await thereIs(run))].join('\n'), 'nothing was removed')
    },
  }
}

/** Lists the hosts that will be removed and their place, in one line; empty if there are none. */
async function thereIs(run: Run): Promise<readonly string[]> {
  if (run.options.yes) return []
  const hosts = [...run.found].flatMap(([host, { is }]) =>
    is === 'absent' || (run.limited && !run.takesPart(host)) ? [] : [host],
  )
  const place = await run.provider.place?.()
  return hosts.length + (place?.length ?? 0) === 0
    ? []
    : [`There: ${hosts.join(', ') || 'no host'}${place === undefined ? '' : `, in ${place}`}.`]
}

/**
 * Asks for the lab's name, unless `--yes` is given. Throws `not-confirmed`, with `nothing` in the message, on any other
 * answer.
 */
export async function askName(run: Run, consequence: string, nothing: string): Promise<void> {
  if (run.options.yes) return
  const { name } = run.lab
  const answer = await ask(`${consequence}\nType the lab's name, ${name}, to go on: `, run.signal)
  if (answer.trim() === name) return
  throw usageError({
    code: 'not-confirmed',
    message: `The lab's name is ${name}; ${nothing}`,
    next: 'Run again and type it, or give --yes.',
  })
}

/** Asks a yes/no question and returns whether the answer is yes. Throws as `ask` does. */
export const agrees = async (question: string, signal: AbortSignal): Promise<boolean> =>
  /^y(es)?$/i.test((await ask(question, signal)).trim())

/** Asks a question on the terminal. Throws `cannot-ask` without a terminal, and `RunStopped` on an interrupt. */
export async function ask(question: string, signal: AbortSignal): Promise<string> {
  if (!process.stdin.isTTY) {
    throw usageError({
      code: 'cannot-ask',
      message: 'This needs an answer, but there is no terminal',
      cause: question.split('\n')[0] ?? '',
      next: 'Give --yes.',
    })
  }
  return answerTo(question, { echo: true }, signal)
}

const hostsStay = (provider: string): AndamioError =>
  usageError({
    code: 'hosts-stay',
    message: `Hosts of the provider ${provider} were there before the lab, and are not removed; nothing was changed`,
    next: 'To remove what up has installed on them and keep exported data, add --uninstall.',
  })

/**
 * Asks before creating or starting hosts that cost money, once it is known that this is possible. Only on a terminal:
 * the author of a script has decided already. Throws `not-confirmed`.
 */
export function askToSpend(): Step {
  return {
    title: 'Ask before money is spent',
    roles: [],
    groups: [],
    async perform(run: Run): Promise<void> {
      if (run.options.check || run.options.yes || !run.provider.spends || !process.stdin.isTTY) return
      const what = await run.provider.spends()
      if (what === undefined) return
      await run.provider.preflight()
      if (await agrees(`This will ${what}. Continue? (yes/no) `, run.signal)) return
      throw usageError({
        code: 'not-confirmed',
        message: 'No host was created or started',
        next: 'Run up again and answer yes, or give --yes.',
      })
    },
  }
}
