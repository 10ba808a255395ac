import { openWithTimeout } from '../../../engine/connection/failures.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { type Check, expect } from '../../../engine/play/steps/checks.ts'
import { truncateList } from '../../../engine/report/text.ts'
import { quote } from '../../../engine/shell/quote.ts'
import { controlPlaneGroup } from '../../../kube/api/cluster.ts'
import { labPorts } from '../../inventory/lab-ports.ts'
import { reachableHosts } from './machine.ts'

const probeTimeoutSeconds = 5

interface Link {
  readonly from: string
  readonly to: string
  readonly address: string
  readonly port: number
  readonly what: string
}

/** Connections that the lab needs between reachable hosts, one for each port. */
export function requiredLinks(
  run: Pick<Run, 'lab' | 'hosts'>,
  hosts: readonly string[],
  protocol: 'tcp' | 'udp',
): readonly Link[] {
  const inGroup = (group: string) => hosts.filter(host => run.lab.groups.get(group)?.includes(host))
  return labPorts(run.lab).flatMap(({ to, from, protocol: own, ports: [port], what, isOptional }) => {
    if (isOptional || own !== protocol || typeof from === 'string') return []
    return inGroup(to).flatMap(target => {
      const found = run.hosts.found.get(target)
      const address = found?.is === 'running' ? found.address : undefined
      const sources = inGroup(from.group).filter(source => source !== target)
      return address === undefined ? [] : sources.map(source => ({ from: source, to: target, address, port, what }))
    })
  })
}

type PortState = 'open' | 'closed' | 'unknown'

/** OpenSSH's reason when sshd is configured not to forward. */
const prohibited = 1

/** Tests a TCP port through sshd on the host. `refused` counts as open: before an `up`, no program listens there. */
async function probeTcp(run: Run, { from, address, port }: Link): Promise<PortState> {
  const { connection } = await run.hosts.session(from)
  try {
    const stream = await openWithTimeout(probeTimeoutSeconds, connection.forward(address, port))
    stream.destroy()
    return 'open'
  } catch (error) {
    const { message, reason } = error as Error & { reason?: unknown }
    if (/refused/i.test(message)) return 'open'
    return reason === prohibited ? 'unknown' : 'closed'
  }
}

/** Tests a UDP port. A program that listens already may not answer, so /proc/net/udp of the target is read first. */
async function probeUdp(run: Run, { from, to, address, port }: Link): Promise<PortState> {
  const listening = await run.reach().readOn(to, 'cat /proc/net/udp')
  const hex = port.toString(16).toUpperCase().padStart(4, '0')
  if (listening.is === 'present' && new RegExp(`^\\s*\\d+: [0-9A-F]+:${hex} `, 'm').test(listening.state)) return 'open'
  const { connection } = await run.hosts.session(from)
  const command = `bash -c ${quote(udpProbeScript)} knock ${quote(address)} ${quote(String(port))}`
  const { code } = await connection.exec(command, { reads: true, timeoutSeconds: probeTimeoutSeconds })
  return code === 0 || code === 1 ? 'open' : 'closed'
}

const check = (protocol: 'tcp' | 'udp', title: string, probe: (run: Run, link: Link) => Promise<PortState>): Check => ({
  id: protocol,
  title,
  async look(run) {
    const links = requiredLinks(run, reachableHosts(run), protocol)
    if (links.length === 0) return 'no connections to check'
    const results = await Promise.all(links.map(async link => ({ link, is: await probe(run, link) })))
    const closed = results.filter(({ is }) => is === 'closed')
    const descriptions = closed.map(
      ({ link: { from, to, address, port, what } }) => `${from} to ${to} (${address}) ${protocol} ${port}, ${what}`,
    )
    const shown = truncateList(descriptions.sort(), 6)
    expect(
      closed.length === 0,
      `blocked: ${shown.join('; ')}`,
      'Open the port in the firewalls of both hosts, or of the network between them.',
    )
    const undecided = new Set(results.flatMap(({ link, is }) => (is === 'unknown' ? [link.from] : [])))
    const open = results.filter(({ is }) => is === 'open').length
    const rest =
      undecided.size === 0
        ? ''
        : `; not checked from ${[...undecided].join(', ')}, whose sshd does not allow forwarding`
    return `${open} of ${links.length} connections are open${rest}`
  },
})

/** Checks that the hosts reach each other: pod network, NFS, API, registry. */
export const networkChecks: readonly Check[] = [
  check('tcp', 'The hosts reach each other: API, NFS, registry', probeTcp),
  check('udp', 'The hosts reach each other: pod network', probeUdp),
]

/**
 * Script for `bash -c`, with a name, an address and a port as arguments: sends a UDP datagram and waits a second. Exits
 * with 0 if it was answered and with 1 if the port was reported closed: the network lets it through in both cases.
 */
export const udpProbeScript =
  'exec 3<>"/dev/udp/$1/$2" || exit 9; printf x >&3 || exit 9; read -r -t 1 -u 3 2>/dev/null'

const kubeletPorts = [10250]
const controlPlanePorts = [...kubeletPorts, 6443, 2379, 2380, 10257, 10259]

/** Parses the listening ports (state 0A) from /proc/net/tcp and tcp6, which list them in hexadecimal. */
export const listening = (table: string): ReadonlySet<number> =>
  new Set(
    [...table.matchAll(/^\s*\d+: [\dA-F]+:([\dA-F]{4}) [\dA-F]+:0000 0A /gm)].map(([, hex = '']) =>
      Number.parseInt(hex, 16),
    ),
  )

const script = 'if [ -e /etc/kubernetes/kubelet.conf ]; then echo joined; fi; cat /proc/net/tcp /proc/net/tcp6'

/** Lists the ports that kubeadm needs and that are in use. Skips joined nodes, where Kubernetes itself uses them. */
async function findUsedPorts(run: Run, host: string): Promise<readonly string[]> {
  const answer = await run.reach().readOn(host, script)
  if (answer.is !== 'present' || answer.state.startsWith('joined')) return []
  const open = listening(answer.state)
  const wanted = run.lab.groups.get(controlPlaneGroup)?.includes(host) ? controlPlanePorts : kubeletPorts
  return wanted.filter(port => open.has(port)).map(port => `${port} on ${host}`)
}

export const portsCheck: Check = {
  id: 'ports',
  title: 'The ports that Kubernetes needs are free',
  async look(run) {
    const nodes = reachableHosts(run).filter(host => run.lab.groups.get('cluster')?.includes(host))
    if (nodes.length === 0) return 'no node is running'
    const found = (await Promise.all(nodes.map(host => findUsedPorts(run, host)))).flat()
    const next = 'Find the program that listens there (ss -lntp) and stop it; kubeadm refuses ports in use.'
    expect(found.length === 0, `in use: ${found.join(', ')}`, next)
    return 'free, or used by the cluster itself'
  },
}
