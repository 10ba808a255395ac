import { existsSync } from 'node:fs'
import { AndamioError } from '../../engine/errors.ts'
import { absent, onOperator, present, type Resource } from '../../engine/resource/resource.ts'
import { writeFileAtomically } from '../../engine/state/atomic.ts'
import type { HostLayout } from '../../engine/state/layout.ts'
import { overlaps } from '../../engine/state/subnet.ts'
import type { GuestFacts, VagrantClient } from './client.ts'
import { machineId, readRecord, writeRecord } from './find.ts'

type PinnedState = { readonly address: string }

interface HostKeySpec {
  readonly host: string
  readonly machine: string
  readonly layout: HostLayout
  readonly client: VagrantClient
  readonly wasCreated: () => boolean
  /** Network of the machine's address, if that is known. */
  readonly network: () => string | undefined
}

/**
 * A machine's host keys, and the address at which other hosts reach it, read once through Vagrant's own SSH connection.
 * Valid as long as Vagrant's id for the machine stays the same: any other key is refused.
 */
export function pinnedHostKeys(spec: HostKeySpec): Resource<PinnedState, undefined> {
  const { host, machine, layout, client, wasCreated, network } = spec
  return {
    kind: 'host-key',
    id: host,
    probe: onOperator(async () => {
      const record = readRecord(layout)
      if (record === undefined || !existsSync(layout.knownHosts) || !wasCreated()) return absent
      const found = (await client.machines()).get(machine)
      if (found === undefined) return absent
      return (await machineId(client.folder, found)) === record.id ? present({ address: record.address }) : absent
    }),
    diff: current =>
      current.is === 'present'
        ? []
        : [{ attribute: 'known', before: null, after: { late: 'as the machine tells over vagrant ssh' } }],
    async apply() {
      const found = (await client.machines()).get(machine)
      const login = (await client.logins([machine])).get(machine)
      if (login instanceof Error) throw login
      if (!found || !login) throw new Error(`${machine} must run before its host key is read`)
      const id = await machineId(client.folder, found)
      const guest = await client.guest(machine)
      const address = chooseAddress({ host, hostName: login.hostName, network: network() }, guest)
      // Write known_hosts first. The record comes last, because its presence shows that this is complete.
      writeFileAtomically(layout.knownHosts, guest.hostKeys.map(key => `${host} ${key}\n`).join(''))
      writeRecord(layout, { id, address })
    },
  }
}

interface AddressSpec {
  readonly host: string
  /** Address that Vagrant itself connects to. */
  readonly hostName: string
  /** The hosts' own network, from the inventory. */
  readonly network?: string | undefined
}

/**
 * Chooses the address that all other hosts can reach: the second interface's if the first is behind NAT, where every
 * machine has the same address. Throws `machine-no-address` if there is none, or more than one.
 */
function chooseAddress(spec: AddressSpec, { addresses, defaultNic }: GuestFacts): string {
  const { host, hostName, network } = spec
  const all = addresses.map(({ address }) => address)
  const devices = addresses.filter(({ real }) => real)
  if (network !== undefined) {
    const [inside] = all.filter(address => overlaps(network, address))
    if (inside === undefined) throw noAddressError(host, `no address in ${network}, only ${formatAddresses(all)}`)
    return inside
  }
  // It is the machine's own address and not a forwarded port, so others can reach it too.
  if (all.includes(hostName)) return hostName
  const [second, ...more] = devices.filter(({ nic }) => nic !== defaultNic)
  if (second === undefined)
    throw noAddressError(host, `it has only ${formatAddresses(devices.map(({ address }) => address))}, behind NAT`)
  if (more.length > 0)
    throw noAddressError(host, `it has more than one: ${formatAddresses([second, ...more].map(one => one.address))}`)
  return second.address
}

const formatAddresses = (all: readonly string[]): string => (all.length === 0 ? 'none' : all.join(', '))

const noAddressError = (host: string, cause: string): AndamioError =>
  new AndamioError({
    code: 'machine-no-address',
    message: `${host} has no address that the other hosts can certainly reach`,
    place: host,
    cause,
    next:
      'Give the machine a NIC in a private network of the hosts (in its Vagrantfile: config.vm.network ' +
      '"private_network", ip: ...), or select its network with vagrant: { network: 192.168.56.0/24 } in the ' +
      'inventory.',
  })
