import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { beforeAll } from 'vitest'
import type { Connection } from '../../connection/connection.ts'
import { knownHostLine } from '../../connection/known-hosts.ts'
import { connectSsh } from '../../connection/ssh.ts'
import { sshEndpoint } from '../../connection/testing/endpoint.ts'
import { makeKey } from '../../connection/testing/keys.ts'
import { startSshd } from '../../connection/testing/sshd.ts'
import type { Found } from '../../provider/provider.ts'
import { loopback, Ports } from '../run/ports.ts'

/** The ports of hosts at these loopback addresses, which have no sshd. */
export function directPorts(addresses: ReadonlyMap<string, string> = new Map()): Ports {
  const found = new Map<string, Found>()
  for (const [name, address] of addresses)
    found.set(name, { is: 'running', address, endpoint: sshEndpoint({ address }) })
  return new Ports({ found, session: host => Promise.reject(new Error(`${host} has no sshd`)) })
}

/** A host `node` with a real sshd, for one suite. Its ports are open on 127.0.0.1, closed at its public address. */
export function firewalledHost() {
  const publicAddress = '127.9.9.9'
  let connection: Connection
  beforeAll(async () => {
    const folder = mkdtempSync(join(tmpdir(), 'andamio-ports-'))
    const [host, user, knownHostsFile] = [makeKey(folder, 'host'), makeKey(folder, 'user'), join(folder, 'known_hosts')]
    const { port, close } = await startSshd(folder, { host: [host], user })
    writeFileSync(knownHostsFile, knownHostLine('node', host.publicKey))
    const endpoint = sshEndpoint({ port, identityFiles: [user.file], knownHostsFile, hostKeyAlias: 'node' })
    connection = await connectSsh('node', endpoint)
    return async () => {
      await connection.close()
      await close()
      rmSync(folder, { recursive: true })
    }
  })
  const ports = (changes: Partial<Extract<Found, { is: 'running' }>> = {}): Ports => {
    const node = {
      is: 'running',
      address: loopback,
      endpoint: sshEndpoint({ address: publicAddress }),
      ...changes,
    } as const
    return new Ports({ found: new Map([['node', node]]), session: async () => ({ connection }) })
  }
  return { publicAddress, ports }
}
