import type { RoleView } from '../../engine/play/roles/role.ts'
import type { Failure } from '../../engine/report/events.ts'
import { present, type Resource } from '../../engine/resource/resource.ts'
import { neverApplied } from '../../engine/resources/assertion.ts'
import { apiAddressOf, controlPlaneGroup } from '../api/cluster.ts'
import { findDroppingChain, type Packet, readPacketFilter } from './packet-filter.ts'
import { podNetworkOf } from './pod-network.ts'

type FirewallState = {
  /** The host has joined the cluster already. */
  readonly joined: boolean
  /** Packets that are certainly dropped, what drops them, and commands to allow them. */
  readonly drops: readonly { readonly what: string; readonly by: string; readonly allow: readonly string[] }[]
}

/** Prints the rules of the installed packet filters. */
export const firewallScript = `if [ -e /etc/kubernetes/kubelet.conf ]; then echo joined; fi
command -v iptables-save || command -v nft || exit 0
ip -o -4 address
if command -v iptables-save; then iptables-save 2>/dev/null | sed -n '/^[*]filter/,/^COMMIT/p'; fi
if command -v nft; then nft list ruleset 2>/dev/null | sed '/^table ip6 /,/^}/d; /^table ip nat /,/^}/d'; fi`

/**
 * Checks that the firewall lets pods reach the API and each other: it may drop their packets although all connections
 * between hosts are open. A host that has not joined yet is refused; for a joined host the run continues, and fails at
 * the end. The user's rules are never changed.
 */
export function firewallAllowsPods(view: RoleView): Resource<FirewallState> {
  return {
    kind: 'firewall',
    id: 'lets pods through',
    probe: {
      of: 'host',
      keys: [],
      script: () => firewallScript,
      parse: output => present({ joined: /^joined$/m.test(output), drops: dropsOf(view, output) }),
    },
    diff: current =>
      current.is === 'absent'
        ? []
        : current.state.drops.map(({ what, by }) => ({
            attribute: what,
            before: `dropped by ${by}`,
            after: 'allowed',
          })),
    refuse: current => (current.is === 'absent' ? undefined : failureOf(view.host, current.state.drops)),
    goesOn: current => current.is === 'present' && current.state.joined,
    apply: neverApplied,
  }
}

/** `firewallAllowsPods` for read-only callers, from `firewallScript`'s output; undefined if pod traffic is allowed. */
export function findFirewallProblem(view: RoleView, output: string): Failure | undefined {
  const drops = dropsOf(view, output)
  return drops.length === 0 ? undefined : failureOf(view.host, drops)
}

function failureOf(host: string, drops: FirewallState['drops']): Failure {
  const commands = drops.flatMap(({ allow }) => allow)
  if (drops.some(({ by }) => by === 'firewalld')) commands.push('firewall-cmd --reload')
  return {
    code: 'firewall-closed',
    message: `The firewall of ${host} drops what pods need`,
    cause: drops.map(({ what, by }) => `${by} drops ${what}`).join('; '),
    next: `Allow this traffic permanently on ${host}, then run again:\n${[...new Set(commands)].join('\n')}`,
  }
}

function dropsOf(view: RoleView, output: string): FirewallState['drops'] {
  const tables = readPacketFilter(output)
  const address = view.lab.addressOf(view.host).value
  const nic = new RegExp(` (\\S+) +inet ${address}/`).exec(output)?.[1]
  const drops = [...packetsOf(view, address, nic)].flatMap(([what, packet]) => {
    const found = findDroppingChain(tables, packet)
    return found ? [[what, { what, ...buildAllowCommands(found, packet, podNetworkOf(view).subnet) }] as const] : []
  })
  return [...new Map(drops).values()]
}

/** Packets that a node must accept and forward; `address` is its IP address, on the interface `nic`. */
function* packetsOf(
  { host, groups, lab }: RoleView,
  address?: string,
  nic?: string,
): Generator<readonly [string, Packet]> {
  const { subnet: podSubnet, backend } = podNetworkOf({ lab })
  const hasTunnel = backend === 'vxlan'
  // Pods reach the API through a Service.
  const toApi = { in: 'cni0', source: podSubnet, protocol: 'tcp', port: 6443, translated: true } as const
  if (groups.includes(controlPlaneGroup))
    yield ['pods to the API, TCP 6443', { ...toApi, hook: 'input', destination: address }]
  const others = lab.hostsOf('cluster').filter(name => name !== host)
  for (const source of hasTunnel ? others.flatMap(name => lab.addressOf(name).value ?? []) : [])
    yield [
      `the network of the pods from ${source}, UDP 8472`,
      { hook: 'input', in: nic, source, destination: address, protocol: 'udp', port: 8472 },
    ]
  if (others.length === 0) return
  yield ['pods through it', { ...toApi, hook: 'forward', out: nic, destination: apiAddressOf(lab).value }]
  const podToPod = { source: podSubnet, destination: podSubnet, protocol: 'udp', port: 53 } as const
  yield ['pods through it', { ...podToPod, hook: 'forward', in: hasTunnel ? 'flannel.1' : nic, out: 'cni0' }]
}

type DroppingChain = NonNullable<ReturnType<typeof findDroppingChain>>

/** Name of the firewall, and commands for it; for a chain of an unknown program, a rule to insert first. */
function buildAllowCommands(
  { table, chain }: DroppingChain,
  { hook, source, protocol, port }: Packet,
  podSubnet: string,
): { by: string; allow: string[] } {
  const isForwarded = hook === 'forward'
  if (table.name === 'inet firewalld') {
    const zone = `--zone=trusted --add-source=${podSubnet}`
    const rule = `--add-rich-rule='rule family=ipv4 source address=${source} port port=${port} protocol=${protocol} accept'`
    return { by: 'firewalld', allow: [`firewall-cmd --permanent ${source === podSubnet ? zone : rule}`] }
  }
  if (table.chains.has('ufw-user-input')) {
    const routes = [`ufw route allow from ${podSubnet}`, `ufw route allow to ${podSubnet}`]
    return {
      by: 'ufw',
      allow: isForwarded ? routes : [`ufw allow proto ${protocol} from ${source} to any port ${port}`],
    }
  }
  const by = `chain ${chain} of ${table.name}`
  if (table.name === 'iptables') {
    const tests = isForwarded ? [`-s ${podSubnet}`, `-d ${podSubnet}`] : [`-s ${source} -p ${protocol} --dport ${port}`]
    return { by, allow: tests.map(test => `iptables -I ${chain} ${test} -j ACCEPT`) }
  }
  const tests = isForwarded
    ? [`ip saddr ${podSubnet}`, `ip daddr ${podSubnet}`]
    : [`ip saddr ${source} ${protocol} dport ${port}`]
  return { by, allow: tests.map(test => `nft insert rule ${table.name} ${chain} ${test} accept`) }
}
