// The drills: what each breaks, what a user would report, and where to look.

import type { Run } from '../../../engine/play/run/run.ts'
import { controlPlaneGroup } from '../../../kube/api/cluster.ts'
import type { AnyObject, KubeObject, ObjectRef, Service } from '../../../kube/api/objects.ts'
import { clusterOf } from '../../../kube/checks/cluster-reader.ts'
import { canRestartHosts } from '../../../kube/checks/hosts.ts'
import { etcdHostsOf, findEtcdHosts } from '../../../kube/control-plane/etcd.ts'
import { type HostComponent, leaderOf } from '../../../kube/faults/components.ts'
import { type Fault, fieldFault } from '../../../kube/faults/faults.ts'
import { addons } from '../../../kube/kubeadm/addons.ts'
import { dataEmptyDirsOf } from '../../../kube/manifest/empty-dirs.ts'
import { belongsTo } from '../../../kube/manifest/ownership.ts'
import { isServing, podsOf, portsOf } from '../../../kube/manifest/service-ports.ts'
import { images } from '../../../kube/versions.ts'
import { dnsService } from '../../../lab/commands/status/services.ts'
import type { ObservedCluster } from '../../../lab/commands/status/state.ts'

export interface Drill {
  readonly name: string
  readonly summary: string
  /** What a user would report. Several drills share a symptom, so that it does not give the cause away. */
  readonly symptom: string
  /** From the first step of the runbook to the repair. */
  readonly hints: readonly string[]
  /** Returns a requirement that the lab does not meet: `3 members of etcd`. */
  findMissingRequirement?(run: Run): string | undefined
  /** Read-only and deterministic, so `--check` shows the faults that a real run would inject. */
  plan(run: Run, observed: ObservedCluster): Promise<readonly Fault[]> | readonly Fault[]
}

const hostsIn = ({ lab }: Run, group: string): readonly string[] => lab.groups.get(group) ?? []
const controlPlanes = (run: Run) => hostsIn(run, controlPlaneGroup)
const wholeLab = (run: Run) => ({ ...run.reach(), hostsOf: (group: string) => hostsIn(run, group) })

/** Workers that are not also control plane, storage or registry hosts. */
const plainWorkers = (run: Run): readonly string[] =>
  hostsIn(run, 'workers').filter(host =>
    [controlPlaneGroup, 'storage', 'registry'].every(group => !hostsIn(run, group).includes(host)),
  )

/** Picks the worker with the fewest emptyDir volumes, which pods lose when they leave a NotReady node. */
function safestWorker(run: Run, { pods }: ObservedCluster): string {
  const atRisk = (host: string): number =>
    pods.filter(pod => pod.spec.nodeName === host && dataEmptyDirsOf(pod).length > 0).length
  const candidates = [plainWorkers(run), hostsIn(run, 'workers'), controlPlanes(run)].find(({ length }) => length > 0)
  return candidates?.toSorted((a, b) => atRisk(b) - atRisk(a)).at(-1) ?? ''
}

const stop = (name: HostComponent['name'], hosts: readonly string[]): readonly Fault[] =>
  hosts.map(host => ({ kind: 'stopped', host, name }))

const requirementIfUnmet = (isMet: boolean, need: string): string | undefined => (isMet ? undefined : need)

/** The object exists, because drills start only on a healthy lab. */
const addonObject = async (run: Run, ref: ObjectRef) => (await (await clusterOf(run)).get(ref)) as AnyObject

const asObject = (object: KubeObject) => object as AnyObject

const closedPort = 8088

/**
 * Picks an application's Service, preferably one that clients use; else the DNS Service. Never a headless one, which
 * replicas need to find each other, or a webhook's, which could block the undo.
 */
function pickService({ lab }: Run, { services, pods }: ObservedCluster): Service {
  function isSuitable(service: Service): boolean {
    const { clusterIP, ports = [] } = service.spec
    const declared = podsOf(service, pods).filter(isServing).flatMap(portsOf)
    return (
      clusterIP !== 'None' &&
      ports.some(({ protocol }) => protocol === 'TCP') &&
      ports.every(({ port }) => port !== 443) &&
      declared.length > 0 &&
      declared.every(({ containerPort }) => containerPort !== closedPort)
    )
  }
  const own = services.filter(service => belongsTo(lab.name, service) && isSuitable(service))
  return own.find(({ spec }) => spec.type === 'NodePort') ?? own[0] ?? dnsOf(services)
}

const dnsOf = (services: readonly Service[]): Service =>
  services.find(
    ({ metadata }) => metadata.namespace === dnsService.namespace && metadata.name === dnsService.name,
  ) as Service

function wrongSelector(service: Service): readonly Fault[] {
  const [[key, value] = ['app', '']] = Object.entries(service.spec.selector ?? {})
  return [fieldFault(asObject(service), ['spec', 'selector', key], `${value.slice(0, 59) || 'app'}-old`)]
}

const runbooks = {
  redundancy: {
    symptom: 'The cluster works, but monitoring says that the control plane has lost redundancy.',
    first:
      'Compare the hosts: kubectl -n kube-system get pods -o wide. A kubelet that has lost its API server cannot update ' +
      'that list, so also check on the hosts: ps -C etcd,kube-apiserver,kube-scheduler',
  },
  api: {
    symptom: 'kubectl gets no answer, but the applications still run.',
    first: 'Without the API, look on the hosts. Which of etcd and kube-apiserver run? pidof etcd; pidof kube-apiserver',
  },
  pods: {
    symptom: `Some or all new pods do not start. To try one: kubectl create deployment trial --image ${images.pause}`,
    first:
      'Are the pods missing, or Pending? kubectl get pods -A -o wide; kubectl get events -A --sort-by .lastTimestamp',
  },
  node: {
    symptom: 'Within a minute, a node is NotReady.',
    first: 'Find the node, and read its conditions: kubectl get nodes; kubectl describe node NAME',
  },
  service: {
    symptom: 'A Service does not answer, or not always.',
    first: 'Check the endpoints before you blame the DNS: kubectl get endpointslices -A',
  },
  dns: {
    symptom: 'Names do not resolve in pods.',
    first: 'Look at the DNS pods and their Service: kubectl -n kube-system get pods,endpointslices -l k8s-app=kube-dns',
  },
}

function runbook(name: keyof typeof runbooks, ...hints: readonly string[]): Pick<Drill, 'symptom' | 'hints'> {
  const { symptom, first } = runbooks[name]
  return { symptom, hints: [first, ...hints] }
}

const staticPodHint = 'The kubelet runs a static pod for each file in /etc/kubernetes/manifests. List that folder.'
const moveBack = (name: string): string => `mv /etc/kubernetes/${name}.yaml /etc/kubernetes/manifests/`
const unitsHint = 'If the host answers SSH, ask systemd: systemctl status kubelet containerd'
const selectorHints = [
  'A Service without endpoints has no ready pod, or a selector that matches none. Compare kubectl get services -A -o ' +
    'wide with kubectl get pods -A --show-labels',
  'Remove -old from the selector: kubectl -n NAMESPACE edit service NAME',
]

export const drills: readonly Drill[] = [
  {
    name: 'api-server',
    summary: 'one of several API servers stops',
    ...runbook(
      'redundancy',
      staticPodHint,
      `On the control plane without an API server: ${moveBack('kube-apiserver')}`,
    ),
    findMissingRequirement: run => requirementIfUnmet(controlPlanes(run).length > 1, '3 control planes'),
    plan: run => stop('kube-apiserver', controlPlanes(run).slice(-1)),
  },
  {
    name: 'api-down',
    summary: 'every API server stops',
    ...runbook('api', staticPodHint, `On every control plane: ${moveBack('kube-apiserver')}`),
    plan: run => stop('kube-apiserver', controlPlanes(run)),
  },
  {
    name: 'etcd-member',
    summary: 'one member of etcd stops',
    ...runbook('redundancy', staticPodHint, `Its data is intact. On the host without etcd: ${moveBack('etcd')}`),
    findMissingRequirement: run => requirementIfUnmet(etcdHostsOf(wholeLab(run)).length >= 3, '3 members of etcd'),
    plan: async run => stop('etcd', (await findEtcdHosts(wholeLab(run))).slice(-1)),
  },
  {
    name: 'etcd-quorum',
    summary: 'etcd loses its quorum',
    ...runbook(
      'api',
      'etcd needs a majority of its members. Before you restore a backup, see whether they still have /var/lib/etcd/member.',
      `Their data is intact. On each host without etcd: ${moveBack('etcd')}`,
    ),
    async plan(run) {
      const members = await findEtcdHosts(wholeLab(run))
      return stop('etcd', members.slice(Math.floor(members.length / 2)))
    },
  },
  {
    name: 'leader',
    summary: 'the leading scheduler stops, and another takes over',
    ...runbook(
      'redundancy',
      `Another scheduler is the leader now: kubectl -n kube-system get leases. ${staticPodHint}`,
      `On the control plane without a scheduler: ${moveBack('kube-scheduler')}`,
    ),
    findMissingRequirement: run => requirementIfUnmet(controlPlanes(run).length > 1, '3 control planes'),
    async plan(run) {
      const leader = await leaderOf(run, 'kube-scheduler')
      return stop('kube-scheduler', [controlPlanes(run).find(host => host === leader) ?? controlPlanes(run)[0] ?? ''])
    },
  },
  {
    name: 'scheduler',
    summary: 'every scheduler crashes at its start',
    ...runbook(
      'pods',
      'A Pending pod without events has not been seen by any scheduler. ' +
        'Read: kubectl -n kube-system logs -l component=kube-scheduler',
      'On every control plane, correct --kubeconfg in /etc/kubernetes/manifests/kube-scheduler.yaml',
    ),
    plan: run => controlPlanes(run).map(host => ({ kind: 'misspelled-flag', host, name: 'kube-scheduler' })),
  },
  {
    name: 'controller-manager',
    summary: 'every controller manager stops',
    ...runbook(
      'pods',
      `The controller manager turns a Deployment into pods. ${staticPodHint}`,
      `On every control plane: ${moveBack('kube-controller-manager')}`,
    ),
    plan: run => stop('kube-controller-manager', controlPlanes(run)),
  },
  {
    name: 'cordon',
    summary: 'every worker is cordoned',
    ...runbook(
      'pods',
      'The event FailedScheduling says why each node was rejected. See also: kubectl get nodes',
      'For every worker: kubectl uncordon NAME',
    ),
    findMissingRequirement: run => requirementIfUnmet(hostsIn(run, 'workers').length > 0, 'a worker'),
    plan: (run, { nodes }) =>
      nodes
        .filter(({ metadata, spec }) => hostsIn(run, 'workers').includes(metadata.name) && !spec.unschedulable)
        .map(node => fieldFault(asObject(node), ['spec', 'unschedulable'], true)),
  },
  {
    name: 'requests',
    summary: 'CoreDNS requests more CPUs than any node has',
    ...runbook(
      'pods',
      'Compare the requests of a Pending pod with "Allocated resources" in: kubectl describe nodes',
      'kubectl -n kube-system set resources deployment coredns --requests cpu=100m',
    ),
    async plan(run) {
      const path = ['spec', 'template', 'spec', 'containers', 0, 'resources', 'requests', 'cpu']
      return [fieldFault(await addonObject(run, addons.CoreDNS.workload), path, '900')]
    },
  },
  {
    name: 'worker',
    summary: 'a worker is powered off, and its pods move',
    ...runbook(
      'node',
      'If a kubelet has stopped posting its status, its host may be down. Try SSH.',
      'Start the host with up.',
    ),
    findMissingRequirement: run =>
      requirementIfUnmet(hostsIn(run, 'workers').length > 1 && plainWorkers(run).length > 0, '2 workers') ??
      requirementIfUnmet(canRestartHosts(run), 'hosts that up can start again'),
    plan: (run, observed) => [{ kind: 'powered-off', host: safestWorker(run, observed) }],
  },
  {
    name: 'kubelet',
    summary: 'a kubelet stops',
    ...runbook('node', unitsHint, 'On that node: systemctl start kubelet'),
    plan: (run, observed) => stop('kubelet', [safestWorker(run, observed)]),
  },
  {
    name: 'containerd',
    summary: 'a container runtime stops',
    ...runbook('node', unitsHint, 'On that node: systemctl start containerd'),
    plan: (run, observed) => stop('containerd', [safestWorker(run, observed)]),
  },
  {
    name: 'service-selector',
    summary: "a Service's selector matches no pod",
    ...runbook('service', ...selectorHints),
    plan: (run, observed) => wrongSelector(pickService(run, observed)),
  },
  {
    name: 'service-port',
    summary: 'a Service targets a closed port',
    ...runbook(
      'service',
      'Every Service has endpoints. Compare their ports with the containerPort of the pods, or call a pod directly.',
      `Replace the targetPort ${closedPort} by the port of the pods: kubectl -n NAMESPACE edit service NAME`,
    ),
    plan(run, observed) {
      const service = pickService(run, observed)
      const index = service.spec.ports?.findIndex(({ protocol }) => protocol === 'TCP') ?? 0
      return [fieldFault(asObject(service), ['spec', 'ports', index, 'targetPort'], closedPort)]
    },
  },
  {
    name: 'forwarding',
    summary: 'a node no longer forwards packets',
    ...runbook(
      'service',
      'The endpoints are right. Call the pods of each node from another node: a node routes the packets of its pods.',
      'On the node whose pods are cut off: sysctl -w net.ipv4.ip_forward=1',
    ),
    findMissingRequirement: run => requirementIfUnmet(hostsIn(run, 'cluster').length > 1, '2 nodes'),
    plan(run, observed) {
      const [pod] = podsOf(pickService(run, observed), observed.pods).filter(isServing)
      return [{ kind: 'no-forwarding', host: pod?.spec.nodeName ?? safestWorker(run, observed) }]
    },
  },
  {
    name: 'dns-replicas',
    summary: 'CoreDNS is scaled to 0',
    ...runbook(
      'dns',
      'There is no pod. How many should there be? kubectl -n kube-system get deployment coredns',
      'kubectl -n kube-system scale deployment coredns --replicas 2',
    ),
    plan: async run => [fieldFault(await addonObject(run, addons.CoreDNS.workload), ['spec', 'replicas'], 0)],
  },
  {
    name: 'dns-service',
    summary: 'the Service of the DNS selects no pod',
    ...runbook('dns', ...selectorHints),
    plan: (_, { services }) => wrongSelector(dnsOf(services)),
  },
]
