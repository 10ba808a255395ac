import type { ApiProbe, HostProbe, JointProbe } from '../../engine/resource/probe.ts'
import { type Answer, absent, present, type Resource } from '../../engine/resource/resource.ts'
import { cluster } from '../api/cluster.ts'
import type { Node, Pod } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'

/** One boot of a host. */
export type BootInfo = {
  /** `/proc/sys/kernel/random/boot_id`; the kubelet reports it as the node's `bootID`. */
  readonly id: string
  /** Ids of the containers that are left from earlier boots. */
  readonly earlierContainers: readonly string[]
}

/** State of a node and its pods, according to the API. */
export type KubeletReports = {
  readonly bootId: string
  /** The containers that are reported as running. */
  readonly running: readonly { readonly pod: string; readonly id: string }[]
}

/** Empty if all reports are from the current boot; otherwise names the outdated one. */
type Staleness = { readonly stale: string }

const limitSeconds = 300

/**
 * Waits until the kubelet has reported the node and its pods since the host's last boot. For up to 40 s after a boot,
 * the API shows the old state: a Ready node, and ready pods in containers that no longer exist.
 */
export function nodeReported(host: string): Resource<Staleness> {
  const probe: JointProbe<Staleness> = { of: 'both', host: boot, api: reportsOf(host), combine: evaluateReports }
  return {
    kind: 'node-reported',
    id: host,
    probe,
    diff(current) {
      if (current.is === 'absent') return [{ attribute: 'reports', before: null, after: 'since its start' }]
      return current.state.stale
        ? [{ attribute: 'reports', before: 'from before its start', after: 'since its start' }]
        : []
    },
    async apply(on) {
      const api = await on.on(cluster)
      const currentBoot = parseBootInfo(await on.run(bootScript, { what: 'read the boot id' }))
      const check = async (): Promise<true | string> => {
        const reports = await readReports(api, host)
        if (!reports) return 'the cluster has no node of this name yet'
        return findStaleReport(currentBoot, reports) || true
      }
      await api.until(`the kubelet of ${host} to report its status after the last boot`, limitSeconds, check)
    },
  }
}

/**
 * containerd has a folder for each container on disk, and another in /run, which a boot empties. Start times would not
 * work: setting the clock, as after a laptop's sleep, moves the time of the boot past those of running containers.
 */
export const bootScript = `read -r id </proc/sys/kernel/random/boot_id; echo "boot $id"
for folder in /var/lib/containerd/io.containerd.grpc.v1.cri/containers/*/; do
  folder=\${folder%/}; id=\${folder##*/}
  [ ! -d "$folder" ] || [ -e "/run/containerd/io.containerd.grpc.v1.cri/containers/$id" ] || echo "earlier $id"
done`

export function parseBootInfo(output: string): BootInfo {
  const [, id] = output.match(/^boot (\S+)$/m) ?? []
  if (id === undefined) throw new Error('it reports no boot id')
  return { id, earlierContainers: output.match(/(?<=^earlier )\S+$/gm) ?? [] }
}

const boot: HostProbe<BootInfo> = {
  of: 'host',
  keys: [],
  script: () => bootScript,
  parse: output => present(parseBootInfo(output)),
}

const reportsOf = (host: string): ApiProbe<KubeletReports, ClusterReader> => ({
  of: 'api',
  target: cluster,
  async read(reader) {
    const reports = await readReports(reader, host)
    return reports ? present(reports) : absent
  },
})

async function readReports(reader: ClusterReader, host: string): Promise<KubeletReports | undefined> {
  const [node, pods] = await Promise.all([
    reader.get<Node>({ apiVersion: 'v1', kind: 'Node', name: host }),
    reader.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }, { fieldSelector: `spec.nodeName=${host}` }),
  ])
  return node && reportsIn(node, pods)
}

const reportsIn = (node: Node, pods: readonly Pod[]): KubeletReports => ({
  bootId: node.status.nodeInfo?.bootID ?? '',
  running: runningContainers(pods),
})

/** Names the report of a node or its pods that is older than the current boot; empty if there is none. */
export const findStaleStatus = (boot: BootInfo, node: Node, pods: readonly Pod[]): string =>
  findStaleReport(boot, reportsIn(node, pods))

/** Ignores completed pods, which the kubelet does not report again. */
const runningContainers = (pods: readonly Pod[]): KubeletReports['running'] =>
  pods
    .filter(({ status }) => status.phase !== 'Succeeded' && status.phase !== 'Failed')
    .flatMap(({ metadata, status }) =>
      (status.containerStatuses ?? []).flatMap(({ state, containerID }) =>
        state?.running && containerID ? [{ pod: metadata.name, id: containerID.replace('containerd://', '') }] : [],
      ),
    )

export function evaluateReports(onHost: Answer<BootInfo>, api: Answer<KubeletReports>): Answer<Staleness> {
  // Without a node there are no reports, whatever the host's state is, even if it does not exist yet.
  if (api.is !== 'present') return api
  return onHost.is === 'present' ? present({ stale: findStaleReport(onHost.state, api.state) }) : onHost
}

function findStaleReport(boot: BootInfo, { bootId, running }: KubeletReports): string {
  if (bootId !== boot.id) return 'its kubelet has not reported since its host started'
  const gone = running.find(({ id }) => boot.earlierContainers.includes(id))
  return gone ? `the status of pod ${gone.pod} predates the last boot` : ''
}
