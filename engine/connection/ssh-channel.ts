import { Duplex, Transform } from 'node:stream'
import { finished } from 'node:stream/promises'
import type { Client, ClientChannel } from 'ssh2'
import { unreachable } from './failures.ts'
import type { RunningCommand } from './running-command.ts'

/** Sentinel error: no session was opened in time. The caller then checks its own deadline. */
const noSession = new Error('no session within the time left')

/** Separates the command's output from what the login has printed, such as an `echo` in .bashrc. */
export const loginEndMarker = 'andamio-logged-in'
const maxLoginTextBytes = 64 * 1024

/** Starts a simple command in a new session. Rejects if none is opened within `milliseconds`. */
export async function startRemoteCommand(
  link: SshLink,
  command: string,
  milliseconds: number,
): Promise<RunningCommand> {
  const opening = link.open(`echo ${loginEndMarker}; exec ${quoteForLoginShell(command)}`, channel =>
    toRunningCommand(channel, link),
  )
  let timer: NodeJS.Timeout | undefined
  const limit = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(noSession), milliseconds)
  })
  try {
    return await Promise.race([opening, limit])
  } catch (error) {
    opening.then(running => running.abandon(), ignore)
    throw error
  } finally {
    clearTimeout(timer)
  }
}

/** Whether fish and csh parse the command as sh does: within single quotes, they differ in `\`, `!` and line breaks. */
const isPortable = (command: string): boolean => !/[\\!\n]/.test(command)

/** Runs its arguments, joined by line breaks. A new sh sets IFS to a space, a tab and a line break. */
const joinAndRun = `sh -c 'IFS=\${IFS#??}; eval "exec $*"' sh`

/** sshd passes a command to the user's login shell, which may not be a POSIX shell. */
function quoteForLoginShell(command: string): string {
  if (isPortable(command)) return command
  const quoteLine = (line: string) => `'${line.replace(/['\\!]+/g, run => `'${run.replace(/./g, '\\$&')}'`)}'`
  return [joinAndRun, ...command.split('\n').map(quoteLine)].join(' ')
}

/**
 * Whether the host refused a session because of MaxSessions. sshd may still be counting a session that has ended.
 */
export const isRefusedSession = (error: unknown): boolean =>
  error === noSession || (error instanceof Error && error.message.startsWith('(SSH) Channel open failure'))

function toRunningCommand(channel: ClientChannel, link: SshLink): RunningCommand {
  channel.on('error', ignore)
  const stdout = channel.pipe(withoutLoginText())
  const ended = Promise.all([waitForExit(channel, link), finished(stdout)]).then(([end]) => end)
  ended.catch(ignore) // a session that was opened too late is not used
  return {
    stdin: channel,
    stdout,
    stderr: channel.stderr,
    ended,
    terminate: ignore, // the host enforces the time limit
    abandon: () => channel.close(),
  }
}

/** Drops everything up to the line `loginEndMarker`. Without that line, as after a forced command, it drops nothing. */
function withoutLoginText(): Transform {
  let buffered: Buffer | undefined = Buffer.alloc(0)
  return new Transform({
    transform(chunk: Buffer, _, done) {
      if (!buffered) return done(null, chunk)
      const text = Buffer.concat([buffered, chunk])
      const at = text.indexOf(`${loginEndMarker}\n`)
      buffered = at < 0 && text.length < maxLoginTextBytes ? text : undefined
      done(null, buffered ? undefined : text.subarray(at < 0 ? 0 : at + loginEndMarker.length + 1))
    },
    flush: done => done(null, buffered),
  })
}

function waitForExit(channel: ClientChannel, link: SshLink): RunningCommand['ended'] {
  return link.rejectOnDisconnect((resolve, reject) => {
    let end: Awaited<RunningCommand['ended']> | undefined
    channel.on('exit', (code: number | null, signal?: string) => {
      end = { code, ...(signal ? { signal: signal.replace(/^SIG/, '') } : {}) }
    })
    // A session that closes without an exit status was interrupted, so its result is unknown.
    channel.on('close', () => (end ? resolve(end) : reject(link.connectionError('its session ended without a status'))))
  })
}

const ignore = (): void => undefined

/** A logged-in ssh connection. When it is lost, everything that waits on it fails. */
export class SshLink {
  readonly host: string
  readonly #client: Client
  readonly #socket: Duplex
  #disconnectError: Error | undefined
  readonly #onLost = new Set<(error: Error) => void>()

  /** `client` is logged in through `socket`. */
  constructor(host: string, client: Client, socket: Duplex) {
    this.host = host
    this.#client = client
    this.#socket = socket
    client.on('error', error => this.#markLost(error.message))
    client.on('close', () => this.#markLost('the connection broke'))
    client.once('hostkeys', () => this.#acknowledge())
  }

  /**
   * sshd announces its host keys after a login, and Nagle's algorithm then holds its answer to the first command until
   * our delayed ACK, 40 ms later. Any packet carries the ACK at once; this request has no effect and gets no reply.
   */
  #acknowledge(): void {
    try {
      this.#client.unforwardIn('127.0.0.1', 0)
    } catch {
      // The connection has ended, which its own event reports.
    }
  }

  /** Returns the error that broke the connection, if any; otherwise a new `unreachable` error with this cause. */
  connectionError(cause: string): Error {
    return this.#disconnectError ?? unreachable(this.host, cause)
  }

  #markLost(cause: string): void {
    if (this.#disconnectError) return
    this.#disconnectError = unreachable(this.host, /keepalive/i.test(cause) ? 'it has stopped answering' : cause)
    for (const notify of this.#onLost) notify(this.#disconnectError)
    this.#onLost.clear()
    this.#client.destroy()
  }

  /** Settles as `make` does, but rejects if the connection is lost first. */
  rejectOnDisconnect<T>(make: (resolve: (value: T) => void, reject: (error: Error) => void) => void): Promise<T> {
    let unsubscribe = (): unknown => undefined
    const settled = new Promise<T>((resolve, reject) => {
      if (this.#disconnectError) return reject(this.#disconnectError)
      this.#onLost.add(reject)
      unsubscribe = () => this.#onLost.delete(reject)
      make(resolve, error => reject(this.#disconnectError ?? error))
    })
    return settled.finally(() => unsubscribe())
  }

  /** `attach` receives the session before any of its events, because status and output may come in the same packet. */
  open<T>(command: string, attach: (channel: ClientChannel) => T): Promise<T> {
    return this.rejectOnDisconnect((resolve, reject) =>
      this.#client.exec(command, (error, channel) => (error ? reject(error) : resolve(attach(channel)))),
    )
  }

  /** Opens a stream to an address that only the host can reach. */
  forward(address: string, port: number): Promise<Duplex> {
    return this.rejectOnDisconnect((resolve, reject) =>
      this.#client.forwardOut('127.0.0.1', 0, address, port, (error, stream) =>
        error ? reject(error) : resolve(asSocket(stream)),
      ),
    )
  }

  /** Sends the disconnect message and waits until it is sent, but not for the host's reaction. */
  async close(): Promise<void> {
    if (this.#disconnectError) return
    const flushed = new Promise<unknown>(resolve => this.#socket.once('finish', resolve).once('close', resolve))
    this.#disconnectError = unreachable(this.host, 'its connection was closed')
    for (const notify of this.#onLost) notify(this.#disconnectError)
    this.#client.end()
    const timer = setTimeout(() => this.#socket.destroy(), 1000)
    await flushed
    clearTimeout(timer)
    this.#socket.destroy()
  }
}

/** A destroyed ssh2 channel emits nothing until the host confirms, so HTTP and TLS timeouts would never fire. */
function asSocket(channel: ClientChannel): Duplex {
  const socket = new Duplex({
    allowHalfOpen: false,
    read: () => void channel.resume(),
    write: (chunk, _, written) => (channel.writable ? void channel.write(chunk, written) : written()),
    final(done) {
      channel.end()
      done()
    },
    destroy(error, done) {
      channel.resume().destroy()
      done(error)
    },
  })
  channel.on('data', (chunk: Buffer) => socket.destroyed || socket.push(chunk) || channel.pause())
  channel.on('end', () => socket.push(null)).on('error', (error: Error) => socket.destroy(error))
  channel.on('close', () => (socket.readableEnded ? socket.destroy() : socket.once('end', () => socket.destroy())))
  return socket
}
