import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, open, readdir, readFile, readlink, rm } from 'node:fs/promises'
import http from 'node:http'
import https from 'node:https'
import { join } from 'node:path'
import { AndamioError } from '../errors.ts'
import { writeFileAtomically } from '../state/atomic.ts'
import { hashOf } from '../state/hash.ts'
import { isAlive, type ProcessIdentity, parsePsLine, parseStatFields, psCommand } from './identity.ts'
import { notYet, pollUntil } from './poll.ts'

/** A program that outlives the run that starts it. */
export interface Daemon {
  readonly name: string
  /** For errors: `The mirror's apt server`. */
  readonly title: string
  /** Folder for its process record (`NAME.process`) and log (`NAME.log`); created 0700. */
  readonly folder: string
  readonly command: readonly string[]
  /** Default `/`. */
  readonly cwd?: string
  /**
   * Everything that affects what it serves: a change causes a restart. Not the command itself, because the same program
   * has another path in another checkout.
   */
  readonly settings: readonly string[]
  /** Whether it serves yet. */
  readonly isReady: () => Promise<boolean>
  /** Default 120. */
  readonly startSeconds?: number
}

export type DaemonState = 'running' | 'running with other settings' | 'stopped'

const defaultStartSeconds = 120
const stopSeconds = 10

/** Prints two lines that identify the shell. */
const printIdentity = (): string =>
  process.platform === 'linux'
    ? 'cat "/proc/$$/stat" /proc/sys/kernel/random/boot_id'
    : `${psCommand.join(' ')} $$; echo`

/**
 * Run by `sh`, which records its process id, start time and boot id before it executes the program: exec keeps both id
 * and start time. So even if a run is killed early, its daemon can be found and ended.
 */
const recordAndExec = (): string => `umask 077
{ ${printIdentity()}; printf '%s\\n' "$2"; } >"$1.new"
mv "$1.new" "$1"
shift 2
exec "$@"`

export async function daemonState(daemon: Daemon): Promise<DaemonState> {
  const record = await readRecord(daemon)
  if (!record || !(await isAlive(record.identity))) return 'stopped'
  return record.settings === settingsOf(daemon) ? 'running' : 'running with other settings'
}

/** Whether the daemon is running, whatever its settings: they are not needed to stop it. */
export async function isDaemonRunning(daemon: DaemonRef): Promise<boolean> {
  const record = await readRecord(daemon)
  return record !== undefined && (await isAlive(record.identity))
}

/**
 * Starts the daemon, or restarts it if its settings have changed, and waits until it is ready. Throws
 * `daemon-not-started`.
 */
export async function startDaemon(daemon: Daemon, signal: AbortSignal): Promise<void> {
  let ended = false
  if ((await daemonState(daemon)) !== 'running') {
    await stopDaemon(daemon)
    await mkdir(daemon.folder, { recursive: true, mode: 0o700 })
    const log = await open(logFile(daemon), 'a', 0o600)
    try {
      const args = ['-c', recordAndExec(), 'sh', recordFile(daemon), settingsOf(daemon), ...daemon.command]
      // A registry server reads REGISTRY_* as its settings, and fails to start with Podman's REGISTRY_AUTH_FILE.
      const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('REGISTRY_')))
      const child = spawn('sh', args, {
        detached: true,
        stdio: ['ignore', log.fd, log.fd],
        cwd: daemon.cwd ?? '/',
        env,
      })
      await once(child, 'spawn')
      child.once('exit', () => {
        ended = true
      })
      child.unref()
    } finally {
      await log.close()
    }
  }
  const limit = daemon.startSeconds ?? defaultStartSeconds
  const timeoutError = () => notStarted(daemon, `does not answer after ${limit} s`)
  await pollUntil({ limitSeconds: limit, everySeconds: 0.05, signal, timeoutError }, async () => {
    if (await daemon.isReady()) return
    if (ended) throw await notStarted(daemon, 'exited during startup')
    return notYet()
  })
}

/** Ends the recorded process if it still runs: with SIGTERM, then SIGKILL. */
export async function stopDaemon(daemon: Pick<Daemon, 'name' | 'folder'>): Promise<void> {
  const identity = (await readRecord(daemon))?.identity
  for (const kill of ['SIGTERM', 'SIGKILL'] as const) {
    if (!identity || !(await isAlive(identity))) break
    try {
      process.kill(identity.pid, kill)
    } catch (error) {
      // It may have exited since the check.
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
    }
    await pollUntil(
      { limitSeconds: stopSeconds, everySeconds: 0.02 },
      async () => (await isAlive(identity)) && notYet(),
    )
  }
  await rm(recordFile(daemon), { force: true })
}

/** Writes the record of a daemon again, if it still runs although its folder `lost` has been deleted. */
export async function recoverDaemon(daemon: DaemonRef, lost: string): Promise<void> {
  const log = `${logFile({ ...daemon, folder: lost })} (deleted)`
  for (const pid of await readdir('/proc').catch(() => [])) {
    if ((await readlink(`/proc/${pid}/fd/1`).catch(() => '')) !== log) continue
    const record = await Promise.all([readFile(`/proc/${pid}/stat`), readFile('/proc/sys/kernel/random/boot_id')])
    writeFileAtomically(recordFile(daemon), Buffer.concat(record))
  }
}

type DaemonRef = Pick<Daemon, 'name' | 'folder'>
const recordFile = ({ folder, name }: DaemonRef): string => join(folder, `${name}.process`)
const logFile = ({ folder, name }: DaemonRef): string => join(folder, `${name}.log`)
const settingsOf = (daemon: Daemon): string => hashOf(daemon.settings)

async function readRecord(daemon: DaemonRef): Promise<{ identity: ProcessIdentity; settings: string } | undefined> {
  const text = await readFile(recordFile(daemon), 'utf8').catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return undefined
    throw error
  })
  if (text === undefined) return undefined
  const [stat = '', bootId = '', settings = ''] = text.trimEnd().split('\n')
  const identity = bootId
    ? { pid: Number.parseInt(stat, 10), startTime: parseStatFields(stat)[19] ?? '', bootId }
    : parsePsLine(stat)
  return identity && { identity, settings }
}

async function notStarted(daemon: Daemon, how: string): Promise<AndamioError> {
  const log = await readFile(logFile(daemon), 'utf8').catch(() => '')
  return new AndamioError({
    code: 'daemon-not-started',
    message: `${daemon.title} ${how}`,
    place: logFile(daemon),
    stderr: log.trimEnd().split('\n').slice(-8),
    next: 'Read the log named above. The listen address must exist on this machine and the port must be free: ss -ltnp',
  })
}

/**
 * HTTP status of a server's response; 0 if there is none within 2 s. Tests only whether it serves; clients verify the
 * certificate.
 */
export function httpStatus(url: string): Promise<number> {
  return new Promise(resolve => {
    const options = { timeout: 2000, agent: false } as const
    const onResponse = (response: http.IncomingMessage) => {
      response.resume()
      resolve(response.statusCode ?? 0)
    }
    const request = url.startsWith('https:')
      ? https.get(url, { ...options, rejectUnauthorized: false }, onResponse)
      : http.get(url, options, onResponse)
    request.on('timeout', () => request.destroy())
    request.on('error', () => resolve(0))
  })
}
