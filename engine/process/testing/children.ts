/** Child processes of tests and benchmarks. */
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { type RunOptions, runProgram } from '../run.ts'

export interface TextResult {
  /** Null if a signal has ended it. */
  readonly exit: number | null
  readonly stdout: string
  readonly stderr: string
}

/** `runProgram` with its output as text. Throws if the program cannot be started. */
export async function runForText(program: string, args: readonly string[], options?: RunOptions): Promise<TextResult> {
  const { code, stdout, stderr, startError } = await runProgram(program, args, options)
  if (startError) throw startError
  return { exit: code, stdout: stdout.toString(), stderr }
}

/** Waits until a child prints `pattern` on stdout or stderr. Throws with its output if it ends before. */
export function waitForOutput(child: ChildProcess, pattern: RegExp, limitSeconds = 120): Promise<void> {
  let output = ''
  let limit: NodeJS.Timeout
  return new Promise<void>((resolve, reject) => {
    const fail = (reason: string) => reject(new Error(`${child.spawnfile} ${reason}: ${output}`))
    limit = setTimeout(() => fail(`did not print ${pattern} within ${limitSeconds} s`), limitSeconds * 1000)
    for (const stream of [child.stdout, child.stderr])
      stream?.on('data', chunk => {
        output += chunk
        if (pattern.test(output)) resolve()
      })
    child.once('error', reject).once('exit', code => fail(`ended with status ${code}`))
  }).finally(() => clearTimeout(limit))
}

/** Ends a child if it still runs, and waits for its exit. */
export async function stopChild(child: ChildProcess, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return
  child.kill(signal)
  await once(child, 'exit')
}
