import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'

/** A TCP relay, like a NodePort in front of the servers. It can be cut, paused and given another target. */
export class Relay {
  /** Port that new connections are relayed to. */
  target: number
  /** Bytes relayed in both directions together. */
  relayedBytes = 0
  /** Number of connections so far. */
  accepted = 0
  /** Number of the next connections that reach no server. */
  drops = 0
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  #watch: { readonly at: number; act(): void } | undefined
  #held = false

  private constructor(target: number, server: Server) {
    this.target = target
    this.#server = server
  }

  static async open(target: number): Promise<Relay> {
    const server = createServer()
    const relay = new Relay(target, server)
    server.on('connection', socket => relay.#forward(socket))
    server.listen(0, '127.0.0.1')
    await once(server, 'listening')
    return relay
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port
  }

  /** Calls `act` once, after this many more bytes. */
  after(bytes: number, act: () => void): void {
    this.#watch = { at: this.relayedBytes + bytes, act }
  }

  /** Relays nothing until `release`. */
  hold(): void {
    this.#held = true
    for (const socket of this.#sockets) socket.pause()
  }

  release(): void {
    this.#held = false
    for (const socket of this.#sockets) socket.resume()
  }

  /** Closes all connections, as when a server dies. */
  cut(): void {
    for (const socket of this.#sockets) socket.destroy()
  }

  async close(): Promise<void> {
    this.cut()
    this.#server.close()
    await once(this.#server, 'close')
  }

  #forward(from: Socket): void {
    this.accepted++
    if (this.drops > 0) {
      this.drops--
      from.destroy()
      return
    }
    const to = connect(this.target, '127.0.0.1')
    for (const [one, other] of [
      [from, to],
      [to, from],
    ] as const) {
      this.#sockets.add(one)
      one.on('error', () => undefined)
      one.on('data', chunk => {
        if (!other.write(chunk)) one.pause()
        this.#count(chunk.length)
      })
      other.on('drain', () => this.#held || one.resume())
      one.on('end', () => other.end())
      one.on('close', () => {
        this.#sockets.delete(one)
        other.destroy()
      })
    }
  }

  #count(bytes: number): void {
    this.relayedBytes += bytes
    if (this.#watch === undefined || this.relayedBytes < this.#watch.at) return
    const { act } = this.#watch
    this.#watch = undefined
    act()
  }
}
