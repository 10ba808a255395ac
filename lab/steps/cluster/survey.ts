import { AndamioError } from '../../../engine/errors.ts'
import { defineStep, type Step, withPlay } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { hasVanished, refuseUnapplied, retiredHosts, sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { notYet, pollUntil } from '../../../engine/process/poll.ts'
import type { Failure } from '../../../engine/report/events.ts'
import { type Answer, present, unknown } from '../../../engine/resource/resource.ts'
import { controlPlaneGroup } from '../../../kube/api/cluster.ts'
import {
  decide,
  findOrphanedNodes,
  findUnlistedMembers,
  type Observed,
  planEtcdQuery,
  switchesEndpoint,
} from '../../../kube/control-plane/decision.ts'
import {
  describeHealth,
  type EtcdMember,
  etcdHostsOf,
  externalEtcdHostsOf,
  hasQuorum,
  readMembers,
} from '../../../kube/control-plane/etcd.ts'
import {
  type ControlPlaneState,
  type HostStates,
  hostStateScript,
  isComplete,
  listHostStates,
  parseHostState,
  type Survey,
  surveyFact,
} from '../../../kube/control-plane/survey.ts'
import { findForeignMember, stackedEtcdWarning } from '../../../kube/control-plane/topology.ts'
import { foreignNodeLoss } from '../../../kube/kubeadm/join.ts'
import { detectForeignNodeScript } from '../../../kube/kubeadm/wipe.ts'
import { readerOf } from '../../../kube/nodes/target.ts'
import { findMissingPin } from '../../../kube/upgrade/plan.ts'
import { confirmOverwrite } from '../../migrations/05-kubeadm-edits.ts'
import { hadCluster, isRestore } from '../storage/export-move.ts'
import { publishServiceSubnet } from './service-subnet.ts'

const title = 'Survey the control plane'

/**
 * Reads the state of every control plane host, and publishes which are members, which must join or leave, and whether
 * to run kubeadm init. Throws if the run would lose quorum, abandon data or create a second cluster. Changes nothing.
 */
export const surveyControlPlane = (): Step =>
  defineStep({
    title,
    plays: [title],
    provides: [surveyFact],
    async perform(run: Run): Promise<void> {
      const hosts = run.lab.groups.get(controlPlaneGroup) ?? []
      await withPlay(run, title, hosts, () => publishSurvey(run, hosts))
    },
  })

async function publishSurvey(run: Run, hosts: readonly string[]): Promise<void> {
  const observed = await observe(run, hosts)
  const { survey, blocker, repairBlocker } = decide(observed)
  throwIf(blocker)
  if (observed.etcdHosts.size > 0 && !survey.etcd) refuseUnapplied(run, [stackedEtcdWarning])
  const isDemoted = survey.leavers.some(
    ({ name }) => run.lab.groups.get('workers')?.includes(name) && !hosts.includes(name),
  )
  if (run.hosts.isPartial && (switchesEndpoint(observed) || isDemoted || survey.resets)) throwIf(needsAllHosts)
  const workers = survey.members.length === 0 ? await readHostStates(run, workersOf(run)) : new Map()
  throwIf(findAbandonedControlPlane(run, workers))
  throwIf(findMissingPin(run.view(sharedTarget), survey.version))
  await publishServiceSubnet(run, observed, survey)
  run.facts.set(surveyFact, survey)
  const isFromEarlierRelease =
    membersOf(observed.controlPlanes, survey).some(({ isAdopted }) => !isAdopted) && survey.members.length === 1
  if (!isFromEarlierRelease) throwIf(repairBlocker)
  else if (!(await confirmOverwrite(run, repairBlocker)))
    run.facts.set(surveyFact, { ...survey, managesSettings: false })
  if (survey.isNew) await refuseSecondCluster(run, await findOwnNodes(run, workers))
}

export function throwIf(failure: Failure | undefined): void {
  if (failure) throw new AndamioError(failure)
}

async function readHostStates(run: Run, hosts: readonly string[]): Promise<HostStates> {
  const read = async (host: string): Promise<Answer<ControlPlaneState>> => {
    const answer = await run.reach().readOn(host, hostStateScript(), 60)
    return answer.is === 'present' ? present(parseHostState(answer.state)) : answer
  }
  return new Map(
    await Promise.all(
      hosts.map(async host => [host, await read(host).catch(error => unknown(error.message))] as const),
    ),
  )
}

const membersOf = (findings: HostStates, { members }: Survey): readonly ControlPlaneState[] =>
  listHostStates(findings).filter(({ host }) => members.includes(host))

async function observe(run: Run, hosts: readonly string[]): Promise<Observed> {
  const [controlPlanes, etcdHosts] = await Promise.all([
    readHostStates(run, hosts),
    readHostStates(run, externalEtcdHostsOf(run.reach())),
  ])
  const addressOf = (host: string) => run.view(host).lab.addressOf(host).value
  const lab = { ...run.lab, backup: await run.gate.newestBackup() }
  const onHosts = { lab, controlPlanes, etcdHosts, takeOver: run.options.takeOver ?? [], addressOf }
  const query = planEtcdQuery(onHosts)
  if (query.hosts.length === 0) return onHosts
  const withEtcd = { ...onHosts, etcd: await queryEtcd(run, query.hosts, query.needsQuorum && !run.options.check) }
  return { ...withEtcd, unlistedEtcd: await readMembers(readerOf(run.reach()), findUnlistedMembers(withEtcd)) }
}

/** For commands that replace or remove an external etcd. Throws `foreign-cluster`. */
export async function refuseForeignEtcd(run: Run): Promise<void> {
  throwIf(findForeignMember(run.lab.name, await readHostStates(run, externalEtcdHostsOf(run.reach()))))
}

const quorumLimitSeconds = 240

/** Hosts that have just been started need a while to elect a leader. */
function queryEtcd(run: Run, hosts: readonly string[], waits: boolean): Promise<Answer<readonly EtcdMember[]>> {
  const onWait = (etcd: Answer<readonly EtcdMember[]>) => {
    const detail = etcd.is === 'present' ? describeHealth(etcd.state) : 'it does not answer'
    run.reach().waiting(hosts[0] ?? '', 'a quorum of etcd', quorumLimitSeconds, detail)
  }
  return pollUntil({ limitSeconds: quorumLimitSeconds, everySeconds: 2, signal: run.signal, onWait }, async () => {
    const etcd = await readMembers(readerOf(run.reach()), hosts)
    return !waits || (etcd.is === 'present' && hasQuorum(etcd.state)) ? etcd : notYet(etcd)
  })
}

const needsAllHosts: Failure = {
  code: 'needs-left-out',
  message: 'The group control-plane has changed, which concerns every node',
  place: '--limit',
  next: 'Run up once without --limit and --only.',
}

/** A new cluster must not be initialized while the lab's control plane is on a host that has left the group. */
function findAbandonedControlPlane(run: Run, workers: HostStates): Failure | undefined {
  const found = listHostStates(workers).filter(({ host }) => !run.options.takeOver?.includes(host))
  const demoted = found.filter(worker => isComplete(run.lab.name, worker)).map(({ host }) => host)
  const left = [...demoted, ...(found.some(({ hasKubelet }) => hasKubelet) ? retiredHosts(run) : [])]
  if (left.length === 0) return undefined
  return {
    code: 'control-plane-left',
    message: `No host of the group control-plane has the lab's cluster, which may be on ${left.join(' or ')}`,
    cause: 'Creating a second cluster would lose the first.',
    next: 'Move a control plane in two runs: add two hosts to the group, then remove the others.',
  }
}

/** The workers that have joined a cluster of this lab. Omits unreachable workers. */
async function findOwnNodes(run: Run, workers: HostStates): Promise<readonly string[]> {
  const joined = listHostStates(workers).filter(({ hasKubelet }) => hasKubelet)
  const answers = await Promise.all(
    joined.map(({ host }) => run.reach().readOn(host, detectForeignNodeScript(run.lab.name))),
  )
  const isForeign = (answer?: Answer<string>): boolean => answer?.is === 'present' && answer.state === 'foreign'
  return joined.filter((_, index) => !isForeign(answers[index])).map(({ host }) => host)
}

function workersOf({ lab: { groups } }: Run): readonly string[] {
  return (groups.get('workers') ?? []).filter(host => !groups.get(controlPlaneGroup)?.includes(host))
}

/** Prompts for `--take-over` nodes before kubeadm init, so that declining leaves no second cluster behind. */
async function refuseSecondCluster(run: Run, nodes: readonly string[]): Promise<void> {
  if (nodes.length === 0) return
  const lab = { ...run.lab, backup: await run.gate.newestBackup() }
  throwIf(findOrphanedNodes(lab, run.lab.groups.get(controlPlaneGroup) ?? [], nodes, run.options.takeOver ?? []))
  await run.gate.consent(nodes.map(host => ({ ...foreignNodeLoss, host })))
}

/** Throws `etcd-data-lost` before a vanished control plane is created again, so that its disk can still be put back. */
export async function refuseLostControlPlane(run: Run): Promise<void> {
  const hosts = [...(run.lab.groups.get(controlPlaneGroup) ?? []), ...etcdHostsOf(run.reach())]
  const isLost = hosts.some(host => run.hosts.takesPart(host)) && hosts.every(host => hasVanished(run, host))
  // The survey finds out whether a retired host has the cluster.
  if (!isLost || isRestore(run) || retiredHosts(run).length > 0) return
  const stopped = hadCluster(run) ? workersOf(run).filter(host => run.hosts.found.get(host)?.is === 'stopped') : []
  const running = await findOwnNodes(run, await readHostStates(run, workersOf(run)))
  await refuseSecondCluster(run, [...running, ...stopped])
}
