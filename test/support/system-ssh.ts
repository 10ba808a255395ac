import type { SshEndpoint } from '../../engine/connection/connection.ts'
import { runForText } from '../../engine/process/testing/children.ts'
import type { Found } from '../../engine/provider/provider.ts'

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
  const args = ['-F', 'none', ...keys, ...words, '-p', String(port), `${user}@${address}`, 'sh -eu -s']
  const { exit, stdout, stderr } = await runForText('ssh', args, { stdin: script, timeoutSeconds: limitSeconds })
  if (exit !== 0) throw new Error(`on ${address}, status ${exit}: ${script}\n${stderr}`)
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
