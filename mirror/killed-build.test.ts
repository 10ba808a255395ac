import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test, vi } from 'vitest'
import { suiteNeeds } from '../engine/testing/needs.ts'
import { useEmptyFolder } from '../engine/testing/scratch.ts'
import { buildStep } from './build-step.ts'
import { folderOf } from './step-key.ts'
import { buildOptions, stepOf } from './testing/fixtures.ts'

suiteNeeds('linux')

const cache = useEmptyFolder()

/** A compiler that survives its build: it ignores TERM, continues until it is released, and logs its end. */
const compiler = `trap "" TERM
echo "$$" >"$1/begun"
until [ -e "$1/let-go" ]; do sleep 0.02; done
echo compiler >>"$1/order"`

/** The step that both processes build. */
const sample = (folder: string) =>
  stepOf({
    build: async work => {
      await work.run('sh', ['-c', compiler, 'sh', folder])
      await writeFile(join(work.out, 'made'), 'whole')
    },
  })

test('after kill -9, the next run waits for remaining processes, then builds', async () => {
  const program = `
    const { buildStep } = await import(${JSON.stringify(fileURLToPath(new URL('./build-step.ts', import.meta.url)))})
    const step = { name: 'sample', needs: [], debianPackages: [], coldSeconds: 1, inputs: async () => ['1'], summary: '',
      build: work => work.run('sh', ['-c', ${JSON.stringify(compiler)}, 'sh', ${JSON.stringify(cache)}]) }
    await buildStep(step, { cacheFolder: ${JSON.stringify(cache)}, emit: () => {}, signal: new AbortController().signal })`
  const build = spawn(process.execPath, ['--input-type=module', '--eval', program], {
    stdio: 'inherit',
  })
  await vi.waitUntil(() => readFile(join(cache, 'begun'), 'utf8').catch(() => ''), 60_000)
  build.kill('SIGKILL')
  await once(build, 'close')

  const options = buildOptions(cache)
  const step = sample(cache)
  const resumed = buildStep(step, options).then(folder => readFile(join(folder, 'made'), 'utf8'))
  await vi.waitUntil(() => options.events.some(({ detail }) => detail?.includes('another process')), 60_000)
  await expect(readFile(join(await folderOf(cache, step), 'made'))).rejects.toThrow('ENOENT')
  await writeFile(join(cache, 'let-go'), '')
  expect(await resumed).toBe('whole')
  // The compiler of the killed build, then that of the second one.
  expect(await readFile(join(cache, 'order'), 'utf8')).toBe('compiler\ncompiler\n')
})
