import { defineFact } from '../../engine/play/roles/fact.ts'
import type { RoleView } from '../../engine/play/roles/role.ts'
import type { Failure } from '../../engine/report/events.ts'
import { type Answer, absent, present, unknown } from '../../engine/resource/resource.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { controlPlaneGroup, proxyPort } from '../api/cluster.ts'
import { componentsPrefix, type NodePaths, nodePaths } from '../kubeadm/config.ts'
import { keyNameLine, parseKeyNames } from '../kubeadm/encryption-config.ts'
import { dryRunRecordPath } from '../kubeadm/render.ts'
import { parsePodSubnet, podSubnetLine } from '../nodes/pod-network.ts'
import { defaultServiceSubnet, parseServiceSubnet, serviceSubnetLine } from '../nodes/service-subnet.ts'
import { filesScript, parseFiles } from '../nodes/target.ts'
import { describeHealth, type EtcdMember, hasQuorum, nameOf } from './etcd.ts'
import { type EtcdData, etcdDataScript, parseEtcdData } from './etcd-data.ts'
import { type HostByFile, sharedFiles } from './shared-files.ts'

/** The control plane files and state that were found on one host. */
export interface ControlPlaneState extends EtcdData {
  /** The cluster's name, from admin.conf or else from the configuration that we gave kubeadm. */
  readonly cluster: string | undefined
  /** Its API server has been set up for an external etcd. */
  readonly usesExternalEtcd: boolean
  /** An init or join of ours has begun and not ended. */
  readonly isUnfinished: boolean
  /** The unfinished operation is `kubeadm init`. */
  readonly isInitializing: boolean
  readonly hasKubelet: boolean
  readonly ca: string | undefined
  /** The version of the host's kubeadm. */
  readonly version: string | undefined
  /** This release, or a later one, has compared the host's settings. */
  readonly isAdopted: boolean
  readonly hasProxy: boolean
  readonly usesProxy: boolean
  /** The API server has been given our EncryptionConfiguration. */
  readonly encrypts: boolean
  readonly keys: readonly string[]
  readonly sharedFiles: readonly string[]
  /** From the configuration that we gave kubeadm, or else from the API server's manifest, which users may edit. */
  readonly serviceSubnet?: string | undefined
  /** From the configuration that we gave kubeadm, or else from the controller manager's manifest. */
  readonly podSubnet?: string | undefined
}

export const hostStateScript = (paths: NodePaths = nodePaths()): string => sh`
for file in ${[...markerFiles(paths), ...sharedFiles]}; do if [ -e "$file" ]; then echo "exists:$file"; fi; done
${raw(etcdDataScript(paths))}
${raw(filesScript([paths.ca]))}
${raw(filesScript([paths.adminConf], '^  name: |^    server: '))}
${raw(filesScript([paths.initConfig, `${paths.manifests}/kube-apiserver.yaml`], `^clusterName: |^${componentsPrefix}|${paths.encryption}|${serviceSubnetLine}|${podSubnetLine}`))}
${raw(filesScript([`${paths.manifests}/kube-controller-manager.yaml`], podSubnetLine))}
${raw(filesScript([paths.encryption], keyNameLine))}
dpkg-query -W -f 'version:\${Version}\n' kubeadm 2>/dev/null || :`

const markerFiles = (paths: NodePaths): readonly string[] => [
  ...[paths.initMarker, paths.joinMarker, paths.kubeletConf],
  ...[dryRunRecordPath('kubelet', paths), paths.apiProxy],
]

export function parseHostState(output: string, paths: NodePaths = nodePaths()): ControlPlaneState {
  const files = parseFiles(output)
  const text = (path: string): string => files.get(path) ?? ''
  const exists = (path: string): boolean => text('exists').split('\n').includes(path)
  const [admin, config] = [text(paths.adminConf), text(paths.initConfig)]
  const apiServer = text(`${paths.manifests}/kube-apiserver.yaml`)
  return {
    cluster: (/^ {2}name: "?([^"\s]+)/m.exec(admin) ?? /^clusterName: "?([^"\s]+)/m.exec(config))?.[1],
    ...parseEtcdData(files, paths),
    usesExternalEtcd: config.startsWith(`${componentsPrefix} kube-apiserver`),
    isUnfinished: exists(paths.initMarker) || exists(paths.joinMarker),
    isInitializing: exists(paths.initMarker),
    hasKubelet: exists(paths.kubeletConf),
    ca: files.get(paths.ca),
    version: /^\d+\.\d+\.\d+/.exec(text('version'))?.[0],
    isAdopted: exists(dryRunRecordPath('kubelet', paths)),
    hasProxy: exists(paths.apiProxy),
    usesProxy: admin.includes(`:${proxyPort}\n`),
    encrypts: (config + apiServer).includes(paths.encryption),
    keys: parseKeyNames(text(paths.encryption)),
    sharedFiles: sharedFiles.filter(exists),
    serviceSubnet: config ? (parseServiceSubnet(config) ?? defaultServiceSubnet) : parseServiceSubnet(apiServer),
    podSubnet: parsePodSubnet(config) ?? parsePodSubnet(text(`${paths.manifests}/kube-controller-manager.yaml`)),
  }
}

/** The hosts of the control plane, or of an external etcd, as a run has found them. */
export interface Members {
  /** Hosts that are complete members in this lab, and unreachable hosts, which may still be members. */
  readonly members: readonly string[]
  /** The host on which a cluster is initialized, if there is no member. */
  readonly initHost: string | undefined
  /** Members of etcd that are not among `members`: their hosts have left the group, or have lost their data. */
  readonly leavers: readonly EtcdMember[]
  readonly holders: HostByFile
}

/** The control plane before any change. */
export interface Survey extends Members {
  /** Absent if there is no cluster yet. */
  readonly ca: Answer<string>
  readonly version: string | undefined
  /** No host has etcd data. */
  readonly isNew: boolean
  readonly encrypts: boolean
  /** Names of the encryption keys on each member that answers. */
  readonly keys: readonly (readonly string[])[]
  readonly hasProxy: boolean
  /** False while the user keeps manual changes to a lab of an earlier release. */
  readonly managesSettings: boolean
  /** Set if etcd is external. The control planes then have no leavers. */
  readonly etcd?: Members
  /** Hosts whose cluster has lost its data or keys, and is given up by `--take-over`. They count as blank. */
  readonly resets?: readonly string[]
}

export const surveyFact = defineFact<Survey>('control plane')

/** Without the step `surveyControlPlane`, a playbook has one control plane, and leaves its settings alone. */
export const surveyOf = ({ lab }: Pick<RoleView, 'lab'>): Survey =>
  lab.fact(surveyFact).value ?? {
    ...summarize(lab.name, new Map(lab.hostsOf(controlPlaneGroup).map(host => [host, absent]))),
    isNew: false,
    managesSettings: false,
  }

/** The hosts that have a control plane before any other joins. */
export const initialMembersOf = ({ members, initHost }: Members): readonly string[] => (initHost ? [initHost] : members)

/** State by host, in the order of the inventory. */
export type HostStates = ReadonlyMap<string, Answer<ControlPlaneState>>

export const listHostStates = (hostStates: HostStates): readonly (ControlPlaneState & { readonly host: string })[] =>
  [...hostStates].flatMap(([host, answer]) => (answer.is === 'present' ? [{ host, ...answer.state }] : []))

export const isComplete = (lab: string, { cluster, hasData, isUnfinished }: ControlPlaneState): boolean =>
  cluster === lab && hasData && !isUnfinished

/** `etcd` is the member list, if etcd has responded. */
export function summarize(lab: string, hostStates: HostStates, etcd?: readonly EtcdMember[]): Survey {
  const reachable = listHostStates(hostStates)
  const isListed = (host: string): boolean => !etcd || !hasQuorum(etcd) || etcd.some(({ name }) => name === host)
  const complete = reachable.filter(found => isComplete(lab, found) && isListed(found.host))
  const members = [...hostStates].flatMap(([host, { is }]) =>
    is === 'unknown' || complete.some(found => found.host === host) ? [host] : [],
  )
  const withData = reachable.find(({ hasData }) => hasData)
  const initHost = withData ?? reachable.find(({ isUnfinished }) => isUnfinished)
  const sources = members.length === 0 && initHost ? [initHost] : complete
  const ca = complete.find(found => found.ca)?.ca
  const unreachable = members.length > complete.length && unknown(`until ${members.join(' or ')} answers`)
  return {
    members,
    initHost: members.length > 0 ? undefined : (initHost?.host ?? [...hostStates.keys()][0]),
    leavers: etcd?.filter(({ name }) => !members.includes(name)) ?? [],
    ca: ca === undefined ? unreachable || absent : present(ca),
    version: complete[0]?.version,
    holders: Object.fromEntries(
      complete.toReversed().flatMap(({ host, sharedFiles }) => sharedFiles.map(path => [path, host])),
    ),
    isNew: members.length === 0 && withData === undefined,
    encrypts: sources.some(({ encrypts, keys }) => encrypts || keys.length > 0),
    keys: sources.map(({ keys }) => keys),
    hasProxy: complete.some(({ hasProxy }) => hasProxy),
    managesSettings: true,
  }
}

/** Returns why the control plane, as it was found, cannot become what the inventory says. */
export function findMembershipBlocker(
  survey: Survey,
  hostStates: HostStates,
  etcd: Answer<readonly EtcdMember[]> | undefined,
  addressOf: (host: string) => string | undefined,
): Failure | undefined {
  const reachable = listHostStates(hostStates).filter(({ host }) => survey.members.includes(host))
  if (reachable.length === 0) return undefined
  const other = reachable.find(({ ca }) => ca && survey.ca.is === 'present' && ca !== survey.ca.state)
  if (other) return twoClustersFailure(other.host, survey.holders[nodePaths().ca] ?? '')
  if (etcd === undefined) return undefined
  if (etcd.is !== 'present' || !hasQuorum(etcd.state))
    return noQuorum(
      etcd.is === 'present' ? describeHealth(etcd.state) : etcd.is === 'unknown' ? etcd.why : 'it does not run',
    )
  const duplicate = survey.leavers.find(
    ({ name, address, isHealthy }) => isHealthy && hostStates.has(name) && address !== (addressOf(name) ?? ''),
  )
  if (duplicate) return duplicateMember(duplicate)
  const staying = etcd.state.filter(member => !survey.leavers.includes(member))
  return hasQuorum(staying) ? undefined : quorumLost(survey.leavers, staying)
}

/** Returns a failure if a shared file, which cannot be regenerated, is missing on every member. */
export function findLostKeys({ members, holders, encrypts, keys }: Survey): Failure | undefined {
  const needed = sharedFiles.filter(path => encrypts || path !== nodePaths().encryption)
  const lost = needed.filter(path => holders[path] === undefined)
  const haveAllAnswered = members.length > 0 && keys.length === members.length
  return haveAllAnswered && lost.length > 0 ? lostKeysFailure(members, lost) : undefined
}

export const twoClustersFailure = (host: string, other: string): Failure => ({
  code: 'foreign-cluster',
  message: `${host} belongs to a different cluster than ${other}`,
  place: host,
  next: 'Decide which cluster to keep. On the hosts of the other, copy /var/lib/etcd away and run kubeadm reset, which deletes it; up then joins them.',
})

export const lostKeysFailure = (hosts: readonly string[], paths: readonly string[]): Failure => ({
  code: 'cluster-keys-lost',
  message: `No control plane has ${paths.join(', ')}`,
  place: hosts.join(', '),
  cause: 'New keys would lock out the nodes, or make the Secrets unreadable.',
  next: 'Put the files back, or restore a backup with --no-volumes.',
})

const noQuorum = (cause: string): Failure => ({
  code: 'no-quorum',
  message: 'The members of the control plane cannot change, because etcd has no quorum',
  cause,
  next: 'Bring a majority of the members back, with the inventory that built them. If their data is lost, restore a backup with --no-volumes.',
})

const quorumLost = (leavers: readonly EtcdMember[], staying: readonly EtcdMember[]): Failure => ({
  code: 'quorum-at-risk',
  message: `etcd would lose its quorum without ${leavers.map(nameOf).join(', ')}`,
  cause: `After the removal, only ${describeHealth(staying)}.`,
  next: 'Repair the unhealthy members first, with the previous inventory.',
})

const duplicateMember = ({ name, address }: EtcdMember): Failure => ({
  code: 'duplicate-node',
  message: `Another running machine, ${address}, is already the control plane ${name} of this cluster`,
  place: name,
  next: 'Give the new host another name, or shut the other machine down.',
})
