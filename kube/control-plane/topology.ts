// Membership rules for an external etcd. The cluster's data is then on the hosts of etcd, and its keys on the control
// planes; neither is of any use without the other.
import type { Failure } from '../../engine/report/events.ts'
import { present } from '../../engine/resource/resource.ts'
import { etcdCaFiles, filesOnHost } from './shared-files.ts'
import {
  type ControlPlaneState,
  type HostStates,
  listHostStates,
  type Members,
  type Survey,
  summarize,
} from './survey.ts'

const howToMove = 'To move etcd, make a backup with the previous inventory, and restore it with this one.'

export const stackedEtcdWarning = `The group etcd is not used: this lab's etcd runs on its control planes. ${howToMove}`

/** `hostStates` are those of the control planes. */
export const isStacked = (lab: string, hostStates: HostStates): boolean =>
  listHostStates(hostStates).some(({ hasData, cluster = lab }) => hasData && cluster === lab)

/** etcd's CA does not count: the first control plane gets it before `kubeadm init`. */
export const hasKeys = ({ sharedFiles }: ControlPlaneState): boolean =>
  sharedFiles.some(path => path.endsWith('.key') && !etcdCaFiles.includes(path))

/** With an external etcd, a control plane counts as a member if it has the cluster's keys. */
export const withMembershipByKeys = (hostStates: HostStates): HostStates =>
  new Map(
    [...hostStates].map(([host, answer]) => [
      host,
      answer.is === 'present' ? present({ ...answer.state, hasData: hasKeys(answer.state) }) : answer,
    ]),
  )

/** Both groups have etcd's CA, so either can give it to the other. */
export function withExternalEtcd(survey: Survey, { members, initHost, leavers, holders }: Members): Survey {
  const controlPlaneHolders = Object.entries(survey.holders).filter(([path]) => etcdCaFiles.includes(path))
  const etcdHolders = initHost
    ? filesOnHost(initHost, etcdCaFiles)
    : { ...Object.fromEntries(controlPlaneHolders), ...holders }
  return {
    ...survey,
    holders: { ...etcdHolders, ...survey.holders },
    etcd: { members, initHost, leavers, holders: etcdHolders },
  }
}

/** For an inventory without external etcd: its control planes would initialize an empty cluster. */
export function findMissingEtcd(hostStates: HostStates): Failure | undefined {
  const controlPlane = listHostStates(hostStates).find(found => found.usesExternalEtcd && hasKeys(found))
  if (!controlPlane) return undefined
  return {
    code: 'etcd-left',
    message: `${controlPlane.host} uses an external etcd, which the inventory no longer has`,
    place: controlPlane.host,
    next: `Put the etcd hosts back into the group etcd, which must contain no Kubernetes node. ${howToMove}`,
  }
}

/** `hostStates` are those of the group etcd. */
export function findForeignMember(lab: string, hostStates: HostStates): Failure | undefined {
  const other = listHostStates(hostStates).find(
    ({ hasKubelet, hasData, cluster }) => hasKubelet || (hasData && cluster !== lab),
  )
  if (!other) return undefined
  return {
    code: 'foreign-cluster',
    message: `${other.host} is in the group etcd, but ${other.hasKubelet ? 'is a node of a cluster' : 'has data of another etcd'}`,
    place: other.host,
    cause: 'Nothing on it was changed.',
    next: `Choose another host; or ${other.hasKubelet ? 'run kubeadm reset there' : 'stop that etcd and move /var/lib/etcd away'}.`,
  }
}

/**
 * Returns a failure if only etcd's data or only the keys remain. A new etcd would show a running cluster as empty,
 * and its kubelets would stop all pods; new keys cannot decrypt the Secrets.
 * `controlPlanes` is the result of `withMembershipByKeys`.
 */
export function findSplitState(lab: string, controlPlanes: HostStates, etcdHosts: HostStates): Failure | undefined {
  const { members, isNew } = summarize(lab, controlPlanes)
  const empty = listHostStates(etcdHosts).flatMap(({ host, isEmpty }) => (isEmpty ? [host] : []))
  const withData = summarize(lab, etcdHosts).members.filter(host => !empty.includes(host))
  if (members.length > 0 && withData.length === 0)
    return {
      code: 'etcd-left',
      message: `No host of the group etcd has the data of the cluster on ${members.join(', ')}`,
      cause: 'A new etcd would be empty.',
      next: 'Keep one of the previous members in the group until the new ones have joined. If all are lost, restore a backup with --no-volumes.',
    }
  const isBlank = isNew && !listHostStates(controlPlanes).some(({ isUnfinished }) => isUnfinished)
  if (!isBlank || !listHostStates(etcdHosts).some(({ host }) => withData.includes(host))) return undefined
  return {
    code: 'cluster-keys-lost',
    message: 'etcd has the objects of a cluster, but no control plane has its keys',
    place: withData.join(', '),
    cause: 'New keys would lock out the nodes, or make the Secrets unreadable.',
    next: 'Keep one of the previous control planes in the group until the new ones have joined. If all are lost, restore a backup with --no-volumes.',
  }
}
