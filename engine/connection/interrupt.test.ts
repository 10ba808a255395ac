import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createConnection, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { suiteNeeds } from '../testing/needs.ts'
import { useSharedFolder } from '../testing/scratch.ts'
import type { Connection } from './connection.ts'
import { unreachable } from './failures.ts'
import { knownHostLine } from './known-hosts.ts'
import { connectWithReconnect } from './reconnect.ts'
import { connectSsh } from './ssh.ts'
import { sshEndpoint } from './testing/endpoint.ts'
import { startFakeHost } from './testing/fake-host.ts'
import { listen } from './testing/http.ts'
import { makeKey } from './testing/keys.ts'

suiteNeeds('linux', 'ssh-keygen')

const folder = useSharedFolder()

const hostKey = makeKey(folder, 'host')
const knownHostsFile = join(folder, 'known_hosts')
writeFileSync(knownHostsFile, knownHostLine('fake', hostKey.publicKey))
const user = makeKey(folder, 'user').file
const endpoint = (port: number) => sshEndpoint({ port, identityFiles: [user], knownHostsFile, hostKeyAlias: 'fake' })

/** A relay to a working host that stays silent until it is released. */
async function withSilence(work: (port: number, speak: (silent: Socket) => void, silent: Promise<Socket>) => unknown) {
  const host = await startFakeHost({ hostKeys: [hostKey] })
  const server = createServer()
  const silent = once(server, 'connection').then(([socket]) => socket as Socket)
  try {
    const speak = (socket: Socket) => socket.pipe(createConnection(host.port, '127.0.0.1')).pipe(socket)
    await work(await listen(server), speak, silent)
  } finally {
    await host.close()
  }
}

test('ends an attempt at once, and closes a login that succeeds afterwards', () =>
  withSilence(async (port, speak, silent) => {
    const interrupt = new AbortController()
    const connecting = connectSsh('fake', endpoint(port), { signal: interrupt.signal, handshakeSeconds: 600 })
    const socket = await silent
    interrupt.abort()
    await expect(connecting).rejects.toMatchObject({ name: 'AbortError' })
    speak(socket)
    await once(socket, 'close')
  }))

test('ends the wait for a new connection after a break, without waiting for its end', () =>
  withSilence(async (port, speak, silent) => {
    const interrupt = new AbortController()
    const broken: Connection = {
      host: 'fake',
      roundTrips: 0,
      exec: () => Promise.reject(unreachable('fake', 'the connection broke')),
      forward: () => Promise.reject(unreachable('fake', 'the connection broke')),
      close: async () => undefined,
    }
    const ways = [
      async () => broken,
      () => connectSsh('fake', endpoint(port), { signal: interrupt.signal, handshakeSeconds: 600 }),
    ]
    const connection = await connectWithReconnect(async () =>
      (ways.shift() ?? (() => Promise.reject(new Error('unexpected connection'))))(),
    )
    const reading = connection.exec('cat /etc/hostname', { reads: true, timeoutSeconds: 600 })
    const socket = await silent
    interrupt.abort()
    await expect(reading).rejects.toMatchObject({ name: 'AbortError' })
    await connection.close()
    speak(socket)
    await once(socket, 'close')
  }))
