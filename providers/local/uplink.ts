// The uplink of a rootless lab: slirp4netns carries outbound traffic, and publishes some host ports on loopback.
import { randomInt } from 'node:crypto'
import { open } from 'node:fs/promises'
import { connect } from 'node:net'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import pRetry from 'p-retry'
import { AndamioError } from '../../engine/errors.ts'
import { loopback } from '../../engine/play/run/ports.ts'
import { type Daemon, daemonState, isDaemonRunning, startDaemon, stopDaemon } from '../../engine/process/daemon.ts'
import { sh } from '../../engine/shell/sh.ts'
import { readJsonIfIntact, writeFileAtomically } from '../../engine/state/atomic.ts'
import type { LabLayout } from '../../engine/state/layout.ts'
import { addressIn } from '../../engine/state/subnet.ts'
import { runLocalScript } from './command.ts'
import type { UserNamespace } from './namespaces.ts'

/** Reserved for benchmarks (RFC 2544). The usual 10.0.2.0/24 would clash if this machine is a VirtualBox guest. */
const uplinkSubnet = '198.19.255.0/24'
/** The source of connections from this machine, as the lab sees it. */
export const uplinkGateway = addressIn(uplinkSubnet, 2)

/** Loopback ports by their target, such as `10.55.0.10:22`. */
type Published = Readonly<Record<string, number>>

const daemonId = (lab: LabLayout) => ({ name: 'slirp4netns', folder: lab.uplink })
const portsFile = (lab: LabLayout): string => join(lab.uplink, 'ports.json')
const readPorts = (lab: LabLayout): Published => readJsonIfIntact<Published>(portsFile(lab)) ?? {}

function daemonOf(lab: LabLayout, { pid, id }: UserNamespace): Daemon {
  const options = [
    ...['--configure', '--mtu=65520', `--cidr=${uplinkSubnet}`, '--enable-sandbox', '--enable-seccomp'],
    '--disable-host-loopback',
  ]
  return {
    ...daemonId(lab),
    title: "The lab's uplink",
    command: ['env', `--chdir=${lab.uplink}`, 'slirp4netns', ...options, '--api-socket=api', String(pid), 'tap0'],
    settings: [id],
    isReady: () => listPorts(lab).then(Boolean, () => false),
  }
}

interface Response {
  readonly error?: { readonly desc: string }
  readonly entries?: readonly { readonly host_port: number; readonly guest_addr: string; readonly guest_port: number }[]
}

async function request(lab: LabLayout, execute: string, args = {}): Promise<Response> {
  // The path of a socket may have only 107 bytes.
  const folder = await open(lab.uplink)
  const socket = connect(`/proc/self/fd/${folder.fd}/api`).end(JSON.stringify({ execute, arguments: args }))
  socket.setTimeout(30_000, () => socket.destroy(new Error('slirp4netns does not respond')))
  const response = (await json(socket).finally(() => folder.close())) as Response & { readonly return?: Response }
  if (response.error) throw new Error(response.error.desc)
  return response.return ?? response
}

async function listPorts(lab: LabLayout): Promise<Published> {
  const { entries = [] } = await request(lab, 'list_hostfwd')
  return Object.fromEntries(entries.map(one => [`${one.guest_addr}:${one.guest_port}`, one.host_port]))
}

/** Whether slirp4netns runs for these namespaces, and has published these targets as recorded. Reads only. */
export async function hasUplink(
  lab: LabLayout,
  namespace: UserNamespace,
  targets: readonly string[],
): Promise<boolean> {
  if ((await daemonState(daemonOf(lab, namespace))) !== 'running') return false
  const [listed, recorded] = [await listPorts(lab), readPorts(lab)]
  return targets.every(target => target in listed && listed[target] === recorded[target])
}

/** Starts slirp4netns unless it runs, and publishes the targets. Each keeps its port for as long as that is free. */
export async function startUplink(
  lab: LabLayout,
  namespace: UserNamespace,
  targets: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  await startDaemon(daemonOf(lab, namespace), signal)
  // slirp4netns expects the hosts on its own link, hence proxy ARP. Its DNS address is blocked, because it forwards to
  // this machine's loopback.
  const script = sh`${namespace.enter} sysctl -qw net.ipv4.conf.tap0.proxy_arp=1
${namespace.enter} ip route replace prohibit ${addressIn(uplinkSubnet, 3)}`
  await runLocalScript('routing the uplink', script)
  const [listed, recorded] = [await listPorts(lab), readPorts(lab)]
  for (const target of targets.filter(target => !(target in listed))) await publish(lab, target, recorded[target])
  writeFileAtomically(portsFile(lab), JSON.stringify({ ...recorded, ...(await listPorts(lab)) }))
}

/** Below NodePorts, which `forward` uses, and below the ports that Linux gives to outgoing connections. */
const choosePort = (): number => randomInt(20000, 30000)

async function publish(lab: LabLayout, target: string, previous = choosePort()): Promise<void> {
  const [address, port] = target.split(':')
  const forward = { proto: 'tcp', host_addr: loopback, guest_addr: address, guest_port: Number(port) }
  const add = (attempt: number) =>
    request(lab, 'add_hostfwd', { ...forward, host_port: attempt === 1 ? previous : choosePort() })
  await pRetry(add, { retries: 20, minTimeout: 0 }).catch((error: Error) => {
    throw new AndamioError({
      code: 'daemon-not-started',
      message: `The lab's uplink cannot publish ${target}`,
      place: lab.uplink,
      cause: error.message,
      next: 'It needs a free port from 20000 to 29999 on loopback: ss -ltnp',
    })
  })
}

export const stopUplink = (lab: LabLayout): Promise<void> => stopDaemon(daemonId(lab))

/** Maps a host's ports to their published loopback ports. Undefined if the uplink does not run. */
export async function findPublished(lab: LabLayout, address: string): Promise<ReadonlyMap<number, number> | undefined> {
  if (!(await isDaemonRunning(daemonId(lab)))) return undefined
  const own = Object.entries(readPorts(lab)).filter(([target]) => target.startsWith(`${address}:`))
  return new Map(own.map(([target, port]) => [Number(target.split(':')[1]), port]))
}
