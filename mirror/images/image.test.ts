import { expect, test } from 'vitest'
import { sha256 } from '../../engine/resources/content.ts'
import { images } from '../../kube/versions.ts'
import { configOf, type Layer, manifestOf, parseImageReference } from './image.ts'

const layer: Layer = { file: '/x', digest: 'sha256:11', size: 5, diffId: 'sha256:22' }
const image = { reference: 'registry.k8s.io/pause:3', layers: [], entrypoint: ['/pause'] }

test('the manifest has the digest of the configuration, and that has the digests of the uncompressed layers', () => {
  const config = configOf(image, [layer])
  expect(JSON.parse(config.toString())).toMatchObject({
    architecture: 'amd64',
    config: { Entrypoint: ['/pause'] },
    rootfs: { diff_ids: ['sha256:22'] },
  })
  expect(JSON.parse(manifestOf(config, [layer]).toString())).toMatchObject({
    config: { digest: sha256(config), size: config.length },
    layers: [{ digest: 'sha256:11', size: 5 }],
  })
})

test('equal images have equal digests', () => {
  expect(sha256(configOf(image, [layer]))).toBe(sha256(configOf({ ...image }, [{ ...layer }])))
})

test('parses references, including all that a cluster uses', () => {
  expect(parseImageReference('registry.k8s.io/coredns/coredns:v1.14.2')).toEqual({
    host: 'registry.k8s.io',
    name: 'coredns/coredns',
    tag: 'v1.14.2',
  })
  for (const reference of Object.values(images)) expect(parseImageReference(reference).host).toMatch(/\./)
  for (const odd of ['pause', 'pause:3', 'registry.k8s.io/pause', 'registry.k8s.io/Pause:3'])
    expect(() => parseImageReference(odd)).toThrow('HOST/NAME:TAG')
})
