// systemd drop-ins for containerd and its containers.
import { defineFact } from '../../engine/play/roles/fact.ts'
import type { RoleView } from '../../engine/play/roles/role.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { rootFile } from '../../engine/resources/file-part.ts'
import { fileSet } from '../base/file-set.ts'

/** True for the provider `local`, whose hosts are slow and restart every day. */
export const localHostsFact = defineFact<boolean>('local hosts')

const units = '/etc/systemd/system'

/** Pods inherit containerd's open-file limit. Since version 2 its unit sets none, which leaves only 1,024. */
const openFiles = rootFile(`${units}/containerd.service.d/limits.conf`, '[Service]\nLimitNOFILE=1048576\n')

const fastBoot = rootFile(
  `${units}/containerd.service.d/boot.conf`,
  `[Unit]
# A kubelet that starts first exits, and is restarted only after 10 s.
Before=kubelet.service

[Service]
# Keeps the node's pod subnet across a shutdown. Without it, every pod fails and backs off until Flannel runs.
ExecStopPost=-sh -c '[ ! -e /run/flannel/subnet.env ] || cp /run/flannel/subnet.env /var/lib/cni/'
ExecStartPre=-sh -c '[ ! -e /var/lib/cni/subnet.env ] || { mkdir -p /run/flannel && mv /var/lib/cni/subnet.env /run/flannel/; }'
`,
)

const orderlyShutdown = rootFile(
  `${units}/cri-containerd-.scope.d/shutdown.conf`,
  `[Unit]
# At a shutdown, containers stop while they can still write to NFS.
After=network.target nfs-server.service

[Scope]
# The default grace period of a pod. An API server whose etcd has stopped would use all of systemd's 90 s.
TimeoutStopSec=30
`,
)

/** Pods keep running while containerd restarts, and keep their current open-file limit. */
const reload = `systemctl daemon-reload
if systemctl is-active --quiet containerd; then systemctl restart containerd; fi`

export function dropIns({ lab }: RoleView): AnyResource {
  const files = lab.fact(localHostsFact).value ? [openFiles, fastBoot, orderlyShutdown] : [openFiles]
  return fileSet('drop-ins', files, reload, { isPublic: true })
}
