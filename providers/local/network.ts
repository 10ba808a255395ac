import { AndamioError, exitCode, usageError } from '../../engine/errors.ts'
import { isRoot } from '../../engine/process/identity.ts'
import type { Change, Failure } from '../../engine/report/events.ts'
import { type Answer, absent, onOperator, present, type Resource } from '../../engine/resource/resource.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import {
  addressIn,
  assignAddresses,
  type Cidr,
  diffSubnet,
  findSubnetConflict,
  freeSubnet,
  type NetworkRecord,
  operatorAddressIndex,
  overlaps,
  readRecord,
  removeRecord,
  subnetsOfOtherLabs,
  switchAddressIndex,
  writeRecord,
} from '../../engine/state/subnet.ts'
import { runLocalScript } from './command.ts'
import { findNameConflict, findNetworkObjects } from './discovery.ts'
import {
  type Access,
  createFirewallScript,
  type FirewallState,
  parseFirewall,
  removeFirewallScript,
  showFirewallScript,
} from './firewall.ts'
import { type LabNames, labNames, type NetworkSpec } from './names.ts'
import { currentValue, ipForward, originalValue, raiseSysctl, releaseSysctl, withMachineLock } from './shared-sysctl.ts'

export type NetworkState = FirewallState & {
  readonly subnet: string
  readonly addresses: Readonly<Record<string, string>>
  readonly namespace: boolean
  readonly uplink: boolean
  readonly forwarding: boolean
  /** It is ours even without a record, because it was found through the lab's state folder. */
  readonly isOwn?: true
}

/** Reads, makes and removes a lab's network: on this machine for root, in namespaces for other users. */
export interface NetworkDriver {
  read(): Promise<Answer<NetworkState>>
  make(record: NetworkRecord): Promise<void>
  remove(): Promise<void>
  /** Runs `work` under a lock on the network settings that labs share. */
  lock(work: () => Promise<void>): Promise<void>
}

export const rootNetworkDriver = (spec: NetworkSpec): NetworkDriver => ({
  read: () => readState(spec),
  async make({ subnet }) {
    const access = { clients: spec.clients ?? [], ownsForwarding: (await originalValue(ipForward)) === 0 }
    await runLocalScript(
      `making the network of lab ${spec.lab}`,
      createNetworkScript(labNames(spec.lab), subnet, access),
    )
    // Last, so that this machine never forwards without the firewall.
    await raiseSysctl(spec.lab, 1, ipForward)
  },
  async remove() {
    await releaseSysctl(spec.lab, ipForward)
    await runLocalScript(`removing the network of lab ${spec.lab}`, removeNetworkScript(labNames(spec.lab)))
  },
  lock: work => withMachineLock(work, spec),
})

const parts = ['namespace', 'uplink', 'firewall', 'forwarding'] as const

/**
 * The lab's network: a bridge in its own namespace, a veth pair to the operator, a route to other networks, and an
 * address for each host.
 */
export function labNetwork(spec: NetworkSpec, driver = rootNetworkDriver(spec)): Resource<NetworkState, undefined> {
  const { clients = [] } = spec
  return {
    kind: 'lab-network',
    id: spec.lab,
    probe: onOperator(driver.read),
    diff(current) {
      const late = spec.subnet ?? { late: 'a free subnet, chosen at creation' }
      if (current.is === 'absent') return [{ attribute: 'subnet', before: null, after: late }]
      const { state } = current
      const missing: Change[] = parts
        .filter(part => !state[part])
        .map(attribute => ({ attribute, before: false, after: true }))
      const unaddressed = spec.hosts.filter(
        ({ name, address }) => !state.addresses[name] || (address && state.addresses[name] !== address),
      )
      const [before, after] = [describeClients(state.clients), describeClients(clients)]
      return [
        ...diffSubnet(state.subnet, spec.subnet),
        ...missing,
        ...(state.uplink && before !== after ? [{ attribute: 'clients', before, after }] : []),
        ...unaddressed.map(({ name, address }) => ({
          attribute: `address of ${name}`,
          before: state.addresses[name] ?? null,
          after: address ?? { late: 'the next free address' },
        })),
      ]
    },
    refuse: current => (current.is === 'present' ? findSubnetConflict(current.state.subnet, spec.subnet) : undefined),
    apply: () =>
      driver.lock(async () => {
        const subnet = await subnetFor(spec)
        const addresses = assignAddresses(subnet, spec.hosts, readRecord(spec.record)?.addresses ?? {})
        writeRecord(spec.record, { subnet, addresses })
        await driver.make({ subnet, addresses })
      }),
  }
}

const describeClients = (clients: readonly Cidr[] | null): string =>
  clients === null ? 'any network' : ['this machine', ...clients].join(', ')

/** Removes the network. */
export function noLabNetwork(spec: NetworkSpec, driver = rootNetworkDriver(spec)): Resource<NetworkState, undefined> {
  return {
    kind: 'lab-network',
    id: spec.lab,
    probe: onOperator(driver.read),
    // Without our record it belongs to another operator's lab of the same name and must stay.
    diff: current =>
      current.is === 'absent' || (current.state.subnet === '' && !current.state.isOwn)
        ? []
        : [{ attribute: 'subnet', before: current.state.subnet || 'not recorded', after: null }],
    apply: () =>
      driver.lock(async () => {
        await driver.remove()
        removeRecord(spec.record)
      }),
  }
}

/** The lab's subnet, kept or chosen. Throws `lab-name-taken` or `subnet-taken`, or a usage error of the inventory. */
async function subnetFor(spec: NetworkSpec): Promise<string> {
  const record = readRecord(spec.record)
  if (!record) {
    const conflict = await findNameConflict(spec)
    if (conflict) throw new AndamioError(conflict)
    return chooseSubnet(spec)
  }
  // In a user's namespaces, the machine's routes do not matter.
  if (isRoot()) await refuseTakenSubnet(spec.lab, record.subnet)
  return record.subnet
}

/**
 * Returns reasons why the network cannot be created on this machine now. Throws errors in the inventory itself. Reads
 * only.
 */
export async function findNetworkBlocker(spec: NetworkSpec): Promise<Failure | undefined> {
  // Only Linux is supported. Another check reports that.
  if (process.platform !== 'linux') return undefined
  try {
    await subnetFor(spec)
    return undefined
  } catch (error) {
    if (!(error instanceof AndamioError) || error.exit === exitCode.usage) throw error
    return error.failure
  }
}

async function readState({ lab, record }: NetworkSpec): Promise<Answer<NetworkState>> {
  const known = readRecord(record)
  const seen = await findNetworkObjects(lab)
  if (!known && !seen.namespace && !seen.uplink) return absent
  return present({
    subnet: known?.subnet ?? '',
    addresses: known?.addresses ?? {},
    ...seen,
    ...parseFirewall(
      known ? await runLocalScript('reading the firewall', showFirewallScript(labNames(lab), known.subnet)) : '',
    ),
    forwarding: (await currentValue(ipForward)) > 0,
  })
}

/** Subnet for a lab that has none yet: the inventory's, otherwise a free one. */
export async function chooseSubnet(spec: NetworkSpec): Promise<Cidr> {
  validateSpec(spec)
  const { lab, record, subnet } = spec
  const taken = [...(await listForeignRoutes(lab)), ...(await subnetsOfOtherLabs(record))]
  const chosen = subnet ?? freeSubnet(taken)
  if (!chosen) throw subnetTaken(lab, 'every candidate subnet')
  if (taken.some(other => overlaps(chosen, other))) throw subnetTaken(lab, chosen)
  return chosen
}

/**
 * Throws if something else now uses the lab's subnet. The hosts store their addresses on disk, so it cannot move. A
 * wider route, such as a VPN's, is harmless, because the lab's own is more specific.
 */
async function refuseTakenSubnet(lab: string, subnet: Cidr): Promise<void> {
  const narrow = (await listForeignRoutes(lab)).filter(other => Number(other.split('/')[1] ?? 32) >= 24)
  if (narrow.some(other => overlaps(subnet, other))) throw subnetTaken(lab, subnet)
}

/** Fixed addresses must be inside the subnet, and the subnet must be a /24 or wider. */
function validateSpec({ hosts, subnet }: NetworkSpec): void {
  const stray = hosts.find(({ address }) => address && !(subnet && overlaps(subnet, address)))
  if (stray) {
    const message = `host ${stray.name} asks for ${stray.address}, which is not in the subnet of the inventory`
    throw usageError({
      code: 'address-outside',
      message,
      next: 'Set local: { subnet: ... } to a network that contains it.',
    })
  }
  if (subnet && Number(subnet.split('/')[1]) > 24)
    throw usageError({
      code: 'subnet-small',
      message: `subnet ${subnet} is too small`,
      next: 'Give it a /24 or wider.',
    })
}

/** Networks that this machine routes to, without the lab's own and the default route. */
async function listForeignRoutes(lab: string): Promise<Cidr[]> {
  const { uplink } = labNames(lab)
  // A machine without `ip` has no lab. A run that creates one installs it first.
  const script = 'if command -v ip >/dev/null; then ip -j -4 route show table all; fi'
  const list = JSON.parse((await runLocalScript('reading the routes', script)) || '[]') as Route[]
  return list.filter(({ dev, dst }) => dev !== uplink && /^[0-9.]+(\/[1-9]\d*)?$/.test(dst)).map(({ dst }) => dst)
}

interface Route {
  readonly dst: string
  readonly dev?: string
}

const subnetTaken = (lab: string, subnet: string): AndamioError =>
  new AndamioError({
    code: 'subnet-taken',
    message: `Lab ${lab} cannot create its network: ${subnet} is in use on this machine`,
    cause: 'a route of this machine, or another lab, covers it',
    next: '`ip route` shows what uses it. Set another one with local: { subnet: ... }, after `down` if the lab has hosts.',
  })

const noOutsideAccess: Access = { clients: [], ownsForwarding: false }

/**
 * Creates the lab's network; idempotent. The lab's namespace holds a bridge (`switch`) and one veth pair per host.
 * Another pair leads to the operator, whose end is the gateway. So the lab is one hop away from this machine, and none
 * of it is visible in other namespaces.
 */
export function createNetworkScript(names: LabNames, subnet: string, access: Access = noOutsideAccess): string {
  const { namespace, uplink, tag } = names
  return sh`
${raw(createFirewallScript(names, subnet, access))}
[ -e ${`/run/netns/${namespace}`} ] || ip netns add ${namespace}
ip netns exec ${namespace} sysctl -qw net.ipv6.conf.all.disable_ipv6=1 net.ipv6.conf.default.disable_ipv6=1
ip -n ${namespace} link set lo up
ip -n ${namespace} link show switch >/dev/null 2>&1 || ip -n ${namespace} link add switch type bridge forward_delay 0
ip -n ${namespace} addr replace ${withPrefix(subnet, switchAddressIndex)} dev switch
ip -n ${namespace} link set switch up
ip link show ${uplink} >/dev/null 2>&1 || ip link add ${uplink} type veth peer name uplink netns ${namespace}
ip link set ${uplink} alias ${tag}
sysctl -qw ${`net.ipv6.conf.${uplink}.disable_ipv6=1`}
ip addr replace ${withPrefix(subnet, operatorAddressIndex)} dev ${uplink}
ip link set ${uplink} up
ip -n ${namespace} link set uplink master switch up
ip -n ${namespace} route replace default via ${addressIn(subnet, operatorAddressIndex)}
${disableOffloadsScript([uplink])}
${disableOffloadsScript(['uplink', 'switch'], namespace)}
`
}

/** Removes the network, in an order that allows a second run to continue after an interruption. */
export function removeNetworkScript(names: LabNames): string {
  const { namespace, uplink, tag } = names
  return sh`
if ip link show ${uplink} 2>/dev/null | grep -qx ${`    alias ${tag}`}; then ip link delete ${uplink}; fi
if [ -e ${`/run/netns/${namespace}`} ]; then ip netns delete ${namespace}; fi
${raw(removeFirewallScript(names))}
`
}

/**
 * Turns off checksum and segmentation offload: a host reads raw frames from its veth and cannot handle partial
 * checksums or oversized segments.
 */
export function disableOffloadsScript(links: readonly string[], namespace?: string) {
  const inside = namespace ? sh`ip netns exec ${namespace} ` : ''
  return raw(
    links.map(link => `${inside}${sh`ethtool -K ${link} tx off rx off tso off gso off gro off >/dev/null`}`).join('\n'),
  )
}

const withPrefix = (subnet: string, number: number): string => `${addressIn(subnet, number)}/${subnet.split('/')[1]}`
