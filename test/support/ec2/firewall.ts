import type { EC2, IpPermission } from '@aws-sdk/client-ec2'
import { sh } from '../../../engine/shell/sh.ts'
import { hostTag, readTags } from '../../../providers/ec2/resource-info.ts'
import { runLocalScript } from '../../../providers/local/command.ts'
import { labNames } from '../../../providers/local/names.ts'

export interface FirewallSpec {
  /** The local lab whose hosts are the instances. */
  readonly lab: string
  /** Direct access to moto, which has the rules. */
  readonly account: EC2
  readonly subnet: string
  /** Addresses that are not instances: this machine's, and those of package servers. */
  readonly others: readonly string[]
  /** Internal address of a host; undefined if it has none. */
  addressOf(host: string): string | undefined
}

const table = 'security_groups'

/**
 * Enforces the account's security groups between the local hosts: packets that no rule allows are dropped, also those
 * from outside. Reads the rules from moto whenever they may have changed.
 */
export class Firewall {
  readonly #spec: FirewallSpec
  readonly #namespace: string
  #inForce = ''
  #turn: Promise<unknown> = Promise.resolve()

  private constructor(spec: FirewallSpec) {
    this.#spec = spec
    this.#namespace = labNames(spec.lab).namespace
  }

  static async of(spec: FirewallSpec): Promise<Firewall> {
    const firewall = new Firewall(spec)
    // The hosts are connected to one bridge; this applies the rules to its packets, too.
    await firewall.#inside('enabling the firewall on the bridge', sh`sysctl -qw net.bridge.bridge-nf-call-iptables=1`)
    await firewall.follow()
    return firewall
  }

  /** Applies the current rules of the account. */
  follow(): Promise<void> {
    const turn = this.#turn.then(async () => {
      const open = await this.#open()
      const rules = rulesOf(this.#spec, open)
      if (rules === this.#inForce) return
      await this.#inside('updating the allowed addresses', sh`nft ${rules}`)
      this.#inForce = rules
    })
    this.#turn = turn.catch(() => undefined)
    return turn
  }

  /** Returns the dropped connections, as lines `FROM > TO tcp PORT`. */
  async refused(): Promise<readonly string[]> {
    const listed = await this.#inside('reading dropped connections', sh`nft -j list set ip ${table} refused`)
    const { nftables } = JSON.parse(listed) as { nftables: readonly { set?: { elem?: readonly unknown[] } }[] }
    return nftables
      .flatMap(({ set }) => set?.elem ?? [])
      .map(element => (element as { concat?: readonly unknown[] }).concat ?? [])
      .map(([from, to, protocol, port]) => `${from} > ${to} ${protocol} ${port}`)
      .sort()
  }

  #inside(what: string, script: string): Promise<string> {
    return runLocalScript(what, sh`ip netns exec ${this.#namespace} sh -euc ${script}`)
  }

  /** Returns the rules by address, one nft rule per line. */
  async #open(): Promise<readonly string[]> {
    const { account, addressOf } = this.#spec
    const [{ Reservations = [] }, { SecurityGroups = [] }] = await Promise.all([
      account.describeInstances({}),
      account.describeSecurityGroups({}),
    ])
    const members = new Map<string, string[]>()
    for (const { Tags, State, SecurityGroups: groups = [] } of Reservations.flatMap(
      ({ Instances = [] }) => Instances,
    )) {
      const address = addressOf(readTags(Tags)[hostTag] ?? '')
      if (address === undefined || State?.Name === 'terminated') continue
      for (const { GroupId = '' } of groups) members.set(GroupId, [...(members.get(GroupId) ?? []), address])
    }
    return SecurityGroups.flatMap(({ GroupId = '', IpPermissions = [] }) => {
      const to = members.get(GroupId) ?? []
      return to.length === 0 ? [] : IpPermissions.flatMap(permission => ruleOf(permission, to, members))
    })
  }
}

function ruleOf(
  { IpProtocol = '-1', FromPort, ToPort, IpRanges = [], UserIdGroupPairs = [] }: IpPermission,
  to: readonly string[],
  members: ReadonlyMap<string, readonly string[]>,
): readonly string[] {
  const from = [
    ...IpRanges.flatMap(({ CidrIp }) => CidrIp ?? []),
    ...UserIdGroupPairs.flatMap(({ GroupId = '' }) => members.get(GroupId) ?? []),
  ]
  if (from.length === 0) return []
  const ports = IpProtocol === '-1' ? '' : ` ${IpProtocol} dport ${FromPort}-${ToPort}`
  return [`ip saddr ${setOf(from)} ip daddr ${setOf(to)}${ports} accept`]
}

const setOf = (addresses: readonly string[]): string => `{ ${[...new Set(addresses)].sort().join(', ')} }`

/**
 * Replaces the rules in one transaction and keeps the list of dropped connections. Outgoing connections are always
 * allowed.
 */
const rulesOf = ({ subnet, others }: FirewallSpec, open: readonly string[]): string => `table ip ${table} {
  set refused { type ipv4_addr . ipv4_addr . inet_proto . inet_service; size 4096; flags dynamic; }
  chain forward { type filter hook forward priority filter; policy drop; }
}
flush chain ip ${table} forward
table ip ${table} {
  chain forward {
    ct state established,related accept
    ip saddr ${setOf(others)} accept
    ip daddr ${setOf(others)} accept
    ip daddr != ${subnet} accept
    ${open.join('\n    ')}
    meta l4proto { tcp, udp } update @refused { ip saddr . ip daddr . meta l4proto . th dport }
  }
}`
