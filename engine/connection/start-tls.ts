import type { Duplex } from 'node:stream'
import { type ConnectionOptions, connect, type TLSSocket } from 'node:tls'

/** Starts TLS on an open connection, for an HTTP request. */
export const startTls = (options: ConnectionOptions & { readonly socket: Duplex }): TLSSocket =>
  allowEarlyHandshake(connect(options))

/**
 * Node's HTTP client fails with `socket hang up` if a connected socket has unread bytes when a request takes it. But
 * TLS on an open connection greets at once, and a near server may have answered by then. No option turns that check off.
 */
export function allowEarlyHandshake<Socket extends Duplex>(socket: Socket): Socket {
  Object.assign(Reflect.get(socket, '_handle') ?? {}, { hasPendingRead: () => false })
  return socket
}
