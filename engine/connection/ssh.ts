import { type Duplex, Readable } from 'node:stream'
import { setTimeout } from 'node:timers/promises'
import pLimit from 'p-limit'
import pRetry from 'p-retry'
import type { Secret } from '../shell/secret.ts'
import type { Connection, ExecOptions, ExecResult, SshEndpoint } from './connection.ts'
import { commandTimeout, unlessAborted, unreachable } from './failures.ts'
import { RootShells, rootShellCommand } from './root-shell.ts'
import {
  asRoot,
  type RunningCommand,
  superviseCommand,
  throwIfSudoRefused,
  timeoutExitStatus,
  withTimeLimit,
} from './running-command.ts'
import { isRefusedSession, type SshLink, startRemoteCommand } from './ssh-channel.ts'
import { type DialOptions, dial, jumpHostLabel } from './ssh-dial.ts'
import { PasswordSudo } from './sudo.ts'

export interface SshOptions extends DialOptions {
  /** How long to retry a host that refuses the connection or does not respond. Default 20. */
  readonly retrySeconds?: number
  /** Called before every retry, to report what is being waited for. */
  readonly onRetry?: (reason: string) => void
  /** Without it, sudo must not ask for a password. */
  readonly sudoPassword?: Secret | undefined
  /** Aborts the connection attempts at once, with the signal's reason as the error. */
  readonly signal?: AbortSignal
}

/** sshd allows 10 (MaxSessions), and counts an ended session for a little longer. */
const maxSessions = 5

/**
 * Logs in to a host, through its jump hosts if it has any. ssh2 is loaded on demand.
 *
 * Throws `unreachable` or `login-refused` (exit 69), and `host-key-unknown`, `host-key-changed` or `host-key-revoked`
 * (exit 65); only temporary errors are retried.
 */
export async function connectSsh(host: string, endpoint: SshEndpoint, options: SshOptions = {}): Promise<Connection> {
  const { retrySeconds = 20, onRetry, signal } = options
  const attempt = async (): Promise<readonly SshLink[]> => {
    signal?.throwIfAborted()
    return dialChain(host, endpoint, options)
  }
  const dialling = pRetry(attempt, {
    retries: Number.POSITIVE_INFINITY,
    minTimeout: 250,
    factor: 1.5,
    maxTimeout: 3000,
    randomize: true,
    maxRetryTime: retrySeconds * 1000,
    onFailedAttempt: ({ error }) =>
      onRetry?.((error as { failure?: { cause?: string } }).failure?.cause ?? error.message),
    shouldRetry: () => !signal?.aborted,
  })
  const chain = await unlessAborted(signal, dialling, closeAll)
  return new SshConnection(host, endpoint.user, chain, options.sudoPassword)
}

const hopsOf = (endpoint: SshEndpoint): readonly SshEndpoint[] => [...endpoint.jump.flatMap(hopsOf), endpoint]

async function dialChain(host: string, endpoint: SshEndpoint, options: DialOptions): Promise<readonly SshLink[]> {
  const chain: SshLink[] = []
  try {
    for (const hop of hopsOf(endpoint)) {
      // Errors name the jump host, not the host behind it.
      const name = hop === endpoint ? host : jumpHostLabel(hop.address, host)
      chain.push(await dial(name, hop, options, chain.at(-1)))
    }
    return chain
  } catch (error) {
    await closeAll(chain)
    throw error
  }
}

async function closeAll(chain: readonly SshLink[]): Promise<void> {
  for (const link of chain.toReversed()) await link.close()
}

class SshConnection implements Connection {
  readonly host: string
  readonly #user: string
  readonly #chain: readonly SshLink[]
  readonly #link: SshLink
  readonly #shells: RootShells
  readonly #sudo: PasswordSudo | undefined
  readonly #limit = pLimit(maxSessions)
  #roundTrips = 0
  #inFlight = 0

  constructor(host: string, user: string, chain: readonly SshLink[], sudoPassword?: Secret) {
    this.host = host
    this.#sudo = sudoPassword && new PasswordSudo(host, user, sudoPassword)
    this.#user = user
    this.#chain = chain
    this.#link = chain.at(-1) as SshLink
    this.#shells = new RootShells(
      milliseconds => this.#startAsRoot(rootShellCommand, milliseconds),
      cause => this.#link.connectionError(cause),
    )
  }

  get roundTrips(): number {
    return this.#roundTrips
  }

  exec(command: string, options: ExecOptions): Promise<ExecResult> {
    return this.#limit(async () => {
      options.signal?.throwIfAborted()
      const began = performance.now()
      const { running, remainingOptions } = await this.#start(command, options)
      this.#inFlight++
      try {
        const result = await superviseCommand(running, remainingOptions, { host: this.host, command })
        if (this.#user !== 'root') throwIfSudoRefused(result, this.host, this.#user)
        this.#roundTrips++
        // The host's own time limit may end the command before the local one does.
        const timeIsUp = performance.now() - began >= options.timeoutSeconds * 1000
        if (result.code === timeoutExitStatus && timeIsUp)
          throw commandTimeout({ host: this.host, command, stderr: result.stderr }, options.timeoutSeconds)
        return result
      } finally {
        this.#inFlight--
      }
    })
  }

  /** If a sshd allows fewer sessions than `maxSessions`, the refused commands wait until another one has ended. */
  async #start(command: string, options: ExecOptions): Promise<Started> {
    const { timeoutSeconds } = options
    const deadline = performance.now() + timeoutSeconds * 1000
    for (let idleRefusals = 0; ;) {
      const left = deadline - performance.now()
      if (left <= 0) throw commandTimeout({ host: this.host, command, stderr: '' }, timeoutSeconds)
      try {
        return await this.#startOnce(command, options, left)
      } catch (error) {
        if (!isRefusedSession(error)) throw error
        if (this.#inFlight === 0 && ++idleRefusals > 10) throw unreachable(this.host, 'sshd refuses to open a session')
        await setTimeout(100)
      }
    }
  }

  async #startOnce(command: string, options: ExecOptions, milliseconds: number): Promise<Started> {
    const simple = withTimeLimit(command, options.timeoutSeconds)
    if (this.#user === 'root')
      return { running: await startRemoteCommand(this.#link, simple, milliseconds), remainingOptions: options }
    const { stdin, ...remainingOptions } = options
    if (!(stdin instanceof Readable) && !options.stdout) {
      const input = typeof stdin === 'string' ? Buffer.from(stdin) : stdin
      return { running: await this.#shells.start(simple, input, milliseconds), remainingOptions }
    }
    // A stream needs its own session: input ends with the session, and a shared shell has no backpressure.
    this.#shells.closeIdle()
    return { running: await this.#startAsRoot(simple, milliseconds), remainingOptions: options }
  }

  #startAsRoot(simpleCommand: string, milliseconds: number): Promise<RunningCommand> {
    const open = (line: string) => startRemoteCommand(this.#link, line, milliseconds)
    return this.#sudo ? this.#sudo.start(simpleCommand, open) : open(asRoot(simpleCommand))
  }

  forward(address: string, port: number): Promise<Duplex> {
    return this.#link.forward(address, port)
  }

  close(): Promise<void> {
    return closeAll(this.#chain)
  }
}

interface Started {
  readonly running: RunningCommand
  /** Options that remain for `superviseCommand`. */
  readonly remainingOptions: ExecOptions
}
