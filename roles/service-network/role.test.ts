import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { needs } from '../../engine/testing/needs.ts'
import { viewOf } from '../testing/role-fixture.ts'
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

test('refuses an exception that is not a network', () => {
  expect(() => serviceNetwork.resources({ except: ['10.100.0.0/33'] }, viewOf({ host: 'cp' }))).toThrow('10.100.0.0/33')
})
