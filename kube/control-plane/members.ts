import type { HostWriter } from '../../engine/resource/host.ts'
import type { JointProbe } from '../../engine/resource/probe.ts'
import { type Answer, present, type Resource } from '../../engine/resource/resource.ts'
import { sh } from '../../engine/shell/sh.ts'
import { type Pod, refOf } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import type { ClusterWriter } from '../api/writer.ts'
import { addons } from '../kubeadm/addons.ts'
import { nodePaths } from '../kubeadm/config.ts'
import { type KubeadmJoin, kubeadmJoin, type Worker } from '../kubeadm/join.ts'
import { drainNode } from '../nodes/only-nodes.ts'
import { expectPresent, type NodesWriter, nodes, onNodes } from '../nodes/target.ts'
import { copyEtcdData, type EtcdMember, nameOf, readMembers, removeMember, saveSnapshot } from './etcd.ts'
import { restartComponents } from './restart.ts'
import { copySharedFiles } from './shared-files.ts'
import type { Survey } from './survey.ts'

const paths = nodePaths()

/**
 * Removes the members of etcd that the survey has found to be leaving, with their nodes. The dead go first, which makes
 * the quorum smaller; a living one is drained, and removed while it runs.
 */
export function onlyMembers(
  lab: string,
  { members: staying, leavers }: Survey,
): Resource<readonly EtcdMember[], NodesWriter> {
  return {
    kind: 'etcd-members',
    id: lab,
    probe: onNodes(async reader => {
      const etcd = await readMembers(reader, staying)
      return etcd.is === 'present'
        ? present(etcd.state.filter(({ id }) => leavers.some(leaver => leaver.id === id)))
        : etcd
    }),
    diff: is =>
      (is.is === 'present' ? is.state : []).map(member => ({
        attribute: nameOf(member),
        before: 'member',
        after: null,
      })),
    async apply(on, is) {
      const api = await on.apiWriter()
      await saveSnapshot(on, (await healthyMember(on, staying)).shell.host)
      const leaving = expectPresent(is, 'etcd').toSorted((a, b) => Number(a.isHealthy) - Number(b.isHealthy))
      for (const member of leaving) {
        if (member.isHealthy && member.name !== '') await drainNode(api, member.name)
        const { shell, self } = await healthyMember(on, staying)
        await removeMember(shell, member, self)
        if (member.name !== '') await api.delete({ apiVersion: 'v1', kind: 'Node', name: member.name })
      }
    },
  }
}

async function healthyMember(on: NodesWriter, hosts: readonly string[]) {
  const all = expectPresent(await readMembers(on, hosts), 'etcd')
  const self = all.find(({ name, isHealthy }) => isHealthy && hosts.includes(name))
  return { all, self, shell: await on.shell(self?.name ?? hosts[0] ?? '') }
}

interface ControlPlaneJoin extends Omit<KubeadmJoin, 'controlPlane'> {
  readonly ignorePreflightErrors: readonly string[]
  /** Hosts that are members by the time of the join. */
  readonly through: readonly string[]
  readonly sharedFiles: readonly string[]
}

/** A control plane made by `kubeadm join`, one host at a time. It has joined when etcd counts its vote. */
export function joinControlPlane(wish: ControlPlaneJoin): Resource<Worker> {
  const { host, through, ignorePreflightErrors } = wish
  const joining = kubeadmJoin({ ...wish, controlPlane: { ignorePreflightErrors, leave, prepare } })
  const asNode = joining.probe as JointProbe<Worker>

  /** A member whose data is wiped while it has a vote costs a cluster of two its quorum. */
  async function leave(on: HostWriter): Promise<void> {
    const { all, self, shell } = await healthyMember(await on.on(nodes), through)
    for (const stale of all.filter(({ address }) => address === wish.address.now()))
      await removeMember(shell, stale, self)
  }

  async function prepare(on: HostWriter): Promise<void> {
    const writer = await on.on(nodes)
    const { shell } = await healthyMember(writer, through)
    await saveSnapshot(writer, shell.host)
    await on.run(sh`rm -rf ${paths.etcdMember} ${paths.encryption}; : >${paths.joinBegun}`, { what: 'begin the join' })
    await copySharedFiles(writer, Object.fromEntries(wish.sharedFiles.map(path => [path, shell.host])), on)
  }

  return {
    ...joining,
    probe: {
      ...asNode,
      api: onNodes(async reader => {
        const api = await reader.api()
        if (api.is !== 'present') return api
        const [node, etcd] = await Promise.all([
          asNode.api.read(api.state as ClusterReader),
          readMembers(reader, through),
        ])
        if (node.is !== 'present' || etcd.is === 'unknown') return etcd.is === 'unknown' ? etcd : node
        const votes = etcd.is === 'present' && etcd.state.some(({ name, isLearner }) => name === host && !isLearner)
        return present({ ...node.state, votes })
      }),
      combine(onHost, api: Answer<{ readonly votes: boolean }>) {
        const answer = asNode.combine(onHost, api)
        if (answer.is !== 'present') return answer
        return present({
          ...answer.state,
          controlPlane: answer.state.controlPlane && api.is === 'present' && api.state.votes,
        })
      },
    },
    async apply(on, is) {
      const writer = await on.on(nodes)
      await writer.inTurn(host, async () => {
        await copyEtcdData(on)
        await joining.apply(on, is)
        await restartComponents(writer, { host, manifests: new Map(), prepare: '' })
        await spreadDns(await writer.apiWriter())
      })
    },
  }
}

/** CoreDNS's pods start when the cluster has one node, and nothing moves them. A new one prefers another node. */
async function spreadDns(api: ClusterWriter): Promise<void> {
  const { workload, selector } = addons.CoreDNS
  const where = { namespace: workload.namespace, labelSelector: selector }
  const [first, ...others] = await api.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }, where)
  if (first && others.length > 0 && others.every(({ spec }) => spec.nodeName === first.spec.nodeName))
    await api.delete(refOf(first))
}
