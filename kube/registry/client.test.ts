import { createHash } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import { createServer, type Server } from 'node:http'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { LeaseRefused } from '../../engine/resource/writer.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { RegistryClient } from './client.ts'
import type { Image } from './oci-layout.ts'

const folder = useEmptyFolder()
let server: Server
/** Requests so far, and the stored content by digest or tag. */
const requests: string[] = []
const stored = new Map<string, Buffer>()
const digestOf = (content: Buffer) => `sha256:${createHash('sha256').update(content).digest('hex')}`

beforeEach(async () => {
  requests.length = 0
  stored.clear()
  server = createServer(async (request, response) => {
    const url = new URL(request.url ?? '', 'http://registry')
    requests.push(`${request.method} ${url.pathname}`)
    const content = await buffer(request)
    const name = url.searchParams.get('digest') ?? url.pathname.slice(url.pathname.lastIndexOf('/') + 1)
    if (request.method === 'HEAD') return response.writeHead(stored.has(name) ? 200 : 404).end()
    if (request.method === 'POST') return response.writeHead(202, { location: 'http://elsewhere/place?state=7' }).end()
    const whole = url.pathname !== '/place' || (url.searchParams.get('state') === '7' && digestOf(content) === name)
    if (whole) stored.set(name, content)
    return response.writeHead(whole ? 201 : 400).end(whole ? '' : 'DIGEST_INVALID')
  })
  await new Promise<void>(resolve => server.listen(join(folder, 's'), resolve))
})
afterEach(() => new Promise(resolve => server.close(resolve)))

async function image(): Promise<Image> {
  const [config, layer, content] = [Buffer.from('config'), Buffer.from('layer'), Buffer.from('manifest')]
  const file = join(folder, 'layer')
  await writeFile(file, layer)
  return {
    manifest: { mediaType: 'application/vnd.oci.image.manifest.v1+json', content, digest: digestOf(content) },
    blobs: [
      { digest: digestOf(layer), bytes: layer.length, file },
      { digest: digestOf(config), bytes: config.length, content: config },
    ],
  }
}

const client = (mayWrite?: () => Promise<void>) =>
  new RegistryClient({ socket: join(folder, 's'), signal: new AbortController().signal }, mayWrite)

test('pushes blobs from files and from memory, then the manifest, and nothing twice', async () => {
  const [pushing, whole] = [client(), await image()]
  await pushing.push('probe', 'x', whole)
  expect([...stored.values()].map(String)).toEqual(['layer', 'config', 'manifest'])
  const first = requests.splice(0)
  expect(first.at(-1)).toBe('PUT /v2/probe/manifests/x')
  expect(first).toHaveLength(7)
  await pushing.push('probe', 'x', whole)
  expect(requests.filter(line => !line.startsWith('HEAD'))).toEqual(['PUT /v2/probe/manifests/x'])
  pushing.close()
})

test('a blob with a wrong digest is an error, and its image gets no tag', async () => {
  const [pushing, whole] = [client(), await image()]
  const wrong = { digest: `sha256:${'0'.repeat(64)}`, bytes: 1, content: Buffer.from('x') }
  await expect(pushing.push('probe', 'x', { ...whole, blobs: [wrong] })).rejects.toMatchObject({
    status: 400,
    message: expect.stringContaining('DIGEST_INVALID'),
  })
  expect(stored.has('x')).toBe(false)
  pushing.close()
})

test('a run without its lease sends no writes', async () => {
  const refusing = client(() =>
    Promise.reject(new LeaseRefused({ code: 'lease-held', message: 'another run took it' })),
  )
  await expect(refusing.push('probe', 'x', await image())).rejects.toThrow(LeaseRefused)
  expect(requests.every(line => line.startsWith('HEAD'))).toBe(true)
  refusing.close()
})
