// The range of a cluster's Service addresses. It is chosen when the cluster is initialized, and cannot change.
import { isIPv4 } from 'node:net'
import { usageError } from '../../engine/errors.ts'
import { defineFact } from '../../engine/play/roles/fact.ts'
import type { RoleView } from '../../engine/play/roles/role.ts'
import { addressIn, type Cidr, overlaps } from '../../engine/state/subnet.ts'
import { controlPlaneGroup } from '../api/cluster.ts'

/** kubeadm's default. */
export const defaultServiceSubnet: Cidr = '10.96.0.0/12'

/** Name and variables of the role that stops packets for Service IPs from leaving a node. */
export const serviceNetworkVars = {
  name: 'service-network',
  vars: {
    /** Addresses of Services, such as `10.245.0.0/16`. By default, a new lab gets a range without hosts, and keeps it. */
    subnet: '',
    /** Addresses or networks in the Service range that belong to machines outside the lab. */
    except: [] as readonly string[],
  },
}

export const serviceSubnetFact = defineFact<Cidr>('service subnet')

/** The Service CIDR set in the inventory, if any. */
export function pinnedServiceSubnet({ lab }: Pick<RoleView, 'lab'>): Cidr | undefined {
  const [host] = lab.hostsOf(controlPlaneGroup)
  return (host && String(lab.varsOf(host, serviceNetworkVars).subnet)) || undefined
}

/** Without the step `surveyControlPlane`, only the inventory can override the default range. */
export function serviceSubnetOf({ lab }: Pick<RoleView, 'lab'>): Cidr {
  const known = lab.fact(serviceSubnetFact).value ?? pinnedServiceSubnet({ lab })
  if (known) return known
  const overlappingHost = lab.hostsOf('all').find(host => {
    const address = lab.addressOf(host).value ?? ''
    return isIPv4(address) && overlaps(address, defaultServiceSubnet)
  })
  if (overlappingHost === undefined) return defaultServiceSubnet
  throw usageError({
    code: 'network-overlap',
    message: `The default Service range ${defaultServiceSubnet} contains ${overlappingHost}`,
    cause: 'This playbook does not read the Service range from the cluster.',
    next: 'Set the range in vars: { service-network: { subnet } }, or begin the playbook with phases.surveyLab().',
  })
}

const candidates: readonly Cidr[] = [defaultServiceSubnet, '10.245.0.0/16', '172.28.0.0/16', '192.168.128.0/18']

/** The first range that overlaps none of these addresses and networks. If all do, the default. */
export const chooseServiceSubnet = (taken: readonly Cidr[]): Cidr =>
  candidates.find(candidate => !taken.some(network => overlaps(network, candidate))) ?? defaultServiceSubnet

/** The cluster IP of the Service `kubernetes`. */
export const apiServiceAddress = (subnet: Cidr): string => addressIn(subnet, 1)

/** The cluster IP of the Service `kube-dns`, as kubeadm assigns it. */
export const dnsServiceAddress = (subnet: Cidr): string => addressIn(subnet, 10)

/** For `grep -E`: the lines that name the range in kubeadm's configuration and in the API server's manifest. */
export const serviceSubnetLine = '^ *(serviceSubnet: |- --service-cluster-ip-range=)'

export const parseServiceSubnet = (text: string): Cidr | undefined =>
  new RegExp(`${serviceSubnetLine}([\\d.]+/\\d+)`, 'm').exec(text)?.[2]
