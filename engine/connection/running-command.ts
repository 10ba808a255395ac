import { Readable } from 'node:stream'
import { StringDecoder } from 'node:string_decoder'
import type { ProgramResult } from '../process/run.ts'
import { quote } from '../shell/quote.ts'
import type { ExecOptions, ExecResult } from './connection.ts'
import { commandTimeout, findSudoRefusal, noSudo } from './failures.ts'

/** A started command, local or remote. */
export interface RunningCommand {
  readonly stdin: NodeJS.WritableStream
  readonly stdout: NodeJS.ReadableStream
  readonly stderr: NodeJS.ReadableStream
  /** Resolves when the command has ended and all its output was read; rejects if the connection breaks. */
  readonly ended: Promise<{ readonly code: number | null; readonly signal?: string }>
  /** Sends TERM. */
  terminate(): void
  /** Stops waiting for the command. */
  abandon(): void
}

/** Time between TERM and giving up. */
const graceMilliseconds = 1000

/** Writes a command's stdin, reads its output up to the limit, and ends it on a timeout or an interrupt. */
export async function superviseCommand(
  running: RunningCommand,
  options: ExecOptions,
  place: { readonly host: string; readonly command: string },
): Promise<ExecResult> {
  const stdout = new OutputTail(options.maxOutputBytes)
  const stderr = new OutputTail(options.maxOutputBytes)
  const lines = options.onStderrLine && new LineReader(options.onStderrLine)
  if (options.stdout) running.stdout.pipe(options.stdout, { end: false })
  else running.stdout.on('data', (chunk: Buffer) => stdout.push(chunk))
  running.stderr.on('data', (chunk: Buffer) => {
    stderr.push(chunk)
    lines?.push(chunk)
  })
  writeInput(running.stdin, options.stdin)
  const end = await waitWithTimeout(running, options, () => ({ ...place, stderr: stderr.read().toString('utf8') }))
  lines?.end()
  return {
    code: end.code,
    ...(end.signal === undefined ? {} : { signal: end.signal }),
    stdout: stdout.read(),
    stderr: stderr.read().toString('utf8'),
  }
}

function writeInput(stdin: NodeJS.WritableStream, input: ExecOptions['stdin']): void {
  // Ignore EPIPE: a command may end without reading all of its input, and its status tells the result.
  stdin.on('error', () => undefined)
  if (input instanceof Readable) {
    input.on('error', () => stdin.end())
    input.pipe(stdin)
  } else if (input === undefined) stdin.end()
  else stdin.end(typeof input === 'string' ? Buffer.from(input) : input)
}

async function waitWithTimeout(
  running: RunningCommand,
  { timeoutSeconds, signal, stdout }: ExecOptions,
  describe: () => { host: string; command: string; stderr: string },
): Promise<Awaited<RunningCommand['ended']>> {
  let stop: (reason: unknown) => void = () => undefined
  const stopped = new Promise<never>((_, reject) => {
    stop = reject
  })
  const timer = setTimeout(() => stop(commandTimeout(describe(), timeoutSeconds)), timeoutSeconds * 1000)
  const interrupt = (): void => stop(signal?.reason)
  signal?.addEventListener('abort', interrupt, { once: true })
  if (signal?.aborted) interrupt()
  // A destination that has failed, as on a full disk, reads no more, and the command would wait until its timeout.
  const stopOutput = (error: Error): void => {
    running.stdout.resume()
    stop(error)
  }
  stdout?.on('error', stopOutput)
  if (stdout?.errored) stopOutput(stdout.errored)
  let hasEnded = false
  const ended = running.ended.finally(() => {
    hasEnded = true
  })
  try {
    return await Promise.race([ended, stopped])
  } catch (error) {
    if (!hasEnded) await terminateAndAbandon(running, ended)
    throw error
  } finally {
    clearTimeout(timer)
    signal?.removeEventListener('abort', interrupt)
    stdout?.off('error', stopOutput)
  }
}

async function terminateAndAbandon(running: RunningCommand, ended: Promise<unknown>): Promise<void> {
  running.terminate()
  let timer: NodeJS.Timeout | undefined
  const grace = new Promise(resolve => {
    timer = setTimeout(resolve, graceMilliseconds)
  })
  await Promise.race([ended.catch(() => undefined), grace])
  clearTimeout(timer)
  running.abandon()
}

/** Commands that need no quoting in a login shell, sudo and timeout, and thus no second shell. */
const plainCommand = /^[\w./-]+( [\w./-]+)*$/

/**
 * Runs `command` with a time limit on the host itself: TERM, then KILL two seconds later. Only the host can enforce it:
 * sshd forwards no signals to root's processes, and the connection may break.
 */
export const withTimeLimit = (command: string, seconds: number): string =>
  `timeout -k 2 ${seconds} ${plainCommand.test(command) ? command : `sh -c ${quote(command)}`}`

/** Exit status of `timeout` if it had to end the command. */
export const timeoutExitStatus = 124

/**
 * Runs a simple command as root for another login user. Never asks for a password, because there is no way to enter
 * one.
 */
export const asRoot = (simpleCommand: string): string => `sudo -n -H -- ${simpleCommand}`

/** Throws `no-sudo` if sudo refused (status 1) or is not installed (status 127). */
export function throwIfSudoRefused(result: ExecResult, host: string, user: string): void {
  if (result.code !== 1 && result.code !== 127) return
  const refusal = result.stdout.length === 0 && findSudoRefusal(result.stderr)
  if (refusal) throw noSudo(host, user, refusal)
}

const defaultLimit = 16 * 1024 * 1024

/** Output of a command, of which only the last `limit` bytes are kept, to limit memory. */
class OutputTail {
  readonly #limit: number
  #chunks: Buffer[] = []
  #bytes = 0
  #total = 0

  constructor(limit = defaultLimit) {
    this.#limit = limit
  }

  push(chunk: Buffer): void {
    this.#chunks.push(chunk)
    this.#bytes += chunk.length
    this.#total += chunk.length
    for (let first = this.#chunks[0]; first && this.#bytes - first.length >= this.#limit; first = this.#chunks[0]) {
      this.#chunks.shift()
      this.#bytes -= first.length
    }
  }

  read(): Buffer {
    const all = Buffer.concat(this.#chunks)
    if (this.#total <= this.#limit) return all
    // A caller that sets its own limit reports the cut itself.
    const notice =
      this.#limit !== defaultLimit ? '' : `[the first ${this.#total - this.#limit} bytes of this output were cut]\n`
    return Buffer.concat([Buffer.from(notice), all.subarray(all.length - this.#limit)])
  }
}

/** Emits complete lines as they arrive; `end` emits an unterminated last line. Overlong lines are split. */
class LineReader {
  readonly #onLine: (line: string) => void
  readonly #decoder = new StringDecoder('utf8')
  #rest = ''

  constructor(onLine: (line: string) => void) {
    this.#onLine = onLine
  }

  push(chunk: Buffer): void {
    const lines = (this.#rest + this.#decoder.write(chunk)).split('\n')
    this.#rest = lines.pop() ?? ''
    for (const line of lines) this.#onLine(line)
    if (this.#rest.length > 64 * 1024) this.end()
  }

  end(): void {
    const line = this.#rest + this.#decoder.end()
    this.#rest = ''
    if (line !== '') this.#onLine(line)
  }
}

/** The exit status of a local program, with the signal named as in SSH: `TERM`. */
export const toExitStatus = ({
  code,
  signal,
}: Pick<ProgramResult, 'code' | 'signal'>): Pick<ExecResult, 'code' | 'signal'> => ({
  code,
  ...(signal && { signal: signal.slice('SIG'.length) }),
})
