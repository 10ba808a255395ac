import { execFileSync } from 'node:child_process'
import { readdir } from 'node:fs/promises'
import { expect, test } from 'vitest'
import { serve } from '../engine/connection/testing/http.ts'
import { sha256 } from '../engine/resources/content.ts'
import { writeFolder } from '../engine/testing/scratch.ts'
import { findMicromamba } from './micromamba.ts'

test('a download is used only if it has the pinned checksum', async () => {
  const cacheFolder = writeFolder()
  const work = { cacheFolder, run: async () => '', progress: () => undefined, signal: new AbortController().signal }
  const program = '#!/bin/sh\necho 2.9.0\n'
  const url = await serve((_, response) => response.end(program))
  await expect(findMicromamba(work, { url, digest: sha256('another') })).rejects.toMatchObject({
    failure: { code: 'package-altered' },
  })
  expect(await readdir(cacheFolder)).toEqual([])
  expect(execFileSync(await findMicromamba(work, { url, digest: sha256(program) })).toString()).toBe('2.9.0\n')
})
