import { afterEach, expect } from 'vitest'
import type { Listening } from '../protocol/serve.ts'
import { TestClient } from './client.ts'
import { Relay } from './gate.ts'
import { useServers } from './serving.ts'

export interface Lab {
  /** The servers' data folder. */
  readonly data: string
  readonly broker: Listening
  readonly server: Listening
  /** Relay that the broker sends clients to. */
  readonly gate: Relay
  /** Starts another server for the same folder. */
  addServer(): Promise<Listening>
  client(): TestClient
}

/** Starts connected brokers, servers and clients with real sockets and TLS, for one test file. */
export function useLabs() {
  const parts = useServers()
  const open: { close(): Promise<void> }[] = []
  afterEach(async () => {
    for (const each of open.splice(0)) await each.close()
  })
  const closeAfterTest = <T extends { close(): Promise<void> }>(one: T): T => {
    open.push(one)
    return one
  }
  const lab = async (): Promise<Lab> => {
    const data = parts.folder()
    const gate = closeAfterTest(await Relay.open(1))
    const broker = await parts.broker({ advertise: { host: '127.0.0.1', port: gate.port } })
    const server = await parts.server(data, { broker: { host: '127.0.0.1', port: broker.port } })
    gate.target = server.port
    await expect.poll(() => parts.lines.some(line => /server registered/.test(line))).toBe(true)
    const client = (): TestClient => closeAfterTest(new TestClient(broker.port, parts.made))
    return { data, broker, server, gate, addServer: () => parts.server(data), client }
  }
  return { ...parts, lab }
}
