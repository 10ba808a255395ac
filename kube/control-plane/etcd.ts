import type { RoleView } from '../../engine/play/roles/role.ts'
import type { HostShell } from '../../engine/resource/host-shell.ts'
import type { Reach } from '../../engine/resource/probe.ts'
import { type Answer, present, unknown } from '../../engine/resource/resource.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { controlPlaneGroup } from '../api/cluster.ts'
import { type NodeSettings, nodePaths } from '../kubeadm/config.ts'
import { snapshotScript } from '../kubeadm/init-scripts.ts'
import { expectPresent, type NodesReader, type NodesWriter } from '../nodes/target.ts'
import { saveEncryptionScript } from './shared-files.ts'
import { keepNewestScript } from './snapshot-rotation.ts'

export const etcdGroup = 'etcd'

type Groups = Pick<RoleView['lab'], 'hostsOf'>

/** A group `etcd` with nodes in it, as Kubespray's inventories have, means the usual stacked etcd. */
export const hasExternalEtcd = (lab: Groups): boolean =>
  lab.hostsOf(etcdGroup).length > 0 && !lab.hostsOf(etcdGroup).some(host => lab.hostsOf('cluster').includes(host))

export const externalEtcdHostsOf = (lab: Groups): readonly string[] =>
  hasExternalEtcd(lab) ? lab.hostsOf(etcdGroup) : []

/** The hosts that run a member of etcd: the group `etcd`, or else the control planes. */
export const etcdHostsOf = (lab: Groups): readonly string[] =>
  lab.hostsOf(hasExternalEtcd(lab) ? etcdGroup : controlPlaneGroup)

/** The hosts that actually run etcd: a lab that was initialized with stacked etcd ignores the group `etcd`. */
export async function findEtcdHosts(lab: Groups & Pick<Reach, 'readOn'>): Promise<readonly string[]> {
  const controlPlanes = lab.hostsOf(controlPlaneGroup)
  if (!hasExternalEtcd(lab)) return controlPlanes
  const script = sh`if [ -e ${nodePaths().etcdMember} ]; then echo data; fi`
  const answers = await Promise.all(controlPlanes.map(host => lab.readOn(host, script).catch(() => undefined)))
  const isStacked = answers.some(answer => answer?.is === 'present' && answer.state.trim() === 'data')
  return isStacked ? controlPlanes : lab.hostsOf(etcdGroup)
}

const pki = '/etc/kubernetes/pki/etcd'

/** Defines the shell function `etcdctl`. The program is only in etcd's image, so etcd must run on the host. */
export const etcdctlScript = `etcdctl() {
  etcd=$(pidof -s etcd) || { echo 'etcd is not running' >&2; return 1; }
  "/proc/$etcd/root/usr/local/bin/etcdctl" \\
    --cacert ${pki}/ca.crt --cert ${pki}/healthcheck-client.crt --key ${pki}/healthcheck-client.key "$@"
}`

export type EtcdMember = {
  /** In hex. */
  readonly id: string
  /** The host's name. Empty if the member has never started. */
  readonly name: string
  readonly address: string
  readonly isLearner: boolean
  /** It takes part in a quorum. */
  readonly isHealthy: boolean
}

/** The list is serializable, so that it can be read without a quorum. */
const membersScript = `${etcdctlScript}
members=$(etcdctl member list --consistency=s) || exit 1
printf '%s\\n' "$members"
endpoints=$(printf '%s\\n' "$members" | awk -F', ' '$5 != "" { printf "%s%s", comma, $5; comma = "," }')
etcdctl endpoint health --endpoints "$endpoints" 2>&1 || :`

export function parseMembers(output: string): readonly EtcdMember[] {
  const rows = output.matchAll(/^([0-9a-f]+), (?:un)?started, (\S*), (\S+), (\S*), (true|false)$/gm)
  // An alarm, such as a full quota, is reported only after the member has answered with a quorum.
  const voting = [...output.matchAll(/^(\S+) is (?:healthy|unhealthy: .*Active Alarm)/gm)].map(([, url]) => url)
  return [...rows].map(([, id = '', name = '', peerUrl = '', clientUrl, isLearner]) => ({
    id,
    name,
    address: new URL(peerUrl).hostname,
    isLearner: isLearner === 'true',
    isHealthy: voting.includes(clientUrl),
  }))
}

/** Reads etcd's member list from the first host that has a quorum, or else from one that responds. */
export async function readMembers(
  nodes: NodesReader,
  hosts: readonly string[],
): Promise<Answer<readonly EtcdMember[]>> {
  let best: Answer<readonly EtcdMember[]> = unknown('no control plane runs')
  for (const host of hosts) {
    const answer = await nodes.read(host, membersScript, 60).catch((error: Error) => unknown(error.message))
    if (answer.is === 'present') best = present(parseMembers(answer.state))
    else if (answer.is === 'unknown' && best.is !== 'present') best = answer
    if (best.is === 'present' && hasQuorum(best.state)) break
  }
  return best
}

export function hasQuorum(members: readonly EtcdMember[]): boolean {
  const voters = members.filter(({ isLearner }) => !isLearner)
  return voters.filter(({ isHealthy }) => isHealthy).length > voters.length / 2
}

export const nameOf = ({ name, address }: EtcdMember): string => name || address

/** `2 of 3 members are healthy; cp2 is not`. */
export function describeHealth(members: readonly EtcdMember[]): string {
  const unhealthy = members.filter(({ isHealthy }) => !isHealthy).map(nameOf)
  const others = unhealthy.length === 0 ? '' : `; ${unhealthy.join(', ')} ${unhealthy.length === 1 ? 'is' : 'are'} not`
  return `${members.length - unhealthy.length} of ${members.length} members are healthy${others}`
}

/** The first of these hosts on which `etcdctl` works and finds its own member healthy. */
async function queryHealthyMember(nodes: NodesReader, hosts: readonly string[]) {
  for (const host of hosts) {
    const answer = await readMembers(nodes, [host])
    if (answer.is !== 'present') continue
    const self = answer.state.find(({ name, isHealthy }) => isHealthy && name === host)
    if (self) return { all: answer.state, self }
  }
  return undefined
}

/** A healthy member among these hosts, or else the first of them. */
export async function findHealthyMember(nodes: NodesWriter, hosts: readonly string[]) {
  const found = await queryHealthyMember(nodes, hosts)
  const all = found?.all ?? expectPresent(await readMembers(nodes, hosts), 'etcd')
  return { all, self: found?.self, shell: await nodes.shell(found?.self.name ?? hosts[0] ?? '') }
}

/** Where `etcdctl` works for a control plane: on a healthy member of an external etcd, or else on its own host. */
export const findEtcdHost = async (nodes: NodesWriter, host: string): Promise<string> =>
  (await queryHealthyMember(nodes, externalEtcdHostsOf(nodes)))?.self.name ?? host

/**
 * Repeats `etcdctl member ARGS` until `isDone` succeeds with the list of members as its input. etcd refuses a change until
 * all members have been connected for 5 s, while it elects a leader, and while a learner is behind.
 */
async function changeMembers(on: HostShell, args: readonly string[], isDone: string, limitSeconds = 60): Promise<void> {
  const script = sh`${raw(etcdctlScript)}
end=$(($(date +%s) + ${limitSeconds}))
while :; do
  said=$(etcdctl member ${args} 2>&1) || :
  if members=$(etcdctl member list) && echo "$members" | { ${raw(isDone)}; }; then exit 0; fi
  [ "$(date +%s)" -lt "$end" ] || { echo "$said" >&2; exit 1; }
  sleep 2
done`
  await on.run(script, { what: `etcdctl member ${args.slice(0, 2).join(' ')}`, timeoutSeconds: limitSeconds + 120 })
}

/** Removes a member through the etcd of another host. */
export async function removeMember(
  on: HostShell,
  member: EtcdMember,
  successor: EtcdMember | undefined,
): Promise<void> {
  if (member.isHealthy && successor) {
    const moveLeader = sh`etcdctl --endpoints ${`https://${member.address}:2379`} move-leader ${successor.id} >/dev/null 2>&1 || :`
    await on.run(`${etcdctlScript}\n${moveLeader}`, { what: 'etcdctl move-leader' })
  }
  await changeMembers(on, ['remove', member.id], sh`! grep -q ^${member.id},`)
}

const peerUrl = (address: string): string => `https://${address}:2380`

/** etcd reads a member's peer URL from its flags only at the first start. */
export async function updatePeerUrl(nodes: NodesReader, on: HostShell, address: string): Promise<void> {
  const self = expectPresent(await readMembers(nodes, [on.host]), 'etcd').find(({ name }) => name === on.host)
  if (self && self.address !== address)
    await changeMembers(on, ['update', self.id, '--peer-urls', peerUrl(address)], sh`grep -qF ${peerUrl(address)}`)
}

/** Adds a learner by running etcdctl on an existing member. Returns its id, and its value of `--initial-cluster`. */
export async function addLearner(
  nodes: NodesReader,
  on: HostShell,
  { host, address }: Pick<NodeSettings, 'host' | 'address'>,
): Promise<{ readonly id: string; readonly cluster: string }> {
  await changeMembers(on, ['add', host, '--learner', '--peer-urls', peerUrl(address)], sh`grep -qF ${peerUrl(address)}`)
  const members = expectPresent(await readMembers(nodes, [on.host]), 'etcd')
  return {
    id: members.find(member => member.address === address)?.id ?? '',
    cluster: members.map(member => `${member.name || host}=${peerUrl(member.address)}`).join(','),
  }
}

const catchUpLimitSeconds = 480

/** Promotes a learner to a voting member, as soon as it has caught up. */
export async function promoteLearner(on: HostShell, id: string): Promise<void> {
  on.waiting('the new member of etcd to catch up', catchUpLimitSeconds)
  await changeMembers(on, ['promote', id], sh`grep -q ${`^${id},.*false$`}`, catchUpLimitSeconds)
}

const snapshotFolder = '/var/backups/andamio'

/** Saves a snapshot on a host before the run's first change, with the keys of its Secrets. Keeps the newest three. */
export async function saveSnapshot(nodes: NodesWriter, host: string): Promise<void> {
  const script = sh`${raw(etcdctlScript)}
${raw(saveEncryptionScript)}
${raw(keepNewestScript)}
umask 077
folder=${snapshotFolder}/before-change-$(date -u +%Y%m%dT%H%M%SZ)
mkdir -p "$folder"
etcdctl snapshot save "$folder/etcd.db" >&2 || { rm -r "$folder"; exit 1; }
save_encryption "$folder" || :
keep_newest 3 ${snapshotFolder}/before-change-*`
  const on = await nodes.shell(host)
  await nodes.once('snapshot', () => on.run(script, { what: 'etcdctl snapshot save', timeoutSeconds: 600 }))
}

/** Copies etcd's data folder. The fallback for a snapshot if etcd does not respond. */
export async function copyEtcdData(on: HostShell, paths = nodePaths()): Promise<void> {
  const script = sh`if [ -e ${paths.etcdMember}/wal ]; then sh -euc ${snapshotScript(paths)}; fi`
  await on.run(script, { what: "copy etcd's data", timeoutSeconds: 300 })
}
