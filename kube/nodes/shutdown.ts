// Ends a node's containers before its host shuts down. systemd stops them only through their slices, and these lose their
// conflict with shutdown.target at any daemon-reload. Such containers would get SIGTERM last of all, and then 90 s.
import * as z from 'zod'
import type { Connection } from '../../engine/connection/connection.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { containerdTasks } from './container-files.ts'

/** `TimeoutStopSec` of the containers' scopes: see roles/containerd/drop-ins.ts. */
const defaultGraceSeconds = 30

const unmountSeconds = 20

const containerList = z.object({
  containers: z.array(
    z.object({ id: z.string().regex(/^\w+$/), annotations: z.record(z.string(), z.string()).default({}) }),
  ),
})

interface GracePeriod {
  readonly container: string
  readonly seconds: number
}

/** Asks the node, because the API server may have stopped. Empty on a node without crictl. */
async function listLongGracePeriods(connection: Connection, tasks: string): Promise<readonly GracePeriod[]> {
  const script = sh`[ -d ${tasks} ] && crictl --timeout 10s ps --output json`
  try {
    const { stdout } = await connection.exec(script, { timeoutSeconds: 20 })
    return containerList.parse(JSON.parse(stdout.toString())).containers.flatMap(({ id, annotations }) => {
      const seconds = Number(annotations['io.kubernetes.pod.terminationGracePeriod'])
      return seconds > defaultGraceSeconds ? { container: id, seconds } : []
    })
  } catch {
    return []
  }
}

/** systemd reads drop-ins in the order of their names, so these come after `shutdown.conf`. They end with the host. */
function extendTimeoutsScript(periods: readonly GracePeriod[], root: string): string {
  const dropIns = periods.map(({ container, seconds }) => {
    const folder = `${root}/run/systemd/system/cri-containerd-${container}.scope.d`
    return sh`mkdir -p ${folder} && printf '[Scope]\nTimeoutStopSec=%d\n' ${seconds} > ${folder}/termination.conf`
  })
  return periods.length > 0 ? [...dropIns, 'systemctl daemon-reload'].join('\n') : ''
}

/**
 * Without the kubelet nothing restarts, and without containerd no Job counts as complete for its answer to SIGTERM. An
 * API server has no data, and would wait for its etcd, which ends at the same time.
 */
const stopScript = (tasks: string, extendTimeouts: string, unmount: string): string => sh`[ -d ${tasks} ] || exit 0
systemctl stop kubelet containerd
${raw(extendTimeouts)}
for pid in $(paste -s ${tasks}/*/init.pid); do
  if read -r name <"/proc/$pid/comm" && [ "$name" = kube-apiserver ]; then kill -KILL "$pid"; fi
done
systemctl stop 'cri-containerd-*.scope'
${raw(unmount)}`

/** On a node that is its own NFS server, systemd may stop the server first, and the unmount then hangs for 90 s. */
const unmountScript = (root: string): string =>
  sh`findmnt --tab-file ${root}/proc/self/mounts --raw --noheadings --types nfs,nfs4 --output TARGET |
  grep ^/var/lib/kubelet/ | xargs -r timeout ${unmountSeconds} umount --no-canonicalize`

/** All containers get SIGTERM at once, and it returns when the last has ended. `root` is the prefix of the host's paths. */
export async function stopContainers(
  connection: Connection,
  waiting: (what: string, limitSeconds: number) => void,
  root = '',
): Promise<void> {
  const tasks = root + containerdTasks
  const periods = await listLongGracePeriods(connection, tasks)
  const longest = Math.max(defaultGraceSeconds, ...periods.map(({ seconds }) => seconds))
  if (periods.length > 0) waiting('the grace periods of its pods', longest)
  const script = stopScript(tasks, extendTimeoutsScript(periods, root), unmountScript(root))
  await connection.exec(script, { timeoutSeconds: longest + unmountSeconds + 60 })
}
