import { once } from 'node:events'
import { connect } from 'node:net'
import { homedir, userInfo } from 'node:os'
import type { Duplex } from 'node:stream'
import { startProgram } from '../../process/run.ts'
import type { Connection, ExecOptions, ExecResult } from '../connection.ts'
import { unreachable } from '../failures.ts'
import {
  asRoot,
  type RunningCommand,
  superviseCommand,
  throwIfSudoRefused,
  toExitStatus,
  withTimeLimit,
} from '../running-command.ts'

interface LocalOptions {
  /** Prefix of every command: `['chroot', '/srv/root']`, or an `unshare` with a private root. */
  readonly wrapper?: readonly string[]
  /** Added to the minimal environment that commands get, as over ssh. */
  readonly env?: Readonly<Record<string, string>>
}

/**
 * This machine, with the interface of a remote connection. Commands run as root, through `sudo -n` for another user.
 */
export function connectLocal(host: string, options: LocalOptions = {}): Connection {
  return new LocalConnection(host, options)
}

class LocalConnection implements Connection {
  readonly host: string
  readonly #options: LocalOptions
  readonly #running = new Set<RunningCommand>()
  #roundTrips = 0

  constructor(host: string, options: LocalOptions) {
    this.host = host
    this.#options = options
  }

  get roundTrips(): number {
    return this.#roundTrips
  }

  async exec(command: string, options: ExecOptions): Promise<ExecResult> {
    const user = userInfo()
    const running = this.#start(user.uid === 0 ? command : asRoot(withTimeLimit(command, options.timeoutSeconds)))
    this.#running.add(running)
    try {
      const result = await superviseCommand(running, options, { host: this.host, command })
      if (user.uid !== 0) throwIfSudoRefused(result, this.host, user.username)
      this.#roundTrips++
      return result
    } finally {
      this.#running.delete(running)
    }
  }

  #start(command: string): RunningCommand {
    const [program = 'sh', ...args] = [...(this.#options.wrapper ?? []), 'sh', '-c', command]
    return startLocalCommand(this.host, program, args, {
      PATH: '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin',
      HOME: homedir(),
      ...this.#options.env,
    })
  }

  async forward(address: string, port: number): Promise<Duplex> {
    const socket = connect(port, address)
    await once(socket, 'connect')
    return socket
  }

  async close(): Promise<void> {
    for (const running of this.#running) running.abandon()
  }
}

/** Starts a local program and wraps it as a `RunningCommand`. `host` names the machine in errors. */
export function startLocalCommand(
  host: string,
  program: string,
  args: readonly string[],
  env: NodeJS.ProcessEnv,
): RunningCommand {
  const { ended, kill, ...child } = startProgram(program, args, { env, cwd: '/', ownGroup: true })
  return {
    ...child,
    abandon: kill,
    ended: ended.then(
      ([code, signal]) => toExitStatus({ code, signal }),
      error => Promise.reject(unreachable(host, `commands cannot be started: ${error.message}`)),
    ),
  }
}
