import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, vi } from 'vitest'
import { sh } from '../../engine/shell/sh.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { runLocalScript } from './command.ts'

suiteNeeds('linux')

const folder = useEmptyFolder()

it('returns the output of a script, and reports a failure with its last output', async () => {
  expect(await runLocalScript('saying', 'echo said')).toBe('said\n')
  await expect(runLocalScript('failing', 'echo why >&2; exit 3')).rejects.toMatchObject({
    failure: { code: 'command-failed', cause: 'exit status 3', stderr: ['why'] },
  })
})

it('is killed at its limit with all its children, even those that ignore TERM', async () => {
  const pid = join(folder, 'pid')
  const script = sh`sh -c 'trap "" TERM; echo $$ >"$1.new"; mv "$1.new" "$1"; sleep 60; sleep 60' sh ${pid}`
  await expect(runLocalScript('something without end', script, { timeoutSeconds: 3 })).rejects.toMatchObject({
    failure: { code: 'command-timeout', place: 'this machine: something without end' },
  })
  const child = readFileSync(pid, 'utf8').trim()
  // After SIGKILL it disappears once its new parent has reaped it.
  await vi.waitUntil(() => !existsSync(`/proc/${child}`) || zombie(child), { timeout: 30_000 })
})

const zombie = (pid: string): boolean => /\) Z /.test(readFileSync(`/proc/${pid}/stat`, 'utf8'))

it('ends when the run is interrupted', async () => {
  const interrupt = new AbortController()
  const running = runLocalScript('waiting', 'sleep 60', { signal: interrupt.signal })
  interrupt.abort(new Error('interrupted'))
  await expect(running).rejects.toThrow('interrupted')
})
