// Decides from the state of the hosts and of etcd which hosts run init, join or leave, or what blocks any change. Pure
// functions: lab/steps/cluster/survey.ts does the reading.
import type { Failure } from '../../engine/report/events.ts'
import { type Answer, absent, present } from '../../engine/resource/resource.ts'
import { type EtcdMember, hasQuorum } from './etcd.ts'
import { type AdviceContext, adviseOnMovedData, adviseRestoreOrRestart } from './etcd-data.ts'
import {
  type ControlPlaneState,
  findLostKeys,
  findMembershipBlocker,
  type HostStates,
  listHostStates,
  lostKeysFailure,
  type Survey,
  summarize,
  twoClustersFailure,
} from './survey.ts'
import {
  findForeignMember,
  findMissingEtcd,
  findSplitState,
  hasKeys,
  isStacked,
  withExternalEtcd,
  withMembershipByKeys,
} from './topology.ts'

export interface Observed {
  readonly lab: AdviceContext & { readonly name: string }
  readonly controlPlanes: HostStates
  /** The group `etcd`; empty unless the inventory asks for an external etcd. */
  readonly etcdHosts: HostStates
  /** The hosts of `--take-over`. */
  readonly takeOver: readonly string[]
  readonly addressOf: (host: string) => string | undefined
  /** The members that etcd lists, if `planEtcdQuery` names hosts to ask. */
  readonly etcd?: Answer<readonly EtcdMember[]> | undefined
  /** The member list from the hosts of `findUnlistedMembers`. */
  readonly unlistedEtcd?: Answer<readonly EtcdMember[]>
}

export interface Decision {
  readonly survey: Survey
  /** If set, the run must not change anything. */
  readonly blocker: Failure | undefined
  /** kubeadm's files must stay as they are: writing them would abandon data or keys. */
  readonly repairBlocker: Failure | undefined
}

export function decide(observed: Observed): Decision {
  const { lab, controlPlanes, etcdHosts, takeOver } = observed
  const hostStates = etcdHostStatesOf(observed)
  const etcdSurvey = summarizeEtcd(observed)
  const moved = findMovedData(lab, hostStates)
  if (isExternal(observed)) {
    const byKeys = withMembershipByKeys(controlPlanes)
    const survey = withExternalEtcd(summarize(lab.name, byKeys), etcdSurvey)
    const blocker =
      findMembershipBlocker(survey, byKeys, undefined, observed.addressOf) ??
      findForeignMember(lab.name, etcdHosts) ??
      moved ??
      findEtcdBlocker(observed) ??
      findSplitState(lab.name, byKeys, etcdHosts)
    return { survey, blocker, repairBlocker: findLostKeys(survey) }
  }
  const blocker = findMissingEtcd(controlPlanes) ?? (moved ? undefined : findEtcdBlocker(observed))
  const partial = etcdSurvey.members.length === 0 ? findPartialCluster(lab, hostStates) : undefined
  if (moved || !partial?.hosts.every(host => takeOver.includes(host)))
    return { survey: etcdSurvey, blocker, repairBlocker: moved ?? partial?.failure ?? findLostKeys(etcdSurvey) }
  const cleared = new Map([...hostStates].map(([host, found]) => [host, partial.hosts.includes(host) ? absent : found]))
  const survey = {
    ...summarize(lab.name, cleared),
    version: listHostStates(hostStates)[0]?.version,
    resets: partial.hosts,
  }
  return { survey, blocker, repairBlocker: undefined }
}

/** A lab keeps the topology with which it was initialized: only a restore changes it. */
const isExternal = ({ lab, controlPlanes, etcdHosts }: Observed): boolean =>
  etcdHosts.size > 0 && !isStacked(lab.name, controlPlanes)

/** The state of the hosts that run etcd. An empty etcd on a finished control plane is not the cluster's data. */
function etcdHostStatesOf(observed: Observed): HostStates {
  if (isExternal(observed)) return observed.etcdHosts
  return new Map(
    [...observed.controlPlanes].map(([host, answer]) => [
      host,
      answer.is === 'present' &&
      answer.state.isEmpty &&
      !answer.state.isUnfinished &&
      answer.state.cluster === observed.lab.name
        ? present({ ...answer.state, hasData: false })
        : answer,
    ]),
  )
}

function summarizeEtcd(observed: Observed): Survey {
  const { lab, etcd } = observed
  return summarize(lab.name, etcdHostStatesOf(observed), etcd?.is === 'present' ? etcd.state : undefined)
}

/** Whether the control plane goes from one host to several, or back. */
export function switchesEndpoint(observed: Observed): boolean {
  const hostStates = isExternal(observed) ? withMembershipByKeys(observed.controlPlanes) : etcdHostStatesOf(observed)
  const { members, hasProxy } = summarize(observed.lab.name, hostStates)
  const isHighlyAvailable = hostStates.size > 1
  return (
    (isHighlyAvailable || hasProxy) &&
    listHostStates(hostStates).some(({ host, usesProxy }) => members.includes(host) && usesProxy !== isHighlyAvailable)
  )
}

/** Which hosts to ask for etcd's members. Stacked etcd is asked only if it has, or will have, several members. */
export function planEtcdQuery(observed: Observed): {
  readonly hosts: readonly string[]
  readonly needsQuorum: boolean
} {
  const hostStates = etcdHostStatesOf(observed)
  const { members, hasProxy } = summarize(observed.lab.name, hostStates)
  const answered = listHostStates(hostStates).filter(({ host }) => members.includes(host)).length
  const isScalingIn = !isExternal(observed) && hostStates.size === 1 && switchesEndpoint(observed)
  return {
    hosts: answered > 0 && (isExternal(observed) || hostStates.size > 1 || hasProxy) ? members : [],
    needsQuorum: answered === members.length && (answered < hostStates.size || isScalingIn),
  }
}

/** Hosts that have the files of a member, but that etcd does not list. */
export const findUnlistedMembers = (observed: Observed): readonly string[] =>
  planEtcdQuery(observed).hosts.filter(host => !summarizeEtcd(observed).members.includes(host))

function findEtcdBlocker(observed: Observed): Failure | undefined {
  const { etcd, unlistedEtcd, addressOf } = observed
  const survey = summarizeEtcd(observed)
  if (unlistedEtcd?.is === 'present' && hasQuorum(unlistedEtcd.state))
    return twoClustersFailure(findUnlistedMembers(observed).join(', '), survey.members.join(', '))
  const changesMembers = planEtcdQuery(observed).needsQuorum || survey.leavers.length > 0
  return findMembershipBlocker(survey, etcdHostStatesOf(observed), changesMembers ? etcd : undefined, addressOf)
}

function findMovedData(lab: Observed['lab'], hostStates: HostStates): Failure | undefined {
  const moved = listHostStates(hostStates).find(
    ({ cluster, isUnfinished, otherFolder }) => cluster === lab.name && !isUnfinished && otherFolder,
  )
  if (!moved?.otherFolder) return undefined
  return {
    code: 'etcd-data-moved',
    message: `etcd on ${moved.host} has its data in ${moved.otherFolder}, not in /var/lib/etcd`,
    place: moved.host,
    cause: 'Repairing its manifest would abandon that data. The control plane was left unchanged.',
    next: adviseOnMovedData(lab, moved.host, moved.otherFolder),
  }
}

/** Blocks `kubeadm init` while `nodes` of the lab's previous cluster remain, unless `--take-over` lists them all. */
export function findOrphanedNodes(
  lab: Observed['lab'],
  controlPlanes: readonly string[],
  nodes: readonly string[],
  takeOver: readonly string[],
): Failure | undefined {
  if (nodes.every(node => takeOver.includes(node))) return undefined
  return {
    code: 'etcd-data-lost',
    message: `The cluster's data is gone from ${controlPlanes.join(', ')}`,
    place: controlPlanes.join(', '),
    cause: `Its nodes are still there: ${nodes.join(', ')}. No new cluster was initialized.`,
    next: `Put the disk back if you have moved it.\n${adviseRestoreOrRestart(lab)}`,
  }
}

/** For a control plane without members: the hosts that have a cluster's keys without its data, or the reverse. */
function findPartialCluster(
  lab: Observed['lab'],
  hostStates: HostStates,
): { readonly hosts: readonly string[]; readonly failure: Failure } | undefined {
  const ours = listHostStates(hostStates).filter(
    ({ cluster = lab.name, isInitializing }) => cluster === lab.name && !isInitializing,
  )
  // Keys on a host that has never been in the cluster are the user's own CA, which an init uses.
  const hadData = (found: ControlPlaneState): boolean =>
    hasKeys(found) && (found.cluster !== undefined || found.isUnfinished)
  const partial = ours.filter(found => hadData(found) || (found.hasData && !hasKeys(found)))
  const hosts = partial.map(({ host }) => host)
  const next = `Put the files back if you have moved them.\n${adviseRestoreOrRestart(lab)}`
  if (hosts.length === 0) return undefined
  if (!partial.some(hadData))
    return { hosts, failure: { ...lostKeysFailure(hosts, ["the keys of etcd's data"]), next } }
  const failure = {
    code: 'etcd-data-lost',
    message: `The cluster's data is gone from /var/lib/etcd on ${hosts.join(', ')}`,
    place: hosts.join(', '),
    cause: `Its keys are still there${partial.some(({ isEmpty }) => isEmpty) ? ', and etcd has started empty' : ''}. The control plane was left unchanged.`,
    next,
  }
  return { hosts, failure }
}
