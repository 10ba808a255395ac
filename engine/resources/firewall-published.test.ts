import { beforeAll, expect, test } from 'vitest'
import { sh } from '../shell/sh.ts'
import { suiteNeeds } from '../testing/needs.ts'
import { type Rules, renderRules } from './firewall-rules.ts'
import { usePrivateRoot } from './testing/private-root.ts'

suiteNeeds('nft')
const root = usePrivateRoot()

// The host has a client, and a container whose port 5432 it publishes as 15432 by DNAT, as Docker and kube-proxy do.
beforeAll(() =>
  root().sh(`link() {
  ip netns add $1; ip link add $2 type veth peer name eth0 netns $1
  ip address add $3.1/24 dev $2; ip link set $2 up
  ip -n $1 address add $3.2/24 dev eth0; ip -n $1 link set eth0 up; ip -n $1 route add default via $3.1
  ip netns exec $1 sysctl --quiet --ignore net.ipv4.tcp_syn_retries=1 net.ipv4.tcp_syn_linear_timeouts=0
}
link client eth0 192.0.2; link container docker0 198.51.100; link neighbour br-0a1b 203.0.113
echo 1 >/proc/sys/net/ipv4/ip_forward
nft 'table ip nat { chain prerouting { type nat hook prerouting priority dstnat; tcp dport 15432 dnat to 198.51.100.2:5432; }; }'`),
)

/**
 * Nothing listens, so a connection that gets through is refused. One that is dropped times out, by the kernel's count of
 * attempts: a limit on the process would also end one that a busy machine is slow to start.
 */
async function getsThrough(rules: Partial<Rules>, from: string, to: string): Promise<boolean> {
  const text = renderRules({ allow: [], deny: [], ...rules }) ?? ''
  const answer = await root().sh(sh`echo ${text} | nft -f -
ip netns exec ${from} bash -c ${`: </dev/tcp/${to}`} 2>&1 || :`)
  expect(answer).toMatch(/Connection (refused|timed out)/)
  return answer.includes('Connection refused')
}

test.each<[Partial<Rules>, boolean]>([
  [{ allow: [{ port: 22 }] }, false],
  [{ allow: [{ port: 5432 }] }, false],
  [{ allow: [{ port: 15432 }] }, true],
  [{ allow: [{ port: '15000-16000', from: '192.0.2.0/24', interface: 'eth0' }] }, true],
  [{ allow: [{ port: 15432 }], deny: [{ from: '192.0.2.2' }] }, false],
])('with %j, a client reaches the published port: %s', async (rules, isReached) => {
  expect(await getsThrough(rules, 'client', '192.0.2.1/15432')).toBe(isReached)
})

test('containers still reach the outside, and the published ports of each other', async () => {
  expect(await getsThrough({}, 'container', '192.0.2.2/80')).toBe(true)
  expect(await getsThrough({}, 'neighbour', '192.0.2.1/15432')).toBe(true)
})
