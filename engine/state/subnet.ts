import { rmSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import ipaddr from 'ipaddr.js'
import type { Change, Failure } from '../report/events.ts'
import { readJson, readJsonIfIntact, writeFileAtomically } from './atomic.ts'

/** An IPv4 network such as `10.55.0.0/24`. */
export type Cidr = string

/** Size of a lab's network: 254 usable addresses, of which hosts get those from .10 on. */
const prefix = 24

/**
 * The first free network in the range for labs. `taken` lists the networks that this machine routes to or that other
 * labs hold; a default route does not count. Undefined if all are taken.
 */
export function freeSubnet(taken: readonly Cidr[]): Cidr | undefined {
  const others = taken.filter(cidr => !cidr.endsWith('/0'))
  return candidates().find(candidate => !others.some(other => overlaps(candidate, other)))
}

/** A range that home routers, container engines and Kubernetes do not use by default. */
function candidates(): Cidr[] {
  const forEachThirdOctet = (make: (third: number) => string) => Array.from({ length: 256 }, (_, third) => make(third))
  return [
    ...forEachThirdOctet(third => `10.55.${third}.0/${prefix}`),
    ...forEachThirdOctet(third => `172.30.${third}.0/${prefix}`),
    ...forEachThirdOctet(third => `192.168.${third}.0/${prefix}`).slice(200),
  ]
}

/** The first and the last address of a network or a single address, as numbers. NaN for a text that is neither. */
export function addressRange(text: string): readonly [first: number, last: number] {
  const cidr = text.includes('/') ? text : `${text}/32`
  if (!ipaddr.IPv4.isValidCIDR(cidr)) return [Number.NaN, Number.NaN]
  return [toNumber(ipaddr.IPv4.networkAddressFromCIDR(cidr)), toNumber(ipaddr.IPv4.broadcastAddressFromCIDR(cidr))]
}

const toNumber = ({ octets }: ipaddr.IPv4): number => Buffer.from(octets).readUInt32BE()

export function overlaps(one: Cidr, other: Cidr): boolean {
  const [[from, to], [first, last]] = [addressRange(one), addressRange(other)]
  return from <= last && first <= to
}

/** Also true for equal networks. */
export function isSubnetOf(inner: Cidr, outer: Cidr): boolean {
  const [[from, to], [first, last]] = [addressRange(inner), addressRange(outer)]
  return from >= first && to <= last
}

/** The `number`th address of a network, counted from 1. */
export const addressIn = (subnet: Cidr, number: number): string =>
  ipaddr.IPv4.parse(String(addressRange(subnet)[0] + number)).toString()

/** The network of an address: `10.20.0.7/24` is in `10.20.0.0/24`. */
export const networkOf = (cidr: Cidr): Cidr => `${addressIn(cidr, 0)}/${cidr.split('/')[1]}`

export const operatorAddressIndex = 1
/** Ports at the operator's address from which hosts get packages and images. */
export const operatorPorts = { apt: 8040, registry: 5040 } as const
/** Address of the switch itself, for programs inside the lab's namespace. */
export const switchAddressIndex = 2

/**
 * Assigns an address to each host: the requested one, the previous one, or the lowest free one from .10 on. Hosts that
 * have an address but are not in `hosts` keep it until they are removed.
 */
export function assignAddresses(
  subnet: Cidr,
  hosts: readonly { readonly name: string; readonly address?: string }[],
  previous: Readonly<Record<string, string>>,
): Record<string, string> {
  const assigned: Record<string, string> = {}
  for (const { name, address = previous[name] } of hosts) if (address) assigned[name] = address
  const used = new Set([...Object.values(assigned), ...Object.values(previous)])
  const free = Array.from({ length: 244 }, (_, index) => addressIn(subnet, index + 10)).filter(one => !used.has(one))
  for (const { name } of hosts) {
    const address = assigned[name] ?? free.shift()
    if (!address) throw new RangeError(`${subnet} has no address left for ${name}`)
    assigned[name] = address
  }
  return { ...previous, ...assigned }
}

/** A lab's network as stored on disk. Hosts store their own addresses too, so both must survive a reboot. */
export interface NetworkRecord {
  readonly subnet: string
  readonly addresses: Readonly<Record<string, string>>
}

/** Undefined if the lab has no network yet. Throws `file-damaged`: new addresses could cut the hosts off. */
export const readRecord = (file: string): NetworkRecord | undefined =>
  readJson(file, { next: `Delete ${file}. Then down works; up assigns the addresses again, and they may differ.` })

export const writeRecord = (file: string, record: NetworkRecord): void =>
  writeFileAtomically(file, `${JSON.stringify(record, undefined, 2)}\n`)

/** Reads and writes synchronously, because hosts of one lab are removed in parallel. */
export function forgetAddress(file: string, host: string): void {
  const record = readRecord(file)
  if (!record?.addresses[host]) return
  const { [host]: _, ...addresses } = record.addresses
  writeRecord(file, { ...record, addresses })
}

export const removeRecord = (file: string): void => rmSync(file, { force: true })

/** Subnets of the operator's other labs, running or not: a stopped lab needs its addresses again. */
export async function subnetsOfOtherLabs(file: string): Promise<string[]> {
  const own = dirname(file)
  const entries = await readdir(dirname(own), { withFileTypes: true }).catch(() => [])
  return entries
    .filter(entry => (entry.isDirectory() || entry.isSymbolicLink()) && entry.name !== basename(own))
    .flatMap(({ name }) => readJsonIfIntact<NetworkRecord>(join(dirname(own), name, basename(file)))?.subnet ?? [])
}

/** A lab whose inventory sets no subnet keeps its current subnet. */
export const diffSubnet = (subnet: Cidr, desired: Cidr | undefined): readonly Change[] =>
  subnet === '' || desired === undefined || desired === subnet
    ? []
    : [{ attribute: 'subnet', before: subnet, after: desired }]

/** Hosts keep their addresses, which are also in the cluster's certificates and in etcd. */
export function findSubnetConflict(subnet: Cidr, desired: Cidr | undefined): Failure | undefined {
  if (diffSubnet(subnet, desired).length === 0) return undefined
  return {
    code: 'subnet-differs',
    message: `The lab's subnet is ${subnet}, and the inventory wants ${desired}`,
    cause: 'Hosts cannot move to another subnet.',
    next: `Remove \`subnet\` from the inventory, or set it to ${subnet}. To move the lab, run backup, down and restore.`,
  }
}
