import { execFile } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { promisify } from 'node:util'
import { describe, expect, it } from 'vitest'
import type { RoleView } from '../../engine/play/roles/role.ts'
import { Late } from '../../engine/resource/late.ts'
import { present } from '../../engine/resource/resource.ts'
import { findFirewallProblem, firewallAllowsPods, firewallScript } from './firewall.ts'

const addresses: Readonly<Record<string, string>> = { cp: '192.0.2.11', worker1: '192.0.2.12' }
const view = {
  host: 'cp',
  groups: ['cluster', 'control-plane'],
  lab: {
    hostsOf: (group: string) => (group === 'cluster' ? ['cp', 'worker1'] : ['cp']),
    varsOf: (_: string, role: { readonly vars: object }) => role.vars,
    addressOf: (host: string) => new Late(host, () => addresses[host]),
  },
} as unknown as RoleView

function look(output: string) {
  const resource = firewallAllowsPods(view)
  if (resource.probe.of !== 'host') throw new Error('the probe must run on the host')
  const answer = resource.probe.parse(output)
  if (answer.is !== 'present') throw new Error('the probe must return a state')
  return answer.state
}

/**
 * Output of the probe's script in a network namespace with the named programs. Its second line has the result for real
 * packets: from a pod to the API's Service, from a node to UDP 8472, from a pod to another node, and from there to a
 * pod.
 */
const folder = new URL('fixtures/', import.meta.url)
const recorded = (name: string) => readFileSync(new URL(name, folder), 'utf8')
const paths = {
  api: 'pods to the API',
  vxlan: 'the network of the pods',
  out: 'pods through it',
  in: 'pods through it',
}

describe('finds the drops that were observed with real firewalls', () => {
  it.each(readdirSync(folder))('%s', name => {
    const output = recorded(name)
    const dropped = Object.entries(paths).flatMap(([way, what]) => (output.includes(`${way} dropped`) ? [what] : []))
    const found = look(output).drops.map(({ what }) => what.replace(/(?:,| from) .*/, ''))
    expect(found).toEqual([...new Set(dropped)])
  })
})

/** These commands have opened the firewalls of the fixtures `*-open.txt`. */
it.each([
  [
    'ufw',
    'ufw allow proto tcp from 10.244.0.0/16 to any port 6443\nufw allow proto udp from 192.0.2.12 to any port 8472',
  ],
  [
    'firewalld-2',
    `firewall-cmd --permanent --add-rich-rule='rule family=ipv4 source address=192.0.2.12 port port=8472 protocol=udp accept'
firewall-cmd --permanent --zone=trusted --add-source=10.244.0.0/16
firewall-cmd --reload`,
  ],
  [
    'nft',
    `nft insert rule inet filter input ip saddr 10.244.0.0/16 tcp dport 6443 accept
nft insert rule inet filter forward ip saddr 10.244.0.0/16 accept
nft insert rule inet filter forward ip daddr 10.244.0.0/16 accept`,
  ],
  [
    'iptables',
    `iptables -I INPUT -s 10.244.0.0/16 -p tcp --dport 6443 -j ACCEPT
iptables -I INPUT -s 192.0.2.12 -p udp --dport 8472 -j ACCEPT
iptables -I FORWARD -s 10.244.0.0/16 -j ACCEPT
iptables -I FORWARD -d 10.244.0.0/16 -j ACCEPT`,
  ],
])('suggests the commands that open %s', (name, commands) => {
  const next = `Allow this traffic permanently on cp, then run again:\n${commands}`
  expect(findFirewallProblem(view, recorded(`${name}.txt`))).toMatchObject({ code: 'firewall-closed', next })
})

it('refuses a host that has not joined, but only warns for a node of the cluster', () => {
  const goesOn = (output: string) => firewallAllowsPods(view).goesOn?.(present(look(output)))
  expect(goesOn(recorded('ufw.txt'))).toBe(false)
  expect(goesOn(`joined\n${recorded('ufw.txt')}`)).toBe(true)
})

it.each([
  ['nothing', '', false],
  ['a test that it does not know', 'meta mark 0x1 accept', false],
  ['a set whose elements are not listed', 'ip saddr @office accept', false],
  ['a part of the network of the pods', 'ip saddr 10.244.0.0/24 accept', false],
  ['another port', 'tcp dport 6000-6442 accept', true],
  ['all but the API', 'tcp dport != 6443 accept', true],
  ['other interfaces', 'iifname { "eth*", "lo" } accept', true],
])('assumes that a rule does not match if it cannot be parsed or covers only a part: %s', (_, rule, drops) => {
  const policy = rule === '' ? 'accept' : 'drop'
  const chain = `\tchain input {\n\t\ttype filter hook input priority 0; policy ${policy};\n\t\t${rule}\n\t}`
  expect(look(`table inet filter {\n${chain}\n}`).drops.some(({ what }) => what.startsWith('pods to the API'))).toBe(
    drops,
  )
})

it('accepts a host without a packet filter', async () => {
  const { stdout } = await promisify(execFile)('/bin/sh', ['-c', firewallScript], { env: { PATH: '/none' } })
  expect(stdout).toBe('')
  expect(look('').drops).toEqual([])
})
