import { createServer, type Server } from 'node:https'
import { beforeEach, expect, test } from 'vitest'
import { listen } from '../../engine/connection/testing/http.ts'
import { AndamioError } from '../../engine/errors.ts'
import { noOtherTargets } from '../../engine/play/testing/reach.ts'
import { present } from '../../engine/resource/resource.ts'
import { LeaseRefused } from '../../engine/resource/writer.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { push as pushed } from '../images/image.ts'
import { labRegistry, openRegistryIdentity } from './identity.ts'
import type { Image } from './oci-layout.ts'
import { registry } from './target.ts'

const address = '127.77.13.6'
const image: Image = {
  manifest: { mediaType: 'application/vnd.oci.image.manifest.v1+json', content: Buffer.from('{}'), digest: 'sha256:0' },
  blobs: [{ digest: 'sha256:1', bytes: 1, content: Buffer.from('x') }],
}
const folder = useEmptyFolder()
let server: Server
let requests: string[]

beforeEach(async () => {
  requests = []
  const { key, certificate } = await openRegistryIdentity(folder, 'demo', address)
  server = createServer({ key: key.reveal(), cert: certificate }, (request, answer) => {
    requests.push(request.method ?? '')
    // The statuses of the OCI distribution specification. Only the repository `probe` keeps its blob.
    const isMounted = request.url?.endsWith('?mount=sha256%3A1&from=probe')
    const status = { HEAD: 404, POST: isMounted ? 201 : 202, PUT: 201 }[request.method ?? ''] ?? 500
    request.resume().on('end', () => answer.writeHead(status, { location: '/v2/probe/blobs/uploads/1' }).end())
  })
  await listen(server, labRegistry.pushPort, address)
})

async function push(mayWrite: () => Promise<void>, names = ['probe']): Promise<void> {
  const session = await registry.open({
    lab: 'demo',
    stateFolder: folder,
    hostsOf: () => ['nfs'],
    addressOf: () => address,
    readOn: async () => present('there\n'),
    ...noOtherTargets,
    mayWrite,
  })
  if (session.is !== 'present') throw new Error(`the registry is ${session.is}`)
  try {
    for (const name of names) await pushed(session.state.writerFor('registry'), { name, tag: 'x' }, image)
  } finally {
    await session.state.close()
  }
}

test('checks its permission before each write of a push', async () => {
  let permits = 0
  await push(async () => {
    permits++
  })
  expect([requests, permits]).toEqual([['HEAD', 'POST', 'PUT', 'PUT'], 3])
})

test.each([
  ['mounts a blob that an earlier push has uploaded', 'probe', ['HEAD', 'POST', 'PUT']],
  ['uploads it again if the registry has lost it', 'collected', ['HEAD', 'POST', 'PUT', 'PUT']],
])('%s', async (_, first, expected) => {
  await push(async () => undefined, [first, 'web'])
  expect(requests.slice(4)).toEqual(expected)
})

test.each([
  new LeaseRefused({ code: 'lease-lost', message: 'lost' }),
  new AndamioError({ code: 'lease-failed', message: 'the disk is full' }),
])('a push without permission ends with that error, and is not retried', async refused => {
  let permits = 0
  const third = async () => {
    if (++permits === 3) throw refused
  }
  await expect(push(third)).rejects.toBe(refused)
  expect(requests).toEqual(['HEAD', 'POST', 'PUT'])
})

test('reports a refusal of the registry as a failed push', async () => {
  server.removeAllListeners('request').on('request', (_, answer) => answer.writeHead(401).end())
  await expect(push(async () => undefined)).rejects.toMatchObject({
    failure: { code: 'push-failed', cause: expect.stringContaining('the registry answered 401') },
  })
})
