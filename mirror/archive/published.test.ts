import { existsSync, statSync } from 'node:fs'
import { mkdir, readdir, readFile, rm, stat, symlink, writeFile } from 'node:fs/promises'
import type { RequestListener } from 'node:http'
import { join } from 'node:path'
import { beforeEach, expect, test, vi } from 'vitest'
import { hashOfFile } from '../../engine/archive/hash-of-file.ts'
import { serve } from '../../engine/connection/testing/http.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { ImageCache } from '../../kube/images/image-cache.ts'
import { stepsToBuild } from '../build-mirror.ts'
import type { BuildOptions } from '../build-step.ts'
import { folderOf } from '../step-key.ts'
import { buildOptions, stepOf } from '../testing/fixtures.ts'
import { writeArchive } from './export.ts'
import { importPublished, mayContainMissing } from './published.ts'

suiteNeeds('linux')

const folder = useEmptyFolder()
const at = (...parts: string[]) => join(folder, ...parts)
const [programs, disk] = [stepOf({ name: 'programs' }), stepOf({ name: 'disk' })]
const steps = [programs, disk]
const partial = () => at('student/mirror/.published', `${sha256}.partial`)
let [bytes, sha256] = [Buffer.alloc(0), '']
let ranges: (string | undefined)[] = []
let warnings: string[] = []

beforeEach(async () => {
  for (const step of steps) await mkdir(await folderOf(at('teacher'), step), { recursive: true })
  await writeArchive(at('class.tar'), { steps, addImages: async () => [] }, buildOptions(at('teacher')))
  bytes = await readFile(at('class.tar'))
  sha256 = await hashOfFile(at('class.tar'), 'sha256', 'hex')
  ranges = []
  warnings = []
})

async function take(source: string | RequestListener, known = steps, silenceSeconds = 60): Promise<void> {
  const recording =
    (respond: RequestListener): RequestListener =>
    (request, response) => {
      ranges.push(request.headers.range)
      respond(request, response)
    }
  const archive = typeof source === 'string' ? source : `${await serve(recording(source))}/class.tar?token=secret`
  const options: BuildOptions = {
    ...buildOptions(at('student')),
    emit: event => void (event.type === 'notice' && warnings.push(event.text)),
  }
  const destination = { steps: known, images: new ImageCache(at('student/images')), isNeeded: async () => true }
  await importPublished({ archive, sha256 }, destination, options, { silenceSeconds, attempts: 2, pauseSeconds: 0 })
}

/** Answers as RFC 9110 says, and closes the connection after `most` bytes. */
const sending =
  (most = bytes.length, knowsRanges = true): RequestListener =>
  async ({ headers }, response) => {
    const start = knowsRanges ? Number(/\d+/.exec(headers.range ?? '0')?.[0]) : 0
    if (start >= bytes.length) return void response.writeHead(416).end()
    if (start > 0) response.setHeader('content-range', `bytes ${start}-${bytes.length - 1}/${bytes.length}`)
    response.writeHead(start > 0 ? 206 : 200, { 'content-length': bytes.length - start })
    if (start + most >= bytes.length) return void response.end(bytes.subarray(start))
    response.write(bytes.subarray(start, start + most))
    // Node drops the unread bytes of a broken response.
    await vi.waitUntil(() => statSync(partial(), { throwIfNoEntry: false })?.size === start + most, { timeout: 50_000 })
    response.socket?.end()
  }

async function leaveFirst(length: number): Promise<void> {
  await mkdir(at('student/mirror/.published'), { recursive: true })
  await writeFile(partial(), bytes.subarray(0, length))
}

const missing = async (known = steps) => (await stepsToBuild(at('student'), known)).map(({ name }) => name)
const failing = (code: string, cause: string) => ({ failure: { code, cause: expect.stringContaining(cause) } })

test('imports a download, and keeps only the list of its contents', async () => {
  await take(sending())
  expect(await missing()).toEqual([])
  expect(await readdir(at('student/mirror/.published'))).toEqual([`${sha256}.json`])
})

test('imports a file, and leaves it in place', async () => {
  await take(at('class.tar'))
  expect([await missing(), existsSync(at('class.tar'))]).toEqual([[], true])
})

test('resumes an earlier run, and after every broken connection', async () => {
  await leaveFirst(1000)
  await take(sending(3000))
  expect(ranges).toEqual(['bytes=1000-', 'bytes=4000-', 'bytes=7000-', 'bytes=10000-'])
  expect(await missing()).toEqual([])
})

test('imports a download that was interrupted after its last byte', async () => {
  await leaveFirst(bytes.length)
  await take(sending())
  expect(await missing()).toEqual([])
})

test('starts again if the server ignores ranges, but not forever', async () => {
  await expect(take(sending(3000, false))).rejects.toMatchObject(failing('mirror-archive-unreadable', 'aborted'))
  await take(sending(bytes.length, false))
  expect(await missing()).toEqual([])
})

test('gives up a connection that stays silent', async () => {
  await expect(take(() => undefined, steps, 0.01)).rejects.toMatchObject(
    failing('mirror-archive-unreadable', 'no data'),
  )
})

test('repeats a request after 503, but not after 404, and prints no token', async () => {
  await expect(take((_, response) => void response.writeHead(404).end())).rejects.toMatchObject({
    failure: { cause: 'HTTP status 404', place: expect.stringMatching(/class\.tar$/) },
  })
  expect(ranges).toHaveLength(1)
  await take((request, response) =>
    ranges.length === 2 ? response.writeHead(503).end() : sending()(request, response),
  )
  expect(await missing()).toEqual([])
})

test("a captive portal's page is named, and does not replace what has arrived", async () => {
  await leaveFirst(1000)
  const portal: RequestListener = (_, response) =>
    void response.writeHead(200, { 'content-type': 'text/html' }).end('<!doctype html><title>Log in</title>')
  await expect(take(portal)).rejects.toMatchObject({
    failure: { cause: expect.stringContaining('text/html'), next: expect.stringContaining('login page') },
  })
  expect((await stat(partial())).size).toBe(1000)
})

test('a truncated archive fails its checksum, and its download is not resumed', async () => {
  bytes = bytes.subarray(0, 2000)
  await writeFile(at('class.tar'), bytes)
  const found = await hashOfFile(at('class.tar'), 'sha256', 'hex')
  for (const source of [at('class.tar'), sending()])
    await expect(take(source)).rejects.toMatchObject(failing('mirror-archive-damaged', found))
  expect([await missing(), existsSync(partial())]).toEqual([['programs', 'disk'], false])
})

test('a missing file is named', async () => {
  await expect(take(at('other.tar'))).rejects.toMatchObject(failing('mirror-archive-unreadable', 'other.tar'))
})

test('a full disk is reported before the download if its size is known, and else during it', async () => {
  const huge: RequestListener = (_, response) => response.writeHead(200, { 'content-length': 2 ** 52 }).flushHeaders()
  await expect(take(huge)).rejects.toMatchObject(failing('disk-full', 'are free'))
  await symlink('/dev/full', partial())
  await expect(take(sending())).rejects.toMatchObject(failing('disk-full', 'ENOSPC'))
})

test('of another release, it takes the parts that fit, warns, and is not wanted for the rest', async () => {
  const newDisk = { ...disk, inputs: async () => ['2'] }
  const mayHave = (step = newDisk) =>
    mayContainMissing({ archive: '', sha256 }, { steps: [step], images: [] }, at('student'))
  expect(await mayHave()).toBe(true)
  await take(sending(), [programs, newDisk])
  expect(await missing([programs, newDisk])).toEqual(['disk'])
  expect(warnings).toEqual([expect.stringMatching(/another release.*: disk\./)])
  expect(await mayHave()).toBe(false)
  await rm(await folderOf(at('student'), programs), { recursive: true })
  expect(await mayContainMissing({ archive: '', sha256 }, { steps: [programs], images: [] }, at('student'))).toBe(true)
})

test('only warns if no part fits', async () => {
  await take(sending(), [])
  expect(warnings).toEqual([expect.stringContaining('nothing was imported')])
})

test('an archive that was not seen yet may have the images that are missing', async () => {
  const mayHave = (images: { name: string; tag: string }[]) =>
    mayContainMissing({ archive: '', sha256 }, { steps: [], images }, at('student'))
  expect([await mayHave([]), await mayHave([{ name: 'volumes', tag: '1' }])]).toEqual([false, true])
})

test('an archive may have a public image until an import has shown that it lacks it', async () => {
  const missing = { steps: [], images: [], pulled: ['docker.io/library/postgres:17'] }
  const mayHave = () => mayContainMissing({ archive: '', sha256 }, missing, at('student'))
  expect(await mayHave()).toBe(true)
  await take(sending())
  expect(await mayHave()).toBe(false)
})

test("a proxy's refusal of the login is named at once", async () => {
  let requests = 0
  vi.stubEnv('http_proxy', await serve((_, response) => void response.writeHead(407, { 'x-count': ++requests }).end()))
  vi.stubEnv('no_proxy', 'none.test')
  await expect(take('http://archive.test/class.tar')).rejects.toMatchObject({
    failure: { cause: expect.stringContaining('HTTP 407'), next: expect.stringContaining('HTTPS_PROXY') },
  })
  expect(requests).toBe(1)
})
