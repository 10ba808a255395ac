// Decides the lab's Service range once the hosts' addresses are known, and before a node is prepared.
import { isIPv4 } from 'node:net'
import { AndamioError, errorIf, isError, type Problem } from '../../../engine/errors.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import type { Failure } from '../../../engine/report/events.ts'
import { truncateList } from '../../../engine/report/text.ts'
import { type Cidr, overlaps } from '../../../engine/state/subnet.ts'
import type { Backup } from '../../../kube/backup/archive.ts'
import type { Observed } from '../../../kube/control-plane/decision.ts'
import { listHostStates, type Survey } from '../../../kube/control-plane/survey.ts'
import { defaultPodSubnet, podNetworkOf } from '../../../kube/nodes/pod-network.ts'
import {
  chooseServiceSubnet,
  defaultServiceSubnet,
  pinnedServiceSubnet,
  serviceSubnetFact,
} from '../../../kube/nodes/service-subnet.ts'
import { ownAddressesOf } from '../../../kube/source.ts'
import { addons } from '../../../roles/addons/role.ts'
import { filteredSubnetScript } from '../../../roles/service-network/role.ts'
import { providerNetworks } from '../../inventory/network-validation.ts'

/**
 * A cluster keeps its ranges; a new one gets the inventory's Service range, or a free one. Throws `pod-subnet-differs`,
 * `service-subnet-differs` or `network-overlap`.
 */
export async function publishServiceSubnet(
  run: Run,
  observed: Pick<Observed, 'controlPlanes' | 'etcdHosts'>,
  survey: Pick<Survey, 'members'>,
): Promise<void> {
  const view = run.view(sharedTarget)
  const pinned = pinnedServiceSubnet(view)
  // A restore replaces the cluster, and has compared the ranges with those of its backup.
  if (!view.lab.fact(serviceSubnetFact).value)
    assertPodSubnet(run, listOwnStates(run, observed).find(({ podSubnet }) => podSubnet)?.podSubnet, 'the lab')
  const existing = view.lab.fact(serviceSubnetFact).value ?? (await readExisting(run, observed, survey))
  if (existing && pinned && existing !== pinned) throw new AndamioError(subnetDiffers(existing, pinned))
  const subnet = existing ?? pinned ?? chooseServiceSubnet(listUsedNetworks(run))
  for (const overlap of findOverlaps(run, subnet, existing !== undefined)) {
    if (isError(overlap)) throw toError(overlap)
    run.emit({ type: 'notice', level: 'warning', text: `${overlap.message}. ${overlap.cause} ${overlap.next}` })
  }
  if (!existing && !pinned && subnet !== defaultServiceSubnet) {
    const text = `The network of the hosts or pods overlaps ${defaultServiceSubnet}, so Services get addresses in ${subnet}.`
    run.emit({ type: 'notice', level: 'info', text })
  }
  run.facts.set(serviceSubnetFact, subnet)
}

/** Chooses the Service range of a manual cluster, which the user must pass to kubeadm. Throws `network-overlap`. */
export const adviseServiceSubnet = (): Step =>
  defineStep({
    title: 'Choose the Service range',
    async perform(run: Run): Promise<void> {
      const existing = await readSubnetFromNodes(run, run.hosts.inGroup('cluster'))
      const subnet =
        pinnedServiceSubnet(run.view(sharedTarget)) ?? existing ?? chooseServiceSubnet(listUsedNetworks(run))
      const blocker = findOverlaps(run, subnet, subnet === existing).find(isError)
      if (blocker) throw toError(blocker)
      if (subnet !== defaultServiceSubnet)
        run.ending.remind(`The nodes expect Services in ${subnet}, so kubeadm init needs --service-cidr ${subnet}.`)
      run.facts.set(serviceSubnetFact, subnet)
    },
  })

/** Uses the backup's range, as its Services keep their IPs. Throws `service-subnet-differs` or `network-overlap`. */
export function keepServiceSubnet(
  run: Run,
  backup: Pick<Backup, 'file' | 'serviceSubnet'> & { readonly podSubnet?: Cidr | undefined },
): void {
  const { file, serviceSubnet = defaultServiceSubnet, podSubnet = defaultPodSubnet } = backup
  assertPodSubnet(run, podSubnet, file)
  const pinned = pinnedServiceSubnet(run.view(sharedTarget))
  if (pinned && pinned !== serviceSubnet) throw new AndamioError(subnetDiffers(serviceSubnet, pinned, file))
  const blocker = findOverlaps(run, serviceSubnet, true).find(isError)
  if (blocker) throw toError(blocker)
  run.facts.set(serviceSubnetFact, serviceSubnet)
}

function assertPodSubnet(run: Run, existing: Cidr | undefined, owner: string): void {
  const { subnet } = podNetworkOf(run.view(sharedTarget))
  if (existing === undefined || existing === subnet) return
  throw new AndamioError({
    code: 'pod-subnet-differs',
    message: `The pod range of ${owner} is ${existing}, and the inventory wants ${subnet}`,
    place: 'vars: { flannel: { subnet } }',
    cause: 'Nodes keep their part of it, so the range of a cluster cannot change.',
    next: `Set flannel.subnet to ${existing}. Only a new lab can have another range.`,
  })
}

const listOwnStates = (run: Run, { controlPlanes, etcdHosts }: Pick<Observed, 'controlPlanes' | 'etcdHosts'>) =>
  [controlPlanes, etcdHosts].flatMap(listHostStates).filter(({ cluster }) => cluster === run.lab.name)

async function readExisting(
  run: Run,
  observed: Pick<Observed, 'controlPlanes' | 'etcdHosts'>,
  { members }: Pick<Survey, 'members'>,
): Promise<Cidr | undefined> {
  const recorded = listOwnStates(run, observed).find(({ serviceSubnet }) => serviceSubnet)?.serviceSubnet
  if (recorded || members.length === 0) return recorded
  // The control plane does not answer, or has lost its configuration.
  const nodes = run.lab.groups.get('cluster') ?? []
  return readSubnetFromNodes(
    run,
    nodes.filter(host => observed.controlPlanes.get(host)?.is !== 'unknown'),
  )
}

/** The range that an earlier run has given to one of these nodes. */
async function readSubnetFromNodes(run: Run, nodes: readonly string[]): Promise<Cidr | undefined> {
  for (const host of nodes) {
    const answer = await run
      .reach()
      .readOn(host, filteredSubnetScript)
      .catch(() => undefined)
    if (answer?.is === 'present' && answer.state !== '') return answer.state
  }
  return undefined
}

/** Networks and addresses in use, including secondary interfaces and the known addresses of planned hosts. */
const listUsedNetworks = (run: Run): readonly Cidr[] => [
  podNetworkOf(run.view(sharedTarget)).subnet,
  ...providerNetworks(run.lab).values(),
  ...run.lab.hosts.flatMap(({ name }) => [...addressOf(run, name), ...(ownAddressesOf(run.view(name)).value ?? [])]),
]

function addressOf(run: Run, host: string): readonly string[] {
  const address = run.view(host).lab.addressOf(host).value
  return address !== undefined && isIPv4(address) ? [address] : []
}

const toError = ({ severity: _, ...overlap }: Problem) => new AndamioError({ code: 'network-overlap', ...overlap })

/** An existing cluster cannot change its ranges, so an overlap is only a warning if the cluster can still work. */
function findOverlaps(run: Run, subnet: Cidr, exists: boolean): readonly Problem[] {
  const view = run.view(sharedTarget)
  const report = (
    rangeName: string,
    range: Cidr,
    isFatal: boolean,
    cause: string,
    next: string,
  ): readonly Problem[] => {
    const inside = run.lab.hosts.flatMap(({ name }) =>
      addressOf(run, name).flatMap(address => (overlaps(address, range) ? `${name} (${address})` : [])),
    )
    const message = `The ${rangeName} range ${range} contains ${truncateList(inside, 3).join(', ')}`
    return inside.length > 0 ? [{ message, cause, next, severity: errorIf(isFatal) }] : []
  }
  const inServices = (isFatal: boolean, cause: string, next: string) => report('Service', subnet, isFatal, cause, next)
  const inPods = report(
    'pod',
    podNetworkOf(view).subnet,
    !exists,
    'Pods may not reach a host in that range.',
    moveHosts,
  )
  if (!exists) return [...inPods, ...inServices(true, 'A Service could get the address of a host.', chooseAnother)]
  if (view.varsOf(addons).proxyMode === 'nftables')
    return [...inPods, ...inServices(true, 'In nftables mode, kube-proxy drops packets to the hosts.', useIptables)]
  return [...inPods, ...inServices(false, 'The lab works unless a Service gets the address of a host.', nextLab)]
}

const moveHosts = 'Give the hosts addresses in another network, or give a new lab another range in flannel.subnet.'
const chooseAnother =
  'Set vars: { service-network: { subnet } } to a range that contains no host, or unset it to get a free range.'
const useIptables = 'Remove addons.proxyMode from the inventory.'
const nextLab = 'A cluster and its backups keep their range; only a new lab gets a free one.'

const subnetDiffers = (existing: Cidr, pinned: Cidr, backup?: string): Failure => ({
  code: 'service-subnet-differs',
  message: `The Service range of ${backup ?? 'the lab'} is ${existing}, and the inventory wants ${pinned}`,
  place: 'vars: { service-network: { subnet } }',
  cause: 'Services keep their addresses, so the range of a cluster cannot change.',
  next: `Remove service-network.subnet from the inventory, or set it to ${existing}. Only a new lab can have another range.`,
})
