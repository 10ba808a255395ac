import type { Change, Json } from '../../engine/report/events.ts'
import { convergeNested } from '../../engine/resource/converge.ts'
import type { ApiProbe } from '../../engine/resource/probe.ts'
import { present, type Resource } from '../../engine/resource/resource.ts'
import { task } from '../../engine/resource/task.ts'
import type { Node } from '../api/objects.ts'
import { nodeReadiness } from '../api/readiness.ts'
import { restartComponents } from '../control-plane/restart.ts'
import type { Component } from '../kubeadm/config.ts'
import { controlPlaneRole } from '../kubeadm/init-status.ts'
import { expectPresent, type NodesReader, type NodesWriter, nodesProbe, nodes as nodesTarget } from '../nodes/target.ts'
import { componentVersionsOf } from '../versions.ts'
import { whileDrained } from './drain.ts'
import { checkMirrorPods } from './mirror-pods.ts'
import { type Installed, installHeld, programs, readInstalled } from './packages.ts'

/** A part of the cluster's settings, for the new version. Only the new kubeadm can tell how it differs. */
// biome-ignore lint/suspicious/noExplicitAny: each has a state of its own.
type Settings = Resource<any, NodesWriter>

interface HostUpgrade {
  readonly host: string
  readonly version: string
  readonly settings: Settings
}

async function applySettings(nodes: NodesWriter, settings: Settings): Promise<boolean> {
  const answer = await (settings.probe as ApiProbe<Json, NodesReader>).read(nodes)
  return convergeNested(settings, present(expectPresent(answer, `${settings.kind} ${settings.id}`)), nodes)
}

const restartKubelet = 'systemctl daemon-reload; systemctl restart kubelet'

const diffVersion = (attribute: string, before: string, after: string): readonly Change[] =>
  before === after ? [] : [{ attribute, before: before || null, after }]

/**
 * Replaces kubeadm on a control plane that runs the version `from`, and then its static pods by a rolling restart. It
 * does not read the packages again: apt may have finished installing kubeadm after a run was killed, and the pods would
 * then be skipped.
 */
export function controlPlaneUpgrade(
  { host, version, settings }: HostUpgrade,
  components: readonly Component[],
  from: string,
  etcd = componentVersionsOf(from).etcd,
): Resource<boolean, NodesWriter> {
  const changes = components.flatMap(name =>
    name === 'etcd' ? diffVersion(name, etcd, componentVersionsOf(version).etcd) : diffVersion(name, from, version),
  )
  return task({ kind: 'control-plane-upgrade', id: host }, nodesTarget, changes, async nodes => {
    await installHeld(await nodes.shell(host), ['kubeadm'], version)
    await applySettings(nodes, settings)
  })
}

/** A new kubelet may restart etcd some seconds after its start. Stopping etcd first lets us wait for that restart. */
const restartKubeletAndEtcd = `systemctl daemon-reload; systemctl stop kubelet
pidof etcd | xargs -r kill || :
while pidof -q etcd; do sleep 1; done
systemctl start kubelet`

/** Upgrades a member of an external etcd, including all its packages: the host has no node to drain. */
export function etcdUpgrade(
  { host, version, settings }: HostUpgrade,
  installed: Installed,
  etcd = componentVersionsOf(installed.kubeadm).etcd,
): Resource<boolean, NodesWriter> {
  const changes = [
    ...diffVersion('etcd', etcd, componentVersionsOf(version).etcd),
    ...programs.flatMap(name => diffVersion(name, installed[name], version)),
  ]
  return task({ kind: 'etcd-upgrade', id: host }, nodesTarget, changes, async nodes => {
    const on = await nodes.shell(host)
    await installHeld(on, ['kubeadm', 'kubelet'], version)
    await applySettings(nodes, settings)
    await restartComponents(nodes, { host, manifests: new Map(), prepare: restartKubeletAndEtcd })
    await installHeld(on, ['kubectl'], version)
  })
}

/** Upgrades kube-proxy, CoreDNS and kubeadm's ConfigMaps. */
export function addonsUpgrade(
  { version, settings }: Omit<HostUpgrade, 'host'>,
  from: string,
): Resource<boolean, NodesWriter> {
  const changes = [
    ...diffVersion('kube-proxy', from, version),
    ...diffVersion('CoreDNS', componentVersionsOf(from).coredns, componentVersionsOf(version).coredns),
  ]
  return task({ kind: 'addons-upgrade', id: 'kube-proxy and CoreDNS' }, nodesTarget, changes, nodes =>
    applySettings(nodes, settings),
  )
}

const readyLimitSeconds = 480

/** Replaces the kubelet of a node. Without `drains`, its pods keep running. */
export function nodeUpgrade(
  { host, version, settings }: HostUpgrade,
  drains: boolean,
): Resource<Installed, NodesWriter> {
  return {
    kind: 'node-upgrade',
    id: host,
    probe: nodesProbe(nodes => readInstalled(nodes, host)),
    diff: current =>
      current.is === 'absent' ? [] : programs.slice(1).flatMap(name => diffVersion(name, current.state[name], version)),
    async apply(nodes) {
      const [on, api] = await Promise.all([nodes.shell(host), nodes.apiWriter()])
      async function replaceKubelet(): Promise<void> {
        await installHeld(on, ['kubeadm', 'kubelet'], version)
        if (!(await applySettings(nodes, settings))) await on.run(restartKubelet, { what: 'restart the kubelet' })
        await api.until(`${host} to be ready with the new kubelet`, readyLimitSeconds, async () => {
          const node = await api.get<Node>({ apiVersion: 'v1', kind: 'Node', name: host })
          if (node?.status.nodeInfo?.kubeletVersion !== `v${version}`) return 'new version not reported yet'
          if (!nodeReadiness(node).ready) return nodeReadiness(node).why
          return node.metadata.labels?.[controlPlaneRole] === undefined || checkMirrorPods(api, host)
        })
      }
      await (drains ? whileDrained(api, host, replaceKubelet) : replaceKubelet())
      await installHeld(on, ['kubectl'], version)
    },
  }
}
