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
import { perform } from '../client/commands/index.ts'
import type { ClientEvent } from '../client/events.ts'
import { Link } from '../client/link.ts'
import { program, type Surroundings } from '../client/program.ts'
import { CutOff } from '../client/upload.ts'
import { wordsOf } from '../client/words.ts'
import type { MadeCredentials } from './credentials.ts'

/** The program as users start it; a bundle made by `oneFile` starts faster. */
export const clientSources = fileURLToPath(new URL('../client/clienteFileManager.mjs', import.meta.url))

/** The CA to trust, undefined for plain text, and the client's token. */
type Entry = Pick<MadeCredentials, 'clientToken'> & { readonly authority: string | undefined }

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
  readonly #own: boolean

  constructor(brokerPort: number, made: Entry, more: Partial<Context> = {}) {
    this.#own = more.folder === undefined
    this.folder = more.folder ?? mkdtempSync(join(tmpdir(), 'file-manager-here-'))
    const report = {
      tell: (event: ClientEvent) => void this.events.push(event),
      watch: () => () => undefined,
      ask: async (question: string) => {
        this.questions.push(question)
        return this.answers.shift() ?? ''
      },
    }
    const access = { authority: made.authority, token: made.clientToken }
    this.link = new Link({ node: { host: '127.0.0.1', port: brokerPort }, access, client: '1'.repeat(32), report })
    const own = { link: this.link, report, cutOff: new CutOff(), nonce: 'nonce', folder: this.folder, force: false }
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
    return perform(wordsOf(line), this.context, signal)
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
    if (this.#own) rmSync(this.folder, { recursive: true })
  }
}

/** Makes `home` a user's home folder with the credentials of a lab. */
export function homeOf(home: string, made: MadeCredentials, node: string, lab = 'demo'): NodeJS.ProcessEnv {
  const folder = join(home, 'config', 'andamio', lab)
  mkdirSync(folder, { recursive: true })
  const access = { lab, nodes: [node], ca: made.authority, token: made.clientToken, plainText: false }
  writeFileSync(join(folder, 'file-manager.json'), JSON.stringify(access), { mode: 0o600 })
  return { ...process.env, HOME: home, XDG_CONFIG_HOME: join(home, 'config'), XDG_STATE_HOME: join(home, 'state') }
}

export interface Ended {
  /** The exit status, or the signal that ended the process. */
  readonly exit: number | NodeJS.Signals | null
  readonly out: string
  readonly err: string
}

/** Runs the client's program in this process, with pipes: starting a process takes longer than most commands. */
export async function performed(
  args: readonly string[],
  cwd: string,
  env: NodeJS.ProcessEnv,
  input = '',
): Promise<Ended> {
  const call = readArguments(args)
  if (!('node' in call)) throw new Error(`invalid arguments: ${args.join(' ')}`)
  const [stdin, stdout, stderr] = [Readable.from([input]), new PassThrough(), new PassThrough()]
  const [out, err] = [text(stdout), text(stderr)]
  const around = { stdin, stdout, stderr, env, cwd: () => cwd }
  const exit = await program(call, around as unknown as Surroundings)
  stdout.end()
  stderr.end()
  return { exit, out: await out, err: await err }
}

/** Starts the client as a process: `call` is its file and the arguments, `input` its standard input. */
export function startClient(call: readonly string[], cwd: string, env: NodeJS.ProcessEnv, input = '') {
  const child = spawn(process.execPath, call, { cwd, env, stdio: 'pipe' })
  child.stdin.on('error', () => undefined) // EPIPE if it ends without reading
  child.stdin.end(input)
  return { child, ended: endOf(child) }
}

async function endOf(child: ChildProcess): Promise<Ended> {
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
