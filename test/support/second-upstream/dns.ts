import { createSocket } from 'node:dgram'
import { setTimeout as limit } from 'node:timers'

const forwardLimitMs = 5000

/**
 * A DNS server that answers for the given names with IPv4 addresses, forwards queries for `beyond.names` to
 * `beyond.server`, and knows no other name. UDP, port 53.
 */
export async function serveDns(
  address: string,
  names: ReadonlyMap<string, string>,
  beyond: { readonly server: string; readonly names: readonly string[] },
): Promise<void> {
  const socket = createSocket('udp4')
  socket.on('message', (question, asker) => {
    const { name, end } = questionOf(question)
    const known = names.get(name)
    if (known !== undefined || !beyond.names.includes(name))
      return socket.send(answerTo(question, end, known), asker.port, asker.address)
    const forward = createSocket('udp4')
    const timer = limit(() => forward.close(), forwardLimitMs)
    forward.once('message', answer => {
      clearTimeout(timer)
      forward.close()
      socket.send(answer, asker.port, asker.address)
    })
    forward.send(question, 53, beyond.server)
  })
  await new Promise<void>((done, fail) => {
    socket.once('error', fail)
    socket.bind(53, address, done)
  })
}

/** Returns the first question's name, and the end of the question (RFC 1035, 4.1.2). */
function questionOf(message: Buffer): { readonly name: string; readonly end: number } {
  const labels: string[] = []
  let at = 12
  for (let length = message[at] ?? 0; length > 0; length = message[at] ?? 0) {
    labels.push(message.toString('latin1', at + 1, at + 1 + length))
    at += length + 1
  }
  return { name: labels.join('.').toLowerCase(), end: at + 5 }
}

/** Returns an answer with one A record, or without records for a question of another type; NXDOMAIN without an address. */
function answerTo(question: Buffer, end: number, address: string | undefined): Buffer {
  const isA = address !== undefined && question.readUInt16BE(end - 4) === 1
  const head = Buffer.from(question.subarray(0, end))
  head.writeUInt16BE(address === undefined ? 0x8183 : 0x8180, 2)
  head.writeUInt16BE(isA ? 1 : 0, 6)
  head.writeUInt32BE(0, 8)
  if (!isA) return head
  const record = [0xc0, 0x0c, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4, ...address.split('.').map(Number)]
  return Buffer.concat([head, Buffer.from(record)])
}
