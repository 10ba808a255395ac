import { closeSync, openSync, readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { suiteNeeds } from '../../../engine/testing/needs.ts'
import { readFully } from './files.ts'

suiteNeeds('linux')

test('short reads are continued until the buffer is full, or the file ends', async () => {
  // The kernel returns at most a page of this file per read.
  const path = '/proc/kallsyms'
  const fd = openSync(path, 'r')
  const into = Buffer.alloc(50_000)
  expect(await readFully(fd, into, 0)).toBe(into.length)
  expect(readFileSync(path).subarray(0, into.length).equals(into)).toBe(true)
  closeSync(fd)
  const own = openSync(new URL(import.meta.url), 'r')
  const { length } = readFileSync(own)
  expect(await readFully(own, into, length - 10)).toBe(10)
  closeSync(own)
})
