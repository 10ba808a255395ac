import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import { inventoryView } from '../../engine/play/roles/role.ts'
import { labOf } from '../../engine/play/testing/lab.ts'
import { imageContext } from '../../kube/images/context.ts'
import { officialImages } from '../../kube/versions.ts'
import { allImages, referenceOf } from './role.ts'

const viewOf = (source: LabHosts['source'], buildLocally = false) =>
  inventoryView({ ...labOf([]), source, vars: { images: { names: ['probe', 'metrics'], buildLocally } } }, 'lab')
const metrics = imageContext('metrics', 'linux/amd64')

test("with upstream, another project's program is pulled and not built", () => {
  expect(allImages(viewOf('upstream')).map(({ name }) => name)).toEqual(['probe'])
  expect(referenceOf(viewOf('upstream'), metrics)).toBe(officialImages.metrics)
})

test("it is built for the mirror, on request, and if it is a user's image of that name", () => {
  const built = `registry.lab.internal/metrics:${metrics.tag}`
  for (const view of [viewOf('mirror'), viewOf('upstream', true)]) {
    expect(allImages(view)).toHaveLength(2)
    expect(referenceOf(view, metrics)).toBe(built)
  }
  expect(referenceOf(viewOf('upstream'), { ...metrics, folder: '/home/ana/images/metrics' })).toBe(built)
})

// Traefik is not compiled, so its fallback has a version of its own.
const { ingress: _, ...compiledImages } = officialImages

test.each(Object.entries(compiledImages))('%s is built in the minor of %s', (path, reference) => {
  const { folder } = imageContext(path, 'linux/amd64')
  const file = ['go.mod', '../go.mod', 'Dockerfile'].map(name => join(folder, name)).find(existsSync) ?? ''
  const [, owner, name = '', version] = /([^/]+)\/([^/]+):v(\d+\.\d+)\.\d+$/.exec(reference) ?? []
  expect(readFileSync(file, 'utf8')).toMatch(
    new RegExp(`(${owner}|${name.replace('-', '.')})(/v\\d)?( v|==)${version}\\.\\d+\\s`),
  )
})
