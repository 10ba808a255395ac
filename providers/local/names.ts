import { createHash } from 'node:crypto'

/** Names of a lab's network objects on this machine. The name alone decides ownership. */
export interface LabNames {
  readonly namespace: string
  /** The operator's end of the veth pair to the lab's bridge. */
  readonly uplink: string
  readonly firewallTable: string
  /** Alias of the uplink, and comment on rules in shared tables. */
  readonly tag: string
}

export const uplinkPrefix = 'am-'

export const labNames = (lab: string): LabNames => ({
  namespace: `andamio-${lab}`,
  uplink: linkName(uplinkPrefix, lab),
  firewallTable: `andamio_${lab.replaceAll('-', '_')}`,
  tag: `andamio:${lab}`,
})

/** The two ends of a host's veth pair, both in the lab's namespace. */
interface HostLinks {
  /** The host's interface. */
  readonly nic: string
  /** The bridge port. */
  readonly port: string
}

export const hostLinks = (host: string): HostLinks => ({ nic: linkName('c-', host), port: linkName('p-', host) })

const longestLinkName = 15

/** Linux allows 15 bytes. Longer names are cut and end in a hash of the whole name. */
export function linkName(prefix: string, name: string): string {
  if (prefix.length + name.length <= longestLinkName) return prefix + name
  return `${prefix}${name.slice(0, longestLinkName - prefix.length - 7)}-${digest(name).slice(0, 6)}`
}

/**
 * A host's MAC address. It stays the same when the host is recreated, so that neighbours' ARP caches remain valid, and
 * differs between labs. `02` marks it as locally administered.
 */
export function macAddress(lab: string, host: string): string {
  const bytes = digest(`${lab}/${host}`).match(/../g) ?? []
  return ['02', ...bytes.slice(0, 5)].join(':')
}

const digest = (text: string): string => createHash('sha256').update(text).digest('hex')

/** The network that a lab needs. */
export interface NetworkSpec {
  readonly lab: string
  /** Path of the file with subnet and addresses. */
  readonly record: string
  readonly hosts: readonly { readonly name: string; readonly address?: string }[]
  /** Subnet from the inventory; otherwise a free one is chosen. */
  readonly subnet?: string
  /** Networks that may open connections to the lab, besides this machine. */
  readonly clients?: readonly string[]
  /** Aborted when the run is interrupted: ends all waits. */
  readonly signal?: AbortSignal | undefined
  /** Reports what the run waits for, and the limit. */
  readonly waiting?: (what: string, limitSeconds: number) => void
}
