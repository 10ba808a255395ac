import type { Failure } from '../report/events.ts'
import { Late } from '../resource/late.ts'
import type { HostProbe } from '../resource/probe.ts'
import { present, type Resource } from '../resource/resource.ts'
import { raw, sh } from '../shell/sh.ts'
import { compare, removal, sha256 } from './content.ts'
import { partBlocker, partChanges, partText, partWarnings, putFile, removalBlocker, rootFile } from './file-part.ts'
import { allowsConnection, type FirewallRule, type Inbound, type Rules, renderRules, table } from './firewall-rules.ts'
import { heading, type PathState, pathScript, readPath, section } from './path-state.ts'
import { findMissingPrerequisite, withPrerequisites } from './prerequisites.ts'
import { replaceFile } from './replace-file.ts'

export interface FirewallOptions {
  /** Allowed incoming traffic: `[{ port: 22 }, { port: 5432, from: '10.0.0.0/8' }]`. */
  readonly allow: readonly FirewallRule[]
  /** Exceptions to `allow`. */
  readonly deny?: readonly FirewallRule[]
}

export type FirewallState = {
  readonly file: PathState | null
  /** The kernel's rules. */
  readonly live: 'as stored' | 'different' | null
  readonly atBoot: boolean
  /** The SSH connection of this run. */
  readonly connection: Inbound | null
  /** Another firewall that filters incoming traffic: `ufw`, `firewalld`, or an nftables table. Absent if there is none. */
  readonly other?: string
}

type Firewall = Resource<FirewallState> & { readonly rules: Rules }

const rulesPath = '/etc/andamio-firewall.nft'
const unit = 'andamio-firewall.service'
const unitPath = `/etc/systemd/system/${unit}`
const unitLink = `/etc/systemd/system/sysinit.target.wants/${unit}`

/** Restarts and reloads with nftables.service, which deletes all tables when it starts. */
const unitText = `[Unit]
Description=Firewall rules declared with andamio
DefaultDependencies=no
Wants=network-pre.target
Before=network-pre.target
After=nftables.service
PartOf=nftables.service
ReloadPropagatedFrom=nftables.service

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/usr/sbin/nft -f ${rulesPath}
ExecReload=/usr/sbin/nft -f ${rulesPath}

[Install]
WantedBy=sysinit.target
`

/**
 * Drops incoming traffic that no rule allows, now and at boot. Replies, loopback, ICMP and DHCP always pass. The rules of
 * all of a host's `roles:`, or of a playbook's play, are joined, and refused if they would lock out this SSH connection.
 * They are an nftables table of their own, so the host needs the package nftables; other tables stay. They also
 * apply to the ports that containers and NodePorts publish; other forwarded traffic is not filtered. On a node, allow
 * the other nodes and the pod network. A port must pass every firewall, so an active ufw or firewalld gets a warning.
 */
export function firewall({ allow, deny = [] }: FirewallOptions): Resource<FirewallState> {
  const rules = { allow, deny }
  const file = rootFile(rulesPath, renderRules(rules) ?? new Late('addresses of the rules', () => renderRules(rules)))
  const resource: Firewall = {
    kind: 'firewall',
    id: 'input',
    rules,
    probe: withPrerequisites(firewallProbe, ['program nft']),
    joinsAcrossPlays: true,
    join: later => {
      const more = (later as Partial<Firewall>).rules
      return more && firewall({ allow: [...allow, ...more.allow], deny: [...deny, ...more.deny] })
    },
    diff: current => {
      const state = current.is === 'present' ? current.state : undefined
      return [
        ...partChanges('rules', file, state?.file ?? null),
        ...compare({ live: 'as stored', atBoot: true }, state ?? {}),
      ]
    },
    refuse: (current, will) => {
      const connection = current.is === 'present' && current.state.connection
      if (connection && renderRules(rules) && !allowsConnection(rules, connection)) return lockout(connection)
      return partBlocker(file)(current, will) ?? findMissingPrerequisite('The firewall', current.lacks, will)
    },
    warnings: current => {
      const other = current.is === 'present' && allow.length > 0 && current.state.other
      return [...partWarnings(file)(current), ...(other ? [warnOfOtherFirewall(other)] : [])]
    },
    texts: current => [partText('rules', file, current.is === 'present' ? current.state.file : null)],
    apply: async on => {
      await replaceFile(on, file, { validate: 'nft --check -f "$file"' })
      await putFile(on, rootFile(unitPath, unitText))
      const script = sh`systemctl enable --quiet ${unit}; systemctl reload-or-restart ${unit}`
      await on.run(script, { what: 'load the firewall rules' })
    },
  }
  return resource
}

/** Removes the rules of `firewall`, now and at boot. */
export function firewallAbsent(): Resource<FirewallState> {
  return {
    kind: 'firewall',
    id: 'input',
    probe: firewallProbe,
    diff: current =>
      current.is === 'present' && (current.state.file || current.state.live || current.state.atBoot) ? removal() : [],
    refuse: removalBlocker(rulesPath),
    apply: async (on, current) => {
      const script = sh`${raw(current.is === 'present' && current.state.live ? `nft delete table ${table}` : '')}
if [ -e ${unitPath} ]; then systemctl stop ${unit}; fi
rm -f ${[unitLink, unitPath, rulesPath]}; systemctl daemon-reload`
      await on.run(script, { what: 'remove the firewall rules' })
    },
  }
}

const offCommands: Readonly<Record<string, string>> = {
  ufw: 'ufw disable',
  firewalld: 'systemctl disable --now firewalld',
}

const warnOfOtherFirewall = (other: string): string =>
  `${other} also filters incoming traffic, and may block ports that these rules allow. Allow them there too` +
  (offCommands[other] ? `, or run \`${offCommands[other]}\` on the host.` : '.')

/** ufw may use the kernel's older iptables, and firewalld rejects by a rule, so nftables' policies show neither. */
const otherFirewallsScript = sh`if [ -x /usr/sbin/ufw ] && grep -qsiE '^ENABLED="?yes' /etc/ufw/ufw.conf; then echo ufw
elif [ -L /run/systemd/units/invocation:firewalld.service ]; then echo firewalld
else nft list chains 2>/dev/null; fi`

function readOtherFirewall(output: string): string | undefined {
  if (Object.hasOwn(offCommands, output)) return output
  const dropping = output.split(/^table /m).filter(text => /hook input .*policy drop/.test(text))
  const name = dropping.map(text => text.slice(0, text.indexOf(' {'))).find(found => found !== table)
  return name && `The nftables table ${name}`
}

const lockout = ({ from, port }: Inbound): Failure => ({
  code: 'firewall-lockout',
  message: 'The firewall would lock out this SSH connection',
  cause: `its rules do not let ${from} reach port ${port}`,
  next: `No rules were changed. Allow { port: ${port} } or { port: ${port}, from: '${from}' }, and do not deny it.`,
})

/** sudo drops SSH_CONNECTION, so it is looked up in the ancestors of this shell. */
const connectionScript = sh`pid=$$
while [ "$pid" -gt 1 ]; do
  set -- $(sed -zn 's/^SSH_CONNECTION=//p' /proc/$pid/environ 2>/dev/null)
  if [ $# = 4 ]; then echo "\${1%\%*} $4 $(ip -o route get "\${1%\%*}")"; break; fi
  read -r stat </proc/$pid/stat || exit
  set -- \${stat##*\) }; pid=$2
done`

/** nft normalizes rules, so the stored ones are loaded into an empty network namespace and printed from there. */
const firewallProbe: HostProbe<FirewallState> = {
  of: 'host',
  keys: [],
  script: () => sh`${raw(heading('files'))}
${raw(pathScript([rulesPath, unitPath, unitLink]))}
${raw(heading('live'))}; nft list table ${raw(table)} 2>/dev/null
${raw(heading('stored'))}; unshare --net sh -c ${`nft -f ${rulesPath} && nft list table ${table}`} 2>/dev/null
${raw(heading('others'))}
${raw(otherFirewallsScript)}
${raw(heading('connection'))}
${raw(connectionScript)}`,
  parse: output => {
    const read = (path: string) => readPath(section(output, 'files'), path)
    const live = section(output, 'live')
    const [, from, port, device = ''] = /^(\S+) (\d+)(?:.* dev (\S+))?/.exec(section(output, 'connection')) ?? []
    const other = readOtherFirewall(section(output, 'others'))
    return present({
      file: read(rulesPath),
      live: live === '' ? null : live === section(output, 'stored') ? 'as stored' : 'different',
      atBoot: read(unitPath)?.sha256 === sha256(unitText) && read(unitLink) !== null,
      connection: from === undefined ? null : { from, port: Number(port), interface: device },
      ...(other && { other }),
    })
  },
}
