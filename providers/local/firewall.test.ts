import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { labOf } from '../../engine/play/testing/lab.ts'
import { runProgram } from '../../engine/process/run.ts'
import { quote } from '../../engine/shell/quote.ts'
import { write, writeProgram } from '../../engine/testing/files.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { labPorts } from '../../lab/inventory/lab-ports.ts'
import { parseFirewall, removeFirewallScript, showFirewallScript } from './firewall.ts'
import { labNames } from './names.ts'
import { createNetworkScript, removeNetworkScript } from './network.ts'

suiteNeeds('linux')

const folder = useEmptyFolder()
const names = labNames('wall')
const subnet = '10.77.0.0/24'

it('does not mistake a held lock of iptables for a missing rule', async () => {
  writeProgram(folder, 'iptables', 'exit 4')
  const env = { PATH: `${folder}:${process.env.PATH}` }
  const { code, stderr } = await runProgram('sh', ['-euc', removeFirewallScript(names)], { env })
  expect([code, stderr]).toEqual([4, 'another program holds the lock of iptables\n'])
})

describe('with real packets', () => {
  suiteNeeds('root', 'ip', 'nft', 'iptables', 'ethtool')

  const mirrorPorts = [5040, 8040]
  const vars = {
    monitoring: { installed: true },
    'load-balancer': { installed: true },
    'name-server': { installed: true },
  }
  const table = labPorts({ ...labOf(['cp']), vars })
  /** Of a range, the first port and the last. */
  const portsOf = (protocol: string) => [
    ...new Set([...table.flatMap(row => (row.protocol === protocol ? row.ports : [])), ...mirrorPorts]),
  ]

  /** A server, or a client that prints the paths on which a response arrives. */
  const probe = `
import { createSocket } from 'node:dgram'
import { connect, createServer } from 'node:net'
const [mode, ...paths] = process.argv.slice(2)
if (mode === 'serve') {
  for (const port of ${JSON.stringify(portsOf('tcp'))}) createServer(socket => socket.on('error', () => {}).end()).listen(port, '0.0.0.0')
  for (const port of ${JSON.stringify(portsOf('udp'))}) {
    const udp = createSocket('udp4').on('message', (_, { port, address }) => udp.send('', port, address))
    await new Promise(resolve => udp.bind(port, resolve))
  }
  console.log('ready')
} else {
  const answers = paths.map(path => new Promise(resolve => {
    const [address, port, protocol] = path.split(':')
    setTimeout(setImmediate, 2500, resolve, false)
    if (protocol !== 'udp') return connect(port, address, () => resolve(true)).on('error', () => resolve(false))
    createSocket('udp4').on('message', () => resolve(true)).send('', Number(port), address)
  }))
  console.log(mode, ...(await Promise.all(answers)).flatMap((ok, index) => ok ? paths[index] : []))
  process.exit()
}`

  /** A laptop between a campus with a neighbour, who has a route to the lab, and a VPN. */
  const surroundings = `
mount -t tmpfs none /run; mount -t proc none /proc; ip link set lo up
sysctl -qw net.ipv4.ip_forward=1
for pair in neighbour:192.0.2 vpn:198.51.100; do
  name=\${pair%:*} net=\${pair#*:}
  ip netns add $name; ip link add $name type veth peer eth0 netns $name
  ip addr add $net.1/24 dev $name; ip link set $name up
  ip -n $name addr add $net.2/24 dev eth0; ip -n $name link set eth0 up; ip -n $name route add default via $net.1
done`

  const [hostTcp, hostUdp] = ['tcp', 'udp'].map(protocol =>
    portsOf(protocol)
      .map(port => `10.77.0.2:${port}:${protocol}`)
      .join(' '),
  )
  const [mirror, vpn] = [mirrorPorts.map(port => `10.77.0.1:${port}`).join(' '), '198.51.100.2:30000']

  /** Runs in namespaces of its own, whose processes end with it. */
  async function runOnLaptop(script: string): Promise<string> {
    write(join(folder, 'probe.mjs'), probe)
    const text = `probe() { ${quote(process.execPath)} probe.mjs "$@"; }\n${surroundings}\n${script}`
    const apart = ['--net', '--mount', '--pid', '--fork', '--kill-child', 'sh', '-euc', text]
    const { code, stdout, stderr } = await runProgram('unshare', apart, { cwd: folder, timeoutSeconds: 100 })
    expect(code, stderr).toBe(0)
    return stdout.toString()
  }

  const inside = (namespace: string) => `ip netns exec ${namespace} ${quote(process.execPath)} probe.mjs`
  const serve = ['probe', inside('vpn'), inside(names.namespace)]
    .map((start, index) => `mkfifo ready${index}; ${start} serve >ready${index} & read -r _ <ready${index}`)
    .join('\n')
  const tryPaths = `probe laptop ${hostTcp} ${hostUdp} ${mirror}
${inside(names.namespace)} lab ${mirror} ${vpn}
${inside('neighbour')} neighbour ${hostTcp} ${hostUdp} ${mirror} ${vpn}`
  const ownPaths = `laptop ${hostTcp} ${hostUdp} ${mirror}\nlab ${mirror} ${vpn}\n`

  const recordedUfw = readFileSync(new URL('../../kube/nodes/fixtures/ufw-open.txt', import.meta.url), 'utf8')
  const ufw = /^\*filter[\s\S]*?^COMMIT\n/m.exec(recordedUfw)?.[0].replaceAll(/^.*-j LOG.*\n/gm, '')
  const denyAll = ['input', 'forward', 'output']
    .map(hook => `chain ${hook} { type filter hook ${hook} priority 0; policy drop; ct state established accept; }`)
    .join('\n')
  const firewalls = [
    ['no other firewall', ':'],
    ["Docker's policy", 'iptables -P FORWARD DROP'],
    ['ufw', `iptables-restore <<'end'\n${ufw}end`],
    [
      'nftables that denies all',
      `nft 'table inet own {\n${denyAll}\n}; insert rule inet own input iif lo accept; insert rule inet own output oif lo accept'`,
    ],
  ]

  it.each(firewalls)('beside %s, a neighbour reaches the lab only as a client, and nothing else', async (_, other) => {
    const make = (clients: string[]) => createNetworkScript(names, subnet, { clients, ownsForwarding: true })
    const printed = await runOnLaptop(`${other}
nft --stateless list ruleset >before
${make([])}
${serve}
${tryPaths}
${make(['192.0.2.0/24'])}
${tryPaths}
${removeNetworkScript(names)}
nft --stateless list ruleset | diff before -`)
    expect(printed).toBe(`${ownPaths}neighbour\n${ownPaths}neighbour ${hostTcp} ${hostUdp} ${mirror}\n`)
  })

  it('a machine that forwarded before goes on doing so', async () => {
    const printed = await runOnLaptop(`${createNetworkScript(names, subnet)}\n${serve}\n${tryPaths}`)
    expect(printed).toBe(`${ownPaths}neighbour ${vpn}\n`)
  })

  it('notices its clients, a firewall that was turned on later, and a deleted table', async () => {
    const make = createNetworkScript(names, subnet, { clients: ['192.0.2.7/32'], ownsForwarding: false })
    const steps = [make, 'iptables -P INPUT DROP', make, `nft delete table ip ${names.firewallTable}`]
    const printed = await runOnLaptop(
      steps.map(step => `${step}\n(${showFirewallScript(names, subnet)}\n); echo ---`).join('\n'),
    )
    const clients = ['192.0.2.7/32']
    expect(printed.split('---\n').slice(0, -1).map(parseFirewall)).toEqual([
      { firewall: true, clients },
      { firewall: false, clients },
      { firewall: true, clients },
      { firewall: false, clients: null },
    ])
  })
})
