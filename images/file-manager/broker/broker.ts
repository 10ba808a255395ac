import { hostname } from 'node:os'
import { described, type Log } from '../program/program.ts'
import { authorize } from '../protocol/credentials.ts'
import type { Address } from '../protocol/dial.ts'
import { FileManagerError } from '../protocol/errors.ts'
import type { AnyExchange, Guest } from '../protocol/guest.ts'
import { serverPort, times } from '../protocol/limits.ts'
import { type Listening, type ServeOptions, serve } from '../protocol/serve.ts'

interface BrokerOptions extends ServeOptions {
  /** Address for clients, instead of the host that they have dialled and port 32001. */
  readonly advertise: Address | undefined
  readonly log: Log
}

/** Registers the running servers, and tells clients where to reach one. */
export async function startBroker(options: BrokerOptions): Promise<Listening> {
  const { log, credentials, advertise } = options
  const register = new Register<Guest>()
  const listening = await serve(options, {
    role: 'broker',
    name: hostname(),
    requests: 16,
    // The servers log their clients. Here, those lines would bury the registrations.
    admit: guest => authorize(guest, credentials, ['client', 'server']),
    answer: async (exchange, guest) => answer(exchange, guest, register, advertise, log),
    report: error => log(described(error)),
    left: guest => {
      const server = register.remove(guest)
      if (server) log(`server ${server.id} left: ${guest.connection.why?.message} (${count(register)})`)
    },
  })
  const watch = setInterval(() => {
    for (const { connection, id } of register.dropSilent()) {
      log(`server ${id} dropped: silent for ${times.serverSilence / 1000} s (${count(register)})`)
      connection.connection.destroy(new FileManagerError('idle', 'no heartbeat'))
    }
  }, 1000)
  log(`broker started, listening on ${listening.port}`)
  return {
    port: listening.port,
    guests: listening.guests,
    close: grace => {
      clearInterval(watch)
      return listening.close(grace)
    },
  }
}

function answer(
  exchange: AnyExchange,
  guest: Guest,
  register: Register<Guest>,
  advertise: Address | undefined,
  log: Log,
): void {
  const role = guest.hello?.role
  if (exchange.type === 'locate' && role === 'client') {
    if (register.living.length === 0) throw new FileManagerError('no-server', 'no server is registered at the broker')
    const host = guest.hello?.host
    if (advertise === undefined && host === undefined)
      throw new FileManagerError('bad-message', 'the hello did not say which host was dialled')
    exchange.respond(advertise ?? { host: host ?? '', port: serverPort })
  } else if (exchange.type === 'register' && role === 'server') {
    const { id, address } = exchange.request
    register.add(guest, { id, address })
    log(`server registered: ${id} at ${address} (${count(register)})`)
    exchange.respond({})
  } else if (exchange.type === 'heartbeat' && role === 'server') {
    if (!register.heard(guest))
      throw new FileManagerError('superseded', 'another connection has registered this server')
    exchange.respond({})
  } else throw new FileManagerError('unauthorized', `a ${role} may not ask a broker to ${exchange.type}`)
}

const count = (register: Register<Guest>): string => {
  const { length } = register.living
  return `${length} ${length === 1 ? 'server' : 'servers'}`
}

interface RegisteredServer {
  readonly id: string
  readonly address: string
}

/** Registered servers. `K` identifies a connection: a server is registered as long as its connection is open. */
export class Register<K> {
  readonly #servers = new Map<K, RegisteredServer & { heardAt: number }>()
  readonly #now: () => number

  constructor(now: () => number = () => performance.now()) {
    this.#now = now
  }

  /** A server that registers again, on any connection, is recognised by its id. */
  add(connection: K, server: RegisteredServer): void {
    for (const [other, { id }] of this.#servers) if (id === server.id) this.#servers.delete(other)
    this.#servers.set(connection, { ...server, heardAt: this.#now() })
  }

  /** False if it is not registered, or no longer: it must register again. */
  heard(connection: K): boolean {
    const server = this.#servers.get(connection)
    if (server === undefined) return false
    server.heardAt = this.#now()
    return true
  }

  remove(connection: K): RegisteredServer | undefined {
    const server = this.#servers.get(connection)
    this.#servers.delete(connection)
    return server
  }

  /** Removes and returns servers without a recent heartbeat, with their connections. */
  dropSilent(): (RegisteredServer & { connection: K })[] {
    const silent = [...this.#servers].filter(([, { heardAt }]) => this.#now() - heardAt > times.serverSilence)
    for (const [connection] of silent) this.#servers.delete(connection)
    return silent.map(([connection, { id, address }]) => ({ connection, id, address }))
  }

  get living(): readonly RegisteredServer[] {
    return [...this.#servers.values()].map(({ id, address }) => ({ id, address }))
  }
}
