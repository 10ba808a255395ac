import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { beforeAll, describe, expect, test, vi } from 'vitest'
import { suiteNeeds } from '../testing/needs.ts'
import { useSharedFolder, writeFolder } from '../testing/scratch.ts'
import type { Connection, SshEndpoint } from './connection.ts'
import { knownHostLine } from './known-hosts.ts'
import { connectWithReconnect } from './reconnect.ts'
import { connectSsh, type SshOptions } from './ssh.ts'
import { sshEndpoint } from './testing/endpoint.ts'
import { type FakeHost, type FakeHostOptions, startFakeHost } from './testing/fake-host.ts'
import { startFaultyProxy } from './testing/faulty-proxy.ts'
import { listen } from './testing/http.ts'
import { type KeyPair, makeKey } from './testing/keys.ts'
import { findFreePort } from './testing/port.ts'
import { upload } from './upload.ts'

suiteNeeds('root', 'sudo', 'ssh-keygen')

const folder = useSharedFolder()
const knownHostsFile = join(folder, 'known_hosts')
let hostKey: KeyPair
let user: KeyPair

beforeAll(() => {
  hostKey = makeKey(folder, 'host')
  user = makeKey(folder, 'user')
  writeFileSync(knownHostsFile, knownHostLine('fake', hostKey.publicKey))
})

const endpoint = (port: number, login = 'root'): SshEndpoint =>
  sshEndpoint({ port, user: login, identityFiles: [user.file], knownHostsFile, hostKeyAlias: 'fake' })

async function withFake(
  options: Partial<FakeHostOptions>,
  work: (host: FakeHost, connect: (login?: string, more?: SshOptions) => Promise<Connection>) => Promise<void>,
): Promise<void> {
  const host = await startFakeHost({ hostKeys: [hostKey], ...options })
  const connections: Connection[] = []
  const connect = async (login?: string, more?: SshOptions): Promise<Connection> => {
    const connection = await connectSsh('fake', endpoint(host.port, login), more)
    connections.push(connection)
    return connection
  }
  try {
    await work(host, connect)
  } finally {
    for (const connection of connections) await connection.close()
    await host.close()
  }
}

describe('sessions', () => {
  test('never more than 5 at once, for any number of commands', () =>
    withFake({ maxSessions: 10 }, async (host, connect) => {
      const connection = await connect()
      const runs = Array.from({ length: 40 }, (_, number) => connection.exec(`echo ${number}`, { timeoutSeconds: 30 }))
      const answers = await Promise.all(runs)
      expect(answers.map(({ stdout }) => Number(stdout))).toEqual(answers.map((_, number) => number))
      expect(host.mostSessions).toBe(5)
    }))

  test('if a host allows fewer, commands wait until one has ended', () =>
    withFake({ maxSessions: 2 }, async (host, connect) => {
      const connection = await connect()
      const runs = Array.from({ length: 6 }, () => connection.exec('sleep 0.05; echo done', { timeoutSeconds: 30 }))
      expect((await Promise.all(runs)).map(({ stdout }) => String(stdout))).toEqual(Array(6).fill('done\n'))
      expect(host.mostSessions).toBe(2)
    }))

  test('a host that allows none is unreachable', () =>
    withFake({ maxSessions: 0 }, async (_, connect) => {
      const run = (await connect()).exec('true', { timeoutSeconds: 30 })
      await expect(run).rejects.toMatchObject({ exit: 69, failure: { cause: 'sshd refuses to open a session' } })
    }))
})

describe('sudo', () => {
  test('runs an unchanged command as root for another user', () =>
    withFake({}, async (_, connect) => {
      const connection = await connect('admin')
      const result = await connection.exec(`printf '%s ' "$(id -un)" "it's" 'a  b'; cat`, {
        stdin: 'in',
        timeoutSeconds: 9,
      })
      expect(result).toMatchObject({ code: 0, stdout: Buffer.from("root it's a  b in") })
      expect((await connection.exec('sh -s', { stdin: 'exit 7', timeoutSeconds: 9 })).code).toBe(7)
    }))

  test('a failing command does not count as a refusal', () =>
    withFake({}, async (_, connect) => {
      const result = await (await connect('admin')).exec('echo no >&2; exit 1', { timeoutSeconds: 9 })
      expect(result).toMatchObject({ code: 1, stderr: 'no\n' })
    }))

  // On a host that cannot resolve its own name, and in a container (sudo-project/sudo, issue 42).
  test.each([
    'unable to resolve host node: Name or service not known',
    'setrlimit(RLIMIT_CORE): Operation not permitted',
  ])('nor does a command that follows a warning of sudo: %s', warning =>
    withFake({}, async (_, connect) => {
      const result = await (await connect('admin')).exec(`echo 'sudo: ${warning}' >&2; exit 1`, { timeoutSeconds: 9 })
      expect(result).toMatchObject({ code: 1, stderr: `sudo: ${warning}\n` })
    }),
  )

  test('without the permission, the error says which rule to add', () =>
    withFake({ uid: 65534 }, async (_, connect) => {
      const run = (await connect('admin')).exec('id -u', { timeoutSeconds: 9 })
      const failure = { code: 'no-sudo', next: expect.stringContaining('NOPASSWD') }
      await expect(run).rejects.toMatchObject({ exit: 69, failure })
    }))
})

describe('a connection that fails', () => {
  test('connection refused: retried until the time limit, and reported', async () => {
    const onRetry = vi.fn()
    const run = connectSsh('fake', endpoint(await findFreePort()), { retrySeconds: 2, onRetry })
    await expect(run).rejects.toMatchObject({
      exit: 69,
      failure: { code: 'unreachable', cause: 'nothing listens there (ECONNREFUSED)' },
    })
    expect(onRetry.mock.calls.length).toBeGreaterThan(1)
  })

  test('a host that comes up while it is tried is reached', async () => {
    const port = await findFreePort()
    const host = await startFakeHost({ hostKeys: [hostKey] })
    let late: ReturnType<typeof startFaultyProxy> | undefined
    const onRetry = (): void => {
      late ??= startFaultyProxy(host.port, port)
    }
    const connection = await connectSsh('fake', endpoint(port), { retrySeconds: 15, onRetry })
    expect((await connection.exec('true', { timeoutSeconds: 9 })).code).toBe(0)
    await connection.close()
    await (await late)?.close()
    await host.close()
  })

  test('a name that does not exist is not retried', async () => {
    const onRetry = vi.fn()
    const run = connectSsh('fake', { ...endpoint(22), address: 'no-such-host.invalid' }, { onRetry })
    const failure = {
      code: 'unreachable',
      cause: 'the name no-such-host.invalid cannot be resolved here (ENOTFOUND)',
      next: expect.stringMatching(/set an address, or a HostName/),
    }
    await expect(run).rejects.toMatchObject({ exit: 69, failure })
    expect(onRetry.mock.calls.length).toBeLessThanOrEqual(1)
  })

  // The line with which sshd of OpenSSH 9.8 and later drops connections (`drop_connection` in sshd.c).
  test('the text of a sshd that refuses connections is reported', async () => {
    const server = createServer(socket => socket.end('Not allowed at this time\r\n'))
    const run = connectSsh('fake', endpoint(await listen(server)), { retrySeconds: 0.2 })
    const cause = 'it answers "Not allowed at this time" instead of an ssh handshake'
    await expect(run).rejects.toMatchObject({ exit: 69, failure: { code: 'unreachable', cause } })
  })

  test('a peer that accepts the connection but stays silent times out', async () => {
    const host = await startFakeHost({ hostKeys: [hostKey] })
    const wire = await startFaultyProxy(host.port)
    wire.dropAllTraffic()
    const run = connectSsh('fake', endpoint(wire.port), { handshakeSeconds: 0.3, retrySeconds: 0.2 })
    const cause = 'it does not answer: no ssh handshake in time'
    await expect(run).rejects.toMatchObject({ exit: 69, failure: { cause } })
    await wire.close()
    await host.close()
  })

  test('an address behind a jump host that drops all packets times out as fast as a handshake', () =>
    withFake({ ignoresForwards: true }, async ({ port }) => {
      const behind = { ...endpoint(22), jump: [endpoint(port)] }
      // Enough time for the jump host's own handshake on a busy machine.
      const run = connectSsh('fake', behind, { handshakeSeconds: 3, retrySeconds: 0.2 })
      await expect(run).rejects.toMatchObject({ exit: 69, failure: { cause: 'no connection to it within 3 s' } })
    }))

  test('a peer that falls silent is detected by three unanswered keepalives', async () => {
    const host = await startFakeHost({ hostKeys: [hostKey] })
    const wire = await startFaultyProxy(host.port)
    const connection = await connectSsh('fake', endpoint(wire.port), { keepaliveSeconds: 0.3 })
    const runs = Array.from({ length: 8 }, () => connection.exec('sleep 3', { timeoutSeconds: 600 }))
    await vi.waitUntil(() => host.mostSessions === 5, { timeout: 30_000, interval: 10 })
    wire.dropAllTraffic()
    for (const end of await Promise.allSettled(runs))
      expect(end).toMatchObject({ reason: { exit: 69, failure: { cause: 'it has stopped answering' } } })
    // Two keepalives, because the third one finds both unanswered, and at most one command that was under way.
    expect(wire.droppedPackets).toBeGreaterThan(0)
    expect(wire.droppedPackets).toBeLessThanOrEqual(3)
    await connection.close()
    await wire.close()
    await host.close()
  })

  test('a disconnect message is sent, without waiting for an answer', async () => {
    const host = await startFakeHost({ hostKeys: [hostKey] })
    const wire = await startFaultyProxy(host.port)
    const connection = await connectSsh('fake', endpoint(wire.port))
    wire.dropAllTraffic()
    // A timer gives up a message that cannot be sent. With that timer stopped, a wait for an answer would never end.
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    await connection.close()
    vi.useRealTimers()
    await vi.waitUntil(() => wire.droppedPackets > 0, { timeout: 30_000, interval: 5 })
    await wire.close()
    await host.close()
  })

  test.each([0, 1, 7, 60, 61, 200, 3000, 40_000].flatMap(bytes => ['root', 'admin'].map(login => ({ bytes, login }))))(
    'cut $bytes bytes into an answer to $login: unreachable, never half an answer',
    async ({ bytes, login }) => {
      const host = await startFakeHost({ hostKeys: [hostKey] })
      const wire = await startFaultyProxy(host.port)
      const connection = await connectSsh('fake', endpoint(wire.port, login))
      wire.cutAfter(bytes)
      const run = connection.exec('seq 20000', { reads: true, timeoutSeconds: 20 })
      await expect(run).rejects.toMatchObject({ exit: 69, failure: { code: 'unreachable' } })
      await expect(connection.exec('true', { timeoutSeconds: 5 })).rejects.toMatchObject({
        failure: { code: 'unreachable' },
      })
      expect(connection.roundTrips).toBe(0)
      await connection.close()
      await wire.close()
      await host.close()
    },
  )

  test.each([0, 100, 400, 2000, 60_000, 150_000].flatMap(bytes => ['root', 'admin'].map(login => ({ bytes, login }))))(
    'cut $bytes bytes into an upload by $login: the old file or the new, nothing else',
    async ({ bytes, login }) => {
      const host = await startFakeHost({ hostKeys: [hostKey] })
      const wire = await startFaultyProxy(host.port)
      const target = writeFolder()
      const path = join(target, 'file')
      writeFileSync(path, 'old')
      const connection = await connectSsh('fake', endpoint(wire.port, login))
      wire.cutAfter(bytes)
      const content = Buffer.alloc(200_000, 'new')
      await expect(upload(connection, { path, content, mode: '0600', owner: '0:0' })).rejects.toMatchObject({
        exit: 69,
      })
      await connection.close()
      await wire.close()
      await host.close()
      await vi.waitUntil(() => host.running === 0, { timeout: 30_000, interval: 10 })
      expect(readdirSync(target)).toEqual(['file'])
      expect(readFileSync(path, 'utf8')).toBe('old')
    },
  )

  test('a session that ends without a status counts as no answer, even with output', () =>
    withFake({ omitsExitStatus: true }, async (_, connect) => {
      const run = (await connect()).exec('echo half', { timeoutSeconds: 5 })
      await expect(run).rejects.toMatchObject({ exit: 69, failure: { cause: 'its session ended without a status' } })
    }))

  test('a read that was cut off is repeated on a new connection', async () => {
    const host = await startFakeHost({ hostKeys: [hostKey] })
    const wire = await startFaultyProxy(host.port)
    const connection = await connectWithReconnect(() => connectSsh('fake', endpoint(wire.port)))
    wire.cutAfter(3000)
    const run = connection.exec('seq 20000', { reads: true, timeoutSeconds: 20 })
    await vi.waitUntil(() => wire.cuts > 0, { timeout: 30_000, interval: 5 })
    wire.cutAfter(Number.POSITIVE_INFINITY)
    expect((await run).stdout.toString()).toMatch(/\n20000\n$/)
    expect([host.logins, connection.roundTrips]).toEqual([2, 1])
    await connection.close()
    await wire.close()
    await host.close()
  })
})
