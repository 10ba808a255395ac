import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { lastLines } from '../../engine/connection/failures.ts'
import { AndamioError } from '../../engine/errors.ts'

export interface ToolOptions {
  readonly timeoutSeconds: number
  readonly cwd?: string
  readonly env?: Readonly<Record<string, string>>
  /** Called with every complete line of its output, for progress. */
  readonly onLine?: (line: string) => void
  /** Ends the program when aborted. */
  readonly signal?: AbortSignal
}

export interface ToolAnswer {
  /** Null if the program does not exist, or was killed after its time limit. */
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
}

/** Runs a program on the operator's machine, without a shell and without input. Never rejects. */
export function askTool(program: string, args: readonly string[], options: ToolOptions): Promise<ToolAnswer> {
  const { timeoutSeconds, cwd, env, onLine, signal } = options
  const settings = {
    timeout: timeoutSeconds * 1000,
    maxBuffer: 256 * 1024 * 1024,
    env: { ...process.env, ...env },
    ...(cwd && { cwd }),
    ...(signal && { signal }),
  }
  return new Promise(answer => {
    const child = execFile(program, [...args], settings, (error, stdout, stderr) => {
      if (!error) return answer({ code: 0, stdout, stderr })
      const why = error.killed ? `${stderr}ended after ${timeoutSeconds} s` : stderr || error.message
      answer({ code: typeof error.code === 'number' ? error.code : null, stdout, stderr: why })
    })
    child.stdin?.end()
    if (!onLine) return
    for (const stream of [child.stdout, child.stderr]) if (stream) createInterface({ input: stream }).on('line', onLine)
  })
}

/** Like `askTool`, but must succeed. Throws `image-build-failed` with the last lines of its output and errors. */
export async function runTool(program: string, args: readonly string[], options: ToolOptions): Promise<string> {
  const { code, stdout, stderr } = await askTool(program, args, options)
  if (code === 0) return stdout
  throw new AndamioError({
    code: 'image-build-failed',
    message: `${program} ${args[0]} failed${code === null ? '' : ` with status ${code}`}`,
    place: [program, ...args].join(' '),
    stderr: [...lastLines(stdout), ...lastLines(stderr)],
    next: 'Run that command to see its whole output, fix the cause, and run up again.',
  })
}

/** Names and hashes of files. */
export const sums = (root: string, files: readonly string[]): readonly string[] =>
  files.map(file => {
    const sum = createHash('sha256').update(readFileSync(join(root, file)))
    return `${file} ${sum.digest('hex')}`
  })
