import { type Duplex, Readable } from 'node:stream'
import { AndamioError } from '../errors.ts'
import type { Connection, ExecOptions, ExecResult } from './connection.ts'
import { isUnreachable } from './failures.ts'

/**
 * Opens a connection that is renewed when it breaks. Commands marked `reads` are repeated once. Others reject with
 * `unreachable`, because they may have run in part; the next command uses the new connection.
 */
export async function connectWithReconnect(connect: () => Promise<Connection>): Promise<Connection> {
  return new ReconnectingConnection(connect, await connect())
}

class ReconnectingConnection implements Connection {
  readonly host: string
  readonly #connect: () => Promise<Connection>
  #current: Connection
  /** The reconnection in progress, shared by all commands that the disconnect interrupted. */
  #renewal: Promise<Connection> | undefined
  #broken = false
  #closed = false
  #earlierRoundTrips = 0

  constructor(connect: () => Promise<Connection>, first: Connection) {
    this.host = first.host
    this.#connect = connect
    this.#current = first
  }

  get roundTrips(): number {
    return this.#earlierRoundTrips + this.#current.roundTrips
  }

  exec(command: string, options: ExecOptions): Promise<ExecResult> {
    return this.#withConnection(
      connection => connection.exec(command, options),
      () => !options.signal?.aborted && isRetryable(options),
    )
  }

  /** The caller has to reopen a broken stream; but this never uses a connection that is known to be broken. */
  forward(address: string, port: number): Promise<Duplex> {
    return this.#withConnection(
      connection => connection.forward(address, port),
      () => true,
    )
  }

  /** Uses a working connection, and a new one if it breaks meanwhile. */
  async #withConnection<T>(use: (connection: Connection) => Promise<T>, canRetry: () => boolean): Promise<T> {
    const connection = this.#broken && !this.#closed ? await this.#renew() : this.#current
    try {
      return await use(connection)
    } catch (error) {
      if (!isUnreachable(error)) throw error
      if (connection === this.#current) this.#broken = true
      // After `close`, a new connection would never be closed.
      if (this.#closed || !canRetry()) throw error
      return use(await this.#renew())
    }
  }

  #renew(): Promise<Connection> {
    if (!this.#broken) return Promise.resolve(this.#current)
    this.#renewal ??= this.#replace().finally(() => {
      this.#renewal = undefined
    })
    return this.#renewal
  }

  async #replace(): Promise<Connection> {
    const [next] = await Promise.all([this.#connect(), this.#current.close()])
    this.#earlierRoundTrips += this.#current.roundTrips
    this.#current = next
    this.#broken = false
    return next
  }

  async close(): Promise<void> {
    this.#closed = true
    await this.#renewal?.catch(() => undefined)
    await this.#current.close()
  }
}

/** A stream cannot be replayed: it is partly consumed by then. */
const isRetryable = ({ reads, stdin, stdout }: ExecOptions): boolean =>
  reads === true && !(stdin instanceof Readable) && !stdout

/** Enforces check mode: refuses every command that is not marked as a read, with `check-mode-write`. */
export class ReadOnlyConnection implements Connection {
  readonly #inner: Connection

  constructor(inner: Connection) {
    this.#inner = inner
  }

  get host(): string {
    return this.#inner.host
  }

  get roundTrips(): number {
    return this.#inner.roundTrips
  }

  async exec(command: string, options: ExecOptions): Promise<ExecResult> {
    if (!options.reads) throw refusal(this.host, command)
    return this.#inner.exec(command, options)
  }

  forward(address: string, port: number): Promise<Duplex> {
    return this.#inner.forward(address, port)
  }

  close(): Promise<void> {
    return this.#inner.close()
  }
}

const refusal = (host: string, command: string): AndamioError =>
  new AndamioError({
    code: 'check-mode-write',
    message: `A command on ${host} was refused, because this run may only read`,
    place: `${host}: ${command}`,
    cause: 'the command is not marked as read-only',
    next: 'This is a bug in andamio. Please report it with this output.',
  })
