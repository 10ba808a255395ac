// The server follows the makers' release scripts, as catalog.ts names them, and the OCI distribution specification.
import { execFileSync } from 'node:child_process'
import { createHash, randomBytes } from 'node:crypto'
import { existsSync, readdirSync, readFileSync, symlinkSync } from 'node:fs'
import type { RequestListener } from 'node:http'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { beforeEach, expect, test, vi } from 'vitest'
import { serve, useProxy } from '../../engine/connection/testing/http.ts'
import type { Emit } from '../../engine/report/events.ts'
import type { Files } from '../../engine/testing/files.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useEmptyFolder, writeFolder } from '../../engine/testing/scratch.ts'
import type { BuildOptions } from '../build-step.ts'
import { folderOf } from '../step-key.ts'
import { stepOf } from '../testing/fixtures.ts'
import type { ReleasedPrograms } from './catalog.ts'
import { downloadReleases } from './downloads.ts'
import { releaseLimits } from './fetch.ts'
import { describeOrigins, findOrigins } from './origins.ts'
import { unpackPrograms } from './unpack.ts'

vi.mock('./unpack.ts', { spy: true })

suiteNeeds('linux')
const cacheFolder = useEmptyFolder()
beforeEach(() => void vi.stubEnv('ANDAMIO_DOWNLOADS', ''))

const hash = (content: Buffer | string, algorithm = 'sha256') => createHash(algorithm).update(content).digest('hex')
const printing = (text: string) => `#!/bin/sh\necho ${text}\n`
const packFolder = (folder: string) => execFileSync('tar', ['-czC', folder, '.'])
const pack = (files: Files) => packFolder(writeFolder(files))
const packTool = () => pack({ 'bin/tool': printing('tool v1.2.3'), README: randomBytes(50_000) })

const servingFiles =
  (files: Files): RequestListener =>
  ({ url = '', headers }, response) => {
    const file = files[new URL(url, 'http://any').pathname]
    if (file === undefined) return void response.writeHead(404).end()
    const start = Number(/\d+/.exec(headers.range ?? '0'))
    if (start > 0 && start >= file.length) return void response.writeHead(416).end()
    const range = { 'content-range': `bytes ${start}-${file.length - 1}/${file.length}` }
    response.writeHead(start ? 206 : 200, { ...range, 'content-length': file.length - start })
    response.end(Buffer.from(file).subarray(start))
  }
const serving = (archive: Buffer) => servingFiles({ '/tool.tgz': archive, '/sums': hash(archive) })

async function download(
  server: string,
  differing: Partial<ReleasedPrograms> = {},
  changed = {},
  { signal = new AbortController().signal, offerRetry }: Partial<BuildOptions> = {},
) {
  const urls = { url: `${server}/tool.tgz`, checksumUrl: `${server}/sums` }
  const release = { product: 'tool', version: '1.2.3', format: 'archive', folder: 'bin/', programs: ['tool'] } as const
  const step = stepOf({ release: { ...release, ...urls, ...differing } })
  const limits = { ...releaseLimits, locateSeconds: 60, pauseSeconds: 0, ...changed }
  const said = [...describeOrigins(await findOrigins([step], signal, limits))]
  const emit: Emit = event => event.type === 'notice' && said.push(event.text)
  await downloadReleases([step], { cacheFolder, emit, signal, offerRetry }, limits)
  const folder = await folderOf(cacheFolder, step)
  return { files: existsSync(folder) ? readdirSync(folder) : undefined, said: said.join('\n') }
}
const accepted = { files: ['tool'], said: expect.stringContaining('Downloaded and verified 1 release, 1 MB.') }
const refused = (reason: string | RegExp) => ({ files: undefined, said: expect.stringMatching(reason) })

test.each<[string, (archive: Buffer) => string]>([
  ['a bare SHA-512', archive => hash(archive, 'sha512')],
  ['a line with a folder', archive => `${hash(archive)}  release/tool.tgz\n`],
  [
    'a signed list',
    archive => `-----BEGIN PGP SIGNED MESSAGE-----\n\n${hash('')}  other-tool.tgz\n${hash(archive)} *tool.tgz\r\n`,
  ],
])('takes only the programs, verified by %s', async (_, sums) => {
  const archive = packTool()
  expect(await download(await serve(servingFiles({ '/tool.tgz': archive, '/sums': sums(archive) })))).toEqual(accepted)
})

test("a pin outranks the server's checksum, and nothing runs before it matches", async () => {
  const marker = join(cacheFolder, 'ran')
  const server = await serve(serving(pack({ 'bin/tool': printing(`1.5.2; : >'${marker}'`) })))
  expect(await download(server, { checksum: `sha256:${hash('')}` })).toEqual(
    refused(/tool.tgz is not used: its checksum is .* compiled instead/),
  )
  expect(await download(server, { product: 'kubernetes', version: '1.36.3' })).toEqual(refused('not sha512:b0fc'))
  expect(existsSync(marker)).toBe(false)
})

test.each<[string, Files]>([
  ['has no file bin/tool', { 'usr/bin/tool': printing('1.2.3') }],
  ['prints "1.2.30", not version 1.2.3', { 'bin/tool': printing('1.2.30') }],
  ['prints "v1.2.3-rc.1"', { 'bin/tool': printing('v1.2.3-rc.1') }],
  ['does not run here: 1.2.3', { 'bin/tool': printing('1.2.3; exit 1') }],
])('refuses a verified archive that %s', async (reason, files) => {
  expect(await download(await serve(serving(pack(files))))).toEqual(refused(reason))
})

test('refuses a link in place of a program', async () => {
  const folder = writeFolder({ 'bin/real': printing('1.2.3') })
  symlinkSync(join(folder, 'bin/real'), join(folder, 'bin/tool'))
  expect(await download(await serve(serving(packFolder(folder))))).toEqual(refused('has no file'))
})

test('refuses a program that needs a C library, unless it runs only on hosts', async () => {
  const server = await serve(serving(readFileSync('/bin/sh')))
  const shell = { format: 'program', versionArguments: { tool: ['-c', 'echo 1.2.3'] } } as const
  expect(await download(server, shell)).toEqual(refused('not linked statically'))
  expect(await download(server, { ...shell, mayBeDynamic: ['tool'] })).toMatchObject({ files: ['tool'] })
})

const loginPage: RequestListener = (_, response) =>
  response.writeHead(200, { 'content-type': 'text/html' }).end('<html>')

test.each<[string, RequestListener, object?]>([
  ["network's login", loginPage],
  ['HTTP status 404', servingFiles({})],
  ['sums has no checksum of tool.tgz', servingFiles({ '/tool.tgz': 'x', '/sums': '' })],
  ['no response within 0.2 s', () => undefined, { locateSeconds: 0.2, relocateOfflineSeconds: 0.2 }],
])('says beforehand that it will compile: %s', async (reason, respond, limits) => {
  expect(await download(await serve(respond), {}, limits)).toEqual(refused(`^To compile: tool .*${reason}`))
})

test('asks the server that saves the least time only after another has answered', async () => {
  const ask = async (respond: RequestListener, locateSeconds: number) => {
    const third = vi.fn(serving(packTool()))
    const servers = await Promise.all([third, respond, respond].map(listener => serve(listener)))
    const release = {
      product: 'tool',
      version: '1.2.3',
      format: 'archive',
      programs: [],
      checksum: 'sha256:0',
    } as const
    const steps = servers.map((server, coldSeconds) =>
      stepOf({ coldSeconds, release: { ...release, url: `${server}/tool.tgz` } }),
    )
    const origins = await findOrigins(steps, new AbortController().signal, { ...releaseLimits, locateSeconds })
    return [describeOrigins(origins).join(' '), third.mock.calls.length]
  }
  expect(await ask(() => undefined, 0.2)).toEqual([expect.stringMatching(/not asked.*within 0.2 s.*connection/), 0])
  expect(await ask(servingFiles({}), 60)).toEqual([expect.stringMatching(/^To download.*To compile.*404/), 1])
})

test('a disk that fills during unpacking is no reason to compile', async () => {
  const server = await serve(serving(packTool()))
  vi.mocked(unpackPrograms).mockRejectedValueOnce(Object.assign(new Error('no space left'), { code: 'ENOSPC' }))
  await expect(download(server)).rejects.toThrow('no space left')
  expect(await download(server)).toEqual(accepted)
})

const sendingForever =
  (bytes: number): RequestListener =>
  (_, response) => {
    response.write(Buffer.from([0x1f, 0x8b]))
    const timer = setInterval(() => response.write(Buffer.alloc(bytes)), 10)
    response.on('close', () => clearInterval(timer))
  }

/** Serves the archive, but leaves the requests for its first bytes to `misbehave`. */
const serveBadly = (archive: Buffer, misbehave: RequestListener, always = true) =>
  serve((request, response) => {
    const isHit = request.method === 'GET' && request.url === '/tool.tgz' && (always || !request.headers.range)
    return (isHit ? misbehave : serving(archive))(request, response)
  })

test.each<[string, RequestListener, object?]>([
  ['text/html, not a release', loginPage],
  ['no data for 0.05 s', () => undefined, { silenceSeconds: 0.05 }],
  ['less than 2 MB arrived', sendingForever(1), { windowSeconds: 0.2 }],
  ['larger than 1 MB', sendingForever(20_000)],
])('gives a download up: %s', async (reason, misbehave, limits) => {
  expect(await download(await serveBadly(packTool(), misbehave), {}, limits)).toEqual(
    refused(`${reason}.*compiled instead`),
  )
})

test('Ctrl-C is no reason to compile, and the next run resumes', async () => {
  const archive = packTool()
  const server = await serveBadly(archive, (_, response) => response.write(archive.subarray(0, 9000)), false)
  const interrupt = new AbortController()
  const first = download(server, {}, {}, { signal: interrupt.signal })
  const partial = `${await folderOf(cacheFolder, stepOf({}))}.scratch/sha256-${hash(archive)}`
  await expect.poll(() => readFileSync(partial).length).toBe(9000)
  interrupt.abort(new Error('interrupted'))
  await expect(first).rejects.toThrow('interrupted')
  expect(await download(server, {}, { silenceSeconds: 600 })).toEqual(accepted)
})

test.each(['HEAD', 'GET'])('one refused %s is no reason to compile', async method => {
  const respond = serving(packTool())
  let refusals = 1
  const server = await serve((request, response) => {
    if (request.method === method && request.url === '/tool.tgz' && refusals-- > 0) response.writeHead(403).end()
    else respond(request, response)
  })
  expect(await download(server)).toEqual(accepted)
})

const limiting =
  (seconds: number): RequestListener =>
  (_, response) =>
    response.writeHead(429, { 'retry-after': String(seconds) }).end()

test.each<[string, RequestListener, number, object]>([
  ['leaves its first request unanswered', () => undefined, 1, { locateSeconds: 1, relocateOfflineSeconds: 60 }],
  ['answers 429', limiting(1), 2, {}],
  ['asks for a longer wait than a plan has', limiting(1), 4, { locateSeconds: 1 }],
  ['drops more connections than a request repeats', ({ socket }) => socket.destroy(), 10, {}],
])('downloads from a server that %s', async (_, misbehave, count, limits) => {
  const respond = serving(packTool())
  let requests = 0
  const server = await serve((...exchange) => (requests++ < count ? misbehave : respond)(...exchange))
  expect(await download(server, {}, limits)).toEqual(accepted)
})

test('does not wait for a Retry-After of an hour', async () => {
  const respond = vi.fn(limiting(3600))
  expect(await download(await serve(respond), { checksum: 'sha256:0' })).toEqual(
    refused('429, retry after 60 min. tool 1.2.3 is compiled instead'),
  )
  expect(respond).toHaveBeenCalledTimes(2)
})

test('offers to try again until the network is back, but not for a wrong release', async () => {
  const respond = serving(packTool())
  const offerRetry = vi.fn(async (_problem: string) => true)
  const server = await serve((...exchange) => (offerRetry.mock.calls.length < 2 ? loginPage : respond)(...exchange))
  const wrong = await download(await serve(respond), { version: '9.9.9' }, {}, { offerRetry })
  expect(wrong.said).not.toMatch(/again/)
  expect(offerRetry).not.toHaveBeenCalled()
  expect(await download(server, {}, {}, { offerRetry })).toEqual(accepted)
  expect(offerRetry).toHaveBeenNthCalledWith(2, expect.stringMatching(/^Cannot download tool 1.2.3 .*login/))
})

test('goes through the proxy', async () => {
  useProxy(await serve(serving(packTool())))
  expect(await download('http://releases.test')).toEqual(accepted)
})

test('asks no server if downloads are off', async () => {
  const respond = vi.fn(serving(packTool()))
  const server = await serve(respond)
  vi.stubEnv('ANDAMIO_DOWNLOADS', 'off')
  expect(await download(server)).toEqual({ files: undefined, said: 'To compile: tool (ANDAMIO_DOWNLOADS is off).' })
  vi.stubEnv('ANDAMIO_DOWNLOADS', 'no')
  await expect(download(server)).rejects.toMatchObject({ failure: { code: 'usage' } })
  expect(respond).not.toHaveBeenCalled()
})

test("takes a program from an image's topmost layer that has it, if all digests match", async () => {
  const describe = (blob: Buffer | string) => ({ digest: `sha256:${hash(blob)}`, size: blob.length })
  const layers = [pack({ 'bin/tool': printing('0.1') }), packTool(), pack({ other: '' })]
  const manifest = JSON.stringify({ layers: layers.map(describe) })
  const entry = (blob: string, architecture: string) => ({ ...describe(blob), platform: { os: 'linux', architecture } })
  const index = JSON.stringify({ manifests: [entry('', 'arm64'), entry(manifest, 'amd64')] })
  const pull = async (checksum: string, served = manifest) => {
    const server = await serve(
      servingFiles({
        [`/v2/a/b/manifests/${checksum}`]: index,
        [`/v2/a/b/manifests/sha256:${hash(manifest)}`]: served,
        ...Object.fromEntries(layers.map(layer => [`/v2/a/b/blobs/sha256:${hash(layer)}`, layer])),
      }),
    )
    return download(server, { format: 'image', url: `${server}/v2/a/b/manifests/v1`, checksum })
  }
  expect(await pull(describe('').digest)).toEqual(refused("the image's digest is"))
  expect(await pull(describe(index).digest, `${manifest} `)).toEqual(refused("the image's digest is"))
  expect(await pull(describe(index).digest)).toEqual(accepted)
})

/** The layers are listed from the bottom up. */
async function pullLayers(...layers: readonly Buffer[]) {
  const manifest = { layers: layers.map(layer => ({ digest: `sha256:${hash(layer)}`, size: layer.length })) }
  const blobs = Object.fromEntries(layers.map(layer => [`/v2/a/blobs/sha256:${hash(layer)}`, layer]))
  const server = await serve(servingFiles({ '/v2/a/manifests/v1': JSON.stringify(manifest), ...blobs }))
  return download(server, { format: 'image', url: `${server}/v2/a/manifests/v1` })
}

test("skips BuildKit's empty layer, and whiteouts of other files", async () => {
  const own = pack({ 'bin/.wh..wh..opq': '', 'bin/tool': printing('1.2.3') })
  const others = pack({ 'bin/.wh.too': '', 'etc/.wh..wh..opq': '' })
  expect(await pullLayers(own, gzipSync(Buffer.alloc(1024)), others)).toEqual(accepted)
})

test.each(['bin/.wh.tool', '.wh.bin', 'bin/.wh..wh..opq', '.wh..wh..opq'])(
  'refuses a program that a later layer removes with %s',
  async whiteout => {
    expect(await pullLayers(packTool(), pack({ [whiteout]: '' }))).toEqual(refused('a layer removes bin/tool'))
  },
)

test.each([
  ['bin/tool', 'bin/other'],
  ['bin', 'usr/other'],
])('refuses a program if a later layer makes %s a link', async (link, file) => {
  const folder = writeFolder({ [file]: '' })
  symlinkSync('elsewhere', join(folder, link))
  expect(await pullLayers(packTool(), packFolder(folder))).toEqual(refused('replaces it with a link'))
})
