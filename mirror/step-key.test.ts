import { mkdir } from 'node:fs/promises'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { hashOf } from '../engine/state/hash.ts'
import { useEmptyFolder } from '../engine/testing/scratch.ts'
import { folderOf, isBuilt, keyOf } from './step-key.ts'
import { stepOf } from './testing/fixtures.ts'

const cache = useEmptyFolder()

test('equal inputs have equal keys, and every input counts', async () => {
  const key = await keyOf(stepOf({}), cache)
  expect(key).toMatch(/^[0-9a-f]{16}$/)
  expect(await keyOf(stepOf({ summary: 'said otherwise' }), cache)).toBe(key)
  expect(await keyOf(stepOf({ name: 'other' }), cache)).not.toBe(key)
  expect(await keyOf(stepOf({ inputs: async () => ['2'] }), cache)).not.toBe(key)
})

test('keys include all direct and indirect needs', async () => {
  const chain = (version: string) => {
    const bottom = stepOf({ name: 'bottom', inputs: async () => [version] })
    return stepOf({ name: 'top', needs: [stepOf({ name: 'middle', needs: [bottom] })] })
  }
  expect(await keyOf(chain('1'), cache)).toBe(await keyOf(chain('1'), cache))
  expect(await keyOf(chain('2'), cache)).not.toBe(await keyOf(chain('1'), cache))
})

test('different lists with the same joined text have different hashes', async () => {
  expect(hashOf(['ab', 'c'])).not.toBe(hashOf(['a', 'bc']))
  expect(hashOf(['1:a'])).not.toBe(hashOf(['a']))
  const lists = fc.array(fc.string({ maxLength: 4 }), { maxLength: 4 })
  await fc.assert(
    fc.property(lists, lists, (a, b) => (JSON.stringify(a) === JSON.stringify(b)) === (hashOf(a) === hashOf(b))),
    { numRuns: 2000 },
  )
})

test('a step is built if its folder exists', async () => {
  expect(await isBuilt(cache, stepOf({}))).toBe(false)
  await mkdir(await folderOf(cache, stepOf({})), { recursive: true })
  expect(await isBuilt(cache, stepOf({}))).toBe(true)
  expect(await isBuilt(cache, stepOf({ inputs: async () => ['2'] }))).toBe(false)
})
