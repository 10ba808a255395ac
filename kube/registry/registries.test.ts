import { createHash } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import type { OutgoingHttpHeaders } from 'node:http'
import { createServer } from 'node:https'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { beforeEach, describe, expect, test } from 'vitest'
import { listen } from '../../engine/connection/testing/http.ts'
import { openCa } from '../../engine/pki/authority.ts'
import { Secret } from '../../engine/shell/secret.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { RegistryClient } from './client.ts'
import type { Image } from './oci-layout.ts'
import { retryingWriter } from './target.ts'
import { type RecordedRegistry, recordedRegistries } from './testing/recorded.ts'

const password = 'a password,\nof two lines'
const content = Buffer.from('{}')
const digestOf = (of: Buffer): string => `sha256:${createHash('sha256').update(of).digest('hex')}`
const [there, missing] = ['there', 'missing'].map(text => Buffer.from(text)) as [Buffer, Buffer]
const image: Image = {
  manifest: { mediaType: 'application/vnd.oci.image.manifest.v1+json', content, digest: digestOf(content) },
  blobs: [there, missing].map(blob => ({ digest: digestOf(blob), bytes: blob.length, content: blob })),
}

const folder = useEmptyFolder()
/** Requests in order, without credentials. */
let requests: string[]
/** Scopes of the issued tokens. */
let scopes: string[][]

beforeEach(() => {
  requests = []
  scopes = []
})

/** Starts a server with the recorded answers of a registry; unexpected requests get 500. */
async function start(registry: RecordedRegistry): Promise<RegistryClient> {
  const authority = await openCa(folder, 'demo')
  const { key, certificate } = await authority.server('registry', [registry.host, '127.0.0.1'])
  const basic = `Basic ${Buffer.from(`${registry.user}:${password}`).toString('base64')}`
  const own = `repository:${registry.repository}:pull,push`
  const place = new URL(registry.location, 'https://registry')
  const upload = `PUT ${place.pathname}${place.search}${place.search ? '&' : '?'}digest=`
  const server = createServer({ key: key.reveal(), cert: certificate }, async (request, answer) => {
    const url = new URL(request.url ?? '', 'https://registry')
    if (url.pathname === '/token') {
      scopes.push(url.searchParams.getAll('scope'))
      if (request.headers.authorization !== basic) return answer.writeHead(401).end()
      return answer.end(JSON.stringify({ token: url.searchParams.getAll('scope').join(' '), expires_in: 300 }))
    }
    const wanted = registry.challenge.startsWith('Basic') ? basic : `Bearer ${own}`
    if (request.headers.authorization !== wanted) {
      const challenge = registry.challenge.replace('REALM', `https://127.0.0.1:${port}/token`)
      return answer.writeHead(401, { 'www-authenticate': challenge }).end()
    }
    const line = `${request.method} ${request.url}`
    requests.push(line)
    const body = await buffer(request)
    const blobs = `/v2/${registry.repository}/blobs`
    if (line === `HEAD ${blobs}/${digestOf(there)}`) return answer.writeHead(registry.existingBlobStatus).end()
    if (line === `HEAD ${blobs}/${digestOf(missing)}`) return answer.writeHead(404).end()
    if (line === `POST ${blobs}/uploads/`) return answer.writeHead(202, { location: registry.location }).end()
    if (line === upload + encodeURIComponent(digestOf(missing)) && body.equals(missing))
      return answer.writeHead(201).end()
    if (line === `PUT /v2/${registry.repository}/manifests/x` && body.equals(content))
      return answer.writeHead(201).end()
    return answer.writeHead(500).end(`not expected: ${line}`)
  })
  const port: number = await listen(server)
  return new RegistryClient({
    address: '127.0.0.1',
    port,
    name: registry.host,
    ca: await readFile(join(folder, 'pki/ca.crt'), 'utf8'),
    login: { user: registry.user, password: new Secret(password), onlyAfterChallenge: true },
  })
}

describe.each(recordedRegistries.map(registry => [registry.of, registry] as const))('%s', (_, registry) => {
  test('accepts an image of which it has some blobs, with one token for the repository', async () => {
    const client = await start(registry)
    await client.push(registry.repository, 'x', image)
    client.close()
    expect(requests.map(line => line.split(' ')[0])).toEqual(['HEAD', 'HEAD', 'POST', 'PUT', 'PUT'])
    const tokens = registry.challenge.startsWith('Basic') ? [] : [[`repository:${registry.repository}:pull,push`]]
    expect(scopes).toEqual(tokens)
  })
})

/** Starts a registry with a list of answers for each request; anything else gets 500. */
async function scripted(
  answers: Record<string, readonly (readonly [status: number, headers?: OutgoingHttpHeaders, body?: string])[]>,
): Promise<RegistryClient> {
  const authority = await openCa(folder, 'demo')
  const { key, certificate } = await authority.server('registry', ['registry.example.org', 'localhost', '127.0.0.1'])
  const left = new Map(Object.entries(answers).map(([line, list]) => [line, [...list]]))
  const server = createServer({ key: key.reveal(), cert: certificate }, async (request, answer) => {
    const line = `${request.method} ${request.url}`
    requests.push(`${line} ${request.headers.authorization?.replace(/^Basic.*/, 'Basic') ?? '-'}`)
    await buffer(request)
    const [status, headers, body] = left.get(line)?.shift() ?? [500, {}, `not expected: ${line}`]
    const named = Object.entries(headers ?? {}).map(([name, value]) => [
      name,
      String(value).replace('PORT', String(port)),
    ])
    answer.writeHead(status, Object.fromEntries(named)).end(body)
  })
  const port: number = await listen(server)
  return new RegistryClient({
    address: '127.0.0.1',
    port,
    name: 'registry.example.org',
    ca: await readFile(join(folder, 'pki/ca.crt'), 'utf8'),
    login: { user: 'me', password: new Secret(password), onlyAfterChallenge: true },
  })
}

const bearer = (scope: string) => ({
  'www-authenticate': `Basic realm="x", Bearer realm="https://127.0.0.1:PORT/token",scope="${scope}"`,
})
const tokenPath = (scopes: string) => `GET /token?account=me&${scopes}`
const own = 'scope=repository%3Ame%2Fprobe%3Apull%2Cpush'
const manifest = 'HEAD /v2/me/probe/manifests/x'

describe('behaviour that the specifications leave open', () => {
  test('requests missing scopes, and replaces a token that is no longer accepted', async () => {
    const found = [200, { 'docker-content-digest': 'sha256:7' }] as const
    const client = await scripted({
      [manifest]: [
        [401, bearer('repository:me/probe:pull')],
        [401, bearer('registry:catalog:*')],
        found,
        [401, bearer('')],
        found,
      ],
      [tokenPath(own)]: [[200, {}, '{"token":"first"}']],
      [tokenPath(`${own}&scope=registry%3Acatalog%3A*`)]: [
        [200, {}, '{"access_token":"second","expires_in":3600}'],
        [200, {}, '{"token":"third"}'],
      ],
    })
    expect([await client.digestOf('me/probe', 'x'), await client.digestOf('me/probe', 'x')]).toEqual([
      'sha256:7',
      'sha256:7',
    ])
    client.close()
    expect(requests.filter(line => line.startsWith('HEAD')).map(line => line.split(' ').slice(2).join(' '))).toEqual([
      '-',
      'Bearer first',
      'Bearer second',
      'Bearer second',
      'Bearer third',
    ])
  })

  test('does not request tokens endlessly if they are refused', async () => {
    const client = await scripted({
      [manifest]: [
        [401, bearer('')],
        [401, bearer('')],
      ],
      [tokenPath(own)]: [[200, {}, '{"token":"first"}']],
    })
    await expect(client.digestOf('me/probe', 'x')).rejects.toMatchObject({ status: 401 })
    client.close()
    expect(requests).toHaveLength(3)
  })

  test('hashes the manifest if its digest header is missing, also after a redirect to another server', async () => {
    const client = await scripted({
      [manifest]: [[302, { location: 'https://localhost:PORT/kept' }]],
      'GET /v2/me/probe/manifests/x': [[302, { location: 'https://localhost:PORT/kept' }]],
      'GET /kept': [[200, {}, 'the manifest']],
    })
    expect(await client.digestOf('me/probe', 'x')).toBe(digestOf(Buffer.from('the manifest')))
    client.close()
  })

  test('continues an upload at another server, and sends it no password', async () => {
    const blob = image.blobs[1] as Image['blobs'][number]
    const digest = encodeURIComponent(blob.digest)
    const client = await scripted({
      [`HEAD /v2/me/probe/blobs/${blob.digest}`]: [[401, { 'www-authenticate': 'Basic' }], [404]],
      'POST /v2/me/probe/blobs/uploads/': [[202, { location: 'https://localhost:PORT/place?sum=a%20b' }]],
      [`PUT /place?sum=a%20b&digest=${digest}`]: [[201]],
      'PUT /v2/me/probe/manifests/x': [[201]],
    })
    await client.push('me/probe', 'x', { ...image, blobs: [blob] })
    client.close()
    expect(requests.find(line => line.startsWith('PUT /place'))).toMatch(/ -$/)
  })

  test('waits for Retry-After', async () => {
    const tooMany = [429, { 'retry-after': '1' }, 'TOOMANYREQUESTS'] as const
    const client = await scripted({ 'PUT /v2/me/probe/manifests/x': [tooMany, [201]] })
    const began = performance.now()
    await retryingWriter(client, new AbortController().signal).push('me/probe', 'x', { ...image, blobs: [] })
    client.close()
    expect(performance.now() - began).toBeGreaterThan(1000)
  })
})
