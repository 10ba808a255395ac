import { expect, test, vi } from 'vitest'
import { partLine, progressLine, progressPrinter } from './mirror.ts'

test('a line of progress has the task, the time and the amount', () => {
  const kernel = { type: 'progress', task: 'kernel', seconds: 61.7 } as const
  expect(progressLine({ ...kernel, detail: 'compiling', done: 410, total: 1370, unit: 'objects' })).toBe(
    'kernel                62 s  compiling, 410 of 1370 objects',
  )
  expect(progressLine({ ...kernel, ended: 'failed' })).toBe('kernel                62 s  failed')
})

test('prints the first and last event of a task, and one line each half minute for all that run', () => {
  const lines: string[] = []
  const emit = progressPrinter(line => lines.push(line), 30)
  for (const seconds of [0, 10, 29, 31, 50, 62]) {
    vi.spyOn(performance, 'now').mockReturnValue(seconds * 1000)
    for (const task of ['a', 'b', 'mirror']) emit({ type: 'progress', task, detail: `${seconds} %`, seconds })
  }
  emit({ type: 'progress', task: 'a', detail: 'built', seconds: 63, ended: 'ok' })
  expect(lines.map(line => line.replace(/ +\d+ s {2}/, ' '))).toEqual([
    ...['a 0 %', 'b 0 %', 'mirror 0 %'],
    ...['a 31 %; in all 29 %', 'a 62 %; in all 50 %', 'a built'],
  ])
})

test('a line about an old part has its size, and the process that uses it', () => {
  const part = { name: 'kernel/0123456789abcdef', paths: [], bytes: 1_074_000_000 }
  expect(partLine(part, 'removed')).toBe('removed       kernel/0123456789abcdef               1,074 MB')
  expect(partLine({ ...part, usedBy: 'linux (812)' }, 'removed')).toBe(
    'kept          kernel/0123456789abcdef               1,074 MB  in use by linux (812)',
  )
})
