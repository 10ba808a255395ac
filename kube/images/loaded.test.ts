import { join } from 'node:path'
import { expect, test } from 'vitest'
import { sha256 } from '../../engine/resources/content.ts'
import { write } from '../../engine/testing/files.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { imageReference } from './image.ts'
import { isLabImage, listLoadedNames, locateInRegistry, parseName, readLoaded, replaceImages } from './loaded.ts'
import { listObsoleteReferences } from './loaded-on-node.ts'

const folder = useEmptyFolder()
const imageOf = (name: string, content: string) => ({
  name: parseName(name),
  digest: sha256(content),
  bytes: 1,
  time: '',
})

test.each([
  ['hola', 'loaded/docker.io/library/hola', 'latest'],
  ['index.docker.io/ana/broker:V1', 'loaded/docker.io/ana/broker', 'V1'],
  ['localhost:5001/web', 'loaded/localhost_5001/web', 'latest'],
])('%s is stored in %s', (name, repository, tag) => {
  expect(locateInRegistry(parseName(name))).toEqual({ repository, tag })
})

test.each(['', 'Hola', 'práctica', '../a', 'a..b', 'a b', 'hola:', `hola@${sha256('')}`, `a:${'1'.repeat(129)}`])(
  'refuses the name %j',
  name => {
    expect(() => parseName(name)).toThrow('not a valid image name')
  },
)

test("the names of the cluster's images and of every app's builds are reserved", () => {
  const names = [
    imageReference({ name: 'web', tag: '1' }),
    'registry.k8s.io/pause:9',
    'traefik:v3',
    'traefik:v2',
    'web',
  ]
  expect(names.filter(name => !isLabImage(parseName(name), [parseName('traefik:v3')]))).toEqual(['traefik:v2', 'web'])
})

test('a damaged record is an error, except for messages', () => {
  write(join(folder, 'loaded-images.json'), '{')
  expect(() => readLoaded(folder)).toThrow('cannot be read')
  expect(listLoadedNames(folder)).toEqual([])
})

test('an image that is loaded again is no longer obsolete', () => {
  const [first, second] = [imageOf('hola', '1'), imageOf('hola', '2')]
  const record = replaceImages({ images: [second], obsolete: [first] }, [first.name], [first])
  expect(record).toEqual({ images: [first], obsolete: [{ name: second.name, digest: second.digest }] })
})

test('a node keeps what another tag needs, and an image that it has pulled from elsewhere', () => {
  const [v1, v2] = [imageOf('hola:v1', '1'), imageOf('hola:v2', '1')]
  const references = [v1.name, `docker.io/library/hola@${v1.digest}`, v2.name, sha256('id')]
  const found = Object.fromEntries(references.map(name => [name, v1.digest]))
  expect(listObsoleteReferences(found, { images: [v2], obsolete: [v1] })).toEqual([v1.name])
  expect(listObsoleteReferences(found, { images: [], obsolete: [v1, v2] })).toEqual(references)
  expect(listObsoleteReferences({ [v1.name]: sha256('public') }, { images: [], obsolete: [v1] })).toEqual([])
})
