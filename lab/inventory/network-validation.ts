// Refuses ranges of hosts, pods and Services that overlap, as far as the inventory shows them.
import { isIPv4 } from 'node:net'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import type { ReportInventoryProblem } from '../../engine/inventory/parse.ts'
import { inventoryVarsOf, inventoryView } from '../../engine/play/roles/role.ts'
import { addressIn, type Cidr, overlaps } from '../../engine/state/subnet.ts'
import { controlPlaneGroup } from '../../kube/api/cluster.ts'
import { defaultPodSubnet, flannelVars, podNetworkOf } from '../../kube/nodes/pod-network.ts'
import { chooseServiceSubnet, pinnedServiceSubnet, serviceNetworkVars } from '../../kube/nodes/service-subnet.ts'

export function validateNetworks(lab: LabHosts, refuse: ReportInventoryProblem): void {
  const podSubnet = validatePodNetwork(lab, refuse)
  refuseHostsIn(lab, refuse, 'pods', podSubnet)
  const [first] = lab.groups.get(controlPlaneGroup) ?? []
  if (first === undefined) return
  const role = serviceNetworkVars.name
  const reject = (host: string, problem: string, next: string) =>
    refuse(host, problem, next, { role, variable: 'subnet' })
  const pinned = pinnedServiceSubnet(inventoryView(lab, ''))
  for (const host of lab.groups.get('cluster') ?? [])
    if (String(inventoryVarsOf(lab, host, role).subnet ?? '') !== (pinned ?? ''))
      reject(host, `has a different Service range from ${first}`, 'nodes share their range: set it under vars')
  if (pinned === undefined) return
  const problem =
    findSubnetProblem(pinned) ?? (overlaps(pinned, podSubnet) && `overlaps with the network of the pods, ${podSubnet}`)
  if (problem) reject(first, `${pinned} ${problem}`, 'such as 10.245.0.0/16; leave it out to get a free range')
  else refuseHostsIn(lab, refuse, 'services', pinned)
}

/** Returns the pod range, or the default if the inventory's is refused. */
function validatePodNetwork(lab: LabHosts, refuse: ReportInventoryProblem): Cidr {
  const view = inventoryView(lab, '')
  const network = podNetworkOf(view)
  const { subnet, backend, mtu } = network
  const [first] = lab.groups.get(controlPlaneGroup) ?? []
  const reject = (variable: keyof typeof network, problem: string, next: string, host = first) =>
    refuse(host, problem, next, { role: flannelVars.name, variable })
  for (const host of lab.groups.get('cluster') ?? [])
    for (const variable of ['subnet', 'backend', 'mtu'] as const)
      if (view.lab.varsOf(host, flannelVars)[variable] !== network[variable])
        reject(variable, `has a different ${variable} from ${first}`, 'nodes share it: set it under vars', host)
  if (!['vxlan', 'host-gw'].includes(backend))
    reject('backend', `${backend} is not supported`, 'write vxlan or host-gw')
  else if (backend === 'host-gw' && lab.provider === 'ec2')
    reject('backend', 'host-gw cannot work on EC2', 'write vxlan: a VPC delivers no packets to the addresses of pods')
  if (mtu !== 0 && !(Number.isInteger(mtu) && mtu >= 576 && mtu <= 9000))
    reject('mtu', `${mtu} is not an MTU from 576 to 9000`, 'such as 1400; leave it out to let Flannel choose')
  const problem = findSubnetProblem(subnet)
  if (problem) reject('subnet', `${subnet} ${problem}`, 'such as 10.42.0.0/16')
  return problem ? defaultPodSubnet : subnet
}

/** Private ranges: they bypass proxies, and no server on the internet has such an address. */
const privateNetworks = ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16']

function findSubnetProblem(subnet: string): string | undefined {
  const [, address = '', bits] = /^(.*)\/([1-9]\d?)$/.exec(subnet) ?? []
  if (!isIPv4(address)) return 'is not an IPv4 network'
  // kubeadm accepts no range larger than /12.
  if (Number(bits) < 12 || Number(bits) > 24) return 'must have a prefix length from /12 to /24'
  if (addressIn(subnet, 0) !== address) return `is an address in ${addressIn(subnet, 0)}/${bits}, not a network`
  const isPrivate = privateNetworks.some(network => overlaps(address, network))
  return isPrivate ? undefined : `is outside ${privateNetworks.join(', ')}`
}

/** The networks in which the provider creates hosts, by the name of their setting. */
export function providerNetworks({ provider, settings }: LabHosts): ReadonlyMap<'network' | 'subnet', Cidr> {
  // With these providers, the network only selects one of a host's addresses.
  if (provider === 'multipass' || 'folder' in settings) return new Map()
  return new Map(
    (['network', 'subnet'] as const).flatMap(field => {
      const network = settings[field]
      return typeof network === 'string' && /^[\d.]+\/\d+$/.test(network) ? [[field, network] as const] : []
    }),
  )
}

/** The range that a new lab would get, as far as its inventory shows. */
export function expectedServiceSubnet(lab: LabHosts): Cidr {
  const addresses = lab.hosts.flatMap(({ size }) =>
    [size.address, size.internal].map(String).filter(one => isIPv4(one)),
  )
  const view = inventoryView(lab, '')
  return (
    pinnedServiceSubnet(view) ??
    chooseServiceSubnet([podNetworkOf(view).subnet, ...providerNetworks(lab).values(), ...addresses])
  )
}

function refuseHostsIn(lab: LabHosts, refuse: ReportInventoryProblem, purpose: string, range: Cidr): void {
  const rangeDescription = `the network of the ${purpose}, ${range}`
  for (const [field, network] of providerNetworks(lab))
    if (overlaps(network, range))
      refuse(undefined, `${network} overlaps with ${rangeDescription}`, 'such as 10.60.0.0/24', field)
  for (const { name, size } of lab.hosts)
    for (const field of ['address', 'internal'] as const) {
      const address = size[field]
      if (typeof address === 'string' && isIPv4(address) && overlaps(address, range))
        refuse(name, `${address} is in ${rangeDescription}`, 'give the host an address outside it', field)
    }
}
