// Ends a node's containers before its host shuts down. systemd stops them only through their slices, and these lose their
// conflict with shutdown.target at any daemon-reload. Such containers would get SIGTERM last of all, and then 90 s.
import type { Connection } from '../../engine/connection/connection.ts'
import { sh } from '../../engine/shell/sh.ts'
import { containerdTasks } from './container-files.ts'

/** `TimeoutStopSec` of the containers' scopes: see roles/containerd/drop-ins.ts. */
const graceSeconds = 30

/**
 * Without the kubelet nothing restarts, and without containerd no Job counts as complete for its answer to SIGTERM. An
 * API server has no data, and would wait for its etcd, which ends at the same time.
 */
const stopScript = (tasks: string): string => sh`[ -d ${tasks} ] || exit 0
systemctl stop kubelet containerd
for pid in $(paste -s ${tasks}/*/init.pid); do
  if read -r name <"/proc/$pid/comm" && [ "$name" = kube-apiserver ]; then kill -KILL "$pid"; fi
done
systemctl stop 'cri-containerd-*.scope'`

/** All containers get SIGTERM at once, and it returns when the last has ended. `root` is the prefix of the host's paths. */
export async function stopContainers(connection: Connection, root = ''): Promise<void> {
  await connection.exec(stopScript(root + containerdTasks), { timeoutSeconds: graceSeconds + 60 })
}
