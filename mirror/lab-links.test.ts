import { mkdirSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, test } from 'vitest'
import { write } from '../engine/testing/files.ts'
import { suiteNeeds } from '../engine/testing/needs.ts'
import { useEmptyFolder } from '../engine/testing/scratch.ts'
import { findRestorableSteps, linkStepsIntoLab, restoreStepsToCache } from './lab-links.ts'
import { folderOf } from './step-key.ts'
import { stepOf } from './testing/fixtures.ts'

suiteNeeds('linux')

const folder = useEmptyFolder()
const [cache, state] = [join(folder, 'cache'), join(folder, 'state')]
const [built, unbuilt] = [stepOf({ name: 'built' }), stepOf({ name: 'unbuilt' })]

beforeEach(async () => {
  mkdirSync(state)
  write(join(await folderOf(cache, built), 'file'), 'content')
  await linkStepsIntoLab(cache, state, [built, unbuilt])
})

test('takes no space while the cache exists, and fills a deleted cache again', async () => {
  const file = join(await folderOf(cache, built), 'file')
  expect([statSync(file).nlink, await findRestorableSteps(cache, state, [built, unbuilt])]).toEqual([2, []])
  rmSync(cache, { recursive: true })
  const kept = await findRestorableSteps(cache, state, [built, unbuilt])
  expect(kept).toEqual([built])
  await restoreStepsToCache(cache, state, kept)
  expect(readFileSync(file, 'utf8')).toBe('content')
})

test('a new build of a part replaces the kept one', async () => {
  const changed = { ...built, inputs: async () => ['2'] }
  write(join(await folderOf(cache, changed), 'file'), 'newer')
  await linkStepsIntoLab(cache, state, [changed])
  expect(readdirSync(join(state, 'kept/mirror/built'))).toHaveLength(1)
  rmSync(cache, { recursive: true })
  expect(await findRestorableSteps(cache, state, [built, changed])).toEqual([changed])
})
