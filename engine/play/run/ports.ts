import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { openWithTimeout } from '../../connection/failures.ts'
import type { Found } from '../../provider/provider.ts'
import type { HostSessions } from '../context.ts'

export const loopback = '127.0.0.1'

/** Maps a port of the lab to a local port: only root may listen below 1024, so 443 becomes 8443. */
export const toUnprivilegedPort = (port: number): number => (port < 1024 ? port + 8000 : port)

/** IPv6 is turned off, or missing from the kernel. */
const noIpv6Codes = ['EADDRNOTAVAIL', 'EAFNOSUPPORT', 'EPROTONOSUPPORT']

/**
 * Listens on 127.0.0.1 and ::1, or on neither. `localhost` means both, so another program with the same port on one of
 * them would get our clients. Port 0 takes any free port of 127.0.0.1, for clients that are given that address.
 */
export async function listenOnLoopback<S extends Server>(
  create: () => S,
  port: number,
  signal?: AbortSignal,
): Promise<readonly [S, ...S[]]> {
  async function listen(host: string): Promise<S> {
    const server = create()
    await once(server.listen({ port, host, signal }), 'listening')
    return server
  }
  const ipv4 = await listen(loopback)
  try {
    return port === 0 ? [ipv4] : [ipv4, await listen('::1')]
  } catch (error) {
    if (noIpv6Codes.includes((error as NodeJS.ErrnoException).code ?? '')) return [ipv4]
    ipv4.close()
    throw error
  }
}

export interface SocketAddress {
  readonly host: string
  readonly port: number
}

interface Route {
  /** Where this machine may reach the port without SSH. */
  readonly direct: SocketAddress | undefined
  /** The host whose sshd can connect to the port, and the address that it connects to. */
  readonly ssh: { readonly host: string; readonly address: string } | undefined
}

type ChooseRoute = (direct: SocketAddress, tunnel: () => Promise<Duplex>) => Promise<Duplex>

type RunningHost = Extract<Found, { is: 'running' }> & { readonly name: string }

/** Firewalls drop packets silently, so SSH is tried in parallel after this delay, as in Happy Eyeballs (RFC 8305). */
const directHeadStartMs = 300
const connectTimeoutSeconds = 30

/**
 * The TCP ports of a lab, as this machine reaches them: directly if possible, else through SSH. A `target` is the name or
 * an address of a host, or another address that the hosts reach.
 */
export class Ports {
  readonly #hosts: HostSessions
  /** The first route that worked is kept, so a later failure means that the port is down, and is reported at once. */
  readonly #chosen = new Map<string, keyof Route>()
  readonly #exposed = new Map<string, Promise<SocketAddress>>()
  readonly #servers = new Set<Server>()
  readonly #clients = new Set<Socket>()

  constructor(hosts: HostSessions) {
    this.#hosts = hosts
  }

  /** An address that no other host shares, for URLs; undefined unless the host is running. */
  addressOf(name: string): string | undefined {
    const host = this.#running().find(host => host.name === name)
    return host && (this.#isBehindGateway(host) ? host.address : host.endpoint.address)
  }

  /** Whether the host is running at an address at which this machine can reach all its ports, firewalls permitting. */
  hasOwnAddress(name: string): boolean {
    const host = this.#running().find(host => host.name === name)
    return host !== undefined && !this.#isBehindGateway(host)
  }

  /** Where a client on this machine finds the host's ports: at its own address, or else through `forward`. */
  clientAddressOf(name: string): string | undefined {
    const address = this.addressOf(name)
    return address === undefined || this.hasOwnAddress(name) ? address : loopback
  }

  /** Opens a connection. `remoteAddress` replaces the address that sshd connects to. */
  connect(target: string, port: number, remoteAddress?: string): Promise<Duplex> {
    return this.#connect(raceRoutes, target, port, remoteAddress)
  }

  /** Like `connect`, but slower at first, because it never opens a second connection that would stay empty. */
  connectOnce(target: string, port: number): Promise<Duplex> {
    return this.#connect(tryRoutesInTurn, target, port)
  }

  /** Like `connect`, but always through SSH, which encrypts the way to the lab. */
  async tunnel(target: string, port: number, remoteAddress?: string): Promise<Duplex> {
    this.#requireRunning(target)
    const { ssh } = this.#route(target, port)
    if (!ssh) throw new Error('no host is running')
    const { connection } = await this.#hosts.session(ssh.host)
    return openWithTimeout(connectTimeoutSeconds, connection.forward(remoteAddress ?? ssh.address, port))
  }

  /** False if the port is reached only through SSH. A port that answers on neither route counts as direct. */
  async isDirect(target: string, port: number): Promise<boolean> {
    const { direct, ssh } = this.#route(target, port)
    if (!direct) return false
    const key = `${ssh?.address} ${port}`
    if (!this.#chosen.has(key)) {
      const stream = await this.connect(target, port).catch(() => undefined)
      stream?.destroy()
      // SSH also wins if the port opens between the two attempts, as a NodePort does after a rollout.
      if (this.#chosen.get(key) === 'ssh' && (await acceptsPromptly(direct))) this.#chosen.set(key, 'direct')
    }
    return this.#chosen.get(key) !== 'ssh'
  }

  /** An address at which any program on this machine reaches the port until the run ends. */
  async expose(target: string, port: number): Promise<SocketAddress> {
    const { direct } = this.#route(target, port)
    if (direct && (await this.isDirect(target, port))) return direct
    const key = `${target} ${port}`
    const exposed = this.#exposed.get(key) ?? this.forward(0, target, port)
    this.#exposed.set(key, exposed)
    return exposed
  }

  /** Forwards a loopback port (0 for any free one) until the run ends or `signal` aborts. Rejects if it cannot listen. */
  forward(
    localPort: number,
    target: string,
    port: number,
    onFailure?: (error: Error) => void,
    signal?: AbortSignal,
    join: typeof relay = relay,
  ): Promise<SocketAddress> {
    return this.forwardTo(localPort, () => this.connectOnce(target, port), onFailure, signal, join)
  }

  /** Like `forward`, but `open` makes the connection for each client. */
  async forwardTo(
    localPort: number,
    open: () => Promise<Duplex>,
    onFailure?: (error: Error) => void,
    signal?: AbortSignal,
    join: typeof relay = relay,
  ): Promise<SocketAddress> {
    const accept = (client: Socket): void => {
      this.#clients.add(client)
      client.on('error', () => client.destroy()).on('close', () => this.#clients.delete(client))
      open().then(
        remote => join(client, remote),
        error => {
          client.destroy()
          onFailure?.(error)
        },
      )
    }
    const create = (): Server => createServer({ allowHalfOpen: true, noDelay: true }, accept)
    const servers = await listenOnLoopback(create, localPort, signal)
    for (const server of servers) this.#servers.add(server)
    return { host: loopback, port: (servers[0].address() as AddressInfo).port }
  }

  close(): void {
    for (const server of this.#servers) server.close()
    for (const client of this.#clients) client.destroy()
  }

  async #connect(chooseRoute: ChooseRoute, target: string, port: number, remoteAddress?: string): Promise<Duplex> {
    this.#requireRunning(target)
    const { direct, ssh } = this.#route(target, port)
    if (!ssh) return connectDirectly({ host: target, port })
    const tunnel = () => this.tunnel(target, port, remoteAddress)
    const key = `${ssh.address} ${port}`
    if (!direct || this.#chosen.get(key) === 'ssh') return tunnel()
    if (this.#chosen.get(key) === 'direct') return connectDirectly(direct)
    const stream = await chooseRoute(direct, tunnel)
    this.#chosen.set(key, stream instanceof Socket ? 'direct' : 'ssh')
    return stream
  }

  /** Without its host, a name or an address of the lab could lead to another machine of this network. */
  #requireRunning(target: string): void {
    const { found } = this.#hosts
    if (found.has(target) && found.get(target)?.is !== 'running') throw new Error(`${target} is not running`)
    if (found.size > 0 && this.#running().length === 0) throw new Error('no host is running')
  }

  #route(target: string, port: number): Route {
    const hosts = this.#running()
    const host = hosts.find(({ name, address, endpoint }) => [name, address, endpoint.address].includes(target))
    if (host) {
      const directPort = this.#isBehindGateway(host) ? host.published?.get(port) : port
      return {
        direct: directPort === undefined ? undefined : { host: host.endpoint.address, port: directPort },
        ssh: { host: host.name, address: host.address },
      }
    }
    const [first] = hosts
    // Outside the lab's network, its private addresses may belong to other machines.
    const isOutside = first !== undefined && (this.#isBehindGateway(first) || first.address !== first.endpoint.address)
    return {
      direct: isOutside ? undefined : { host: target, port },
      ssh: first && { host: first.name, address: target },
    }
  }

  #running(): readonly RunningHost[] {
    return [...this.#hosts.found].flatMap(([name, found]) => (found.is === 'running' ? [{ ...found, name }] : []))
  }

  /** Whether SSH goes through a jump host or a forwarded port, so other ports are not reachable at its address. */
  #isBehindGateway({ name, endpoint, published }: RunningHost): boolean {
    const sharesAddress = (other: RunningHost) => other.name !== name && other.endpoint.address === endpoint.address
    return endpoint.jump.length > 0 || published !== undefined || this.#running().some(sharesAddress)
  }
}

async function connectDirectly(address: SocketAddress, signal?: AbortSignal): Promise<Duplex> {
  const socket = connect({ ...address, noDelay: true })
  try {
    return await openWithTimeout(
      connectTimeoutSeconds,
      once(socket, 'connect', { signal }).then(() => socket),
    )
  } catch (error) {
    socket.destroy()
    throw error
  }
}

const connectPromptly = (address: SocketAddress): Promise<Duplex | undefined> =>
  connectDirectly(address, AbortSignal.timeout(directHeadStartMs)).catch(() => undefined)

async function acceptsPromptly(address: SocketAddress): Promise<boolean> {
  const stream = await connectPromptly(address)
  stream?.destroy()
  return stream !== undefined
}

/** For a user's client. The loser of a race may be a connection without data, and that crashes some servers. */
async function tryRoutesInTurn(address: SocketAddress, tunnel: () => Promise<Duplex>): Promise<Duplex> {
  const direct = await connectPromptly(address)
  if (direct) return direct
  return tunnel().catch((ssh: Error) => {
    if (isRefused(ssh)) throw ssh
    // sshd may forbid forwarding, while the direct route is only slow.
    return connectDirectly(address).catch(({ message }: Error) => {
      throw new Error(`${message}; through SSH: ${ssh.message}`)
    })
  })
}

const isRefused = ({ message }: Error): boolean => /connection refused/i.test(message)

/** The first connection that opens; the other attempt is cancelled. */
async function raceRoutes(address: SocketAddress, tunnel: () => Promise<Duplex>): Promise<Duplex> {
  const cancel = new AbortController()
  const direct = connectDirectly(address, cancel.signal)
  const early = await Promise.race([direct.catch(() => undefined), sleep(directHeadStartMs, undefined, { ref: false })])
  if (early) return early
  const tunnelled = tunnel()
  // If sshd itself finds the port closed, the direct attempt would only wait for its timeout.
  tunnelled.catch((error: Error) => isRefused(error) && cancel.abort())
  const winner = await Promise.any([direct, tunnelled]).catch(({ errors: [directError, ssh] }: AggregateError) => {
    const cause =
      directError.name === 'AbortError' ? `no answer from ${address.host}:${address.port}` : directError.message
    throw new Error(`${cause}; through SSH: ${ssh.message}`)
  })
  cancel.abort()
  for (const attempt of [direct, tunnelled])
    attempt.then(stream => stream === winner || stream.destroy()).catch(() => undefined)
  return winner
}

/** Copies in both directions, each to its own end. Data that the remote end sent before it closed still reaches the client. */
export function relay(client: Socket, remote: Duplex): void {
  client.allowHalfOpen = remote.allowHalfOpen = true
  remote.on('error', () => client.destroy()).on('close', () => client.destroySoon())
  client.on('error', () => client.destroy()).on('close', () => remote.destroy())
  if (client.destroyed) remote.destroy()
  else client.pipe(remote).pipe(client)
}
