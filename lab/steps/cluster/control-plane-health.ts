import { AndamioError } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { defineStep, type Step, withPlay } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { keyOf } from '../../../engine/resource/probe-ages.ts'
import { cluster, controlPlaneGroup } from '../../../kube/api/cluster.ts'
import { ApiUnreachable } from '../../../kube/api/errors.ts'
import type { Node, Pod } from '../../../kube/api/objects.ts'
import { describeCrowding, findCrowdedPods } from '../../../kube/checks/spread.ts'
import { alarmFailures, readAlarm } from '../../../kube/control-plane/alarms.ts'
import { etcdGroup } from '../../../kube/control-plane/etcd.ts'
import { restartAnnotation } from '../../../kube/control-plane/restart.ts'
import { surveyOf } from '../../../kube/control-plane/survey.ts'
import { components, nodePaths } from '../../../kube/kubeadm/config.ts'
import { awaitMovedDnsPod, dnsSpreadRef } from '../../../kube/kubeadm/dns-spread.ts'
import { diagnosePods } from '../../../kube/nodes/pods-ready.ts'
import { expectPresent, filesScript, parseFiles, readerOf } from '../../../kube/nodes/target.ts'

const title = 'Check the control plane'
const readyLimitSeconds = 300

/**
 * Lets a run succeed only if etcd accepts writes, and the kubelets report the control plane's pods as Ready. It comes last,
 * because those reports lag behind a restart. Changes nothing.
 */
export const checkControlPlane = (): Step =>
  defineStep({
    title,
    plays: [title],
    async perform(run: Run): Promise<void> {
      const hosts = run.options.onlyRoles ? [] : run.hosts.inGroup(controlPlaneGroup)
      if (hosts.length === 0) return
      await withPlay(run, title, [cluster.name], async () => {
        if (run.options.check) return remindOfOutage(run)
        await Promise.all([requireNoAlarm(run), awaitPods(run, hosts), awaitDns(run)])
      })
    },
  })

/** Names an unreachable API at the end of a plan, which would otherwise only show a count of unknowns. */
async function remindOfOutage(run: Run): Promise<void> {
  const { ok = 0, unknown = 0 } = run.results.counts.get(cluster.name) ?? {}
  if (unknown === 0 || ok > 0) return
  const api = await run.hosts.api(cluster)
  if (api.is !== 'present') return
  await api.state.reader.readiness().catch((error: unknown) => {
    if (!(error instanceof ApiUnreachable)) return
    run.ending.remind(
      `${error.message}, so the plan is incomplete. For the cause and its repair: ${commandOf(run, 'status')}`,
    )
  })
}

/** The command for this run's inventory, without the run's other options. */
export const commandOf = ({ lab }: Run, name: string, ...args: readonly string[]): string =>
  commandFor({ asked: { inventory: lab.asked?.inventory } }, name, ...args)

async function requireNoAlarm(run: Run): Promise<void> {
  const members = run.hosts.inGroup(surveyOf(run.view(cluster.name)).etcd ? etcdGroup : controlPlaneGroup)
  if (members.length === 0) return // --limit leaves out the hosts of an external etcd
  const alarm = expectPresent(await readAlarm(readerOf(run.reach()), members), "etcd's alarms")
  if (alarm) throw new AndamioError(alarmFailures[alarm])
}

async function awaitDns(run: Run): Promise<void> {
  if (run.results.changedOn(cluster.name).has(keyOf(dnsSpreadRef)))
    await awaitMovedDnsPod(await run.hosts.apiWriter(cluster, cluster.name))
}

/** Reads the restart ids of a host's static pods. Until its kubelet is back, the API shows the old pods as Ready. */
async function readRestartedPods(run: Run, host: string): Promise<readonly { name: string; id: string }[]> {
  // The restarts of an upgrade or a key rotation count as changes of the cluster.
  if (![host, cluster.name].some(target => run.results.counts.get(target)?.changed)) return []
  const pathOf = (component: string): string => `${nodePaths().manifests}/${component}.yaml`
  const answer = await run.reach().readOn(host, filesScript(components.map(pathOf), `^ +${restartAnnotation}: `))
  const files = parseFiles(expectPresent(answer, `The manifests of ${host}`))
  return components.flatMap(component => {
    const id = files.get(pathOf(component))?.match(/[\da-f-]{36}/)?.[0]
    return id === undefined ? [] : { name: `${component}-${host}`, id }
  })
}

async function awaitPods(run: Run, hosts: readonly string[]): Promise<void> {
  const api = await run.hosts.apiWriter(cluster, cluster.name)
  const restarted = (await Promise.all(hosts.map(host => readRestartedPods(run, host)))).flat()
  const isComponent = ({ metadata: { namespace, labels }, spec }: Pod): boolean =>
    namespace === 'kube-system' && labels?.tier === 'control-plane' && hosts.includes(spec.nodeName ?? '')
  await api.until('the pods of the control plane to be ready', readyLimitSeconds, async () => {
    const [pods, nodes] = await Promise.all([
      api.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }),
      api.list<Node>({ apiVersion: 'v1', kind: 'Node' }),
    ])
    const mirrorPods = pods.filter(isComponent)
    const unreported = hosts.filter(host => !mirrorPods.some(({ spec }) => spec.nodeName === host))
    if (unreported.length > 0) return `the kubelet of ${unreported.join(', ')} reports no control plane pods`
    const stale = restarted.find(
      ({ id }) => !mirrorPods.some(({ metadata }) => metadata.annotations?.[restartAnnotation] === id),
    )
    if (stale) return `the kubelet has not reported the new ${stale.name}`
    const problems = await diagnosePods(api, mirrorPods)
    if (problems.length > 0) return problems.join('; ')
    for (const crowded of findCrowdedPods(pods, nodes)) {
      const { namespace = '', name } = crowded.pod.metadata
      run.ending.remind(
        `${describeCrowding(crowded)}. To move it: ${commandOf(run, 'kubectl', '-n', namespace, 'delete', 'pod', name)}`,
      )
    }
    return true
  })
}
