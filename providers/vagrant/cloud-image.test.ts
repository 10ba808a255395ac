import { createHash, randomBytes } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import type { RequestListener } from 'node:http'
import { expect, test } from 'vitest'
import { serve } from '../../engine/connection/testing/http.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { downloadCloudImage } from './cloud-image.ts'

const folder = useEmptyFolder()
const image = Buffer.concat([Buffer.from('QFI\xfb', 'latin1'), randomBytes(996)])
/** In the format of sha512sum. */
const checksums = `${'0'.repeat(128)}  other.qcow2\n${createHash('sha512').update(image).digest('hex')}  debian.qcow2\n`

async function download(sendImage: RequestListener, list = checksums): Promise<string> {
  const server = await serve((request, response) =>
    request.url === '/latest/SHA512SUMS' ? response.end(list) : sendImage(request, response),
  )
  return downloadCloudImage(`${server}/latest/debian.qcow2`, folder, () => undefined, new AbortController().signal)
}

test('a download that is cut off resumes', async () => {
  const file = await download(({ headers }, response) => {
    if (headers.range) response.writeHead(206, { 'content-range': 'bytes 400-999/1000' }).end(image.subarray(400))
    else response.writeHead(200, { 'content-length': 1000, connection: 'close' }).end(image.subarray(0, 400))
  })
  expect(readFileSync(file)).toEqual(image)
})

test('an image with another checksum is deleted', async () => {
  await expect(download((_, response) => response.end(image.subarray(0, 400)))).rejects.toThrow('wrong checksum')
  expect(readdirSync(folder)).toEqual([])
})

test('nothing is downloaded without a published checksum', async () => {
  await expect(download((_, response) => response.end(image), '<html>')).rejects.toMatchObject({
    failure: { code: 'box-unavailable', cause: 'it does not list debian.qcow2' },
  })
  expect(readdirSync(folder)).toEqual([])
})
