import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough, Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { readArguments } from '../client/arguments.mjs'
import type { Context } from '../client/commands/command.ts'
import { runCommand } from '../client/commands/index.ts'
import type { ClientEvent } from '../client/events.ts'
import { Link } from '../client/link.ts'
import { type ProcessIo, program } from '../client/program.ts'
import { InterruptedUploads } from '../client/upload.ts'
import { parseWords } from '../client/words.ts'
import type { TestCredentials } from './credentials.ts'

/** The program as users start it; a bundle made by `bundleProgram` starts faster. */
export const clientSources = fileURLToPath(new URL('../client/clienteFileManager.mjs', import.meta.url))

/** The CA to trust, undefined for plain text, and the client's token. */
type ClientCredentials = Pick<TestCredentials, 'clientToken'> & { readonly authority: string | undefined }

type EventOf<T extends ClientEvent['type']> = ClientEvent & { type: T }

/** Runs the client's commands in this process, in a folder of its own, and records their events. */
export class TestClient {
  readonly folder: string
  readonly link: Link
  readonly context: Context
  readonly events: ClientEvent[] = []
  /** Answers to the next questions. */
  readonly answers: string[] = []
  readonly questions: string[] = []
  readonly #ownsFolder: boolean

  constructor(brokerPort: number, credentials: ClientCredentials, more: Partial<Context> = {}) {
    this.#ownsFolder = more.folder === undefined
    this.folder = more.folder ?? mkdtempSync(join(tmpdir(), 'file-manager-here-'))
    const report = {
      emit: (event: ClientEvent) => void this.events.push(event),
      watch: () => () => undefined,
      ask: async (question: string) => {
        this.questions.push(question)
        return this.answers.shift() ?? ''
      },
    }
    const access = { authority: credentials.authority, token: credentials.clientToken }
    this.link = new Link({ node: { host: '127.0.0.1', port: brokerPort }, access, client: '1'.repeat(32), report })
    const own = {
      link: this.link,
      report,
      cutOff: new InterruptedUploads(),
      nonce: 'nonce',
      folder: this.folder,
      force: false,
    }
    this.context = { ...own, ...more }
  }

  write(name: string, content: string | Uint8Array): string {
    const path = join(this.folder, name)
    writeFileSync(path, content)
    return path
  }

  /** Runs a command and returns the exit status that the program would have. */
  run(line: string, signal: AbortSignal = new AbortController().signal): Promise<number> {
    this.events.length = 0
    return runCommand(parseWords(line), this.context, signal)
  }

  eventsOf<T extends ClientEvent['type']>(type: T): EventOf<T>[] {
    return this.events.filter((event): event is EventOf<T> => event.type === type)
  }

  /** Returns the messages of all errors. */
  problems(): string[] {
    return this.events.flatMap(event => ('problem' in event ? [event.problem.message] : []))
  }

  /** Removes the folder, too, unless it was passed in. */
  async close(): Promise<void> {
    await this.link.close()
    if (this.#ownsFolder) rmSync(this.folder, { recursive: true })
  }
}

/** Makes `home` a user's home folder with the credentials of a lab. */
export function createHome(home: string, credentials: TestCredentials, node: string, lab = 'demo'): NodeJS.ProcessEnv {
  const folder = join(home, 'config', 'andamio', lab)
  mkdirSync(folder, { recursive: true })
  const access = { lab, nodes: [node], ca: credentials.authority, token: credentials.clientToken, plainText: false }
  writeFileSync(join(folder, 'file-manager.json'), JSON.stringify(access), { mode: 0o600 })
  return { ...process.env, HOME: home, XDG_CONFIG_HOME: join(home, 'config'), XDG_STATE_HOME: join(home, 'state') }
}

export interface ProcessResult {
  /** The exit status, or the signal that ended the process. */
  readonly exit: number | NodeJS.Signals | null
  readonly out: string
  readonly err: string
}

/** Runs the client's program in this process, with pipes: starting a process takes longer than most commands. */
export async function runInProcess(
  args: readonly string[],
  cwd: string,
  env: NodeJS.ProcessEnv,
  input = '',
): Promise<ProcessResult> {
  const call = readArguments(args)
  if (!('node' in call)) throw new Error(`invalid arguments: ${args.join(' ')}`)
  const [stdin, stdout, stderr] = [Readable.from([input]), new PassThrough(), new PassThrough()]
  const [out, err] = [text(stdout), text(stderr)]
  const io = { stdin, stdout, stderr, env, cwd: () => cwd }
  const exit = await program(call, io as unknown as ProcessIo)
  stdout.end()
  stderr.end()
  return { exit, out: await out, err: await err }
}

/** Starts the client as a process: `call` is its file and the arguments, `input` its standard input. */
export function startClient(call: readonly string[], cwd: string, env: NodeJS.ProcessEnv, input = '') {
  const child = spawn(process.execPath, call, { cwd, env, stdio: 'pipe' })
  child.stdin.on('error', () => undefined) // EPIPE if it ends without reading
  child.stdin.end(input)
  return { child, ended: waitForExit(child) }
}

async function waitForExit(child: ChildProcess): Promise<ProcessResult> {
  let [out, err] = ['', '']
  child.stdout?.on('data', chunk => {
    out += String(chunk)
  })
  child.stderr?.on('data', chunk => {
    err += String(chunk)
  })
  const [exit, signal] = (await once(child, 'close')) as [number | null, NodeJS.Signals | null]
  return { exit: exit ?? signal, out, err }
}
