// Flannel and kube-proxy write a node's routes and rules at startup, and do not always restore deleted ones.

import { AndamioError } from '../../../engine/errors.ts'
import { stopIfFailed } from '../../../engine/play/ending/stop.ts'
import { playList } from '../../../engine/play/plays/play-roles.ts'
import { defineStep, findExcludedApiHost, type Step, withPlay } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { notYet, pollUntil } from '../../../engine/process/poll.ts'
import { keyOf } from '../../../engine/resource/converge.ts'
import { present, type Resource, unknown } from '../../../engine/resource/resource.ts'
import { sh } from '../../../engine/shell/sh.ts'
import { apiAddressOf, cluster, controlPlaneGroup } from '../../../kube/api/cluster.ts'
import type { Node } from '../../../kube/api/objects.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import type { ClusterWriter } from '../../../kube/api/writer.ts'
import { webhooksResumed } from '../../../kube/backup/webhooks.ts'
import { checkNetwork, listNetworkPods, type NetworkState, type NodeFault } from '../../../kube/checks/network.ts'
import { addons, kubeProxyObjects } from '../../../roles/addons/role.ts'
import { flannel } from '../../../roles/flannel/role.ts'
import { commandOf } from './control-plane-health.ts'

/** Tests the network among the running nodes of this run. */
export async function readNetwork(run: Run, reader: ClusterReader): Promise<NetworkState> {
  const hosts = run.hosts.inGroup('cluster').filter(host => run.hosts.found.get(host)?.is === 'running')
  const connect = async (host: string, address: string, port: number) =>
    (await run.hosts.session(host)).connection.forward(address, port)
  const state = await checkNetwork({ read: run.reach().readOn, connect }, reader, hosts)
  if (state.withoutForwarding)
    run.warnOnce(
      `The network and the cluster DNS were not tested from ${state.withoutForwarding.join(', ')}: ` +
        'sshd does not allow TCP forwarding there. ' +
        'Set AllowTcpForwarding yes in its sshd_config.',
    )
  return state
}

/** Also false after a non-fatal failure, such as a closed firewall, which has already been reported. */
export const canTestNetwork = (run: Run): boolean =>
  !run.options.onlyRoles &&
  !findExcludedApiHost(run, cluster) &&
  ![...run.results.counts.values()].some(({ failed }) => failed > 0)

/** Whether the run has changed a host or the cluster so far, or would have in check mode. */
export function hasChangedLab({ hosts, results }: Run, exceptKind?: string): boolean {
  const countExcepted = (target: string): number =>
    exceptKind
      ? [...results.changedOn(target)].filter(key => key.startsWith(keyOf({ kind: exceptKind, id: '' }))).length
      : 0
  return [cluster.name, ...hosts.inGroup('all')].some(
    target => (results.counts.get(target)?.changed ?? 0) > countExcepted(target),
  )
}

/** Saves a converged run from sending the same requests again at its end. */
export const runsWithHealthyNetwork = new WeakSet<Run>()

const title = 'Check the network'

/** Comes before the manifests, whose pods may need the network. Webhooks that a restore has suspended can work from here on. */
export const repairNetwork = (): Step =>
  defineStep({
    title,
    plays: [title],
    async perform(run: Run): Promise<void> {
      if (!canTestNetwork(run)) return
      const view = run.view(cluster.name)
      const list = async () => [
        { resource: kubeProxyObjects(apiAddressOf(view.lab), view.varsOf(addons)), role: addons.name },
        { resource: nodeNetwork(run), role: flannel.name },
        { resource: webhooksResumed(run.lab.name), role: 'backup' },
      ]
      await withPlay(run, title, [cluster.name], () => playList(run, title, cluster.name, false, list))
      stopIfFailed(run)
    },
  })

/** Grace period for newly started Flannel and kube-proxy to write their rules, before a failure restarts them. */
const settleSeconds = 45
const repairLimitSeconds = 180

const isStaleBridge = ({ hasStaleBridge }: NodeFault): boolean => hasStaleBridge === true

/** Restarts Flannel and kube-proxy on the nodes whose requests fail. */
function nodeNetwork(run: Run): Resource<readonly NodeFault[], ClusterWriter> {
  let hasRestarted = false

  function readSettled(reader: ClusterReader): Promise<NetworkState> {
    const limitSeconds = !run.options.check && (hasRestarted || hasChangedLab(run)) ? settleSeconds : 0
    const onWait = ({ faults }: NetworkState) =>
      run.reach().waiting(cluster.name, 'the network', limitSeconds, describe(faults))
    return pollUntil({ limitSeconds, everySeconds: 2, signal: run.signal, onWait }, async () => {
      const state = await readNetwork(run, reader)
      return state.faults.every(isStaleBridge) ? state : notYet(state)
    })
  }

  return {
    kind: 'node-network',
    id: run.lab.name,
    probe: {
      of: 'api',
      target: cluster,
      async read(reader: ClusterReader) {
        const { faults, dns, unready } = await readSettled(reader)
        if (faults.length + unready.length === 0 && !dns) runsWithHealthyNetwork.add(run)
        if (!run.options.check || !hasChangedLab(run)) return present(faults)
        // A worker whose Node was deleted joins again, which removes its bridge.
        const rejoins = (node: string) =>
          run.results.counts.get(node)?.changed && !run.hosts.inGroup(controlPlaneGroup).includes(node)
        const left = faults.filter(fault => !(isStaleBridge(fault) && rejoins(fault.node)))
        return left.every(isStaleBridge) ? present(left) : unknown('the changes above may repair the network')
      },
    },
    diff: current =>
      [...nodesOf(current.is === 'present' ? current.state : [])].map(([node, fault]) => ({
        attribute: `Flannel and kube-proxy on ${node}`,
        before: fault.node === node ? fault.why.replace(/: .*/, '') : `not reached by ${fault.node}`,
        after: 'restarted',
      })),
    async apply(on, current) {
      const repaired = nodesOf(current.is === 'present' ? current.state : [])
      hasRestarted = true
      await Promise.all([...repaired].map(([node, fault]) => restartAgents(run, on, node, isStaleBridge(fault))))
      await awaitNetwork(run, on, [...repaired.keys()])
    },
  }
}

const describe = (faults: readonly NodeFault[]): string => faults.map(({ node, why }) => `${node} ${why}`).join('; ')

/** Each node to repair, with its own fault if it has one. */
const nodesOf = (faults: readonly NodeFault[]): ReadonlyMap<string, NodeFault> =>
  new Map([
    ...faults.map(fault => [fault.peer ?? fault.node, fault] as const),
    ...faults.map(fault => [fault.node, fault] as const),
  ])

/** Kills containers, which the kubelet restarts. A deleted pod might not be recreated if a webhook is broken. */
async function restartAgents(run: Run, on: ClusterWriter, node: string, hasStaleBridge: boolean): Promise<void> {
  const podRange = hasStaleBridge ? await awaitPodRange(on, node) : undefined
  const containers = (await listNetworkPods(on))
    .flat()
    .flatMap(({ spec, status }) => (spec.nodeName === node && status.containerStatuses) || [])
    .flatMap(({ state, containerID }) => (state?.running && containerID?.replace('containerd://', '')) || [])
  const host = await run.reach().shellOn(node)
  await host.run(sh`for id in ${containers}; do ctr --namespace k8s.io tasks kill "$id" || :; done`, {
    what: 'restart Flannel and kube-proxy',
  })
  if (podRange === undefined) return
  await host.run(replaceBridgeScript(podRange), {
    what: "replace the pods' bridge",
    timeoutSeconds: repairLimitSeconds,
  })
}

async function awaitPodRange(on: ClusterWriter, name: string): Promise<string> {
  let range = ''
  await on.until(`the pod CIDR of ${name}`, repairLimitSeconds, async () => {
    range = (await on.get<Node>({ apiVersion: 'v1', kind: 'Node', name }))?.spec.podCIDR ?? ''
    return range !== '' || 'the controller manager has not assigned one yet'
  })
  return range
}

/**
 * Waits until Flannel has the new range. The kubelet gives a pod a new address when its pause container has ended, and
 * the first such pod recreates the bridge. The pods keep their volumes.
 */
const replaceBridgeScript = (podRange: string): string =>
  sh`until grep -qsx ${`FLANNEL_SUBNET=${podRange.replace(/0\//, '1/')}`} /run/flannel/subnet.env; do sleep 1; done
ip link delete cni0
for pid in $(pidof pause); do [ "/proc/$pid/ns/net" -ef /proc/self/ns/net ] || kill -KILL "$pid" || :; done`

async function awaitNetwork(run: Run, on: ClusterWriter, repaired: readonly string[]): Promise<void> {
  const probeNetwork = async (): Promise<true | string> => {
    const { faults, unready } = await readNetwork(run, on)
    const starting = repaired.filter(node => unready.includes(node)).join(', ')
    return starting ? `Flannel or kube-proxy is starting on ${starting}` : describe(faults) || true
  }
  await on.until('the network', repairLimitSeconds, probeNetwork).catch((error: unknown) => {
    if (!(error instanceof AndamioError) || error.failure.code !== 'wait-timeout') throw error
    const next = `Check that no firewall between the nodes drops UDP port 8472. For other causes: ${commandOf(run, 'status')}`
    throw new AndamioError({ ...error.failure, next })
  })
}
