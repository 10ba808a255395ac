import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import ssh2 from 'ssh2'
import type { KeyPair } from './keys.ts'
import { bindPort } from './port.ts'

export interface FakeHostOptions {
  readonly hostKeys: readonly KeyPair[]
  /** Further sessions of one connection are refused, as with MaxSessions. */
  readonly maxSessions?: number
  /** User of this machine that runs the commands; default: the current one. */
  readonly uid?: number
  /** Ignores port forwarding requests, instead of refusing them. */
  readonly ignoresForwards?: boolean
  /** Closes every session without an exit status. */
  readonly omitsExitStatus?: boolean
}

export interface FakeHost {
  readonly port: number
  /** Highest number of sessions that were open at once on one connection. */
  readonly mostSessions: number
  readonly logins: number
  /** Commands that have not ended. They may outlive their connection. */
  readonly running: number
  close(): Promise<void>
}

/** An ssh server in this process, for behaviour that a real one cannot be made to show. Commands run in a real sh. */
export async function startFakeHost(options: FakeHostOptions): Promise<FakeHost> {
  const clients = new Set<ssh2.Connection>()
  const state = { mostSessions: 0, logins: 0, running: 0 }
  const server = new ssh2.Server({ hostKeys: options.hostKeys.map(({ file }) => readFileSync(file)) }, client => {
    clients.add(client)
    let sessions = 0
    client.on('authentication', context => (context.method === 'publickey' ? context.accept() : context.reject()))
    client.on('ready', () => state.logins++)
    client.on('error', () => undefined)
    client.on('close', () => clients.delete(client))
    if (options.ignoresForwards) client.on('tcpip', () => undefined)
    client.on('session', (accept, reject) => {
      if (sessions >= (options.maxSessions ?? Number.POSITIVE_INFINITY)) return reject()
      state.mostSessions = Math.max(state.mostSessions, ++sessions)
      const session = accept()
      session.on('close', () => sessions--)
      session.on('exec', (acceptExec, _reject, { command }) => {
        state.running++
        run(command, acceptExec(), options).on('close', () => state.running--)
      })
    })
  })
  return {
    port: await bindPort(server),
    get mostSessions() {
      return state.mostSessions
    },
    get logins() {
      return state.logins
    },
    get running() {
      return state.running
    },
    close: async () => {
      for (const client of clients) client.end()
      server.close()
      await once(server, 'close')
    },
  }
}

function run(command: string, channel: ssh2.ServerChannel, { uid, omitsExitStatus }: FakeHostOptions): ChildProcess {
  const child = spawn('sh', ['-c', command], { ...(uid === undefined ? {} : { uid, gid: uid }), cwd: '/' })
  channel.pipe(child.stdin).on('error', () => undefined)
  child.stdout.pipe(channel, { end: false })
  child.stderr.pipe(channel.stderr, { end: false })
  channel.on('error', () => undefined)
  channel.on('close', () => child.kill('SIGKILL'))
  return child.on('close', (code, signal) => {
    if (omitsExitStatus) channel.close()
    else if (signal) channel.exit(signal.slice('SIG'.length))
    else channel.exit(code ?? 0)
    channel.end()
  })
}
