import { addressRange } from '../../engine/state/subnet.ts'

/** The first packet of an IPv4 connection, as a host's packet filter sees it. Missing fields are unknown. */
export interface Packet {
  /** To the host itself, or forwarded by it. */
  readonly hook: 'input' | 'forward'
  readonly in?: string | undefined
  readonly out?: string | undefined
  /** An address, or a network, which means any address in it. */
  readonly source?: string | undefined
  readonly destination?: string | undefined
  readonly protocol: 'tcp' | 'udp'
  readonly port: number
  /** The packet was sent to a Service address and rewritten by DNAT. */
  readonly translated?: boolean
}

interface Chain {
  /** For base chains only. */
  readonly hook?: string | undefined
  readonly policy?: string | undefined
  /** In nft syntax, whichever program has printed them. */
  readonly rules: string[]
}
type Chains = ReadonlyMap<string, Chain>

export interface FilterTable {
  /** `iptables`, or the name in nft: `inet firewalld`. */
  readonly name: string
  readonly chains: Chains
}

/** Parses the output of `iptables-save` and `nft list ruleset`, in any order. */
export function readPacketFilter(text: string): readonly FilterTable[] {
  const [, saved] = /^\*filter$(.*?)^COMMIT$/ms.exec(text) ?? []
  const tables = [...text.matchAll(/^table (ip|inet) (\S+) \{[^\n]*$(.*?)^\}$/gms)].map(
    ([, family, name, body = '']) => ({
      name: `${family} ${name}`,
      chains: nftChains(body),
    }),
  )
  if (saved === undefined) return tables
  // nft also lists the rules of iptables, but not always completely.
  return [{ name: 'iptables', chains: iptablesChains(saved) }, ...tables.filter(({ name }) => name !== 'ip filter')]
}

function nftChains(body: string): Chains {
  const blocks = [...body.matchAll(/^\t(\w+) (\S+) \{$(.*?)^\t\}$/gms)]
  const elements = new Map(blocks.map(([, , name, set = '']) => [`@${name}`, /elements = (\{.*?\})/s.exec(set)?.[1]]))
  const chains = blocks.flatMap(([, kind, name = '', chain = '']) => {
    const [, hook, policy] = /type filter hook (\w+) .*?;(?: policy (\w+);)?/.exec(chain) ?? []
    const rules = chain.split('\n').map(line =>
      line
        .replace(/(log prefix|comment) ".*?"/g, '')
        .replace(/@\S+/, set => elements.get(set) ?? set)
        .replace(/\s+/g, ' ')
        .trim(),
    )
    return kind === 'chain' ? [[name, { hook, policy, rules }] as const] : []
  })
  return new Map(chains)
}

const iptablesFields: Readonly<Record<string, string>> = {
  '-s': 'ip saddr',
  '-d': 'ip daddr',
  '-i': 'iifname',
  '-o': 'oifname',
  '-p': 'meta l4proto',
  '--dport': 'th dport',
  '--dports': 'th dport',
  '--dst-type': 'fib daddr type',
  '--ctstate': 'ct state',
  '--state': 'ct state',
}
/** Match modules that have no effect without their options. */
const iptablesModules = /^(tcp|udp|icmp|comment|conntrack|state|multiport|addrtype)$/

function iptablesChains(saved: string): Chains {
  const chains = new Map<string, Chain>()
  for (const [, name = '', policy = ''] of saved.matchAll(/^:(\S+) (\S+)/gm))
    chains.set(name, { ...(policy !== '-' && { hook: name.toLowerCase(), policy: policy.toLowerCase() }), rules: [] })
  for (const [, name = '', rule = ''] of saved.matchAll(/^-A (\S+) ?(.*)$/gm)) {
    const [, tests = '', jumpFlag, target = ''] = /^(.*?)(?:-([jg]) (\S+).*)?$/.exec(rule) ?? []
    const inNft = tests.replace(/(! )?(--?[\w-]+) (".*?"|[^\s-]\S*)/g, (_, not = '', option: string, value: string) => {
      if (option === '--comment' || (option === '-m' && iptablesModules.test(value))) return ''
      const nftValue = /^[A-Z,]+$/.test(value) ? value.toLowerCase() : value.replace(/\+$/, '*')
      return `${iptablesFields[option] ?? option} ${not && '!= '}${nftValue}`
    })
    const verdict = chains.has(target) ? `${jumpFlag === 'j' ? 'jump' : 'goto'} ${target}` : target.toLowerCase()
    chains.get(name)?.rules.push(`${inNft} ${verdict}`.replace(/\s+/g, ' ').trim())
  }
  return chains
}

/**
 * Finds the chain that certainly drops a packet. Rules that are not understood never count as a drop, nor does the
 * default policy of iptables' FORWARD chain: Flannel and kube-proxy add rules there that let pods pass.
 */
export function findDroppingChain(
  tables: readonly FilterTable[],
  packet: Packet,
): { readonly table: FilterTable; readonly chain: string } | undefined {
  for (const table of tables)
    for (const [chain, { hook, policy }] of table.chains) {
      if (hook !== packet.hook) continue
      const end = walk(table.chains, chain, packet, true)
      const passesByPolicy = policy !== 'drop' || (table.name === 'iptables' && hook === 'forward')
      if (end === 'drop' || (end === 'end' && !passesByPolicy)) return { table, chain }
    }
  return undefined
}

/** Verdict for a packet in this chain; `isCertain` is false if an earlier rule may have matched. */
function walk(chains: Chains, name: string, packet: Packet, isCertain: boolean): 'accept' | 'drop' | 'end' {
  let isReached = isCertain
  for (const rule of chains.get(name)?.rules.flatMap(expandVerdictMap) ?? []) {
    const [, tests = '', verdict, to = ''] =
      /^(?:(.*?) )?(accept|drop|return|reject|jump|goto)(?: (.*))?$/.exec(rule) ?? []
    const match = verdict === undefined ? false : matches(tests, packet)
    if (match === false) continue
    if (verdict === 'accept') return 'accept'
    if (verdict === 'drop' || verdict === 'reject') {
      if (isReached && match) return 'drop'
      continue
    }
    const end = verdict === 'return' ? 'end' : walk(chains, to, packet, isReached && match === true)
    if (end !== 'end') return end
    if (verdict === 'jump') continue
    if (match) return 'end'
    isReached = false
  }
  return 'end'
}

/** Expands a verdict map into one rule per element: `iifname vmap { "eth0" : jump x }`. */
function expandVerdictMap(rule: string): readonly string[] {
  const [, tests, map] = /^(.*) vmap \{(.*)\}/.exec(rule) ?? []
  return map === undefined ? [rule] : map.split(',').map(element => `${tests} ${element.trim().replace(' : ', ' ')}`)
}

const test =
  /^(?:([io]if(?:name)?|(?:ip6?|tcp|udp|th|icmp|icmpv6|meta|ct) \w+|fib daddr type|--?[\w-]+) (!= )?(\{.*?\}|\S+)|counter(?: packets \d+ bytes \d+)?)(?: |$)/

/** Whether a packet matches all tests of a rule; undefined if unknown. */
function matches(tests: string, packet: Packet): boolean | undefined {
  let known = true
  for (let rest = tests; rest !== '';) {
    const [whole, field, not, pattern = ''] = test.exec(rest) ?? []
    if (whole === undefined) return undefined
    rest = rest.slice(whole.length)
    if (field === undefined) continue
    const values = valuesOf(packet, field)
    if (values.length === 0) return false
    const patterns = pattern.replace(/[{}"]/g, '').split(',')
    const found = values.flatMap(value => patterns.map(one => isWithin(value, one.trim().split(' ')[0] ?? '')))
    const isMatch = found.includes(true) || (found.includes(undefined) ? undefined : false)
    if (isMatch === (not !== undefined)) return false
    known &&= isMatch !== undefined
  }
  return known || undefined
}

/** Values of a packet's field; undefined if unknown, empty if it has no such field. */
function valuesOf(packet: Packet, field: string): readonly (string | undefined)[] {
  const translated = packet.translated ? ['dnat'] : []
  const port = String(packet.port)
  const fields: Readonly<Record<string, readonly (string | undefined)[]>> = {
    iif: [packet.in],
    iifname: [packet.in],
    oif: [packet.out],
    oifname: [packet.out],
    'ip saddr': [packet.source],
    'ip daddr': [packet.destination],
    'ip protocol': [packet.protocol],
    'meta l4proto': [packet.protocol],
    'meta nfproto': ['ipv4'],
    [`${packet.protocol} dport`]: [port],
    'th dport': [port],
    'ct state': ['new', ...translated],
    'ct status': translated,
    'fib daddr type': [packet.hook === 'input' ? 'local' : 'unicast'],
  }
  const isOtherProtocol = /^(tcp|udp|ip6|icmp|icmpv6) /.test(field) && !field.startsWith(packet.protocol)
  return fields[field] ?? (isOtherProtocol ? [] : [undefined])
}

/** Compares a value with a pattern. Ranges of addresses and ports may overlap in part: then the result is unknown. */
function isWithin(value: string | undefined, pattern: string): boolean | undefined {
  if (value === undefined || pattern.startsWith('@')) return undefined
  const [[from, to], [first, last]] = [rangeOf(value), rangeOf(pattern)]
  if (Number.isNaN(from + to + first + last))
    return pattern.endsWith('*') ? value.startsWith(pattern.slice(0, -1)) : value === pattern
  if (to < first || from > last) return false
  return (from >= first && to <= last) || undefined
}

function rangeOf(text: string): readonly [number, number] {
  const [start = '', end = start] = text.split(/[-:]/)
  return [boundsOf(start)[0], boundsOf(end)[1]]
}

const boundsOf = (text: string): readonly [number, number] =>
  /^\d+$/.test(text) ? [Number(text), Number(text)] : addressRange(text)
