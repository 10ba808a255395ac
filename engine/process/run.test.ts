import { expect, test } from 'vitest'
import { type RunOptions, runProgram } from './run.ts'

const run = (script: string, options?: RunOptions) => runProgram('sh', ['-c', script], options)

/** Aborts at the first line of output. */
function runAborted(script: string, options: RunOptions) {
  const controller = new AbortController()
  return run(script, { ...options, signal: controller.signal, onLine: () => controller.abort() })
}

test('returns the exit status and both streams, and reports every line', async () => {
  const lines: string[] = []
  const options = { stdin: 'in\n', cwd: '/', onLine: (line: string) => lines.push(line) }
  const result = await run('cat; pwd; printf err >&2; exit 3', options)
  expect(result).toMatchObject({ code: 3, stdout: Buffer.from('in\n/\n'), stderr: 'err', stopped: undefined })
  expect(lines.sort()).toEqual(['/', 'err', 'in'])
})

test('reports a program that cannot be started', async () => {
  expect(await runProgram('/no-such-program', [])).toMatchObject({ code: null, startError: { code: 'ENOENT' } })
})

test('a timeout ends the whole group', async () => {
  const result = await run('sleep 600 & sleep 600', { timeoutSeconds: 0.1, ownGroup: true })
  expect(result).toMatchObject({ stopped: 'timeout', signal: 'SIGTERM' })
})

test('without a group, a child that keeps the streams open is not waited for', async () => {
  const result = await runAborted('while echo child; do sleep 0.1; done & wait', {})
  expect(result).toMatchObject({ stopped: 'aborted', signal: 'SIGTERM' })
})

test('after TERM a program may clean up, unless its time for that is limited', async () => {
  const cleaning = (seconds: number) => `trap 'sleep ${seconds}; exit 7' TERM; echo ready; while :; do sleep 0.1; done`
  expect(await runAborted(cleaning(0.3), { ownGroup: true })).toMatchObject({ stopped: 'aborted', code: 7 })
  expect(await runAborted(cleaning(600), { ownGroup: true, graceSeconds: 0.1 })).toMatchObject({ signal: 'SIGKILL' })
})
