import { createServer, type Server } from 'node:https'
import { type AddressInfo, createConnection } from 'node:net'
import { expect, test } from 'vitest'
import { listen } from '../../engine/connection/testing/http.ts'
import { createCaCertificate, createServerCertificate } from '../../engine/pki/x509.ts'
import { noOtherTargets } from '../../engine/play/testing/reach.ts'
import type { Reach } from '../../engine/resource/probe.ts'
import { type Answer, absent, present } from '../../engine/resource/resource.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { labRegistry, openRegistryIdentity } from './identity.ts'
import { registry } from './target.ts'

const folder = useEmptyFolder()
/** An address that nothing else uses: all of 127/8 is loopback. */
const address = '127.77.13.5'

const reach = (readOn: Answer<string>, over: Partial<Reach> = {}): Reach => ({
  lab: 'demo',
  stateFolder: folder,
  hostsOf: group => (group === labRegistry.group ? ['nfs'] : []),
  addressOf: () => address,
  readOn: async () => readOn,
  ...noOtherTargets,
  ...over,
})

async function tagOf(lab: Reach): Promise<Answer<string>> {
  const session = await registry.open(lab)
  if (session.is !== 'present') return session
  const answer = await session.state.reader.digestOf('probe', 'x')
  await session.state.close()
  return answer
}

test('the registry is absent before its host exists', async () => {
  expect(await tagOf(reach(absent, { addressOf: () => undefined }))).toEqual(absent)
})

test('connection refused: absent if the program is not installed, else unknown', async () => {
  await openRegistryIdentity(folder, 'demo', address)
  expect(await tagOf(reach(present('missing\n')))).toEqual(absent)
  expect(await tagOf(reach(present('there\n')))).toMatchObject({
    is: 'unknown',
    why: expect.stringContaining('ECONNREFUSED'),
  })
})

test('a registry without its password on this machine is unknown, not absent', async () => {
  expect(await tagOf(reach(present('there\n')))).toMatchObject({ is: 'unknown' })
})

test('a tag is absent only after a 404; two concurrent requests are one round trip', async () => {
  const { key, certificate } = await openRegistryIdentity(folder, 'demo', address)
  let status = 404
  const server = createServer({ key: key.reveal(), cert: certificate }, (_, answer) => {
    answer.writeHead(status, { 'docker-content-digest': 'sha256:1' }).end()
  })
  await listen(server, labRegistry.pullPort, address)
  expect(await tagOf(reach(present('there\n')))).toEqual(absent)
  status = 200
  expect(await tagOf(reach(present('there\n')))).toEqual(present('sha256:1'))
  for (status of [401, 500]) {
    expect(await tagOf(reach(present('missing\n')))).toMatchObject({
      is: 'unknown',
      why: expect.stringContaining(String(status)),
    })
  }
  status = 200
  const session = await registry.open(reach(present('there\n')))
  if (session.is !== 'present') throw new Error('the registry must be present')
  await Promise.all(['x', 'y'].map(tag => session.state.reader.digestOf('probe', tag)))
  expect(session.state.roundTrips()).toBe(1)
  await session.state.close()
})

test('reaches the registry through a jump host, and still verifies its certificate', async () => {
  const [{ key, certificate }, other] = await Promise.all([
    openRegistryIdentity(folder, 'demo', address),
    createCaCertificate('somebody', 2).then(authority => createServerCertificate(authority, [labRegistry.name], 2)),
  ])
  let server: Server
  const opened: unknown[] = []
  const behind = reach(present('there\n'), {
    // Nothing listens at `address`: a connection without the tunnel would be refused.
    tunnelTo: host => async (port, at) => {
      opened.push([host, port, at])
      return createConnection((server.address() as AddressInfo).port, '127.0.0.1')
    },
  })
  const ask = async (pair: { readonly key: string; readonly cert: string }) => {
    server = createServer(pair, (_, answer) => answer.writeHead(200, { 'docker-content-digest': 'sha256:1' }).end())
    await listen(server)
    return tagOf(behind)
  }
  expect(await ask({ key: key.reveal(), cert: certificate })).toEqual(present('sha256:1'))
  expect(await ask({ key: other.key, cert: other.certificate })).toMatchObject({ is: 'unknown' })
  expect(opened).toEqual(Array(2).fill(['nfs', labRegistry.pullPort, 'among']))
})
