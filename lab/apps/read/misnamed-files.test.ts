import { symlinkSync } from 'node:fs'
import { basename, join } from 'node:path'
import { expect, test, vi } from 'vitest'
import type { Options } from '../../../engine/play/arguments/options.ts'
import type { Read } from '../../../engine/play/arguments/read-arguments.mjs'
import { applyDefaultInventory } from '../../inventory/default-inventory.ts'
import { init, useInit } from '../../testing/init-project.ts'
import { emptyImage, type Files, pod, writeProject } from '../testing/project.ts'
import { readApps } from './app.ts'
import { listMisnamedFiles } from './misnamed-files.ts'

useInit()

const listNames = (files: Files) => listMisnamedFiles(writeProject(files)).map(({ path }) => basename(path))

test.each([
  'k8s/web.yaml.txt',
  'k8s/web.YAML',
  'k8s/web.yalm',
  'docker_compose.yml',
  'docker-compose.yml.txt',
  'Docker-Compose.yml',
  'compose.override.yaml.txt',
  '.dockerignore.txt',
  'api/dockerignore',
  '.dockerIgnore',
])('%s is named', path => {
  expect(listNames({ [path]: pod('redis') })).toEqual([basename(path)])
})

test('backups, other texts, objects of Flux, and copies beside the right file are not', () => {
  const flux = 'apiVersion: kustomize.toolkit.fluxcd.io/v1\nkind: Kustomization\nmetadata: { name: a }\n'
  const files = { 'web.yaml.bak': pod('redis'), 'notes.yaml.txt': 'a: b', 'flux/Kustomization.yaml': flux }
  expect(listNames({ ...files, '.dockerignore': '', '.dockerignore.txt': '', 'chart.yaml': '' })).toEqual([])
})

test.each([
  [{ 'k8s/web.yaml.txt': pod('redis') }, {}, 'web.yaml.txt is not read'],
  [{ 'docker-compose.yml.txt': 'services: {}' }, {}, 'docker-compose.yml.txt is not read'],
  [{ 'k8s/a.yaml': pod('redis'), 'k8s/kustomization.yaml.txt': 'namespace: a' }, {}, 'not named kustomization.yaml'],
  [{ 'c/Chart.yml': 'name: a', 'c/templates/a.yaml': '' }, { chart: 'c' }, 'not named Chart.yaml'],
  [{ 'c/Chart.yaml': 'name: a', 'c/values.yml': '' }, { chart: 'c' }, 'not named values.yaml'],
  [{ 'c/Chart.yaml': 'name: a', 'a.yml': '' }, { chart: 'c', valuesFiles: ['a.yaml'] }, 'a.yml is not read'],
  [{ 'a.yml': pod('redis') }, { manifests: ['a.yaml'] }, 'a.yml is not read'],
  [{ 'a.yaml': pod('redis'), '.env.txt': 'A=b' }, { secrets: { a: { envFile: ['.env'] } } }, '.env.txt is not read'],
  [{ 'a.yaml': pod('a'), 'Dockerfile.txt': emptyImage }, { images: { a: { context: '.' } } }, 'not named Dockerfile'],
])('reading an app names the file: %#', async (files, entry, cause) => {
  const file = join(writeProject(files), 'andamio.yaml')
  const [app] = await readApps({ apps: { shop: { folder: '.', ...entry } }, file, groups: new Map() })
  expect(JSON.stringify(app?.mistakes)).toContain(cause)
})

test('init uses Dockerfile.txt, and it and the plan name .dockerignore.txt', async () => {
  const files = { 'a.yaml': pod('ana/web'), 'web/Dockerfile.txt': emptyImage, 'web/.dockerignore.txt': '.env' }
  const { entry, warnings, up } = await init(files)
  expect(entry.images).toEqual({ 'ana/web': { context: './web', dockerfile: 'Dockerfile.txt' } })
  for (const text of [warnings, (await up({ entry })).advice.join()]) expect(text).toContain('not named .dockerignore')
})

test.each(['andamio.yml', 'andamio.yaml.txt', 'Andamio.YAML', 'andamio (1).yaml', 'andamio.yaml.yaml', 'andamio.yaml'])(
  'no other lab is chosen in the place of %s',
  async name => {
    const root = writeProject({ 'src/a': '', ...(name !== 'andamio.yaml' && { [name]: '' }) })
    if (name === 'andamio.yaml') symlinkSync('moved.yaml', join(root, name))
    vi.stubEnv('ANDAMIO_INVENTORY', undefined)
    vi.spyOn(process, 'cwd').mockReturnValue(join(root, 'src'))
    await expect(applyDefaultInventory({} as Options, { values: {} } as Read, process.stderr)).rejects.toMatchObject({
      failure: { code: 'file-misnamed', message: expect.stringContaining(name) },
    })
  },
)
