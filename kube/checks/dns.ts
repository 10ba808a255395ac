import { createSocket } from 'node:dgram'
import { Resolver } from 'node:dns/promises'
import { once } from 'node:events'
import type { Duplex } from 'node:stream'
import { openWithTimeout } from '../../engine/connection/failures.ts'
import { AndamioError } from '../../engine/errors.ts'
import { loopback, type Ports } from '../../engine/play/run/ports.ts'

/** Asks a name server of the lab for a name's IPv4 addresses. SSH carries no UDP, so a tunnelled query uses TCP. */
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

/** Every cluster has this name. */
export const apiServiceDnsName = 'kubernetes.default.svc.cluster.local'

/** RFC 1035, 4.1: a header with one question, the name's labels, then type A and class IN. */
const apiServiceQuery = Buffer.concat([
  Buffer.from('000101000001000000000000', 'hex'),
  ...apiServiceDnsName.split('.').map(label => Buffer.concat([Buffer.of(label.length), Buffer.from(label)])),
  Buffer.from('0000010001', 'hex'),
])

const responseCodes: Readonly<Record<number, string>> = { 0: 'no address', 2: 'SERVFAIL', 3: 'NXDOMAIN', 5: 'REFUSED' }

export interface DnsResult {
  /** `not sent`: SSH has failed, or sshd does not forward connections. That says nothing about the server. */
  readonly is: 'resolved' | 'unresolved' | 'refused' | 'unreachable' | 'not sent'
  readonly why: string
  /** sshd has declined to connect. */
  readonly isProhibited?: true
}

/** Resolves `apiServiceDnsName` over a connection that sshd opens. The connection and the response each have `seconds`. */
export async function queryClusterDns(connect: () => Promise<Duplex>, seconds: number): Promise<DnsResult> {
  const stream = await openWithTimeout(seconds, connect()).catch((error: Error) => error)
  if (stream instanceof Error) {
    const why = stream.message.replace('(SSH) Channel open failure: ', '').replace(' to it', '')
    if (stream instanceof AndamioError) return { is: 'not sent', why }
    if (/connection refused/i.test(why)) return { is: 'refused', why }
    if (/no connection|timed out|no route|unreachable/i.test(why)) return { is: 'unreachable', why }
    return { is: 'not sent', why, ...(/open failed|prohibited/i.test(why) && { isProhibited: true }) }
  }
  const timer = setTimeout(() => stream.destroy(), seconds * 1000)
  const response = await queryByTcp(stream, apiServiceQuery).catch(() => Buffer.of())
  clearTimeout(timer)
  stream.destroy()
  if (response.length < 12) return { is: 'unresolved', why: 'it does not answer' }
  const [code, answers] = [response.readUInt8(3) & 0xf, response.readUInt16BE(6)]
  if (code === 0 && answers > 0) return { is: 'resolved', why: '' }
  return { is: 'unresolved', why: `it answers ${responseCodes[code] ?? `with code ${code}`}` }
}

/** Over TCP, each message is prefixed with its length (RFC 1035, 4.2.2). */
async function queryByTcp(stream: Duplex, query: Buffer): Promise<Buffer> {
  stream.write(Buffer.concat([Buffer.of(query.length >> 8, query.length & 0xff), query]))
  let received = Buffer.of()
  for await (const chunk of stream) {
    received = Buffer.concat([received, chunk])
    if (received.length >= 2 && received.length >= 2 + received.readUInt16BE()) break
  }
  return received.subarray(2)
}
