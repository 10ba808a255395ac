import { spawn } from 'node:child_process'
import type { SshEndpoint } from '../../engine/connection/connection.ts'
import type { Found } from '../../engine/provider/provider.ts'
import { outputOf } from './child-output.ts'

/**
 * Runs a script on a host through the system's own ssh, as a user would, and returns its stdout. Throws if the exit
 * status is not 0.
 */
export async function runOn(found: Found | undefined, script: string, limitSeconds = 120): Promise<string> {
  if (found?.is !== 'running') throw new Error(`the host is ${found?.is ?? 'not in the lab'}`)
  const { address, port, user, identityFiles, knownHostsFile, hostKeyAlias } = found.endpoint
  const options = {
    UserKnownHostsFile: knownHostsFile,
    HostKeyAlias: hostKeyAlias ?? address,
    StrictHostKeyChecking: 'yes',
    IdentitiesOnly: 'yes',
    BatchMode: 'yes',
    ConnectTimeout: '10',
    ServerAliveInterval: '5',
  }
  const words = Object.entries(options).flatMap(([name, value]) => ['-o', `${name}=${value}`])
  const keys = identityFiles.flatMap(file => ['-i', file])
  const child = spawn('ssh', ['-F', 'none', ...keys, ...words, '-p', String(port), `${user}@${address}`, 'sh -eu -s'], {
    timeout: limitSeconds * 1000,
  })
  const { code, stdout, stderr } = await outputOf(child, script)
  if (code !== 0) throw new Error(`on ${address}, status ${code}: ${script}\n${stderr}`)
  return stdout
}

export const sshConfigEntry = (name: string, endpoint: SshEndpoint): string => `Host ${name}
  HostName ${endpoint.address}
  User ${endpoint.user}
  IdentityFile ${endpoint.identityFiles[0]}
  IdentitiesOnly yes
  UserKnownHostsFile ${endpoint.knownHostsFile}
  HostKeyAlias ${endpoint.hostKeyAlias}
  BatchMode yes
  ServerAliveInterval 10
`
