import type { ChildProcessWithoutNullStreams } from 'node:child_process'
import { once } from 'node:events'

/**
 * Writes `input` to a program and returns its output and exit status. EPIPE is ignored: the status says why it ended.
 */
export async function outputOf(
  child: ChildProcessWithoutNullStreams,
  input: string,
): Promise<{ readonly code: number | null; readonly stdout: string; readonly stderr: string }> {
  let [stdout, stderr] = ['', '']
  child.stdout.on('data', chunk => {
    stdout += chunk
  })
  child.stderr.on('data', chunk => {
    stderr += chunk
  })
  child.stdin.on('error', () => undefined)
  child.stdin.end(input)
  const [code] = (await once(child, 'close')) as [number | null]
  return { code, stdout, stderr }
}
