import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { getCACertificates, setDefaultCACertificates } from 'node:tls'
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { serve } from '../../engine/connection/testing/http.ts'
import { createCaCertificate, createServerCertificate } from '../../engine/pki/x509.ts'
import { sha256 } from '../../engine/resources/content.ts'
import { Secret } from '../../engine/shell/secret.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import type { PullSettings } from '../registry/inspect.ts'
import { Hub, hubLogin } from '../registry/testing/hub.ts'
import { PublicImageCache } from './public-cache.ts'

const authority = await createCaCertificate('hub', 2)
const pair = await createServerCertificate(authority, ['127.0.0.1'], 2)
const ca = authority.certificate
const login = { user: hubLogin.user, password: new Secret(hubLogin.password) }
const { signal } = new AbortController()

let hub: Hub
let url: string
let folder: string
/** The status of all responses, if the registry is out of order. */
let outage: number | undefined

beforeEach(async () => {
  vi.stubEnv('ANDAMIO_NO_REGISTRY_CHECK', '')
  hub = new Hub()
  outage = undefined
  url = await serve(
    (request, response) => (outage ? response.writeHead(outage).end() : hub.respond(request, response)),
    pair,
  )
  folder = writeFolder()
})

interface Options {
  readonly platform?: string
  readonly settings?: PullSettings
  readonly bytes?: number
}

function pull(image: string, { platform = 'linux/amd64', settings = { ca }, bytes = 1e9 }: Options = {}) {
  const cache = new PublicImageCache(folder, signal, { bytes, freeBytes: 0 })
  return cache.fetch(`${new URL(url).host}/${image}`, platform, settings)
}

const blobs = (): string => join(folder, 'public-images/blobs/sha256')
const fileOf = (digest = ''): string => join(blobs(), digest.slice('sha256:'.length))

test("fetches each layer of one platform once, and keeps the registry's digest", async () => {
  const [one, two] = [hub.push('ana/one:1'), hub.push('ana/two:1')]
  for (const name of ['ana/one:1', 'ana/two:1', `ana/one:old@${one.digest}`]) await pull(name)
  hub.requests.length = 0
  expect(await pull('ana/two:1')).toMatchObject({ digest: two.digest })
  expect([hub.requests, hub.pullsLeft]).toEqual([['HEAD /v2/ana/two/manifests/1'], 98])
  expect(readdirSync(blobs())).toHaveLength(9)
})

test('follows a tag that has moved', async () => {
  const first = hub.push('ana/web:latest')
  await pull('ana/web:latest')
  const second = hub.push('ana/web:latest')
  expect(await pull('ana/web:latest')).toMatchObject({ digest: second.digest })
  expect(hub.listSentLayers()).toEqual([...new Set([...first.layers, ...second.layers])].sort())
})

test('serves its copy while the registry limits requests, and not once the image has become private', async () => {
  const { digest } = hub.push('ana/web:1')
  await pull('ana/web:1')
  outage = 429
  expect(await pull('ana/web:1')).toMatchObject({ digest })
  await expect(pull('ana/web:2')).rejects.toMatchObject({ status: 429 })
  outage = 401
  expect(await pull('ana/web:1')).toBeUndefined()
})

test('takes no image of another platform', async () => {
  hub.push('ana/web:1')
  expect(await pull('ana/web:1', { platform: 'linux/s390x' })).toBeUndefined()
  expect(hub.listSentLayers()).toEqual([])
})

describe('a private image is not fetched', () => {
  beforeEach(() => void hub.push('private/web:1'))

  test('with the login of its registry', async () => {
    expect(await pull('private/web:1', { settings: { ca, login } })).toBeUndefined()
    expect(hub.requests).toEqual([])
  })

  test('from a mirror that gives it to anyone', async () => {
    const trusted = getCACertificates()
    onTestFinished(() => setDefaultCACertificates(trusted))
    setDefaultCACertificates([ca])
    const mirror = new Hub()
    mirror.push('hub/private/web:1')
    expect(
      await pull('private/web:1', { settings: { mirror: `${await serve(mirror.respond, pair)}/v2/hub` } }),
    ).toBeUndefined()
    expect(mirror.requests).toEqual(['HEAD /v2/hub/private/web/manifests/1'])
  })

  test('with the login of a mirror', async () => {
    const settings = { ca, login, mirror: url }
    // The registry itself has a certificate that this machine does not trust.
    await expect(pull('private/web:1', { settings })).rejects.toThrow('certificate')
    expect(hub.requests).toEqual(['HEAD /v2/private/web/manifests/1'])
  })
})

test('takes an image from the mirror if this machine does not reach its registry', async () => {
  const mirror = new Hub()
  const { layers } = mirror.push('hub/ana/web:1')
  await pull('ana/web:1', { settings: { ca, mirror: `${await serve(mirror.respond, pair)}/v2/hub` } })
  expect([mirror.listSentLayers(), hub.requests]).toEqual([layers.toSorted(), []])
})

describe('a layer is fetched again', () => {
  test.each([
    ['that breaks off', (layer: Buffer) => layer.subarray(0, 100)],
    ['that arrives damaged', (layer: Buffer) => Buffer.alloc(layer.length)],
  ])('%s', async (_, damage) => {
    const [layer] = hub.push('ana/web:1').layers
    hub.damage = vi.fn((intact: Buffer) => intact).mockImplementationOnce(damage)
    await pull('ana/web:1')
    expect(sha256(readFileSync(fileOf(layer)))).toBe(layer)
    expect(readdirSync(blobs())).toHaveLength(5)
  })

  test('that is damaged on the disk', async () => {
    const { layers } = hub.push('ana/web:1')
    await pull('ana/web:1')
    writeFileSync(fileOf(layers[1]), readFileSync(fileOf(layers[1])).reverse())
    await pull('ana/web:1')
    expect(hub.listSentLayers()).toEqual([...layers, layers[1]].sort())
  })
})

test('the least recently used layers make room, and an image beyond the limit is refused', async () => {
  const names = ['ana/one:1', 'ana/two:1', 'ana/three:1']
  for (const name of names) hub.push(name)
  vi.useFakeTimers({ toFake: ['Date'] })
  // An own layer has 50 kB.
  for (const name of ['ana/one:1', 'ana/two:1', 'ana/one:1', 'ana/three:1']) {
    vi.advanceTimersByTime(3_600_000)
    await pull(name, { bytes: 130_000 })
  }
  const cache = new PublicImageCache(folder, signal)
  const kept = names.filter(name => cache.find(`${new URL(url).host}/${name}`, 'linux/amd64'))
  expect(kept).toEqual(['ana/one:1', 'ana/three:1'])
  await expect(pull('ana/two:1', { bytes: 40_000 })).rejects.toThrow('no room')
})
