// What a lab consists of, for the end of `up` and of its plan.
import type { InventoryHost } from '../../../engine/inventory/lab.ts'
import { hasHosts } from '../../../engine/play/context.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { counted, formatNameRanges, gibibytes, truncateList } from '../../../engine/report/text.ts'
import { sizeToBytes } from '../../../engine/state/layout.ts'
import { pickControlPlane } from '../../../kube/api/cluster.ts'
import { softwareOf } from '../../../kube/lab-versions.ts'
import { desiredVersion, pinnedVersion } from '../../../kube/source.ts'
import { flannelOf, minorOf } from '../../../kube/versions.ts'
import { exportOptions } from '../../../roles/nfs-server/export-options.ts'
import { nfsServer } from '../../../roles/nfs-server/role.ts'
import { systemsIn } from '../../inventory/lab-systems.ts'
import { hasCluster } from '../../inventory/own-roles.ts'

export function summarizeLab(run: Run): void {
  const { lab } = run
  // The plan for an existing lab lists whatever of this would change.
  const isRoutine = run.options.check && hasHosts(run.hosts)
  const summarize = (label: string, text: string): void => run.ending.summarize(label, text, 0, { isRoutine })
  summarize('hosts', describeHosts(run))
  if (!hasCluster(lab)) return
  const view = run.view(pickControlPlane(run))
  // Without a pin, upstream gives a host the newest patch version.
  const isExact = lab.source === 'mirror' || pinnedVersion(view) !== undefined
  const version = isExact ? desiredVersion(view) : minorOf(desiredVersion(view))
  const { versions, createdWith } = softwareOf(view)
  const runtime = `containerd ${minorOf(createdWith.containerd)}`
  if (lab.manualCluster) {
    summarize('cluster', `yours to build, with kubeadm ${version} and ${runtime}`)
    return
  }
  summarize('cluster', `Kubernetes ${version} with ${runtime} and Flannel ${flannelOf(lab.source, versions.flannel)}`)
  const exports = view.lab.hostsOf('storage').map(host => {
    const { path, uid, options, exports } = view.lab.varsOf(host, nfsServer)
    const folders = [{ path, options }, ...exports].map(({ path, options = [] }) =>
      run.options.check ? `${path} (${exportOptions(uid, options).join()})` : path,
    )
    return `${host} exports ${folders.join(' and ')}`
  })
  if (exports.length > 0) summarize('storage', `${exports.join(', ')}; the nodes mount it with nfs-common`)
  const names = systemsIn(run).map(({ system }) => system.name)
  if (names.length > 0) summarize('runs', names.join(', '))
}

/** `cp (2 CPUs, 3 GiB), worker1-3 (each 1 CPU, 2 GiB)`. */
function describeHosts({ lab, provider }: Run): string {
  const hosts = lab.hosts.map(({ name, size }) => ({ name, size: describeSize(size, provider.instanceType?.(name)) }))
  const groups = [...new Set(hosts.map(({ size }) => size))].map(size => {
    const names = hosts.filter(host => host.size === size).map(({ name }) => name)
    const listed = truncateList(formatNameRanges(names).split(', '), 8).join(', ')
    return size === '' ? listed : `${listed} (${names.length > 1 ? 'each ' : ''}${size})`
  })
  return groups.join(', ')
}

const describeSize = ({ cpus, memory }: InventoryHost['size'], type: string | undefined): string =>
  [type, typeof cpus === 'number' && counted(cpus, 'CPU'), typeof memory === 'string' && gibibytes(sizeToBytes(memory))]
    .filter(Boolean)
    .join(', ')
