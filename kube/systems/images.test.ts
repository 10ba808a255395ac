import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, test } from 'vitest'
import { emptyImage, writeProject } from '../../lab/apps/testing/project.ts'
import type { AnyObject } from '../api/objects.ts'
import { assignBuiltNames, containersIn, imagesOfSystem, systemImages } from './images.ts'
import type { Use, UsedSystem } from './system.ts'

const platform = 'linux/amd64'

function system(name: string, manifest = '', use: Use = { images: ['web'], manifests: ['k8s'] }): UsedSystem {
  const root = writeProject({
    'images/web/Dockerfile': `${emptyImage}LABEL of=${name}`,
    'manifests/k8s/a.yaml': manifest,
  })
  return { system: { name, summary: '', vars: {}, use: () => use, folder: pathToFileURL(`${root}/`) }, use }
}

function replaced(used: UsedSystem, ...images: readonly string[]): readonly string[] {
  const initContainers = images.map(image => ({ image, imagePullPolicy: 'Never' }))
  const object = {
    apiVersion: 'example.org/v1',
    kind: 'Task',
    metadata: { name: 'a' },
    spec: { pod: { initContainers } },
  }
  const { replace } = imagesOfSystem([used], used.system.name, platform, ({ name }) => `built/${name}`)
  return containersIn(replace(object)).map(({ image, imagePullPolicy }) => `${image} ${imagePullPolicy}`)
}

test('two systems with an image of one name get their own', () => {
  const systems = [system('blog'), system('shop')]
  const [blog, shop] = systemImages(systems, platform).map(({ context }) => context)
  expect([blog?.name, shop?.name]).toEqual(['web', 'shop-web'])
  expect(blog?.tag).not.toBe(shop?.tag)
  expect(imagesOfSystem(systems, 'shop', platform, ({ tag }) => tag).image('web')).toBe(shop?.tag)
})

test("a plain name becomes a system's image, unless the system names its images in templates", () => {
  expect(replaced(system('blog'), 'web:latest', 'ana/web')).toEqual(['built/web IfNotPresent', 'ana/web Never'])
  expect(replaced(system('blog', "image: <%= it.image('web') %>"), 'web:latest')).toEqual(['web:latest Never'])
})

test('a key with a tag wins over one without', () => {
  const folder = writeProject({ Dockerfile: emptyImage })
  const build = (name: string) => ({ name, folder, dockerfile: join(folder, 'Dockerfile') })
  const app = system('shop', '', { builds: { 'ana/web': build('any'), 'ana/web:v2': build('second') } })
  expect(replaced(app, 'docker.io/ana/web:v1', 'ana/web:v2')).toEqual([
    'built/any IfNotPresent',
    'built/second IfNotPresent',
  ])
})

const pod = (...containers: readonly object[]): AnyObject =>
  ({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'a' }, spec: { containers } }) as AnyObject

/** An app with a pod of these images, which builds each key from the given folder. */
function app(name: string, folders: Readonly<Record<string, string>>, images: readonly string[], policy?: string) {
  const object = pod(...images.map(image => ({ image, imagePullPolicy: policy })))
  const builds = Object.entries(folders).map(([key, folder]) => [
    key,
    { name, folder, dockerfile: join(folder, 'Dockerfile') },
  ])
  const documents = [{ object, file: 'a.yaml', place: 'a.yaml:1' }] as unknown as NonNullable<Use['documents']>
  return system(name, '', { builds: Object.fromEntries(builds), documents })
}

test('builds get the valid names of their containers, or else that of their key', () => {
  const images = ['ana/web:v1', 'docker.io/ana/web:v1', 'ana/web', 'ana/web:<tag>', 'redis:7']
  const { names, conflicts } = assignBuiltNames([app('shop', { 'ana/web': '/web', 'api:v2': '/api' }, images)], [])
  expect(names.map(({ name, key, copiedFor }) => [name, key, copiedFor])).toEqual([
    ['docker.io/library/api:v2', 'api:v2', []],
    ['docker.io/ana/web:v1', 'ana/web', []],
    ['docker.io/ana/web:latest', 'ana/web', []],
  ])
  expect(conflicts).toEqual([])
})

test('the pull policy Never asks for copies of its own image, and of those that no manifest uses', () => {
  const shop = app('shop', { web: '/web', api: '/api', client: '/client' }, [])
  const web = pod({ image: 'web', imagePullPolicy: 'Never' })
  const documents = [web, pod({ image: 'api' })].map(object => ({ object })) as unknown as NonNullable<Use['documents']>
  const { names } = assignBuiltNames([{ ...shop, use: { ...shop.use, documents } }], [])
  expect(Object.fromEntries(names.map(({ key, copiedFor }) => [key, copiedFor]))).toEqual({
    web: [web],
    api: [],
    client: [web],
  })
})

test('a build takes no name from a loaded image, from an app that pulls it, or from an earlier build', () => {
  const name = 'docker.io/library/web:latest'
  const shop = app('shop', { web: '/shop' }, ['web'])
  function assign(other: UsedSystem | undefined, ...loaded: string[]) {
    const { names, conflicts } = assignBuiltNames(other ? [shop, other] : [shop], loaded)
    return [names.map(({ app }) => app), conflicts]
  }
  expect(assign(undefined, name)).toEqual([[], [{ name, app: 'shop', holder: undefined }]])
  expect(assign(app('blog', {}, ['web']))).toEqual([[], [{ name, app: 'shop', holder: 'blog' }]])
  expect(assign(app('blog', { web: '/blog' }, ['web']))).toEqual([['shop'], [{ name, app: 'blog', holder: 'shop' }]])
  expect(assign(app('blog', { web: '/shop' }, ['web']))).toEqual([['shop'], []])
})

test('a Pod keeps its image and pull policy only if the name stands for its build', () => {
  const shop = app('shop', { web: writeProject({ Dockerfile: emptyImage }) }, ['web'])
  const object = pod({ image: 'web', imagePullPolicy: 'Never' })
  const { names } = assignBuiltNames([shop], [])
  const replace = (named: typeof names) =>
    imagesOfSystem([shop], 'shop', platform, () => 'built:1', named).replace(object)
  expect(replace(names)).toEqual({
    ...object,
    metadata: { name: 'a', annotations: { 'andamio.dev/builds': 'web=built:1' } },
  })
  expect(replace([])).toEqual(pod({ image: 'built:1', imagePullPolicy: 'IfNotPresent' }))
})
