import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { absent } from '../../engine/resource/resource.ts'
import { needs } from '../../engine/testing/needs.ts'
import { serviceSubnetFact } from '../../kube/nodes/service-subnet.ts'
import { resourcesOf, viewOf } from '../testing/role-fixture.ts'
import { serviceNetwork } from './role.ts'

/** A node in namespaces of its own, whose default route ends at a dead cable. One Service is translated. */
const node = `set -e
filter() { sh "$0" "$@"; }
mount -t tmpfs none /etc/apt
echo 'Acquire::http::Proxy "http://me:pw@10.100.0.80:3128/";' >/etc/apt/apt.conf
echo 'nameserver 10.100.0.53' >/etc/apt/resolv.conf
mount --bind /etc/apt/resolv.conf /etc/resolv.conf
mount --bind /etc/apt/resolv.conf /etc/environment
ip link add out type veth peer name end
ip link set end up
ip link set out up
ip address add 192.0.2.2/24 dev out
ip route add default via 192.0.2.1
iptables -t nat -A OUTPUT -d 10.96.0.1 -j DNAT --to-destination 10.244.1.5
dropped() {
  for address in 10.96.0.1 10.96.0.2 10.111.255.1 10.112.0.1 10.100.0.53 10.100.0.80 10.101.0.9; do
    { echo >/dev/udp/$address/9; } 2>/dev/null || printf '%s ' $address
  done
  echo .
}
dropped
filter start 10.96.0.0/12; dropped
filter start 10.96.0.0/12 10.101.0.0/24; dropped
filter stop; filter stop; dropped
iptables -t mangle -S | grep -v '^-P' || :`

test.runIf(needs('root', 'linux', 'ip', 'iptables'))('drops only untranslated packets, and leaves no rule', () => {
  const script = fileURLToPath(new URL('filter.sh', import.meta.url))
  const output = execFileSync('unshare', ['--net', '--mount', 'bash', '-c', node, script], { encoding: 'utf8' })
  expect(output.trim().split('\n')).toEqual([
    '.',
    '10.96.0.2 10.111.255.1 10.101.0.9 .',
    '10.96.0.2 10.111.255.1 .',
    '.',
  ])
})

/** Two hosts with the addresses that Multipass 1.17 gives on Linux. */
const neighbours = `set -e
mount -t tmpfs none /run
for file in /etc/resolv.conf /etc/environment; do mount --bind /dev/null $file; done
mount -t tmpfs none /etc/apt
ip netns add cp
ip link add out type veth peer name in netns cp
ip address add 10.97.0.77/24 dev out; ip link set out up
ip -n cp address add 10.97.0.76/24 dev in; ip -n cp link set in up
ip route add default via 10.97.0.76
sh "$0" start "$1"
# Nothing listens, so a host that is reached refuses the connection.
LC_ALL=C timeout 20 bash -c ': >/dev/tcp/10.97.0.76/6443' 2>&1 | grep -om1 'Connection refused'
{ echo >/dev/udp/$2/9; } 2>/dev/null || echo dropped`

test.runIf(needs('root', 'linux', 'ip', 'iptables')).each([
  ['10.245.0.0/16', '10.245.0.1'],
  ['10.96.0.0/12', '10.96.0.1'],
])('hosts in 10.97.0.0/24 reach each other with Services in %s', (subnet, service) => {
  const script = fileURLToPath(new URL('filter.sh', import.meta.url))
  const args = ['--net', '--mount', 'bash', '-c', neighbours, script, subnet, service]
  expect(execFileSync('unshare', args, { encoding: 'utf8' })).toBe('Connection refused\ndropped\n')
})

test('exempts the hosts of the lab that are in its range, and no others', () => {
  const unitWith = (facts: Record<string, string>) =>
    JSON.stringify(resourcesOf(serviceNetwork, { host: 'cp', facts }).at(-1)?.texts?.(absent))
  expect(unitWith({})).toContain('start 10.96.0.0/12\\n')
  expect(unitWith({ [serviceSubnetFact]: '10.48.0.0/12' })).toContain('start 10.48.0.0/12 10.55.0.11 10.55.0.12 ')
})

test('refuses an exception that is not a network', () => {
  expect(() => serviceNetwork.resources({ subnet: '', except: ['10.100.0.0/33'] }, viewOf({ host: 'cp' }))).toThrow(
    '10.100.0.0/33',
  )
})
