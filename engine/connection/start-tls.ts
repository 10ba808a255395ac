import { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { type ConnectionOptions, connect, type TLSSocket } from 'node:tls'

/**
 * Starts TLS on an open connection, for an HTTP request. The handshake begins at once, and a near server may answer
 * before the request has taken the socket. Node's HTTP client takes unread bytes on a TCP socket for a stale response
 * and fails with `socket hang up`, so TLS gets the socket as a plain stream.
 */
export function startTls({ socket, ...options }: ConnectionOptions & { readonly socket: Duplex }): TLSSocket {
  return connect({ ...options, socket: socket instanceof Socket ? toPlainStream(socket) : socket })
}

/** `Duplex.from` would report every ordinary close as an error. */
function toPlainStream(socket: Socket): Duplex {
  const plain = new Duplex({
    read: () => socket.resume(),
    write: (chunk, _encoding, done) => socket.write(chunk, done),
    final: done => socket.end(done),
  })
  socket.on('data', chunk => plain.push(chunk) || socket.pause()).on('end', () => plain.push(null))
  socket.on('error', error => plain.destroy(error))
  // After an orderly end, the last bytes may not have been read yet.
  socket.on('close', () => socket.readableEnded || plain.destroy())
  return plain.on('close', () => socket.destroy())
}
