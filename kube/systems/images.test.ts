import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, test } from 'vitest'
import { emptyImage, writeProject } from '../../lab/apps/testing/project.ts'
import { containersIn, imagesOfSystem, systemImages } from './images.ts'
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
