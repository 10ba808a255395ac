import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { AndamioError } from '../../engine/errors.ts'
import { Late } from '../../engine/resource/late.ts'
import { type AnyResource, absent, onOperator, present, type Resource } from '../../engine/resource/resource.ts'
import { operatorFile, operatorFileAbsent } from '../../engine/resources/operator-file.ts'
import { readJson } from '../../engine/state/atomic.ts'
import { foldersIn, type LabLayout, sizeToBytes } from '../../engine/state/layout.ts'
import {
  assignAddresses,
  type NetworkRecord,
  overlaps,
  readRecord,
  removeRecord,
  subnetsOfOtherLabs,
  writeRecord,
} from '../../engine/state/subnet.ts'
import type { Box } from './box.ts'

/** Our own Vagrant project: a Vagrantfile, and a file for each host. */
export const projectFolder = (stateFolder: string): string => join(stateFolder, 'vagrant')

const vagrantfileOf = (folder: string): string => join(folder, 'Vagrantfile')

export const vagrantfile = (folder: string): AnyResource => ({
  ...operatorFile(vagrantfileOf(folder), readFileSync(new URL('./Vagrantfile', import.meta.url), 'utf8')),
  ...reportAs('Vagrantfile'),
})

export const noVagrantfile = (folder: string): AnyResource => ({
  ...operatorFileAbsent(vagrantfileOf(folder)),
  ...reportAs('Vagrantfile'),
})

/** Kind and id under which reports show a file of the project, in place of its full path. */
const reportAs = (id: string) => ({ kind: 'vagrant-file', id })

interface MachineSpec {
  readonly lab: string
  readonly host: string
  readonly box: Box
  readonly memory: string
  readonly cpus: number
}

const machineFileOf = (folder: string, host: string): string => join(folder, 'machines', `${host}.json`)

/** Settings of a host for the Vagrantfile. The address comes from the lab's network. */
export function machineFile(folder: string, layout: LabLayout, spec: MachineSpec): AnyResource {
  const { lab, host, box, memory, cpus } = spec
  const content = new Late(`address of ${host}`, () => {
    const network = readRecord(layout.network)
    const address = network?.addresses[host]
    if (network === undefined || address === undefined) return undefined
    const machine = {
      name: host,
      title: `andamio-${lab}-${host}`,
      box: box.name,
      download: box.download,
      memory: sizeToBytes(memory) / 2 ** 20,
      cpus,
      address,
      netmask: netmaskOf(network.subnet),
    }
    return `${JSON.stringify(machine, undefined, 2)}\n`
  })
  return { ...operatorFile(machineFileOf(folder, host), content), ...reportAs(host) }
}

export const noMachineFile = (folder: string, host: string): AnyResource => ({
  ...operatorFileAbsent(machineFileOf(folder, host)),
  ...reportAs(host),
})

function readMachineFile<T>(folder: string, host: string): T | undefined {
  const file = machineFileOf(folder, host)
  return readJson(file, { next: `Delete ${file}, and run up, which writes it again.` })
}

/** Size in a host's file, as an earlier run wrote it; undefined if there is none. */
export const readConfiguredSize = (
  folder: string,
  host: string,
): { readonly memory: number; readonly cpus: number } | undefined => readMachineFile(folder, host)

/** The box in a host's file; undefined if there is none. */
export function readConfiguredBox(folder: string, host: string): Box | undefined {
  const machine = readMachineFile<Pick<Box, 'download'> & { readonly box: string }>(folder, host)
  return machine && { name: machine.box, ...(machine.download && { download: machine.download }) }
}

/** Hosts of the inventory, then those that have left it but are still in the project. */
export const listProjectHosts = (folder: string, hosts: readonly { readonly name: string }[]): readonly string[] => {
  const files = foldersIn(join(folder, 'machines')).filter(file => file.endsWith('.json'))
  return [...new Set([...hosts.map(({ name }) => name), ...files.map(file => file.slice(0, -'.json'.length))])]
}

/** `192.168.56.0/21` -> `255.255.248.0`. */
function netmaskOf(subnet: string): string {
  const bits = Number(subnet.split('/')[1])
  return [0, 8, 16, 24].map(from => 256 - 2 ** (8 - Math.min(8, Math.max(0, bits - from)))).join('.')
}

interface VagrantNetworkSpec {
  readonly lab: string
  /** Path of the file with subnet and addresses. */
  readonly record: string
  readonly hosts: readonly { readonly name: string; readonly address?: string }[]
  /** Subnet from the inventory; otherwise a free one is chosen. */
  readonly subnet?: string | undefined
}

/** Range that VirtualBox allows for host-only networks by default. */
const allowedSubnets = Array.from({ length: 8 }, (_, index) => `192.168.${56 + index}.0/24`)

/** The hosts' private network (second NIC), with each host's address. Vagrant creates it with the first machine. */
export function vagrantNetwork(spec: VagrantNetworkSpec): Resource<Network, undefined> {
  return {
    ...networkProbe(spec),
    diff(current) {
      const late = spec.subnet ?? { late: 'a free subnet, chosen at creation' }
      if (current.is === 'absent') return [{ attribute: 'subnet', before: null, after: late }]
      const { addresses } = current.state
      return spec.hosts
        .filter(({ name, address }) => !addresses[name] || (address && addresses[name] !== address))
        .map(({ name, address }) => ({
          attribute: `address of ${name}`,
          before: addresses[name] ?? null,
          after: address ?? { late: 'the next free address' },
        }))
    },
    async apply() {
      const record = readRecord(spec.record)
      const subnet = record?.subnet ?? spec.subnet ?? (await chooseFreeSubnet(spec))
      writeRecord(spec.record, { subnet, addresses: assignAddresses(subnet, spec.hosts, record?.addresses ?? {}) })
    },
  }
}

export function noVagrantNetwork(spec: VagrantNetworkSpec): Resource<Network, undefined> {
  return {
    ...networkProbe(spec),
    diff: current =>
      current.is === 'absent' ? [] : [{ attribute: 'subnet', before: current.state.subnet, after: null }],
    apply: async () => removeRecord(spec.record),
  }
}

type Network = { readonly [Key in keyof NetworkRecord]: NetworkRecord[Key] }

const networkProbe = ({ lab, record }: VagrantNetworkSpec) => ({
  kind: 'vagrant-network',
  id: lab,
  probe: onOperator<Network>(async () => {
    const known = readRecord(record)
    return known === undefined ? absent : present({ ...known })
  }),
})

async function chooseFreeSubnet({ lab, record }: VagrantNetworkSpec): Promise<string> {
  const taken = await subnetsOfOtherLabs(record)
  const free = allowedSubnets.find(subnet => !taken.some(other => overlaps(subnet, other)))
  if (free !== undefined) return free
  throw new AndamioError({
    code: 'subnet-taken',
    message: `Lab ${lab} cannot create its network: other labs use all networks that VirtualBox allows`,
    cause: `${allowedSubnets[0]} to ${allowedSubnets.at(-1)}`,
    next: 'Set another one with vagrant: { network: ... } and allow it in /etc/vbox/networks.conf, or remove a lab.',
  })
}
