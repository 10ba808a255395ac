// The mirror's parts are empty folders. Releases are located by a double, and then really downloaded and tried.
import { execFileSync } from 'node:child_process'
import { mkdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, test, vi } from 'vitest'
import { serve } from '../../../engine/connection/testing/http.ts'
import type { LabHosts } from '../../../engine/inventory/lab.ts'
import type { Options } from '../../../engine/play/arguments/options.ts'
import { defineStep } from '../../../engine/play/plays/step.ts'
import { labOf, strictProvider } from '../../../engine/play/testing/lab.ts'
import { performSteps } from '../../../engine/play/testing/runs.ts'
import { sha256 } from '../../../engine/resources/content.ts'
import { cacheFolder } from '../../../engine/state/folders.ts'
import { write, writeProgram } from '../../../engine/testing/files.ts'
import { suiteNeeds } from '../../../engine/testing/needs.ts'
import { useEmptyFolder, useStateHome } from '../../../engine/testing/scratch.ts'
import { stubUser } from '../../../engine/testing/user.ts'
import { imageContext } from '../../../kube/images/context.ts'
import { releasedBuildOf } from '../../../kube/images/released.ts'
import { stepsForBase } from '../../../mirror/base-images.ts'
import { importedFile } from '../../../mirror/earlier-parts.ts'
import { addOns, isDownloaded } from '../../../mirror/releases/add-ons.ts'
import type { Release } from '../../../mirror/releases/catalog.ts'
import { locateRelease } from '../../../mirror/releases/locate.ts'
import { forgetOrigin } from '../../../mirror/releases/origins.ts'
import type { MirrorStep } from '../../../mirror/step.ts'
import { folderOf, pathOfPart } from '../../../mirror/step-key.ts'
import { mirrorSteps } from '../../../mirror/steps.ts'
import { scriptFor } from '../../../mirror/testing/add-on-programs.ts'
import { imageOf } from '../../../roles/images/role.ts'
import { mirror } from './mirror.ts'
import { withLabParts } from './parts.ts'
import { requestUpdate } from './update.ts'

vi.mock('../../../mirror/releases/locate.ts', { spy: true })

suiteNeeds('linux')
useStateHome()
const folder = useEmptyFolder()

const vars = { images: { names: addOns.map(({ image }) => image) } }
const lab: LabHosts = {
  ...labOf(['cp'], { 'control-plane': ['cp'], registry: ['cp'] }),
  provider: 'local',
  source: 'mirror',
  settings: { hypervisor: 'uml' },
  vars,
  hosts: [{ name: 'cp', groups: ['all', 'cluster'], size: { cpus: 1 }, vars }],
}
const bundled = imageContext('ingress', 'linux/amd64')
const [fallback, released] = [bundled.tag, releasedBuildOf(bundled)?.tag]

async function provide(steps: readonly MirrorStep[]): Promise<void> {
  for (const step of steps) mkdirSync(await folderOf(cacheFolder(), step), { recursive: true })
}
const provideFallbackBase = () => provide(stepsForBase('docker.io/mambaorg/micromamba:2'))

function publish(scriptOf: (release: Release) => string): void {
  vi.mocked(locateRelease)
    .mockReset()
    .mockImplementation(async release => {
      const program = release.product.replace('metallb-', '')
      writeProgram(folder, program, scriptOf(release))
      const archive = execFileSync('tar', ['-czC', folder, program])
      const [url, checksum] = [await serve((_, response) => response.end(archive)), sha256(archive)]
      return { checksum, files: [{ url, checksum, bytes: archive.length }] }
    })
}

beforeEach(async ({ task }) => {
  vi.stubEnv('XDG_CACHE_HOME', join(folder, task.id))
  vi.stubEnv('ANDAMIO_DOWNLOADS', 'on')
  // Without root and RootlessKit, a build is refused before it starts.
  writeProgram(folder, 'rootlesskit', 'exit 1')
  vi.stubEnv('PATH', `${folder}:${process.env.PATH}`)
  stubUser('ordinary')
  addOns.forEach(forgetOrigin)
  publish(scriptFor)
  await provide([...mirrorSteps, ...stepsForBase('docker.io/library/debian:13-slim')])
})

async function up(is: 'absent' | 'stopped', { check = false, update = false } = {}) {
  let tag: string | undefined
  const look = defineStep({
    title: 'Test',
    async perform(run) {
      tag = imageOf(run, 'ingress').split(':')[1]
    },
  })
  const steps = withLabParts([...(update ? [requestUpdate({ values: {} } as Options)] : []), mirror(), look])
  const options = { check, yes: true, traits: { buildsLab: true } }
  const { events } = await performSteps(steps, { lab, provider: async () => strictProvider({ cp: { is } }), options })
  return {
    tag,
    outcome: events.flatMap(event => (event.type === 'resource.end' ? event.outcome : [])).join(),
    text: events.flatMap(event => (event.type === 'notice' ? event.text : [])).join('\n'),
    downloaded: addOns.filter(addOn => isDownloaded(addOn, cacheFolder())).length,
  }
}

test('a new lab downloads its add-ons as planned, and keeps them without the downloads', async () => {
  const text = expect.stringMatching(/To download .*: traefik, metrics-server, metallb-controller, metallb-speaker\.$/)
  expect(await up('absent', { check: true })).toEqual({ tag: released, outcome: 'would-change', downloaded: 0, text })
  expect(await up('absent')).toMatchObject({ tag: released, outcome: 'changed', downloaded: 4 })
  for (const { part } of addOns) rmSync(pathOfPart(cacheFolder(), part), { recursive: true })
  vi.stubEnv('ANDAMIO_DOWNLOADS', 'off')
  for (const update of [false, true])
    expect(await up('stopped', { update })).toMatchObject({ tag: released, outcome: 'ok' })
})

test('the first run that can download the patched Traefik replaces the old one, and nothing else', async () => {
  await provideFallbackBase()
  vi.stubEnv('ANDAMIO_DOWNLOADS', 'off')
  expect(await up('absent')).toMatchObject({ tag: fallback, text: expect.stringContaining('4 images must be built') })
  expect(await up('stopped')).toMatchObject({ tag: fallback, outcome: 'ok' })
  vi.stubEnv('ANDAMIO_DOWNLOADS', 'on')
  expect(await up('stopped')).toMatchObject({ tag: released, downloaded: 1 })
  expect(await up('stopped')).toMatchObject({ tag: released, outcome: 'ok' })
})

test('without a network, a lab with the old Traefik has nothing to change, and says why it stays', async () => {
  await provideFallbackBase()
  for (const { name, tag } of addOns.map(({ image }) => imageContext(image, 'linux/amd64')))
    write(join(cacheFolder(), `images/mirror/${name}-${tag}.json`))
  vi.mocked(locateRelease).mockRejectedValue(new Error('no route'))
  const text = expect.stringMatching(/\ntraefik cannot be downloaded: github.com: no route\. conda-forge's[^\n]*$/)
  expect(await up('absent', { check: true })).toEqual({ tag: fallback, outcome: 'ok', downloaded: 0, text })
})

test('an add-on that refuses our flags is built as before, under the tag of that build', async () => {
  await provideFallbackBase()
  publish(release => `case "$*" in *--ping=*|*-ml-labels*) echo unknown flag; exit 2; esac\n${scriptFor(release)}`)
  const text = expect.stringMatching(/speaker refuses .* compiled instead.*traefik refuses .*conda-forge/s)
  expect(await up('absent')).toEqual({ tag: fallback, outcome: 'changed', downloaded: 2, text })
  expect(await up('stopped')).toMatchObject({ tag: fallback, outcome: 'ok' })
})

test.each([
  { tag: released, downloaded: 0 },
  { tag: fallback, downloaded: 1 },
])('of the images in an imported archive, only an old Traefik is replaced: $tag', async ({ tag, downloaded }) => {
  const images = [{ name: 'ingress', tag }, ...addOns.slice(1).map(({ image }) => imageContext(image, 'linux/amd64'))]
  for (const image of images) write(join(cacheFolder(), `images/mirror/${image.name}-${image.tag}.json`))
  write(importedFile(cacheFolder()), JSON.stringify({ steps: {}, images }))
  expect(await up('absent')).toMatchObject({ tag: released, downloaded })
  expect(vi.mocked(locateRelease).mock.calls.length > 0).toBe(tag === fallback)
})
