import { type ChildProcess, spawn } from 'node:child_process'
import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { project } from '../run-playbook.ts'
import type { Stage } from './stage.ts'

const program = join(project, 'images/file-manager/client/clienteFileManager.mjs')

interface ClientEvent {
  readonly type: string
  readonly name?: string
  readonly outcome?: 'done' | 'same' | 'failed'
  readonly server?: string
  readonly seconds?: number
  readonly problem?: { readonly message: string }
}

export interface Outcome {
  readonly name: string
  readonly ok: boolean
  /** Milliseconds of `performance.now()`. */
  readonly at: number
  readonly why: string
}

/** Runs the real client as one process, which reads its commands from a pipe. */
export class User {
  readonly name: string
  /** SHA-256 of the acknowledged files, by name. */
  readonly acknowledged = new Map<string, string>()
  readonly outcomes: Outcome[] = []
  readonly connections: { readonly server: string; readonly at: number }[] = []
  readonly #child: ChildProcess
  readonly #folder: string
  readonly #waiting = new Map<string, (event: ClientEvent) => void>()
  #stderr = ''

  private constructor(stage: Stage, name: string, node: string, folder: string) {
    this.name = name
    this.#folder = folder
    this.#child = spawn(process.execPath, [program, '--lab', stage.lab.name, '--json', node], {
      cwd: folder,
      env: { ...process.env, ...stage.lab.env, XDG_STATE_HOME: join(folder, 'state') },
      stdio: 'pipe',
    })
    const { stdout, stderr } = this.#child
    if (stdout) createInterface({ input: stdout }).on('line', line => this.#heard(JSON.parse(line)))
    stderr?.on('data', chunk => {
      this.#stderr += chunk
    })
    this.#child.stdin?.on('error', () => undefined)
    this.#child.once('close', status => {
      for (const settle of this.#waiting.values())
        settle({
          type: 'ended',
          outcome: 'failed',
          problem: { message: `the client ended with ${status}: ${this.#stderr}` },
        })
    })
  }

  static async start(stage: Stage, name: string, node: string, scratch: string): Promise<User> {
    const folder = join(scratch, name)
    await mkdir(join(folder, 'state'), { recursive: true })
    return new User(stage, name, node, folder)
  }

  /** Uploads a new file with random bytes. The result is also added to `outcomes`. */
  async upload(bytes: number): Promise<Outcome & { readonly seconds: number }> {
    const name = `${this.name}-${String(this.outcomes.length).padStart(6, '0')}.bin`
    const content = randomBytes(bytes)
    await writeFile(join(this.#folder, name), content)
    const event = await new Promise<ClientEvent>(settle => {
      this.#waiting.set(name, settle)
      this.#child.stdin?.write(`upload ${name}\n`)
      if (this.#child.exitCode !== null)
        settle({ type: 'ended', outcome: 'failed', problem: { message: `the client has ended: ${this.#stderr}` } })
    })
    this.#waiting.delete(name)
    const ok = event.outcome !== 'failed'
    if (ok) this.acknowledged.set(name, createHash('sha256').update(content).digest('hex'))
    const outcome = { name, ok, at: performance.now(), why: event.problem?.message ?? '' }
    this.outcomes.push(outcome)
    return { ...outcome, seconds: event.seconds ?? 0 }
  }

  async end(): Promise<void> {
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return
    const ended = once(this.#child, 'close')
    this.#child.stdin?.end()
    await ended
  }

  #heard(event: ClientEvent): void {
    if (event.type === 'connected') this.connections.push({ server: event.server ?? '', at: performance.now() })
    if (event.type === 'transfer.end') this.#waiting.get(event.name ?? '')?.(event)
    // An error of the whole command has no file name.
    if (event.type === 'problem') for (const settle of this.#waiting.values()) settle({ ...event, outcome: 'failed' })
  }
}
