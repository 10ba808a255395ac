import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { lastLines } from '../../engine/connection/failures.ts'
import { AndamioError } from '../../engine/errors.ts'
import { runProgram } from '../../engine/process/run.ts'

export interface ToolOptions {
  readonly timeoutSeconds: number
  /** Time between TERM and KILL. */
  readonly graceSeconds?: number
  readonly cwd?: string
  readonly env?: Readonly<Record<string, string>>
  /** Called with every complete line of its output, for progress. */
  readonly onLine?: (line: string) => void
  /** Terminates the program when aborted. */
  readonly signal?: AbortSignal
}

export interface ToolResult {
  /** Null if the program does not exist, or was killed after its timeout. */
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
}

/** Runs a program on the operator's machine, without a shell and without input. Never rejects. */
export async function tryTool(program: string, args: readonly string[], options: ToolOptions): Promise<ToolResult> {
  const env = { ...process.env, ...options.env }
  const { code, stopped, startError, stderr, ...result } = await runProgram(program, args, { ...options, env })
  const stdout = result.stdout.toString()
  if (stopped === 'timeout') return { code: null, stdout, stderr: `${stderr}ended after ${options.timeoutSeconds} s` }
  if (code === 0 && !stopped) return { code, stdout, stderr }
  const why = startError?.message ?? stopped ?? `Command failed: ${[program, ...args].join(' ')}`
  return { code: stopped ? null : code, stdout, stderr: stderr || why }
}

/** Like `tryTool`, but must succeed. Throws `image-build-failed` with the last lines of its output and errors. */
export async function runTool(program: string, args: readonly string[], options: ToolOptions): Promise<string> {
  const { code, stdout, stderr } = await tryTool(program, args, options)
  if (code === 0) return stdout
  throw new AndamioError({
    code: 'image-build-failed',
    message: `${program} ${args[0]} failed${code === null ? '' : ` with status ${code}`}`,
    place: [program, ...args].join(' '),
    stderr: [...lastLines(stdout), ...lastLines(stderr)],
    next: 'Run that command to see its whole output, fix the cause, and run the command again.',
  })
}

/** Names and hashes of files. */
export const fileChecksums = (root: string, files: readonly string[]): readonly string[] =>
  files.map(file => {
    const sum = createHash('sha256').update(readFileSync(join(root, file)))
    return `${file} ${sum.digest('hex')}`
  })
