import { spawn } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { stopChild, waitForOutput } from '../../process/testing/children.ts'
import type { KeyPair } from './keys.ts'
import { findFreePort } from './port.ts'

export interface Sshd {
  readonly port: number
  readonly pid: number
  /** The log so far. */
  readonly log: string
  close(): Promise<void>
}

/** Starts a real OpenSSH server on a loopback port, which accepts `user`'s key. `wrapper` is a prefix of its command. */
export async function startSshd(
  folder: string,
  keys: { readonly host: readonly KeyPair[]; readonly user: KeyPair },
  settings: readonly string[] = [],
  wrapper: readonly string[] = [],
): Promise<Sshd> {
  mkdirSync('/run/sshd', { recursive: true }) // for sshd's privilege separation; usually its unit file creates it
  const port = await findFreePort()
  const authorized = join(folder, 'authorized_keys')
  writeFileSync(authorized, `${keys.user.publicLine}\n`, { mode: 0o600 })
  const config = [
    `ListenAddress 127.0.0.1:${port}`,
    ...settings, // the first value of each keyword counts
    ...keys.host.map(({ file }) => `HostKey ${file}`),
    `AuthorizedKeysFile ${authorized}`,
    'PidFile none',
    'StrictModes no',
    'UsePAM no',
    'PasswordAuthentication no',
    'PermitRootLogin prohibit-password',
    'AllowTcpForwarding yes',
    'Subsystem sftp internal-sftp',
    'SetEnv SHLVL=2', // else bash reads this machine's own ~/.bashrc before every command
  ]
  const configFile = join(folder, `sshd_config-${port}`)
  writeFileSync(configFile, `${config.join('\n')}\n`)
  const [program = '', ...args] = [...wrapper, '/usr/sbin/sshd', '-D', '-e', '-f', configFile]
  const server = spawn(program, args, { stdio: ['ignore', 'ignore', 'pipe'] })
  let log = ''
  server.stderr.on('data', chunk => {
    log += String(chunk)
  })
  await waitForOutput(server, /Server listening/)
  return {
    port,
    pid: server.pid ?? 0,
    get log() {
      return log
    },
    close: () => stopChild(server, 'SIGTERM'),
  }
}
