import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { linkSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline/promises'
import { type Address, parseAddress } from '../protocol/dial.ts'
import { brokerPort, serverPort } from '../protocol/limits.ts'
import { findAccess } from './access.ts'
import type { Context } from './commands/command.ts'
import { requireCommand, runCommand } from './commands/index.ts'
import type { Reporter } from './events.ts'
import { Link } from './link.ts'
import { createJsonReporter, createTextReporter } from './people.ts'
import { exits, problemOf, usageProblem } from './problem.ts'
import { Prompt, runScript } from './prompt.ts'
import { InterruptedUploads } from './upload.ts'
import { wordOf } from './words.ts'

/** Parsed command line. */
export interface Call {
  readonly node: string
  readonly words: readonly string[]
  readonly flags: {
    readonly lab?: string
    readonly config?: string
    readonly server?: string
    readonly plainText?: boolean
    readonly force?: boolean
    readonly json?: boolean
  }
}

/** Input, output and environment of the program; usually those of the process. */
export type ProcessIo = Pick<NodeJS.Process, 'stdin' | 'stdout' | 'stderr' | 'env' | 'cwd'>

/** Runs the program and returns its exit status. */
export async function program(call: Call, io: ProcessIo = process): Promise<number> {
  const { words, flags } = call
  const { stdin, stdout, stderr } = io
  // Ignore EPIPE: `lls | head`.
  for (const stream of [stdout, stderr]) stream.on('error', () => process.exit(exits.failed))
  const isSession = words.length === 0 && stdin.isTTY && stdout.isTTY && !flags.json
  const prompt = isSession ? new Prompt(stdin, stdout) : undefined
  const json = flags.json ? createJsonReporter(stdout, textReporterFor(io, false)) : undefined
  const report = prompt?.report ?? json ?? textReporterFor(io, words.length === 0)
  const exit = await withErrorReporting(report, () => connectAndRun(call, io, report, prompt))
  json?.end(exit)
  return exit
}

const textReporterFor = (io: ProcessIo, isScript: boolean): Reporter =>
  createTextReporter({
    out: io.stdout,
    err: io.stderr,
    ...(isScript && { connection: 'err' }),
    ...(io.stdin.isTTY && io.stderr.isTTY && { ask: createPrompter(io) }),
  })

async function withErrorReporting(report: Reporter, act: () => Promise<number>): Promise<number> {
  try {
    return await act()
  } catch (error) {
    const problem = problemOf(error)
    if (problem.exit !== exits.interrupted) report.emit({ type: 'problem', problem })
    return problem.exit
  }
}

async function connectAndRun(
  { node, words, flags }: Call,
  { stdin, stderr, env, cwd }: ProcessIo,
  report: Reporter,
  prompt: Prompt | undefined,
): Promise<number> {
  if (words[0] !== undefined) requireCommand(words[0])
  const address = readAddress(node, brokerPort)
  const server = flags.server === undefined ? undefined : readAddress(flags.server, serverPort)
  const warn = (line: string): unknown => stderr.write(`note: ${line}\n`)
  const access = findAccess(address.host, flags, env, warn)
  const { client, nonce } = openIdentity(env)
  const link = new Link({ node: address, server, access, client, report })
  const context: Context = {
    link,
    report,
    cutOff: new InterruptedUploads(),
    nonce,
    folder: cwd(),
    force: flags.force === true,
  }
  const abort = new AbortController()
  let removeSignalHandlers = (): void => undefined
  try {
    if (prompt !== undefined) {
      await link.session()
      return await prompt.run(context)
    }
    removeSignalHandlers = abortOnSignals(abort, stderr)
    const exit = await withErrorReporting(report, async () => {
      await link.session(abort.signal)
      return words.length > 0
        ? runCommand(words.map(wordOf), context, abort.signal)
        : runScript(stdin, context, abort.signal)
    })
    return abort.signal.aborted ? exits.interrupted : exit
  } finally {
    await link.close()
    removeSignalHandlers()
  }
}

const stopSignals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

/**
 * The first signal ends the current command gracefully, the second at once. Active until the returned function is
 * called.
 */
function abortOnSignals(abort: AbortController, stderr: NodeJS.WritableStream): () => void {
  const stop = (): void => {
    if (abort.signal.aborted) process.exit(exits.interrupted)
    stderr.write('\nInterrupted. Run the same command again to resume.\n')
    abort.abort()
  }
  for (const name of stopSignals) process.on(name, stop)
  return () => {
    for (const name of stopSignals) process.off(name, stop)
  }
}

const createPrompter =
  ({ stdin, stderr }: ProcessIo) =>
  async (question: string, signal: AbortSignal): Promise<string> => {
    const reader = createInterface({ input: stdin, output: stderr })
    reader.on('SIGINT', () => process.kill(process.pid, 'SIGINT'))
    try {
      return await Promise.race([reader.question(question, { signal }), once(reader, 'close').then(() => '')])
    } catch {
      return '' // interrupted
    } finally {
      reader.close()
    }
  }

/** Identity of one user on one machine, so that an interrupted upload can be resumed. */
export interface Identity {
  /** 32 hex digits that identify the client to servers. */
  readonly client: string
  /** Secret part of upload IDs, so that they cannot be guessed. */
  readonly nonce: string
}

/** Stored in `$XDG_STATE_HOME/andamio-file-manager`; if that is not writable, created for this run only. */
export function openIdentity(environment: NodeJS.ProcessEnv): Identity {
  const folder = join(environment.XDG_STATE_HOME || join(homedir(), '.local', 'state'), 'andamio-file-manager')
  const file = join(folder, 'identity')
  const nonce = readNonce(file) ?? createNonce(folder, file)
  return { nonce, client: createHash('sha256').update(`client ${nonce}`).digest('hex').slice(0, 32) }
}

function readNonce(file: string): string | undefined {
  try {
    return /^[0-9a-f]{64}$/.exec(readFileSync(file, 'utf8').trim())?.[0]
  } catch {
    return undefined
  }
}

/** Creates the file atomically, and only once if several programs start at the same time. */
function createNonce(folder: string, file: string): string {
  const nonce = randomBytes(32).toString('hex')
  const draft = `${file}.${nonce.slice(0, 8)}`
  try {
    mkdirSync(folder, { recursive: true, mode: 0o700 })
    writeFileSync(draft, `${nonce}\n`, { mode: 0o600, flag: 'wx' })
    if (readNonce(file) === undefined) rmSync(file, { force: true })
    try {
      linkSync(draft, file)
    } finally {
      rmSync(draft)
    }
    return nonce
  } catch {
    return readNonce(file) ?? nonce
  }
}

function readAddress(text: string, defaultPort: number): Address {
  const address = parseAddress(text, defaultPort)
  if (address) return address
  throw usageProblem(`${text} is not an address`, 'Give the address of a node: clienteFileManager 10.55.0.11')
}
