import { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { type ConnectionOptions, connect, type TLSSocket } from 'node:tls'

/**
 * Starts TLS on an open connection, for an HTTP request. The handshake begins at once, and a near server may answer
 * before the request has taken the socket. Node's HTTP client takes unread bytes on a TCP socket for a stale response
 * and fails with `socket hang up`, so TLS gets the socket as a plain stream.
 */
export function startTls({ socket, ...options }: ConnectionOptions & { readonly socket: Duplex }): TLSSocket {
  // Node documents this form of the argument, but its types lack it.
  const sides = { readable: socket, writable: socket } as unknown as Duplex
  return connect({ ...options, socket: socket instanceof Socket ? Duplex.from(sides) : socket })
}
