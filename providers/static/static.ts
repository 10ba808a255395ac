import { lookup } from 'node:dns/promises'
import { accessSync, constants, statSync } from 'node:fs'
import { isIP } from 'node:net'
import { homedir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import type { SshEndpoint } from '../../engine/connection/connection.ts'
import { SshConfig } from '../../engine/connection/ssh-config.ts'
import { endpointOf } from '../../engine/connection/ssh-config-endpoint.ts'
import { readJump } from '../../engine/connection/ssh-jump.ts'
import type { Problem } from '../../engine/errors.ts'
import type { InventoryHost, LabHosts } from '../../engine/inventory/lab.ts'
import type { ReportInventoryProblem } from '../../engine/inventory/parse.ts'
import type { HostFieldsOf, SettingsOf } from '../../engine/inventory/provider-fields.ts'
import type { Found, Provider, ProviderContext, ProviderPlan } from '../../engine/provider/provider.ts'
import { peekText } from '../../engine/state/text-file.ts'

const lookupSeconds = 5

/** Existing hosts, at the addresses in the inventory. */
export function staticProvider({ lab }: ProviderContext): Provider {
  const nothing: ProviderPlan = { shared: [], hosts: new Map() }
  return {
    name: 'static',
    hostsStay: true,
    preflight: async () => undefined,
    find: async () => {
      const config = configOf(lab)
      const all = lab.hosts.map(async host => [host.name, await findHost(host, lab, config)] as const)
      return new Map(await Promise.all(all))
    },
    operatorAddress: () => undefined,
    create: () => nothing,
    destroy: () => nothing,
    pristine: () => undefined,
  }
}

/**
 * Reads the configuration that ssh would use, unless the inventory names another file or none. Throws
 * `ssh-config-invalid` (exit 64).
 */
export function configOf({ settings, file }: LabHosts): SshConfig | undefined {
  const { sshConfig } = settings as SettingsOf<'static'>
  return sshConfig === 'none' ? undefined : new SshConfig(sshConfig && resolveInventoryPath(sshConfig, file))
}

/** How to log in to a host: settings from the inventory first, then from ssh's files for its address or its name. */
export function loginOf({ name, size }: InventoryHost, lab: LabHosts, config: SshConfig | undefined): SshEndpoint {
  const host = { ...(lab.settings as SettingsOf<'static'>), ...(size as HostFieldsOf<'static'>) }
  const { port, user, agent } = host
  const request = {
    host: host.address ?? name,
    port,
    user,
    agent,
    identityFiles: host.key === undefined ? undefined : [resolveInventoryPath(host.key, lab.file)],
    // The inventory has validated the jump hosts.
    jump: host.jump?.map(text => readJump(text) ?? { address: text }),
  }
  const endpoint = endpointOf(request, config, 'root')
  const { sudoPassword } = host
  if (sudoPassword === undefined || endpoint.user === 'root') return endpoint
  return {
    ...endpoint,
    sudoPassword: sudoPassword === 'ask' ? sudoPassword : resolveInventoryPath(sudoPassword, lab.file),
  }
}

async function findHost(host: InventoryHost, lab: LabHosts, config: SshConfig | undefined): Promise<Found> {
  const endpoint = loginOf(host, lab, config)
  const { internal } = host.size as HostFieldsOf<'static'>
  return { is: 'running', endpoint, address: internal ?? (await resolveAddress(endpoint.address)) }
}

/** Resolves the address that other hosts use. Keeps a name that cannot be resolved here, as behind a jump host. */
async function resolveAddress(address: string): Promise<string> {
  if (isIP(address) !== 0) return address
  const request = lookup(address, { family: 4 }).then(
    ({ address }) => address,
    () => address,
  )
  return Promise.race([request, setTimeout(lookupSeconds * 1000, address, { ref: false })])
}

/** Paths in an inventory are relative to its file; `~` is the operator's home. */
export const resolveInventoryPath = (path: string, file: string): string =>
  path.startsWith('~/') ? join(homedir(), path.slice(2)) : resolve(file, '..', path)

/** Refuses unusable key files. Otherwise the only error would be that the host accepts none of our keys. */
export function refuseMissingKeys({ provider, settings, hosts, file }: LabHosts, refuse: ReportInventoryProblem): void {
  if (provider !== 'static') return
  for (const { name, size } of hosts) {
    const { key } = { ...(settings as SettingsOf<'static'>), ...(size as HostFieldsOf<'static'>) }
    const problem = key === undefined ? undefined : findKeyProblem(resolveInventoryPath(key, file))
    if (problem !== undefined) refuse(name, `the key file ${key} ${problem.message}`, problem.next, 'key')
  }
}

const keyHint = 'give the path of a private key, relative to this file or in ~/, or leave it out and use an agent'

function findKeyProblem(path: string): Problem | undefined {
  try {
    const stat = statSync(path)
    if (!stat.isFile()) return { message: 'is not a file', next: keyHint }
    accessSync(path, constants.R_OK)
    if (/^(ssh|ecdsa|sk)-\S+ /.test(peekText(path)))
      return { message: 'is a public key', next: 'give the private key, usually the same path without .pub' }
    // ssh, which `andamio ssh` runs, refuses these too.
    if (stat.uid === process.getuid?.() && (stat.mode & 0o077) !== 0)
      return { message: `is open to others (mode ${(stat.mode & 0o777).toString(8)})`, next: `chmod 600 ${path}` }
    return undefined
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    const isMissing = code === 'ENOENT' || code === 'ENOTDIR'
    return { message: isMissing ? 'does not exist' : `cannot be read: ${message}`, next: keyHint }
  }
}

/**
 * Refuses hosts without an address, either in the inventory or as HostName in ssh's files. DNS names must be explicit:
 * otherwise a forgotten address would cause a lookup of the host's name on the internet. Also refuses two names for one
 * machine, which would get two roles at once.
 */
export function validateStaticAddresses(lab: LabHosts, refuse: ReportInventoryProblem): void {
  if (lab.provider !== 'static') return
  const config = configOf(lab)
  const owners = new Map<string, InventoryHost>()
  for (const host of lab.hosts) {
    const { name, size } = host
    const { address, port, jump } = loginOf(host, lab, config)
    if (size.address === undefined && address === name) {
      const next = 'give its address, or a DNS name; or set HostName for this host in ~/.ssh/config'
      refuse(name, 'has no address', next)
    }
    const key = JSON.stringify([address, port, jump.map(hop => [hop.address, hop.port])])
    const other = owners.get(key)
    owners.set(key, host)
    // The inventory's own check reports addresses that are identical in the inventory.
    if (other !== undefined && (other.size.address ?? other.name) !== (size.address ?? name))
      refuse(name, `is at the address of ${other.name}, too: ${address}`, `${name} needs one of its own`, 'address')
  }
}
