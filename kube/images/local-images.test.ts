import { join } from 'node:path'
import { expect, test } from 'vitest'
import { tar } from '../../engine/archive/tar.ts'
import { sha256 } from '../../engine/resources/content.ts'
import { sh } from '../../engine/shell/sh.ts'
import { write } from '../../engine/testing/files.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { openLocalImages, readCreationTime } from './local-images.ts'
import { useFakePrograms } from './testing/fake-programs.ts'
import { layer, saveImages } from './testing/saved.ts'

const scratch = useEmptyFolder()
const fake = useFakePrograms()
const archive = join(scratch, 'image.tar')
const open = (source: string, signal = new AbortController().signal) =>
  openLocalImages(source, { platform: 'linux/amd64', scratch, signal })

const describe = (type: string, content: string | Buffer) => ({
  mediaType: `application/vnd.oci.image.${type}`,
  digest: sha256(content),
  size: content.length,
})
const blob = (named: string | Buffer, content = named) => ({
  path: `blobs/${sha256(named).replace(':', '/')}`,
  mode: 0o644,
  content,
})
const configFor = (architecture: string): string =>
  JSON.stringify({ os: 'linux', architecture, rootfs: { diff_ids: [sha256(layer)] } })
const manifestFor = (architecture: string): string =>
  JSON.stringify({
    config: describe('config.v1+json', configFor(architecture)),
    layers: [describe('layer.v1.tar', layer)],
  })

/**
 * As containerd's exporter (core/images/archive/exporter.go) writes it for Docker on arm64: the index lists both platforms,
 * also one that was not pulled, and manifest.json only the daemon's.
 */
function saveOnArm(...pulled: readonly string[]): Buffer {
  const list = JSON.stringify({
    manifests: ['arm64', 'amd64'].map(architecture => ({
      ...describe('manifest.v1+json', manifestFor(architecture)),
      platform: { os: 'linux', architecture },
    })),
  })
  const annotations = { 'io.containerd.image.name': 'docker.io/library/hola:latest' }
  const saved = [{ Config: blob(configFor('arm64')).path, RepoTags: ['hola:latest'], Layers: [blob(layer).path] }]
  const index = { manifests: [{ ...describe('index.v1+json', list), annotations }] }
  return tar([
    ...[layer, list, ...pulled.map(configFor), ...pulled.map(manifestFor)].map(content => blob(content)),
    { path: 'index.json', mode: 0o644, content: JSON.stringify(index) },
    { path: 'manifest.json', mode: 0o644, content: JSON.stringify(saved) },
  ])
}

/** See image-layout.md of github.com/opencontainers/image-spec. */
function saveLayout(name: string, architecture = 'amd64', storedLayer = layer): Buffer {
  const config = configFor(architecture)
  const manifest = manifestFor(architecture)
  const manifests = [
    { ...describe('manifest.v1+json', manifest), annotations: { 'org.opencontainers.image.ref.name': name } },
  ]
  return tar([
    { path: 'index.json', mode: 0o644, content: JSON.stringify({ manifests }) },
    blob(config),
    blob(manifest),
    blob(layer, storedLayer),
  ])
}

test.each([
  ['two saved images', saveImages(['a:1', 'b:2']), [['a:1'], ['b:2']]],
  ['a layout', saveLayout('ana/web:1'), [['ana/web:1']]],
  ['a layout that has only a tag', saveLayout('latest'), [[]]],
])('finds the names of %s', async (_, content, names) => {
  write(archive, content)
  expect((await open(archive)).map(image => image.names)).toEqual(names)
})

test.each([
  ['2026-12-01T10:00:00.123456789+01:00', Date.UTC(2026, 11, 1, 9, 0, 0, 123)],
  ['1980-01-01T00:00:01Z', undefined],
  [undefined, undefined],
])('reads the creation time %s', async (created, time) => {
  const content = Buffer.from(JSON.stringify({ created }))
  expect(await readCreationTime({ blobs: [{ content, digest: sha256(content), bytes: content.length }] })).toBe(time)
})

test.each([
  ['a truncated archive', saveImages(['a']).subarray(0, 1000), /truncated/],
  ['a truncated layout', saveLayout('a').subarray(0, 4000), /truncated/],
  ['a damaged layout', saveLayout('a', 'amd64', Buffer.from('other')), /damaged/],
  ['an export', layer, /docker export/],
  ['an archive for another CPU', saveImages(['a'], 'arm64'), /image-platform/],
  ['an index whose image for the nodes was not pulled', saveOnArm('arm64'), /image-platform/],
  ['a layout for another CPU', saveLayout('a', 'arm64'), /image-platform/],
])('refuses %s', async (_, content, cause) => {
  write(archive, content)
  expect(JSON.stringify(await open(archive).catch(error => error.failure))).toMatch(cause)
})

// The commands and the prefix `localhost/` are those of podman-save(1) and podman-build(1).
test("takes Podman's image if Docker lacks it, under the name that was typed", async () => {
  write(archive, saveImages(['localhost/hola:latest']))
  for (const name of ['bash', 'cat']) fake(name, `exec /bin/${name} "$@"`)
  fake('docker', 'echo "No such image" >&2; exit 1')
  await expect(open('hola')).rejects.toMatchObject({
    failure: { cause: expect.stringContaining('docker: No such image; podman: not installed') },
  })
  fake('podman', sh`case "$*" in 'image inspect '*) ;; 'save hola:latest') cat ${archive} ;; *) exit 1 ;; esac`)
  expect(await open('hola')).toMatchObject([{ names: ['hola:latest'] }])
})

test("takes the nodes' platform from the index of an archive", async () => {
  write(archive, saveOnArm('arm64', 'amd64'))
  expect(await open(archive)).toMatchObject([
    { names: ['docker.io/library/hola:latest'], image: { manifest: { digest: sha256(manifestFor('amd64')) } } },
  ])
})

test('an interrupt is not taken for a damaged archive', async () => {
  write(archive, saveImages(['a']))
  await expect(open(archive, AbortSignal.abort('interrupted'))).rejects.toBe('interrupted')
})

// The flag is that of `docker image save` since Docker 28; the last message is from docker/cli#5476.
test("asks Docker for the nodes' platform, and does without that before Docker 28", async () => {
  for (const name of ['bash', 'cat']) fake(name, `exec /bin/${name} "$@"`)
  const fakeDocker = (withFlag: string, without: string) =>
    fake(
      'docker',
      `case "$*" in 'image inspect '*) ;; 'save --platform linux/amd64 hola:latest') ${withFlag} ;;
'save hola:latest') ${without} ;; *) exit 1 ;; esac`,
    )
  const unknownFlag = 'echo unknown flag: --platform >&2; exit 125'
  const notFound = 'echo unable to create manifests file: not found >&2; exit 1'
  write(archive, saveImages(['hola:latest']))
  fakeDocker(sh`cat ${archive}`, notFound)
  expect(await open('hola')).toMatchObject([{ names: ['hola:latest'] }])
  fakeDocker(unknownFlag, sh`cat ${archive}`)
  expect(await open('hola')).toMatchObject([{ names: ['hola:latest'] }])
  fakeDocker(unknownFlag, notFound)
  await expect(open('hola')).rejects.toMatchObject({ failure: { next: expect.stringContaining('Update Docker') } })
})
