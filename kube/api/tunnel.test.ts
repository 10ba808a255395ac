import { writeFileSync } from 'node:fs'
import { createSecureServer, type Http2SecureServer, type ServerHttp2Stream } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from 'vitest'
import type { SshEndpoint } from '../../engine/connection/connection.ts'
import { knownHostLine } from '../../engine/connection/known-hosts.ts'
import { connectWithReconnect } from '../../engine/connection/reconnect.ts'
import { connectSsh } from '../../engine/connection/ssh.ts'
import { sshEndpoint } from '../../engine/connection/testing/endpoint.ts'
import { type FaultyProxy, startFaultyProxy } from '../../engine/connection/testing/faulty-proxy.ts'
import { type KeyPair, makeKey } from '../../engine/connection/testing/keys.ts'
import { bindPort } from '../../engine/connection/testing/port.ts'
import { type Sshd, startSshd } from '../../engine/connection/testing/sshd.ts'
import { createCaCertificate, createServerCertificate } from '../../engine/pki/x509.ts'
import type { Run } from '../../engine/play/run/run.ts'
import { labOf, strictProvider } from '../../engine/play/testing/lab.ts'
import { createRun } from '../../engine/play/testing/runs.ts'
import type { Reach } from '../../engine/resource/probe.ts'
import { type Answer, present } from '../../engine/resource/resource.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { cluster } from './cluster.ts'

suiteNeeds('root', '/usr/sbin/sshd', 'sudo', 'ssh-keygen')

const folder = useSharedFolder()
/** An address of this machine where nothing listens: a request that bypasses the tunnel is refused. */
const unreachable = '127.9.9.9'
const authority = await createCaCertificate('cluster', 1)
const identity = await createServerCertificate(authority, ['kubernetes'], 1)
let user: KeyPair
let bastion: Sshd
let controlPlane: Sshd
let wire: FaultyProxy
let server: Http2SecureServer
let run: Run
let requests: string[]

beforeAll(async () => {
  const host = makeKey(folder, 'host')
  user = makeKey(folder, 'user')
  bastion = await startSshd(folder, { host: [host], user })
  controlPlane = await startSshd(folder, { host: [host], user })
  wire = await startFaultyProxy(bastion.port)
  writeFileSync(join(folder, 'known_hosts'), knownHostLine('here', host.publicKey))
})
afterAll(() => Promise.all([wire.close(), bastion.close(), controlPlane.close()]))

beforeEach(async () => {
  requests = []
  server = createSecureServer({ cert: identity.certificate, key: identity.key })
  server.on('stream', (stream: ServerHttp2Stream, headers) => {
    requests.push(`${headers[':method']} ${headers[':path']}`)
    stream.respond({ ':status': 200, 'content-type': 'application/json' })
    stream.end(JSON.stringify({ metadata: { name: headers[':path']?.split('/').at(-1) } }))
  })
  await bindPort(server)
  run = runBehind([endpoint(wire.port)])
  await run.hosts.find()
})
afterEach(async () => {
  await run.close()
  await new Promise(resolve => server.close(resolve))
})

const endpoint = (port: number, jump: readonly SshEndpoint[] = []): SshEndpoint => {
  const knownHostsFile = join(folder, 'known_hosts')
  return sshEndpoint({ port, identityFiles: [user.file], knownHostsFile, hostKeyAlias: 'here', jump })
}

function runBehind(jump: readonly SshEndpoint[]): Run {
  const found = { is: 'running', endpoint: endpoint(controlPlane.port, jump), address: unreachable } as const
  const lab = labOf(['cp'], { 'control-plane': ['cp'] })
  return createRun({
    options: { playbook: 'test', forks: 1, yes: true },
    lab,
    stateFolder: folder,
    provider: strictProvider({ cp: found }),
    connect: host => connectWithReconnect(() => connectSsh(host, found.endpoint)),
  })
}

/** An admin.conf as kubeadm writes it, with an address that only the cluster's hosts can reach. */
function adminConf(ca = authority.certificate): Answer<string> {
  const port = (server.address() as AddressInfo).port
  const base64 = (pem: string) => Buffer.from(pem).toString('base64')
  return present(
    JSON.stringify({
      clusters: [
        { name: 'lab', cluster: { server: `https://10.0.0.1:${port}`, 'certificate-authority-data': base64(ca) } },
      ],
      users: [
        {
          user: {
            'client-certificate-data': base64(identity.certificate),
            'client-key-data': base64(identity.key),
          },
        },
      ],
    }),
  )
}

async function session(conf = adminConf(), waiting: Reach['waiting'] = run.reach().waiting) {
  const opened = await cluster.open({ ...run.reach(), addressOf: () => unreachable, readOn: async () => conf, waiting })
  if (opened.is !== 'present') throw new Error(`the cluster is ${opened.is}`)
  return opened.state
}

const node = (name: string) => ({ apiVersion: 'v1', kind: 'Node', name })

test('reaches an API through a jump host, with one tunnel for concurrent requests', async () => {
  const { reader, writerFor, roundTrips, close } = await session()
  const writer = writerFor('cluster')
  const names = ['a', 'b', 'c']
  const found = await Promise.all(names.map(name => reader.get(node(name))))
  expect(found.map(object => object?.metadata.name)).toEqual(names)
  expect(roundTrips()).toBe(1)
  await writer.patch(node('a'), { metadata: { labels: { seen: 'yes' } } })
  expect(requests.at(-1)).toMatch(/^PATCH .*\/nodes\/a/)
  await close()
})

test("reports a write's wait under the name of its host", async () => {
  const waits: string[] = []
  const waiting = (target: string, what: string) => void waits.push(`${target}: ${what}`)
  const { writerFor, close } = await session(adminConf(), waiting)
  await writerFor('worker3').until('its pods', 30, async () => waits.length > 0 || 'none is there')
  expect(waits).toEqual(['worker3: its pods'])
  await close()
})

test('without a jump host the API is reached directly', async () => {
  run = runBehind([])
  await run.hosts.find()
  expect(await run.ports.isDirect('cp', (server.address() as AddressInfo).port)).toBe(true)
})

test('refuses a server of another authority behind the tunnel, and sends it no request', async () => {
  const { reader, close } = await session(adminConf((await createCaCertificate('other', 1)).certificate))
  await expect(reader.get(node('a'))).rejects.toMatchObject({
    exit: 69,
    failure: { code: 'cluster-unreachable', cause: expect.stringMatching(/certificate/i) },
  })
  expect(requests).toEqual([])
  await close()
})

test('opens a broken tunnel again', async () => {
  const { reader, close } = await session()
  await reader.get(node('a'))
  wire.cutAfter(1)
  const again = reader.get(node('b'))
  await expect.poll(() => wire.cuts).toBeGreaterThan(0)
  wire.cutAfter(Number.POSITIVE_INFINITY)
  expect((await again)?.metadata.name).toBe('b')
  await close()
})

test('reports a closed port within the time limit', async () => {
  const conf = adminConf()
  await new Promise(resolve => server.close(resolve))
  const { reader, close } = await session(conf)
  await expect(reader.get(node('a'))).rejects.toMatchObject({ failure: { code: 'cluster-unreachable' } })
  await close()
})
