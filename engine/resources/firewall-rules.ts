/** The rules of `firewall`: their nftables text, and whether they let a connection in. */
import { BlockList, isIP } from 'node:net'
import { type Eventual, known } from '../resource/late.ts'
import { checkName } from './names.ts'

/** Incoming traffic that meets all given conditions. */
export interface FirewallRule {
  /** A port, or a range: `'30000-32767'`. */
  readonly port?: number | string
  /** Default: `tcp` with a port, else any. */
  readonly protocol?: 'tcp' | 'udp'
  /** IPv4 or IPv6 addresses or networks: `'10.0.0.0/8'`, `lab.addressOf('web')`. */
  readonly from?: Eventual<string | readonly string[]>
  /** The network interface on which the traffic arrives. */
  readonly interface?: string
}

export interface Rules {
  readonly allow: readonly FirewallRule[]
  readonly deny: readonly FirewallRule[]
}

/** A TCP connection to the host. */
export type Inbound = { readonly from: string; readonly port: number; readonly interface: string }

export const table = 'inet andamio'

/** What arrives from these bridges comes from the host's own containers and pods. */
const containerBridges = ['docker0', 'br-*', 'podman*', 'cni*']

/**
 * Returns a script for `nft -f` that replaces our table in one transaction; undefined while an address is unknown. A
 * port that a container publishes is forwarded to it by DNAT, so its rule names the port that the client has asked for.
 */
export function renderRules({ allow, deny }: Rules): string | undefined {
  const renderAll = (rules: readonly FirewallRule[], verdict: Verdict, chain: Chain) =>
    rules.flatMap(rule => render(rule, verdict, chain))
  const input = new Set([
    'ct state established,related accept',
    'iifname "lo" accept',
    ...renderAll(deny, 'drop', 'input'),
    'meta l4proto { icmp, ipv6-icmp } accept',
    'udp sport 67 udp dport 68 accept',
    'ip6 saddr fe80::/10 udp dport 546 accept',
    ...renderAll(allow, 'accept', 'input'),
  ])
  if ([...allow, ...deny].some(({ from }) => from !== undefined && known(from) === undefined)) return undefined
  const published = new Set([
    'ct state established,related accept',
    ...containerBridges.map(name => `iifname "${name}" accept`),
    ...renderAll(deny, 'drop', 'published'),
    ...renderAll(allow, 'accept', 'published'),
    'drop',
  ])
  return `table ${table}
delete table ${table}
table ${table} {
  chain input {
    type filter hook input priority filter; policy drop;
    ${[...input].join('\n    ')}
  }
  chain published {
    ${[...published].join('\n    ')}
  }
  chain forward {
    type filter hook forward priority filter; policy accept;
    ct status dnat jump published
  }
}
`
}

type Verdict = 'accept' | 'drop'
type Chain = 'input' | 'published'

function render(rule: FirewallRule, verdict: Verdict, chain: Chain): readonly string[] {
  // `{ port: settings.typo }` must not open every port.
  if (Object.keys(rule).length === 0 || Object.values(rule).includes(undefined))
    throw new TypeError('a firewall rule is empty, or one of its conditions is undefined')
  const protocol = checkName('protocol (tcp or udp)', rule.protocol ?? 'tcp', /^(tcp|udp)$/)
  const conditions: string[] = []
  if (rule.interface !== undefined)
    conditions.push(`iifname "${checkName('interface', rule.interface, /^[\w.-]{1,15}$/)}"`)
  const portField = chain === 'input' ? `${protocol} dport` : `meta l4proto ${protocol} ct original proto-dst`
  if (rule.port !== undefined) conditions.push(`${portField} ${[...new Set(parsePorts(rule.port))].join('-')}`)
  else if (rule.protocol) conditions.push(`meta l4proto ${protocol}`)
  const text = [...conditions, verdict].join(' ')
  if (rule.from === undefined) return [text]
  return networksOf(rule).map(
    ({ address, prefix, family }) => `${family === 'ipv4' ? 'ip' : 'ip6'} saddr ${address}/${prefix} ${text}`,
  )
}

function parsePorts(ports: number | string): readonly [first: number, last: number] {
  const [first = 0, last = first] = /^\d+(-\d+)?$/.test(String(ports)) ? String(ports).split('-').map(Number) : []
  if (first < 1 || last < first || last > 65_535) throw new TypeError(`not a port or a range of ports: ${ports}`)
  return [first, last]
}

const networksOf = ({ from = [] }: FirewallRule) => [known(from) ?? []].flat().map(parseNetwork)

function parseNetwork(network: string) {
  const [, address = '', length] = /^([\da-f.:]+)(?:\/(\d+))?$/i.exec(network) ?? []
  const [family, bits] = isIP(address) === 4 ? (['ipv4', 32] as const) : (['ipv6', 128] as const)
  const prefix = Number(length ?? bits)
  if (!isIP(address) || prefix > bits) throw new TypeError(`not an IP address or network: ${network}`)
  return { address, prefix, family }
}

/** Whether the same connection could be opened again under these rules. */
export function allowsConnection({ allow, deny }: Rules, connection: Inbound): boolean {
  const { family } = parseNetwork(connection.from)
  const matches = (rule: FirewallRule): boolean => {
    const [first, last] = parsePorts(rule.port ?? connection.port)
    const sources = new BlockList()
    for (const network of networksOf(rule))
      if (network.family === family) sources.addSubnet(network.address, network.prefix, family)
    return (
      rule.protocol !== 'udp' &&
      first <= connection.port &&
      connection.port <= last &&
      (rule.interface ?? connection.interface) === connection.interface &&
      (rule.from === undefined || sources.check(connection.from, family))
    )
  }
  return connection.interface === 'lo' || (allow.some(matches) && !deny.some(matches))
}
