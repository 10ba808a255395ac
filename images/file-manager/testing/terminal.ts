import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'

const timeoutMilliseconds = 90_000
/** Escape sequences that move the cursor or set a mode. */
const escapeSequences = /\x1b\[[0-9;?]*[A-Za-z]/g

/** Runs the client, or another Node.js program, in its own pseudo-terminal. */
export class Terminal {
  readonly #child: ChildProcess
  readonly #ended: Promise<unknown>
  #output = ''
  #seen = 0

  constructor(call: readonly string[], cwd: string, env: NodeJS.ProcessEnv) {
    const words = [process.execPath, ...call].map(word => `'${word}'`).join(' ')
    const command = `stty cols 100 rows 30; exec ${words}`
    this.#child = spawn('script', ['-qfec', command, '/dev/null'], {
      cwd,
      env: { ...env, TERM: 'xterm' },
      stdio: 'pipe',
    })
    this.#child.stdout?.on('data', chunk => {
      this.#output += String(chunk)
    })
    this.#ended = once(this.#child, 'close')
  }

  /** All output so far, without escape sequences. */
  get text(): string {
    return this.#output.replace(escapeSequences, '').replaceAll('\r', '')
  }

  /**
   * Waits for `pattern` in the output since the last call, and returns that output up to the end of the match. Throws
   * after a timeout.
   */
  async waitFor(pattern: RegExp): Promise<string> {
    const timeout = AbortSignal.timeout(timeoutMilliseconds)
    for (;;) {
      const fresh = this.text.slice(this.#seen)
      const match = pattern.exec(fresh)
      if (match) {
        const end = match.index + match[0].length
        this.#seen += end
        return fresh.slice(0, end)
      }
      if (this.#child.exitCode !== null) throw new Error(`the program has ended: ${fresh}`)
      const more = this.#child.stdout && once(this.#child.stdout, 'data', { signal: timeout })
      await Promise.race([more, this.#ended]).catch(() => {
        throw new Error(`no ${pattern} in ${JSON.stringify(fresh)}`)
      })
    }
  }

  type(keys: string): void {
    this.#child.stdin?.write(keys)
  }

  /** Waits for the program's end and returns its exit status. */
  async exit(): Promise<number | null> {
    await this.#ended
    return this.#child.exitCode
  }

  close(): void {
    this.#child.kill('SIGKILL')
  }
}

export const keys = { tab: '\t', enter: '\r', up: '\x1b[A', ctrlC: '\x03', ctrlD: '\x04' } as const
