import { execFileSync } from 'node:child_process'
import { readdir } from 'node:fs/promises'
import { expect, test } from 'vitest'
import { serve } from '../engine/connection/testing/http.ts'
import { sha256 } from '../engine/resources/content.ts'
import { suiteNeeds } from '../engine/testing/needs.ts'
import { writeFolder } from '../engine/testing/scratch.ts'
import { findMicromamba } from './micromamba.ts'

suiteNeeds('/usr/lib/apt/apt-helper', 'bzip2')

const program = '#!/bin/sh\necho 2.9.0\n'
const pack = (text: string) => execFileSync('tar', ['-cj', '-C', writeFolder({ 'bin/micromamba': text }), 'bin'])

/** On a machine without micromamba. */
async function download(status: number, body: Buffer | string, cacheFolder = writeFolder()) {
  const work = { cacheFolder, run: async () => '', progress: () => undefined, signal: new AbortController().signal }
  const url = await serve((_, response) => response.writeHead(status).end(body))
  return findMicromamba(work, { url, digest: sha256(program) })
}

test('the program is taken from its package, once', async () => {
  const cacheFolder = writeFolder()
  const file = await download(200, pack(program), cacheFolder)
  expect(execFileSync(file).toString()).toBe('2.9.0\n')
  expect(await download(404, '', cacheFolder)).toBe(file)
})

test.each([
  ['another program', 200, () => pack('another'), 'package-altered'],
  ['a login page', 200, () => '<html>', 'package-altered'],
  ['an error', 404, () => '', 'tool-missing'],
])('%s is refused, and leaves no file', async (_, status, body, code) => {
  const cacheFolder = writeFolder()
  await expect(download(status, body(), cacheFolder)).rejects.toMatchObject({ failure: { code } })
  expect(await readdir(cacheFolder)).toEqual([])
})

test('a file that the server lacks is not blamed on the connection', async () => {
  const failure = { cause: 'HTTP status 404', next: expect.stringContaining('does not have this file') }
  await expect(download(404, '', writeFolder())).rejects.toMatchObject({ failure })
})
