import { createSocket } from 'node:dgram'
import { Resolver } from 'node:dns/promises'
import { once } from 'node:events'
import type { Duplex } from 'node:stream'
import { loopback, type Ports } from '../../engine/play/ports.ts'

/** Asks a name server of the lab for a name's IPv4 addresses. SSH carries no UDP, so there the query uses TCP. */
export async function resolveAt(ports: Ports, server: string, name: string, port = 53): Promise<readonly string[]> {
  const resolve = (address: string) => {
    const resolver = new Resolver({ timeout: 5000, tries: 3 })
    resolver.setServers([address])
    return resolver.resolve4(name)
  }
  if (await ports.isDirect(server, port)) return resolve(`${server}:${port}`)
  const relay = createSocket('udp4', (query, client) => {
    ports
      .connect(server, port)
      .then(stream => queryByTcp(stream, query))
      .then(response => relay.send(response, client.port, client.address))
      .catch(() => undefined) // The resolver retries, and then reports a timeout.
  })
  await once(relay.bind(0, loopback), 'listening')
  return resolve(`${loopback}:${relay.address().port}`).finally(() => relay.close())
}

/** Over TCP, each message follows its length (RFC 1035, 4.2.2). */
async function queryByTcp(stream: Duplex, query: Buffer): Promise<Buffer> {
  stream.write(Buffer.concat([Buffer.of(query.length >> 8, query.length & 0xff), query]))
  let received = Buffer.of()
  for await (const chunk of stream) {
    received = Buffer.concat([received, chunk])
    if (received.length >= 2 && received.length >= 2 + received.readUInt16BE()) break
  }
  return received.subarray(2)
}
