// Ends a node's containers before its host shuts down.
import type { Connection } from '../../engine/connection/connection.ts'
import { sh } from '../../engine/shell/sh.ts'
import { containerdTasks } from './container-files.ts'

/**
 * Without the kubelet nothing restarts, and without containerd no Job counts as complete for its answer to SIGTERM. An
 * API server has no data, and would wait for its etcd, which ends at the same time.
 */
const stopScript = (tasks: string): string => sh`[ -d ${tasks} ] || exit 0
systemctl stop kubelet containerd
for pid in $(paste -s ${tasks}/*/init.pid); do
  if read -r name <"/proc/$pid/comm" && [ "$name" = kube-apiserver ]; then kill -KILL "$pid"; fi
done`

/** A step that fails is left to the shutdown. `root` is the prefix of the host's paths. */
export async function stopContainers(connection: Connection, root = ''): Promise<void> {
  await connection.exec(stopScript(root + containerdTasks), { timeoutSeconds: 60 })
}
