import { Readable } from 'node:stream'
import { text as readAll } from 'node:stream/consumers'
import type { Connection, ExecOptions, ExecResult } from '../connection.ts'

export interface Entry {
  readonly command: string | RegExp
  /** Expected stdin; without it, there must be none. */
  readonly stdin?: string | RegExp
  /** The host's answer, or the error of the connection. */
  readonly answer: (Partial<Omit<ExecResult, 'stdout'>> & { readonly stdout?: string }) | Error
}

/**
 * A host that expects exact commands in exact order and gives prepared answers. Anything else fails, at once and again
 * in `close`, so that the tested code cannot swallow it; so do missing commands.
 */
export class ScriptedConnection implements Connection {
  readonly host: string
  readonly #expected: Entry[]
  readonly #mismatches: string[] = []
  roundTrips = 0

  constructor(host: string, expected: readonly Entry[]) {
    this.host = host
    this.#expected = [...expected]
  }

  async exec(command: string, options: ExecOptions): Promise<ExecResult> {
    const stdin =
      options.stdin instanceof Readable ? await readAll(options.stdin) : Buffer.from(options.stdin ?? '').toString()
    const entry = this.#expected.shift()
    if (!entry || !matches(entry.command, command) || !matches(entry.stdin ?? '', stdin)) {
      const wanted = entry ? `${entry.command} with ${entry.stdin ?? 'no stdin'}` : 'no further command'
      const mismatch = `${this.host} expected ${wanted}, but got ${command} with ${stdin || 'no stdin'}`
      this.#mismatches.push(mismatch)
      throw new Error(mismatch)
    }
    if (entry.answer instanceof Error) throw entry.answer
    this.roundTrips++
    return { code: 0, stderr: '', ...entry.answer, stdout: Buffer.from(entry.answer.stdout ?? '') }
  }

  forward(address: string, port: number): Promise<never> {
    return Promise.reject(new Error(`${this.host} expected no port forwarding to ${address}:${port}`))
  }

  /** Throws unless exactly the expected commands were run. */
  async close(): Promise<void> {
    const missing = this.#expected.map(({ command }) => `${this.host} never got ${command}`)
    const problems = [...this.#mismatches, ...missing]
    if (problems.length > 0) throw new Error(problems.join('\n'))
  }
}

const matches = (wanted: string | RegExp, got: string): boolean =>
  typeof wanted === 'string' ? wanted === got : wanted.test(got)
