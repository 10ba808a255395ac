import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'

const main = (name: string): string => fileURLToPath(new URL(`../${name}/main.ts`, import.meta.url))

/** A broker or server in its own process. */
export class Program {
  readonly child: ChildProcess
  output = ''

  /** `file` is a bundle made by `bundleProgram`; without it, the sources run. */
  constructor(name: 'broker' | 'server', args: readonly string[], file?: string) {
    const program = [file ?? main(name)]
    // As in the image.
    const env = {
      ...process.env,
      UV_THREADPOOL_SIZE: '128',
      NODE_OPTIONS: '--max-old-space-size=128 --max-semi-space-size=4',
    }
    this.child = spawn(process.execPath, [...program, ...args], {
      env,
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    for (const stream of [this.child.stdout, this.child.stderr])
      stream?.on('data', chunk => {
        this.output += String(chunk)
      })
  }

  /** Waits until the output matches `pattern` and returns the first group. Throws if the program ends before. */
  async waitFor(pattern: RegExp): Promise<string> {
    for (;;) {
      const match = pattern.exec(this.output)
      if (match) return match[1] ?? ''
      if (this.child.exitCode !== null) throw new Error(`the program ended with ${this.child.exitCode}: ${this.output}`)
      const output = [this.child.stdout, this.child.stderr].map(stream => stream && once(stream, 'data'))
      await Promise.race([...output, once(this.child, 'close')])
    }
  }

  async port(): Promise<number> {
    return Number(await this.waitFor(/listening on (\d+)/))
  }

  /** Waits for the end and returns the exit status or the signal. Sends `signal` first, if given. */
  async ended(signal?: NodeJS.Signals): Promise<number | string> {
    const { child } = this
    if (child.exitCode === null && child.signalCode === null) {
      const closed = once(child, 'close')
      if (signal) child.kill(signal)
      await closed
    }
    return child.exitCode ?? child.signalCode ?? ''
  }
}
