import { expect, test } from 'vitest'
import type { HostWriter } from '../../engine/resource/host.ts'
import { present } from '../../engine/resource/resource.ts'
import { sha256 } from '../../engine/resources/content.ts'
import type { Image } from '../registry/oci-layout.ts'
import { locateInRegistry, parseName } from './loaded.ts'
import { loadedInRegistry, separateId, stagingTag } from './loaded-in-registry.ts'

const digest = sha256('manifest')
const manifests = 'loaded/docker.io/library/hola/_manifests'
const revision = `${manifests}/revisions/${digest.replace(':', '/')}`

/** Removes hola:v1 from a registry in which these tags have its manifest. Returns the folders that are deleted. */
async function removeAmong(...tags: readonly string[]): Promise<readonly string[] | undefined> {
  const scripts: string[] = []
  const on = { run: async (script: string) => String(scripts.push(script)) } as unknown as HostWriter
  const links = Object.fromEntries(
    [revision, ...tags.map(tag => `${manifests}/tags/${tag}`)].map(path => [path, digest]),
  )
  const resource = loadedInRegistry('/data', { images: [], obsolete: [{ name: parseName('hola:v1'), digest }] })
  await resource.apply(on, present(links), { change: () => false })
  return scripts[0]?.split('rm -r ')[1]?.split(' ')
}

test('a manifest goes with its last tag, and stays for a tag that the record does not know', async () => {
  expect(await removeAmong('v1')).toEqual([revision, `${manifests}/tags/v1`])
  expect(await removeAmong('v1', 'v2')).toEqual([`${manifests}/tags/v1`])
})

const config = { os: 'linux', config: { Cmd: ['hola'], Labels: { author: 'ana' } }, rootfs: { diff_ids: ['a'] } }

/** Stages the same image under each name in turn, as `image load` does. Returns what the registry has for each. */
async function stageAs(...names: readonly string[]) {
  const stored = new Map<string, string>()
  const read = async (repository: string, reference: string): Promise<string> =>
    stored.get(`${repository} ${reference}`) ?? Promise.reject(new Error('404'))
  const writer = {
    configOf: read,
    async manifestOf(repository: string, reference: string) {
      const text = await read(repository, reference)
      return { mediaType: 'manifest', content: Buffer.from(text), digest: sha256(text) }
    },
    async push(repository: string, tag: string, { manifest, blobs }: Image) {
      for (const reference of [tag, manifest.digest]) stored.set(`${repository} ${reference}`, String(manifest.content))
      for (const blob of blobs) if ('content' in blob) stored.set(`${repository} ${blob.digest}`, String(blob.content))
    },
  }
  const toBlob = (value: object) => {
    const content = Buffer.from(JSON.stringify(value))
    return { content, digest: sha256(content), bytes: content.length, mediaType: 'any' }
  }
  const original = toBlob({ config: { digest: toBlob(config).digest }, layers: ['layer'] })
  const lost = { name: parseName('lost'), digest }
  const staged = []
  for (const name of names.map(parseName)) {
    const { repository } = locateInRegistry(name)
    await writer.push(repository, stagingTag, { manifest: original, blobs: [toBlob(config)] })
    await separateId(writer, name, [lost, ...staged])
    const manifest = await writer.manifestOf(repository, stagingTag)
    const { config: descriptor, layers } = JSON.parse(String(manifest.content))
    staged.push({
      name,
      digest: manifest.digest,
      layers,
      config: JSON.parse(await read(repository, descriptor.digest)),
    })
  }
  return staged
}

test('a name in another repository gets an image ID of its own, with the same layers and settings', async () => {
  const labelled = (repository: string) => ({
    ...config,
    config: { Cmd: ['hola'], Labels: { author: 'ana', 'andamio.repository': repository } },
  })
  const staged = await stageAs('hola', 'hola:v2', 'ana/hola:v1', 'ghcr.io/ana/hola')
  expect(staged.map(image => image.config)).toEqual([
    config,
    config,
    labelled('docker.io/ana/hola'),
    labelled('ghcr.io/ana/hola'),
  ])
  expect(new Set(staged.flatMap(image => image.layers))).toEqual(new Set(['layer']))
})
