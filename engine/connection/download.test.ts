import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test, vi } from 'vitest'
import { useEmptyFolder } from '../testing/scratch.ts'
import { downloadFile } from './download.ts'
import { serve } from './testing/http.ts'

vi.mock('../state/free-space.ts', () => ({ freeBytesAt: () => sleep(50, 1e9) }))

const folder = useEmptyFolder()

test('bytes that arrive just before the connection is cut are kept, also on a slow disk', async () => {
  const url = await serve(({ headers }, response) => {
    if (headers.range) response.writeHead(206, { 'content-range': 'bytes 4-7/8' }).end('rest')
    else response.writeHead(200, { 'content-length': 8, connection: 'close' }).end('head')
  })
  const file = join(folder, 'file')
  await downloadFile(
    { url, file, what: 'file', task: 'Download', magic: 'head', code: 'box-unavailable' },
    { emit: () => undefined, signal: new AbortController().signal },
    { silenceSeconds: 60, attempts: 1, pauseSeconds: 0 },
  )
  expect(readFileSync(file, 'utf8')).toBe('headrest')
})
