/**
 * The suite pulls images from docker.io and gcr.io, resolves public names, and names public addresses as endpoints and
 * name servers. None of that may leave the machine, and no test needs it to.
 */

import assert from 'node:assert'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { expect } from 'vitest'
import { runProgram } from '../../../engine/process/run.ts'
import { raw, sh } from '../../../engine/shell/sh.ts'
import { addressIn, operatorAddressIndex, switchAddressIndex } from '../../../engine/state/subnet.ts'
import { runLocalScript } from '../../../providers/local/command.ts'
import { labNames } from '../../../providers/local/names.ts'

export interface LabNetwork {
  readonly name: string
  readonly subnet: string
  /** Of the mirror's registry on this machine, the only thing that the lab can still reach. */
  readonly mirrorPort: number
}

/** Runs a script and returns its output. */
export type Shell = (script: string) => Promise<string>

/**
 * Takes away the lab's routes out of the machine, and its access to the machine's own servers, which could be proxies.
 * It lasts until `down`, because the pods of a test that was cut off keep trying.
 *
 * Without forwarding, packets would be dropped in silence. They are rejected first, because a kubelet pulls one image at
 * a time and would wait for each timeout.
 */
export async function isolate({ name, subnet, mirrorPort }: LabNetwork): Promise<void> {
  const { namespace, uplink, firewallTable } = labNames(name)
  const rules = `table ip ${firewallTable} {
  chain isolate { type filter hook prerouting priority filter; policy accept; }
}
flush chain ip ${firewallTable} isolate
table ip ${firewallTable} {
  chain isolate {
    iifname != "${uplink}" accept
    ct direction reply accept
    ip daddr ${addressIn(subnet, operatorAddressIndex)} tcp dport ${mirrorPort} accept
    meta l4proto tcp reject with tcp reset
    reject
  }
}`
  await runLocalScript(
    `isolating the lab ${name}`,
    sh`
sysctl -qw ${`net.ipv4.conf.${uplink}.forwarding=0`}
ip -n ${namespace} route flush exact 0.0.0.0/0
nft -f - <<'rules'
${raw(rules)}
rules`,
  )
}

/** Reserved for documentation. It is only looked up in routing tables: no packet is sent to it. */
const outside = '192.0.2.1'

/** Asserts the effect of `isolate` for the lab's namespace, where the suite runs, and for these hosts. */
export async function assertIsolated(network: LabNetwork, hosts: ReadonlyMap<string, Shell>): Promise<void> {
  const { namespace, uplink } = labNames(network.name)
  const operator = addressIn(network.subnet, operatorAddressIndex)
  const inNamespace: Shell = script =>
    runLocalScript('testing the isolation', sh`ip netns exec ${namespace} sh -c ${script}`)

  const fromLab = ['from', addressIn(network.subnet, switchAddressIndex), 'iif', uplink]
  await assertNoRoute('this machine forwards nothing for the lab', ['route', 'get', outside, ...fromLab])
  await assertNoRoute("the lab's namespace has no route out", ['-n', namespace, 'route', 'get', outside])
  expect(
    await runLocalScript('reading the IPv6 addresses', sh`ip -6 address show dev ${uplink}`),
    `IPv6 of ${uplink}`,
  ).toBe('')

  const server = createServer(socket => socket.destroy()).listen(0, operator)
  await once(server, 'listening')
  try {
    const reach = (port: number) =>
      sh`if timeout 20 bash -c ${`: </dev/tcp/${operator}/${port}`} 2>/dev/null; then echo open; else echo closed; fi`
    const script = [network.mirrorPort, (server.address() as AddressInfo).port].map(reach).join('\n')
    await Promise.all(
      [...hosts, ["the lab's namespace", inNamespace] as const].map(async ([name, shell]) => {
        const found = (await shell(script)).trim().split('\n')
        expect(found, `the mirror and another server of this machine, from ${name}`).toEqual(['open', 'closed'])
      }),
    )
  } finally {
    server.close()
  }
}

async function assertNoRoute(claim: string, args: readonly string[]): Promise<void> {
  const { stdout, stderr } = await runProgram('ip', args, { env: { ...process.env, LC_ALL: 'C' } })
  assert(/No route to host|Network is unreachable/.test(stderr), `${claim}, but ip printed: ${stdout}${stderr}`)
}
