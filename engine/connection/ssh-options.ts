/** Converts an endpoint to OpenSSH client options. The endpoint already includes the user's ssh_config. */
import { usageError } from '../errors.ts'
import type { SshEndpoint } from './connection.ts'

type SshOption = readonly [keyword: string, value: string]

/** Timeout for each hop to send its host key. */
const connectTimeoutSeconds = 30

/** Options with which ssh uses our keys and verifies the host's key. */
function loginOptions(endpoint: SshEndpoint): readonly SshOption[] {
  const { identityFiles, identitiesOnly, agent, agentSocket, hostKeyAlias, revokedHostKeys } = endpoint
  const options = {
    // Otherwise the agent's other keys would use up sshd's MaxAuthTries.
    IdentitiesOnly: (identitiesOnly || !agent) && 'yes',
    IdentityAgent: agentSocket && path(agentSocket),
    UserKnownHostsFile: [endpoint.knownHostsFile, ...(endpoint.otherKnownHosts ?? [])].map(path).join(' '),
    RevokedHostKeys: revokedHostKeys?.map(path).join(' '),
    HostKeyAlias: hostKeyAlias,
    StrictHostKeyChecking: 'yes',
    ConnectTimeout: String(connectTimeoutSeconds),
  }
  return [
    ...identityFiles.map((file): SshOption => ['IdentityFile', path(file)]),
    ...Object.entries(options).filter((option): option is [string, string] => Boolean(option[1])),
  ]
}

/** The last jump host, with the hops that lead to it. Only the outermost one can have jump hosts of its own. */
function bastionOf({ jump }: SshEndpoint): SshEndpoint | undefined {
  const last = jump.at(-1)
  return last && jump.length > 1 ? { ...last, jump: jump.slice(0, -1) } : last
}

/**
 * Arguments of ssh and scp, without the address, the port and the user. ProxyJump would not apply them to jump hosts,
 * so each of those is a nested ProxyCommand.
 */
export function optionArguments(endpoint: SshEndpoint): readonly string[] {
  const bastion = bastionOf(endpoint)
  const proxy = bastion ? `ProxyCommand=${tunnelThrough(bastion)}` : 'ProxyJump=none'
  return [...loginOptions(endpoint).map(option => option.join('=')), proxy].flatMap(option => ['-o', option])
}

/** All arguments of ssh before the command. */
export function sshArguments(endpoint: SshEndpoint): readonly string[] {
  return [...optionArguments(endpoint), '-p', String(endpoint.port), '--', `${endpoint.user}@${endpoint.address}`]
}

/** An ssh_config that lists each host as `HOST` and `HOST.domain`, and each jump host as `NUMBER.jump.domain`. */
export function renderSshConfig(endpoints: ReadonlyMap<string, SshEndpoint>, domain: string): string {
  const jumpNames = new Map<string, string>()
  const nameJumpHost = (endpoint: SshEndpoint): string => {
    const settings = settingsOf(endpoint)
    const name = jumpNames.get(settings) ?? `${jumpNames.size + 1}.jump.${domain}`
    jumpNames.set(settings, name)
    return name
  }
  const settingsOf = (endpoint: SshEndpoint): string => {
    const bastion = bastionOf(endpoint)
    const options = [
      ['HostName', escapePercent(endpoint.address)],
      ['Port', endpoint.port],
      ['User', endpoint.user],
      ...loginOptions(endpoint),
      ['ProxyJump', bastion ? nameJumpHost(bastion) : 'none'],
    ]
    return options.map(option => `  ${option.join(' ')}\n`).join('')
  }
  const hosts = [...endpoints].map(([host, endpoint]) => `Host ${host} ${host}.${domain}\n${settingsOf(endpoint)}`)
  return [...hosts, ...[...jumpNames].map(([settings, name]) => `Host ${name}\n${settings}`)].join('\n')
}

/** Quotes a command for sh inside ProxyCommand, where ssh first replaces the next host's address and `%%`. */
function tunnelThrough(bastion: SshEndpoint): string {
  return ['ssh', '-W', '[%h]:%p', ...sshArguments(bastion).map(escapePercent)].map(escaped).join(' ')
}

/** Escapes with backslashes: ssh parses single quotes itself, and treats nested ones differently from the shell. */
const escaped = (word: string): string => word.replace(/[^\w@%+=:,./-]/g, '\\$&')

const escapePercent = (text: string): string => text.replaceAll('%', '%%')

function path(file: string): string {
  if (!file.includes('${')) return `"${escapePercent(file).replace(/["\\]/g, '\\$&')}"`
  throw usageError({
    code: 'path-unusable',
    message: `ssh cannot use ${file}`,
    cause: 'It reads `${` in a path as the start of an environment variable, and has no way to escape that.',
    next: 'Rename that folder or file.',
  })
}
