import { createServer, isIPv4 } from 'node:net'
import { networkInterfaces, release, userInfo } from 'node:os'
import type { SshEndpoint } from '../../engine/connection/connection.ts'
import { SshConfig } from '../../engine/connection/ssh-config.ts'
import { endpointOf } from '../../engine/connection/ssh-config-endpoint.ts'
import { AndamioError } from '../../engine/errors.ts'
import { loopback } from '../../engine/play/run/ports.ts'
import { type Answer, absent, onOperator, present, type Resource } from '../../engine/resource/resource.ts'
import { labLayout } from '../../engine/state/layout.ts'
import {
  addressIn,
  diffSubnet,
  findSubnetConflict,
  freeSubnet,
  overlaps,
  readRecord,
  removeRecord,
  subnetsOfOtherLabs,
  writeRecord,
} from '../../engine/state/subnet.ts'
import { type DockerClient, type Engine, labelArguments, mtuOption, ownerOf } from './client.ts'

/** How this machine reaches the containers. */
export type ContainerAccess =
  /** At their own addresses if this machine is their gateway, and otherwise at ports that are published on loopback. */
  | { readonly by: 'address-or-port' }
  /**
   * At published ports. They listen on `bind`, and this machine connects to `address`. `operator` is this machine's own
   * IP address, if it is in the same subnet.
   */
  | { readonly by: 'port'; readonly address: string; readonly bind: string; readonly operator?: string }
  /** At their own addresses, with the Docker host as jump host. */
  | { readonly by: 'jump'; readonly jump: readonly SshEndpoint[] }

/**
 * Decides from `DOCKER_HOST` or the Docker context. On Linux, a local socket may lead to this machine or to a VM, so the
 * choice is left until the containers run.
 */
export async function chooseAccess(
  client: DockerClient,
  platform: string = process.platform,
): Promise<ContainerAccess> {
  const daemonAddress = await client.daemonAddress()
  const [, scheme = '', rest = ''] = /^([a-z]+):\/\/(.*)$/.exec(daemonAddress) ?? []
  if (scheme === 'ssh') {
    const { hostname, port, username } = new URL(daemonAddress)
    const hop = { address: hostname, ...(port ? { port: Number(port) } : {}), ...(username ? { user: username } : {}) }
    const target = { host: 'a host of the lab', jump: [hop] }
    return { by: 'jump', jump: endpointOf(target, new SshConfig(), userInfo().username).jump }
  }
  if (scheme === 'tcp' || scheme === 'http' || scheme === 'https') {
    const address = new URL(`http://${rest}`).hostname
    const isLocal = address === 'localhost' || address.startsWith('127.')
    if (isLocal) return { by: 'port', address, bind: loopback }
    const own = listInterfaces().find(({ cidr }) => isIPv4(address) && overlaps(cidr, address))
    return { by: 'port', address, bind: '0.0.0.0', ...(own ? { operator: own.address } : {}) }
  }
  return platform === 'linux' ? { by: 'address-or-port' } : { by: 'port', address: loopback, bind: loopback }
}

/** Whether the bridge of this subnet is on this machine. A bridge is listed only while one of its containers runs. */
export const isGatewayOf = (subnet: string): boolean =>
  listInterfaces().some(({ address }) => address === addressIn(subnet, 1))

/** Predicts `isGatewayOf` before a container runs. All of WSL shares one kernel, so it also tries Docker's own bridge. */
export async function isDaemonHere(client: DockerClient, { kernel }: Engine): Promise<boolean> {
  if (kernel !== release()) return false
  const gateway = (await client.networks()).find(({ name }) => name === 'bridge')?.gateway
  return gateway === undefined || canListenOn(gateway)
}

const canListenOn = (address: string): Promise<boolean> =>
  new Promise(resolve => {
    const server = createServer().on('error', () => resolve(false))
    server.listen(0, address, () => server.close(() => resolve(true)))
  })

export const nameOfNetwork = (lab: string): string => `andamio-${lab}`

export interface NetworkSpec {
  readonly lab: string
  readonly stateFolder: string
  readonly client: DockerClient
  /** Default: a free one. */
  readonly subnet?: string | undefined
}

type NetworkState = { readonly subnet: string; readonly recorded: boolean }

/** The lab's own network, in which each host keeps its address. */
export function dockerNetwork(spec: NetworkSpec): Resource<NetworkState, undefined> {
  const { lab, stateFolder, client } = spec
  const layout = labLayout(stateFolder)
  return {
    kind: 'docker-network',
    id: lab,
    probe: onOperator(() => readState(spec)),
    diff: current => {
      if (current.is === 'absent') return [{ attribute: 'subnet', before: null, after: spec.subnet ?? 'a free one' }]
      const record = current.state.recorded ? [] : [{ attribute: 'recorded', before: false, after: true }]
      return [...diffSubnet(current.state.subnet, spec.subnet), ...record]
    },
    refuse: current => (current.is === 'present' ? findSubnetConflict(current.state.subnet, spec.subnet) : undefined),
    async apply(_, current) {
      const subnet =
        current.is === 'present'
          ? current.state.subnet
          : (spec.subnet ?? (await chooseFreeSubnet(client, layout.network)))
      if (current.is === 'absent') {
        // Docker applies a configured MTU (VPNs need one) only to its default network.
        const mtu = (await client.networks()).find(({ name }) => name === 'bridge')?.mtu
        const options = ['--subnet', subnet, ...(mtu ? ['--opt', `${mtuOption}=${mtu}`] : [])]
        await client.execute(['network', 'create', ...labelArguments(lab, layout), ...options, nameOfNetwork(lab)])
      }
      writeRecord(layout.network, { subnet, addresses: {} })
    },
  }
}

export function noDockerNetwork(spec: NetworkSpec): Resource<NetworkState, undefined> {
  const { network } = labLayout(spec.stateFolder)
  return {
    kind: 'docker-network',
    id: spec.lab,
    probe: onOperator(() => readState(spec)),
    diff: current =>
      current.is === 'absent' ? [] : [{ attribute: 'subnet', before: current.state.subnet, after: null }],
    async apply() {
      await spec.client.execute(['network', 'rm', nameOfNetwork(spec.lab)])
      removeRecord(network)
    },
  }
}

async function readState({ lab, stateFolder, client }: NetworkSpec): Promise<Answer<NetworkState>> {
  const layout = labLayout(stateFolder)
  const owner = ownerOf(layout)
  if (owner === undefined) return absent
  const found = (await client.networks()).find(one => one.lab === lab && one.owner === owner)
  if (found === undefined) return absent
  const [subnet = ''] = found.subnets
  return present({ subnet, recorded: readRecord(layout.network)?.subnet === subnet })
}

/** IPv4 addresses of this machine. */
const listInterfaces = () =>
  Object.values(networkInterfaces())
    .flat()
    .flatMap(nic => (nic?.family === 'IPv4' && nic.cidr ? [{ address: nic.address, cidr: nic.cidr }] : []))

/** A subnet that is not used by this machine, Docker or another lab. */
async function chooseFreeSubnet(client: DockerClient, record: string): Promise<string> {
  const taken = [
    ...listInterfaces().map(({ cidr }) => cidr),
    ...(await client.networks()).flatMap(({ subnets }) => subnets.filter(subnet => subnet.includes('.'))),
    ...(await subnetsOfOtherLabs(record)),
  ]
  const subnet = freeSubnet(taken)
  if (subnet !== undefined) return subnet
  throw new AndamioError({
    code: 'subnet-taken',
    message: 'No subnet is free for the lab',
    place: `${client.tool.name} network ls`,
    cause: `${taken.length} networks are in use`,
    next: 'Run `docker network prune`, or set a subnet in the inventory: docker: { subnet: 10.60.0.0/24 }.',
  })
}
