import { readFileSync, writeFileSync } from 'node:fs'
import { createServer, type Server } from 'node:https'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { parse } from 'yaml'
import { tar } from '../../../engine/archive/tar.ts'
import { listen } from '../../../engine/connection/testing/http.ts'
import type { AppEntry } from '../../../engine/inventory/app-entry.ts'
import { openCa } from '../../../engine/pki/authority.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { labOf, strictProvider } from '../../../engine/play/testing/lab.ts'
import { createRun } from '../../../engine/play/testing/runs.ts'
import { sha256 } from '../../../engine/resources/content.ts'
import { writeFiles } from '../../../engine/testing/files.ts'
import { useEmptyFolder } from '../../../engine/testing/scratch.ts'
import { saveImages } from '../../../kube/images/testing/saved.ts'
import { systemsFact } from '../../../kube/systems/system.ts'
import type { Job } from '../../commands/command.ts'
import { writeScratchInventory } from '../../commands/smoke/scratch-inventory.ts'
import { ownRoles } from '../../inventory/own-roles.ts'
import { createStages } from '../../program/stages.ts'
import { fillsExportFact } from '../../steps/storage/export-move.ts'
import { type App, readApps } from '../read/app.ts'
import { pod } from '../testing/project.ts'
import { Deployment } from './deployment.ts'
import { checkPublications, publishImages } from './publish.ts'

const folder = useEmptyFolder()
/** The digests of a registry, by the path of a manifest. It answers as the OCI distribution specification says. */
let manifests: Map<string, string>
let registry: string
let server: Server
let acceptsPushes: boolean
/** The number of blobs and manifests that were sent. */
let uploads: number
const path = '/v2/ana/web/manifests/v1'

beforeEach(async () => {
  manifests = new Map()
  acceptsPushes = true
  uploads = 0
  const ca = await openCa(folder, 'demo')
  const { key, certificate } = await ca.server('registry', ['127.0.0.1'])
  server = createServer({ key: key.reveal(), cert: certificate }, async (request, response) => {
    const { method, url = '', headers } = request
    const body = await buffer(request)
    const digest = manifests.get(url)
    if (method === 'PUT') uploads++
    if (headers.authorization !== `Basic ${btoa('ana:token')}`) response.writeHead(401, { 'www-authenticate': 'Basic' })
    else if (method === 'HEAD')
      response.writeHead(digest ? 200 : 404, digest ? { 'docker-content-digest': digest } : {})
    else if (!acceptsPushes) response.writeHead(403)
    else response.writeHead(method === 'POST' ? 202 : 201, { location: '/v2/ana/web/blobs/uploads/1' })
    if (response.statusCode === 201 && url.includes('/manifests/')) manifests.set(url, sha256(body))
    response.end()
  })
  registry = `127.0.0.1:${await listen(server)}`
  writeFileSync(join(folder, 'config.json'), JSON.stringify({ auths: { [registry]: { auth: btoa('ana:token') } } }))
  for (const name of ['DOCKER_CONFIG', 'XDG_CACHE_HOME', 'XDG_CONFIG_HOME', 'XDG_RUNTIME_DIR']) vi.stubEnv(name, folder)
})

async function readEntry(shop: AppEntry, image: string): Promise<App> {
  writeFileSync(join(folder, 'web.yaml'), pod(image))
  return (await readApps({ apps: { shop }, file: join(folder, 'lab.yaml'), groups: new Map() }))[0] as App
}

function entryOf(image: string, publish: boolean | readonly string[], archive = saveImages(['one'])): AppEntry {
  writeFileSync(join(folder, 'web.tar'), archive)
  return { manifests: ['web.yaml'], images: { [image]: { archive: 'web.tar' } }, publish }
}

const readApp = (image: string, publish: boolean | readonly string[]) => readEntry(entryOf(image, publish), image)
const webImage = (): string => `${registry}/ana/web:v1`

interface Variant {
  readonly entry?: AppEntry
  readonly steps?: readonly Step[]
  readonly lab?: Partial<Run['lab']>
  readonly provider?: Run['provider']
  readonly known?: object
  readonly hasHosts?: boolean
}

/** Returns the outcomes and losses, or the code of the failure. */
async function up(version: string, options = {}, variant: Variant = {}): Promise<readonly string[]> {
  const { entry = entryOf(webImage(), true, saveImages([version])), steps = [checkPublications(), publishImages()] } =
    variant
  const { system } = await readEntry(entry, webImage())
  const log: string[] = []
  const vars = { images: { caFile: join(folder, 'pki/ca.crt'), ...variant.lab?.vars?.images } }
  const run = createRun({
    options,
    lab: { ...labOf([]), file: join(folder, 'lab.yaml'), apps: { shop: entry }, ...variant.lab, vars },
    ...(variant.provider && { provider: variant.provider }),
    stateFolder: folder,
    known: { [systemsFact]: [system], ...variant.known },
    emit(event) {
      if (event.type === 'notice' && event.loss) log.push('loss')
      if (event.type === 'resource.end') log.push(event.failure?.code ?? event.outcome)
    },
  })
  if (variant.hasHosts) run.hosts.found = new Map([['cp', { is: 'stopped', address: '127.0.0.1' }]])
  try {
    for (const step of steps) await step.perform(run)
  } catch (error) {
    if (log.length === 0) log.push((error as { failure: { code: string } }).failure.code)
  }
  await run.close()
  return log
}

test('the plan lists the push, a second run changes nothing, and a new build replaces our own', async () => {
  expect([await up('one', { check: true }), manifests.size]).toEqual([['would-change'], 0])
  expect([await up('one'), await up('one')]).toEqual([['changed'], ['ok']])
  const first = manifests.get(path)
  expect(await up('two')).toEqual(['changed'])
  expect(manifests.get(path)).not.toBe(first)
  expect(readFileSync(join(folder, 'published-images.json'), 'utf8')).toContain(manifests.get(path))
})

test('a tag that somebody else has pushed stays, unless the loss is accepted', async () => {
  await up('one')
  manifests.set(path, sha256('theirs'))
  expect(await up('one', { check: true })).toEqual(['loss', 'would-change'])
  expect([await up('one', { yes: false }), manifests.get(path)]).toEqual([['cannot-ask'], sha256('theirs')])
  expect(await up('one', { yes: true })).toEqual(['loss', 'changed'])
})

test('after a push, a run needs a login only for a new build', async () => {
  await up('one')
  writeFileSync(join(folder, 'config.json'), JSON.stringify({ auths: { [registry]: { auth: btoa('ana:expired') } } }))
  expect(await up('one')).toEqual(['ok'])
  writeFileSync(join(folder, 'config.json'), '{}')
  expect([await up('one'), await up('two')]).toEqual([[], ['registry-access']])
})

test('a login that may not push, and a missing one, end the run and the plan before any change', async () => {
  const steps = [checkPublications()]
  acceptsPushes = false
  for (const check of [false, true]) expect(await up('one', { check }, { steps })).toEqual(['registry-access'])
  writeFileSync(join(folder, 'config.json'), '{}')
  expect(await up('one', {}, { steps })).toEqual(['registry-access'])
})

test('offline, an edit stops a new lab at once; one that exists goes on, and reports the push as failed', async () => {
  await up('one')
  server.close().closeAllConnections()
  const deploy = vi.fn(async () => undefined)
  const steps = [checkPublications(), publishImages(), defineStep({ title: 'Deploy', perform: deploy })]
  expect([await up('two', {}, { steps }), deploy.mock.calls.length]).toEqual([['registry-access'], 0])
  expect([await up('two', {}, { steps, hasHosts: true }), deploy.mock.calls.length]).toEqual([['registry-access'], 1])
})

test('a push that is refused later ends the run', async () => {
  acceptsPushes = false
  expect(await up('one', {}, { steps: [publishImages()] })).toEqual(['push-failed'])
})

test('an image for arm64 alone is refused, unless the inventory asks for that platform', async () => {
  const provider = { ...strictProvider({}), architecture: async () => 'aarch64' }
  const lab = labOf(['cp'], { cluster: ['cp'] })
  const variant = { provider, lab, entry: entryOf(webImage(), true, saveImages(['one'], 'arm64')) }
  expect(await up('', {}, variant)).toEqual(['image-platform'])
  expect(await up('', {}, { ...variant, lab: { ...lab, vars: { images: { platform: 'linux/arm64' } } } })).toEqual([
    'changed',
  ])
})

test('an arm64 lab may publish an image whose FROM names amd64', async () => {
  const provider = { ...strictProvider({}), architecture: async () => 'aarch64' }
  const entry = { ...entryOf(webImage(), true), images: { [webImage()]: { context: 'web' } } }
  const variant = { provider, lab: labOf(['cp'], { cluster: ['cp'] }), entry, steps: [checkPublications()] }
  writeFiles(folder, { 'web/Dockerfile': 'FROM --platform=linux/amd64 debian\n' })
  expect(await up('', {}, variant)).toEqual([])
  writeFiles(folder, { 'web/Dockerfile': 'FROM debian\n' })
  expect(await up('', {}, variant)).toEqual(['image-platform'])
})

test("a build that copies a file of the app's secrets is refused before any change, unless the entry names it", async () => {
  writeFiles(folder, { 'web/Dockerfile': 'FROM scratch\nCOPY . .\n', 'web/db.txt': 'PASSWORD=mark\n' })
  const entry = {
    ...entryOf(webImage(), true),
    images: { [webImage()]: { context: 'web' } },
    secrets: { db: { envFile: ['web/db.txt'] } },
  }
  const steps = [checkPublications()]
  expect(await up('', {}, { entry, steps })).toEqual(['image-holds-secret'])
  expect(await up('', {}, { entry: { ...entry, publicFiles: ['web/db.txt'] }, steps })).toEqual([])
})

test('an archive with a secret file is not pushed', async () => {
  const layer = tar([{ path: 'app/.env', mode: 0o644, content: 'PASSWORD=mark\n' }])
  const config = { os: 'linux', architecture: 'amd64', rootfs: { diff_ids: [sha256(layer)] } }
  const manifest = [{ Config: 'config', RepoTags: ['web:1'], Layers: ['layer'] }]
  const files = { layer, config: JSON.stringify(config), 'manifest.json': JSON.stringify(manifest) }
  const archive = tar(Object.entries(files).map(([path, content]) => ({ path, content, mode: 0o644 })))
  expect(await up('', {}, { entry: entryOf(webImage(), true, archive) })).toEqual(['image-holds-secret'])
  expect(uploads).toBe(0)
})

describe('the registry gets no push', () => {
  afterEach(async () => {
    expect(uploads).toBe(0)
    expect(await up('one'), 'a whole up').toEqual(['changed'])
  })

  /** Those steps of `up --app` that concern publishing. */
  function listSteps(job: Job): readonly Step[] {
    const stages = createStages({ job, ownRoles, deployment: new Deployment(), mayOverlap: false })
    const all = [...stages.askFirst(), ...stages.publishImages()]
    return all.filter(({ title }) => /publish/i.test(title))
  }

  test('from --watch', async () => {
    expect(listSteps('app'), 'the steps without --watch').toHaveLength(2)
    expect(await up('one', {}, { steps: listSteps('watch') })).toEqual([])
  })

  test('from restore', async () => {
    expect(await up('one', {}, { known: { [fillsExportFact]: false } })).toEqual([])
  })

  test('from --limit', async () => {
    expect(await up('one', {}, { lab: { ...labOf(['cp', 'worker']), selected: ['cp'] } })).toEqual([])
  })

  test('from smoke', async () => {
    writeFileSync(join(folder, 'lab.yaml'), JSON.stringify({ apps: { shop: entryOf(webImage(), true) } }))
    const { file } = await writeScratchInventory(join(folder, 'lab.yaml'))
    expect(await up('', {}, { entry: parse(readFileSync(file, 'utf8')).apps.shop })).toEqual([])
  })
})

test.each([
  ['web:v1', true, 'The image web:v1 cannot be published under that name'],
  ['ana/web:v1', ['ana/wbe'], 'The app builds no image ana/wbe'],
])('%s with publish: %s is a mistake', async (image, publish, message) => {
  expect((await readApp(image, publish)).mistakes).toMatchObject([{ message }])
})
