/**
 * Compiles our Go programs and runs the tests of all Go and Python programs in images/. They are not a part of
 * `npm test`, because they download modules and packages. Needs Go and Python. `--all` also compiles the modules that
 * only wrap another project's program, which takes several minutes each.
 * npm run e2e -- programs [--all]
 */

import assert from 'node:assert'
import { readFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { expect, test } from 'vitest'
import { $, glob } from 'zx'
import { pythonEnvironment } from '../../engine/play/testing/python.ts'
import { goEnvironment } from '../../kube/images/go-program.ts'
import { project } from '../support/run-playbook.ts'

const images = join(project, 'images')
const wrappers = ['metrics', 'policies', 'monitoring/kube-state-metrics', 'monitoring/logs', 'monitoring/node-exporter']

const pythonSuites = [
  { folder: 'microservicios/worker', requirements: 'requirements.txt', extra: [] },
  // Without TensorFlow: the test brings a model of its own.
  {
    folder: 'ml-serving/testing',
    requirements: '../gateway/requirements.txt',
    extra: ['numpy==2.6.0', 'httpx2==2.18.5'],
  },
]

async function findFoldersWith(pattern: string): Promise<string[]> {
  const files = await glob(pattern, { cwd: images })
  return [...new Set(files.map(dirname))].sort()
}

for (const module of await findFoldersWith('**/go.mod')) {
  const ownFiles = wrappers.includes(module) && !process.argv.includes('--all') ? '*_test.go' : '*.go'
  if ((await findFoldersWith(`${module}/**/${ownFiles}`)).length === 0) continue
  test(`go test in images/${module}`, async () => {
    const inModule = $({ cwd: join(images, module), env: { ...process.env, ...goEnvironment }, stdio: 'inherit' })
    // With the flags of image builds, so that both share Go's cache.
    await inModule`go test -trimpath -vet=off -count=1 ./...`
  })
}

test('every folder with Python tests is listed', async () => {
  expect(await findFoldersWith('**/test_*.py'), 'folders with Python tests').toEqual(
    pythonSuites.map(({ folder }) => folder),
  )
})

for (const { folder, requirements, extra } of pythonSuites)
  test(`unittest in images/${folder}`, async () => {
    const cwd = join(images, folder)
    const packages = (await readFile(join(cwd, requirements), 'utf8')).trim().split('\n')
    const environment = await pythonEnvironment({ name: dirname(folder), packages: [...packages, ...extra] })
    const { stderr } = await $({ cwd })`${join(environment, 'bin/python')} -B -m unittest`
    assert(/Ran [1-9]\d* tests/.test(stderr), 'it has found tests')
  })
