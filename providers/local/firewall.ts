// Who may reach a lab through this machine, and the rules that let the lab's own traffic pass other firewalls.
import { raw, sh } from '../../engine/shell/sh.ts'
import { addressIn, type Cidr, operatorAddressIndex, operatorPorts } from '../../engine/state/subnet.ts'
import { type LabNames, uplinkPrefix } from './names.ts'

export interface Access {
  /** Networks that may open connections to the lab, besides this machine. */
  readonly clients: readonly Cidr[]
  /** This machine forwards packets only because a lab has turned that on. */
  readonly ownsForwarding: boolean
}

export type FirewallState = {
  /** The lab has its table, and no other firewall of this machine lacks a rule for it. */
  readonly firewall: boolean
  /** Null if the table admits every network, as it did up to release 0.5.0. */
  readonly clients: readonly Cidr[] | null
}

/** Replaces the lab's nftables table atomically, and adds the missing rules to other firewalls. */
export const createFirewallScript = (names: LabNames, subnet: Cidr, access: Access): string => sh`
nft -f - <<'rules'
${raw(renderTable(names, subnet, access))}
rules
${raw(forEachMissingRule(names, subnet, '"$@"'))}`

/** A script that only reads, for `parseFirewall`. */
export const showFirewallScript = (names: LabNames, subnet: Cidr): string => sh`
nft list table ip ${names.firewallTable} 2>/dev/null || exit 0
${raw(forEachMissingRule(names, subnet, 'echo "missing: $*"'))}`

export function parseFirewall(listing: string): FirewallState {
  const clients = [...listing.matchAll(/comment "client (\S+)"/g)].map(([, client = '']) => client)
  return {
    firewall: listing !== '' && !/^missing: /m.test(listing),
    clients: /comment "all others"/.test(listing) ? clients : null,
  }
}

/** The inventory has validated the interpolated names. A drop here applies even if other tables accept the packet. */
function renderTable({ uplink, firewallTable }: LabNames, subnet: Cidr, { clients, ownsForwarding }: Access): string {
  return `table ip ${firewallTable} {}
delete table ip ${firewallTable}
table ip ${firewallTable} {
  chain leave {
    type nat hook postrouting priority srcnat; policy accept;
    ip saddr ${subnet} oifname != "${uplink}" masquerade
  }
  chain fit {
    type filter hook forward priority mangle; policy accept;
    iifname "${uplink}" tcp flags syn tcp option maxseg size set rt mtu
    oifname "${uplink}" tcp flags syn tcp option maxseg size set rt mtu
  }
  chain admit {
    iifname { "lo", "${uplink}" } accept
    ${acceptKnown}
    ${clients.map(client => `ip saddr ${client} accept comment "client ${client}"`).join('\n    ')}
    drop comment "all others"
  }
  chain to_mirror {
    type filter hook input priority filter; policy accept;
    ip daddr ${addressIn(subnet, operatorAddressIndex)} jump admit
  }
  chain to_hosts {
    type filter hook forward priority filter; policy accept;
    oifname "${uplink}" jump admit
    ${ownsForwarding ? dropTransit : ''}
  }
}`
}

/** Responses, and ports that an administrator has forwarded. */
const acceptKnown = `ct state established,related accept
    ct status dnat accept`

/** Drops forwarded non-lab traffic. Bridges are exempt: containers and VMs would have enabled forwarding anyway. */
const dropTransit = `${acceptKnown}
    iifname "${uplinkPrefix}*" accept
    oifname "${uplinkPrefix}*" accept
    meta iifkind "bridge" accept
    drop`

/** Waits for iptables' lock, which others hold briefly. Status 4 means that it is still locked, so nothing is known. */
const readIptables = raw(`rules=
if command -v iptables >/dev/null; then rules=$(iptables -w 10 -S 2>/dev/null) || [ $? -ne 4 ] || {
  echo 'another program holds the lock of iptables' >&2; exit 4
}; fi`)

/** The rules that the lab needs in other firewalls: the hook, then the match in iptables and in nft syntax. */
function listRequiredRules({ uplink }: LabNames, subnet: Cidr): readonly (readonly [string, string, string])[] {
  const [mirror, ports] = [addressIn(subnet, operatorAddressIndex), Object.values(operatorPorts).sort().join(',')]
  return [
    ['forward', `-i ${uplink}`, `iifname ${uplink}`],
    ['forward', `-o ${uplink}`, `oifname ${uplink}`],
    ['input', `-d ${mirror} -p tcp -m multiport --dports ${ports}`, `ip daddr ${mirror} tcp dport {${ports}}`],
    ['output', `-o ${uplink}`, `oifname ${uplink}`],
  ]
}

/**
 * Our own table cannot override another's drop. So each chain that drops by default, as those of ufw and Docker do, needs
 * a rule for the lab. `action` is run with the rule's insert command as its arguments.
 */
function forEachMissingRule(names: LabNames, subnet: Cidr, action: string): string {
  return sh`
${readIptables}
chains=$(nft list chains | awk '
  $1 == "table" { table = $2 " " $3 }
  $1 == "chain" { chain = $2 }
  / policy drop;/ && table ~ /^(ip|inet) / { print $4, table, chain }')
tag=${names.tag}
missing() { ${raw(action)}; }
need() {
  builtin=$(echo "$1" | tr a-z A-Z)
  if printf '%s\n' "$rules" | grep -qE -e "^-P $builtin DROP|^-A $builtin -j (DROP|REJECT)"; then
    iptables -w 10 -C $builtin $2 -m comment --comment $tag -j ACCEPT 2>/dev/null ||
      missing iptables -w 10 -I $builtin $2 -m comment --comment $tag -j ACCEPT
  fi
  printf '%s\n' "$chains" | while read -r hook family table chain; do
    # iptables refuses to read its own chains after nft has written to them.
    if [ "$hook" != "$1" ] || [ "$family $chain" = "ip $builtin" -a -n "$rules" ]; then continue; fi
    nft list chain $family $table $chain | grep -qF "comment \"$tag \${3%% *}\"" ||
      missing nft "insert rule $family $table $chain $3 accept comment \"$tag \${3%% *}\""
  done
}
${raw(
  listRequiredRules(names, subnet)
    .map(need => sh`need ${need}`)
    .join('\n'),
)}`
}

/** Removes the lab's rules from other firewalls, then its table. */
export const removeFirewallScript = ({ firewallTable, tag }: LabNames): string => sh`
${readIptables}
printf '%s\n' "$rules" | sed -n ${`/--comment "\\?${tag}"\\? /s/^-A/-D/p`} | xargs -r -L 1 iptables -w 10
if command -v nft >/dev/null; then
  nft --handle list ruleset 2>/dev/null | awk -v tag=${`comment "${tag} `} '
    $1 == "table" { table = $2 " " $3 }
    $1 == "chain" { chain = $2 }
    index($0, tag) { print "delete rule", table, chain, "handle", $NF }' | nft -f -
  nft delete table ip ${firewallTable} 2>/dev/null || ! nft list table ip ${firewallTable} >/dev/null 2>&1
fi`
