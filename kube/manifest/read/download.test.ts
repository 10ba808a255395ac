import { readdirSync } from 'node:fs'
import { createServer, type RequestListener } from 'node:http'
import { Readable } from 'node:stream'
import { beforeEach, expect, test } from 'vitest'
import { listen } from '../../../engine/connection/testing/http.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import { sha256Of } from './download.ts'
import { readManifests } from './sources.ts'
import { configMap, serveFiles, summarize, useEmptyCache } from './testing/folder.ts'

let cache: string
beforeEach(() => {
  cache = useEmptyCache()
})

const text = configMap('a')
const pin = `#sha256=${sha256Of(text)}`

test('a pinned file is read without its server from then on, but not under another URL', async () => {
  const { url, close } = await serveFiles(writeFolder({ 'v1.yaml': text, 'v2.yaml': configMap('b') }))
  expect(summarize(await readManifests([`${url}/v1.yaml${pin}`]))).toEqual(['a'])
  expect((await readManifests([`${url}/v2.yaml${pin}`])).mistakes).toMatchObject([{ code: 'package-altered' }])
  close()
  expect(summarize(await readManifests([`${url}/v1.yaml${pin}`]))).toEqual(['a'])
})

test('a download that is cut off resumes', async () => {
  const server = createServer(({ headers }, response) => {
    if (headers.range !== 'bytes=9-')
      response.writeHead(200, { 'content-length': text.length }).write(text.slice(0, 9), () => response.destroy())
    else response.writeHead(206, { 'content-range': `bytes 9-${text.length - 1}/${text.length}` }).end(text.slice(9))
  })
  expect(summarize(await readManifests([`http://127.0.0.1:${await listen(server)}/a.yaml${pin}`]))).toEqual(['a'])
})

function* endless() {
  while (true) yield Buffer.alloc(2 ** 16, '#')
}

const answers: Readonly<Record<string, RequestListener>> = {
  file: (_, response) => response.end(text),
  page: (_, response) => response.end('\n<!DOCTYPE html>\n<title>install.yaml</title>'),
  missing: (_, response) => response.writeHead(404).end(),
  endless: (_, response) => Readable.from(endless()).pipe(response),
  cut: (_, response) => response.writeHead(200, { 'content-length': 999 }).write(text, () => response.destroy()),
}

test.each([
  ['file', '', `append to the URL: ${pin}`],
  ['file', '#sha256=abc', `It has ${sha256Of(text)}, not abc`],
  ['page', '', 'a web page'],
  ['missing', pin, 'HTTP status 404'],
  ['endless', pin, 'larger than 17 MB'],
  ['cut', pin, 'could not be downloaded'],
])('the answer "%s" for a URL with %j is refused, and not kept', async (answer, fragment, reason) => {
  const host = `127.0.0.1:${await listen(createServer(answers[answer]))}`
  const { objects, mistakes } = await readManifests([`http://ana:hunter2@${host}/a.yaml?token=hunter2${fragment}`])
  expect([objects, mistakes]).toMatchObject([[], [{ place: `http://${host}/a.yaml` }]])
  expect(JSON.stringify(mistakes)).toContain(reason)
  expect(JSON.stringify(mistakes)).not.toContain('hunter2')
  expect(readdirSync(cache, { recursive: true }).join()).not.toContain('a.yaml')
})
