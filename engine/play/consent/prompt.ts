import { channel } from 'node:diagnostics_channel'
import { on } from 'node:events'
import { openSync } from 'node:fs'
import { createInterface, type Interface } from 'node:readline/promises'
import { Writable } from 'node:stream'
import { ReadStream, WriteStream } from 'node:tty'
import { exitCode, usageError } from '../../errors.ts'
import { wrap } from '../../report/text.ts'
import { RunStopped } from '../ending/stop.ts'

/** Tells the terminal reporter whether a prompt is open, so that it does not paint over it. */
const prompting = channel('andamio:prompt')

/** Discards the echo of readline. */
const nullStream = (): Writable => new Writable({ write: (_chunk, _encoding, done) => done() })

let ownScreen: WriteStream | undefined

/** Where a question appears. With `2>log`, the user would wait for a command that waits for an answer. */
function findScreen(): WriteStream {
  if (process.stderr.isTTY || !(process.stdin instanceof ReadStream)) return process.stderr
  try {
    ownScreen ??= new WriteStream(openSync('/dev/tty', 'w'))
    return ownScreen
  } catch {
    // A process in a session of its own has no controlling terminal.
    return process.stderr
  }
}

/**
 * Reads one line from the terminal. Meanwhile the terminal sends no signals: Ctrl-C arrives as a key, and Ctrl-D ends
 * the input. Both are passed to the run as an interrupt. Throws `RunStopped`, exit 130.
 */
export async function promptFor(question: string, { echo }: { echo: boolean }, signal: AbortSignal): Promise<string> {
  prompting.publish(true)
  const screen = findScreen()
  const output = echo ? screen : nullStream()
  const terminal = createInterface({ input: process.stdin, output, terminal: true })
  // Print the question only after readline has the terminal; an earlier Ctrl-D would be lost.
  if (!echo) screen.write(question)
  let answered = false
  try {
    const closed = new Promise<never>((_, reject) => {
      terminal.once('close', () => {
        if (!answered) output.write('\n')
        if (!answered && !signal.aborted) process.emit('SIGINT')
        reject(new RunStopped(exitCode.interrupted))
      })
      signal.addEventListener('abort', () => terminal.close(), { once: true })
      if (signal.aborted) terminal.close()
    })
    closed.catch(() => undefined)
    const typed = (echo ? askWithContinuation(terminal, question) : terminal.question(question)).catch(() => closed)
    const answer = await Promise.race([typed, closed])
    answered = true
    return answer
  } finally {
    terminal.close()
    prompting.publish(false)
  }
}

/** As in a shell, a backslash continues the line. The rest of a pasted command would otherwise reach the next reader. */
async function askWithContinuation(terminal: Interface, question: string): Promise<string> {
  const lines = on(terminal, 'line')
  let answer = await terminal.question(question)
  while (/\\ *$/.test(answer)) answer = `${answer.trimEnd()}\n${(await lines.next()).value}`
  return answer
}

export const hasTerminal = (): boolean => Boolean(process.stdin.isTTY)

/** Asks a question on the terminal. Throws `cannot-ask` without a terminal, and `RunStopped` on an interrupt. */
export async function promptUser(question: string, signal: AbortSignal): Promise<string> {
  if (!hasTerminal()) {
    throw usageError({
      code: 'cannot-ask',
      message: 'This needs an answer, but there is no terminal',
      cause: question.split('\n')[0] ?? '',
      next: 'Give --yes.',
    })
  }
  const { isTTY, columns } = findScreen()
  return promptFor(isTTY ? wrapQuestion(question, columns || 80) : question, { echo: true }, signal)
}

/** The items of a list get a hanging indent. */
function wrapQuestion(question: string, columns: number): string {
  const wrapLine = (line: string): string => wrap(line, columns - 2).join(line.startsWith(' ') ? '\n  ' : '\n')
  return `${question.trimEnd().split('\n').map(wrapLine).join('\n')} `
}

export const isYes = (answer: string): boolean => /^y(es)?$/i.test(answer.trim())
