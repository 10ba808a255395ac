// Independent of vitest, so that benchmarks can use it too.
import { once } from 'node:events'
import { type AddressInfo, createServer, type Server } from 'node:net'

/** Starts a server, by default on any free port of loopback, and returns its port. The caller closes it. */
export async function bindPort(server: Server, port = 0, address = '127.0.0.1'): Promise<number> {
  await once(server.listen(port, address), 'listening')
  return (server.address() as AddressInfo).port
}

export async function findFreePort(): Promise<number> {
  const server = createServer()
  const port = await bindPort(server)
  await once(server.close(), 'close')
  return port
}
