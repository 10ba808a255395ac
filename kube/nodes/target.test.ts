import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { write } from '../../engine/testing/files.ts'
import { needs } from '../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { createQueue, filesScript, isRunning, parseFiles, runningScript } from './target.ts'

const root = useEmptyFolder()

test('reads whole files or some of their lines, and leaves out missing ones', () => {
  const [file, missing] = [join(root, 'a file'), join(root, 'missing')]
  const text = 'server: https://a:1\n\n  key: b\n'
  write(file, text)
  const read = (paths: readonly string[], pattern?: string) => [
    ...parseFiles(execFileSync('sh', ['-euc', filesScript(paths, pattern)], { encoding: 'utf8' })),
  ]
  expect(read([missing, file])).toEqual([[file, text]])
  expect(read([file], '^server|^-')).toEqual([[file, 'server: https://a:1\n']])
  expect(read([missing])).toEqual([])
})

test('changes one host at a time, and none after a failure', async () => {
  const inTurn = createQueue()
  const log: string[] = []
  const outcomes = ['cp', 'cp2', 'cp3'].map(host =>
    inTurn(host, async () => {
      log.push(`${host} begins`)
      await setImmediate()
      if (host === 'cp2') throw new Error('does not start')
      log.push(`${host} ends`)
    }),
  )
  expect(await Promise.allSettled(outcomes)).toMatchObject([
    { status: 'fulfilled' },
    { reason: { message: 'does not start' } },
    { reason: { failure: { code: 'rollout-stopped', place: 'cp3', next: expect.stringContaining('cp2') } } },
  ])
  expect(log).toEqual(['cp begins', 'cp ends', 'cp2 begins'])
})

test.runIf(needs('linux'))(
  'finds a running program whose name the kernel has cut, and not one that only starts alike',
  async () => {
    const programs = ['andamio-test-controller-manager', 'andamio-test']
    const path = join(root, 'andamio-test-controller-manager')
    symlinkSync('/bin/sh', path)
    const child = spawn(path, ['-c', 'echo; read line'])
    await once(child.stdout, 'data')
    const files = parseFiles(execFileSync('sh', ['-c', runningScript(programs)], { encoding: 'utf8' }))
    child.kill()
    expect(programs.map(name => isRunning(files, name))).toEqual([true, false])
  },
)
