import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { bindPort } from './port.ts'

export interface FaultyProxy {
  readonly port: number
  /** Number of connections that it has cut. */
  readonly cuts: number
  /** Number of client packets dropped since `dropAllTraffic`. */
  readonly droppedPackets: number
  /** Cuts all connections once this many more bytes have passed, in both directions together. */
  cutAfter(bytes: number): void
  /** Drops everything in both directions without closing anything, like a peer without power. */
  dropAllTraffic(): void
  close(): Promise<void>
}

/** A TCP relay on loopback that can be made to fail. */
export async function startFaultyProxy(target: number, port = 0): Promise<FaultyProxy> {
  const sockets = new Set<Socket>()
  let bytesLeft = Number.POSITIVE_INFINITY
  let silent = false
  let cuts = 0
  let droppedPackets = 0
  const server = createServer(client => {
    const upstream = connect(target, '127.0.0.1')
    for (const socket of [client, upstream]) {
      sockets.add(socket)
      socket.setNoDelay(true)
      socket.on('error', () => undefined)
      socket.on('close', () => {
        sockets.delete(socket)
        if (!silent) for (const other of [client, upstream]) other.destroy()
      })
    }
    const relay = (from: Socket, to: Socket): void => {
      from.on('data', (data: Buffer) => {
        if (silent && from === client) droppedPackets++
        if (silent || to.writableEnded) return
        to.write(data.subarray(0, Math.max(0, bytesLeft)))
        bytesLeft -= data.length
        if (bytesLeft > 0) return
        cuts++
        to.destroySoon()
      })
    }
    relay(client, upstream)
    relay(upstream, client)
  })
  return {
    port: await bindPort(server, port),
    get cuts() {
      return cuts
    },
    get droppedPackets() {
      return droppedPackets
    },
    cutAfter: bytes => {
      bytesLeft = bytes
    },
    dropAllTraffic: () => {
      silent = true
    },
    close: async () => {
      for (const socket of sockets) socket.destroy()
      server.close()
      await once(server, 'close')
    },
  }
}
