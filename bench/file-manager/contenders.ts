import { execFile, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { closeSync, mkdirSync, openSync, readFileSync, renameSync, writeFileSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { knownHostLine } from '../../engine/connection/known-hosts.ts'
import { makeKey } from '../../engine/connection/testing/keys.ts'
import { findFreePort } from '../../engine/connection/testing/port.ts'
import { startSshd } from '../../engine/connection/testing/sshd.ts'
import { makeCredentials } from '../../images/file-manager/testing/credentials.ts'
import { Program } from '../../images/file-manager/testing/program.ts'
import { bundle } from '../../kube/images/bundle.ts'
import { processCpuSeconds, waitForChildren } from '../cpu-time.ts'

const run = promisify(execFile)
const root = fileURLToPath(new URL('../..', import.meta.url))
const client = join(root, 'images/file-manager/client/clienteFileManager.mjs')

/** Seconds of the transfer as the program reports it, of the whole command, and of CPU time on both sides. */
export interface TransferTimes {
  readonly transfer: number
  readonly command: number
  readonly processor: number
}

/** `peerPid` is the process at the other end; `finished` resolves when that process has done its work. */
async function timed(
  peerPid: number,
  act: () => Promise<number | undefined>,
  finished: () => Promise<void> = async () => undefined,
): Promise<TransferTimes> {
  const before = processCpuSeconds(new Set([process.pid, peerPid]))
  const began = performance.now()
  const transfer = await act()
  const command = (performance.now() - began) / 1000
  await finished()
  const processor = processCpuSeconds(new Set([process.pid, peerPid])) - before
  return { transfer: transfer ?? command, command, processor }
}

/** Starts our broker and server, each in its own process, and prepares the client; files are stored in `data`. */
export async function startFileManager(folder: string, data: string) {
  for (const [name, entry] of [
    ['broker', 'images/file-manager/broker/main.ts'],
    ['server', 'images/file-manager/server/main.ts'],
  ] as const)
    await bundle({ root, entry }, join(folder, `${name}.mjs`))
  const credentials = makeCredentials(join(folder, 'credentials'))
  const config = join(folder, 'file-manager.json')
  writeFileSync(
    config,
    JSON.stringify({ lab: 'bench', nodes: [], ca: credentials.authority, token: credentials.clientToken }),
    {
      mode: 0o600,
    },
  )
  const commonFlags = ['--listen', '127.0.0.1:0', '--config', credentials.folder]
  // The server starts first: the broker needs its port, and it can listen before the broker is up.
  const brokerPort = await findFreePort()
  const server = new Program(
    'server',
    [`127.0.0.1:${brokerPort}`, ...commonFlags, '--data', data, '--quota', '64Gi'],
    join(folder, 'server.mjs'),
  )
  const port = await server.port()
  const advertise = ['--advertise', `127.0.0.1:${port}`, '--config', credentials.folder]
  const broker = new Program(
    'broker',
    ['--listen', `127.0.0.1:${brokerPort}`, ...advertise],
    join(folder, 'broker.mjs'),
  )
  await broker.waitFor(/(server registered)/)
  const env = { ...process.env, XDG_STATE_HOME: join(folder, 'state'), XDG_CACHE_HOME: join(folder, 'cache') }
  const clientArgs = [client, `127.0.0.1:${brokerPort}`, '--config', config]
  const runClient = (cwd: string, ...args: readonly string[]) =>
    run(process.execPath, [...clientArgs, ...args], { cwd, env, maxBuffer: 2 ** 28 })
  // After this first call, the client runs from its bundle, as for most users.
  await runClient(folder, 'lls')
  return {
    server,
    /** Runs the client in the folder `cwd`. */
    client: (cwd: string, ...args: string[]): Promise<TransferTimes> =>
      timed(server.child.pid ?? 0, async () => {
        // For thousands of files the client prints one line; per-file results are not needed.
        if (args.length > 100) {
          await runClient(cwd, ...args)
          return undefined
        }
        const { stdout } = await runClient(cwd, '--json', ...args)
        const events = stdout
          .trim()
          .split('\n')
          .map(line => JSON.parse(line))
        return Number(events.find(({ type }) => type === 'transfers.end').seconds)
      }),
    close: async () => {
      await Promise.all([server.ended('SIGTERM'), broker.ended('SIGTERM')])
    },
  }
}

/** Sends `file` through the bare stream to `target`. */
export async function timeBareStream(folder: string, file: string, target: string): Promise<TransferTimes> {
  const program = join(folder, 'bare.mjs')
  await bundle({ root, entry: 'bench/file-manager/bare.ts' }, program)
  const credentials = join(folder, 'credentials')
  const receiver = spawn(process.execPath, [program, 'receive', credentials, target], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const finished = once(receiver, 'close')
  const [port] = await once(receiver.stdout, 'data')
  const times = await timed(receiver.pid ?? 0, async () => {
    const { stdout } = await run(process.execPath, [program, 'send', credentials, file, String(port).trim()])
    return Number(stdout)
  })
  await finished
  return times
}

/** Runs scp to and from a real sshd on loopback. */
export async function startScp(folder: string) {
  const keys = join(folder, 'keys')
  mkdirSync(keys)
  const [host, user] = [makeKey(keys, 'host'), makeKey(keys, 'user')]
  const sshd = await startSshd(keys, { host: [host], user })
  const known = join(keys, 'known_hosts')
  writeFileSync(known, knownHostLine(`[127.0.0.1]:${sshd.port}`, host.publicKey))
  const options = ['-i', user.file, '-o', `UserKnownHostsFile=${known}`, '-o', 'IdentitiesOnly=yes', '-F', 'none', '-q']
  return {
    copy: (...args: string[]): Promise<TransferTimes> =>
      timed(
        sshd.pid,
        async () => {
          await run('scp', [...options, '-P', String(sshd.port), ...args])
          return undefined
        },
        () => waitForChildren(sshd.pid),
      ),
    remote: (path: string): string => `root@127.0.0.1:${path}`,
    close: () => sshd.close(),
  }
}

/**
 * Measures the file system alone: reads each file and writes it as a new one, which is then renamed; nothing is synced.
 */
export async function timeLocalCopy(from: string, names: readonly string[], to: string): Promise<TransferTimes> {
  const before = process.cpuUsage()
  const began = performance.now()
  for (const name of names) {
    const content = readFileSync(join(from, name))
    const fd = openSync(join(to, `.${name}`), 'wx')
    writeSync(fd, content)
    closeSync(fd)
    renameSync(join(to, `.${name}`), join(to, name))
  }
  const command = (performance.now() - began) / 1000
  const { user, system } = process.cpuUsage(before)
  return { transfer: command, command, processor: (user + system) / 1e6 }
}

/** Syncs what other programs have written. */
export const timeSync = (folder: string): Promise<TransferTimes> =>
  timed(process.pid, async () => {
    await run('sync', ['-f', folder])
    return undefined
  })

/** Creates a file with `size` random bytes, in which no two MiB are equal. */
export function makeFile(path: string, size: number): void {
  const block = randomBytes(2 ** 20)
  writeFileSync(path, '')
  for (let at = 0; at < size; at += block.length) {
    block.writeDoubleBE(at)
    writeFileSync(path, block.subarray(0, Math.min(block.length, size - at)), { flag: 'a' })
  }
}
