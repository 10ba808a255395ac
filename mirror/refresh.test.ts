import { expect, test } from 'vitest'
import { suiteNeeds } from '../engine/testing/needs.ts'
import { useEmptyFolder } from '../engine/testing/scratch.ts'
import { type buildMirror, buildSteps, stepsToBuild } from './build-mirror.ts'
import { refreshMirror } from './refresh.ts'
import { buildOptions, stepOf } from './testing/fixtures.ts'

suiteNeeds('linux')

const cache = useEmptyFolder()
const tools = stepOf({ name: 'tools', fromDebian: true })
const image = stepOf({ name: 'image', needs: [tools] })
const built = [stepOf({ name: 'compiled' }), tools, image]

const build: typeof buildMirror = async (options, steps) => {
  const missing = await stepsToBuild(cache, steps)
  await buildSteps(missing, options)
  return missing
}

test("builds only the cache's parts that contain Debian's packages, and keeps them if that fails", async () => {
  const options = buildOptions(cache)
  await build(options, built)
  const unused = stepOf({ name: 'unused', fromDebian: true })
  expect(await refreshMirror(options, [...built, unused], build)).toEqual([tools, image])
  await expect(refreshMirror(options, built, () => Promise.reject(new Error('offline')))).rejects.toThrow('offline')
  expect(await stepsToBuild(cache, built)).toEqual([])
})
