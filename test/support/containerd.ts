/** For tests with the real containerd on this machine. */
import { present } from '../../engine/resource/resource.ts'
import type { Pod } from '../../kube/api/objects.ts'
import { findCause } from '../../kube/manifest/judge/pod-failures/cause.ts'
import { readHiddenPullError } from '../../kube/manifest/judge/pod-failures/evidence.ts'

/** containerd creates folders in these, so it gets a mount namespace in which they are overlays. */
export const confined = (script: string): string[] => [
  ...['--mount', 'sh', '-ec'],
  `mount -t tmpfs run /run
for path in /etc /opt /var/lib; do
  mkdir -p /run/$path/upper /run/$path/work
  mount -t overlay overlay -o lowerdir=$path,upperdir=/run/$path/upper,workdir=/run/$path/work $path
done
${script}`,
]

/** The cause that `up` would name for a pod, after `crictl pull` has failed with `stderr` on a node that runs scripts. */
export async function explainPull(image: string, stderr: string, runOnNode: (script: string) => Promise<string>) {
  // The kubelet puts the runtime's error into the pod's state.
  const message = /msg="pulling image: (.*)"/.exec(stderr)?.[1]?.replaceAll('\\"', '"')
  const containerStatuses = [{ name: 'app', state: { waiting: { reason: 'ErrImagePull', message } } }]
  const pod = {
    metadata: { name: 'app' },
    spec: { nodeName: 'worker1', containers: [{ name: 'app', image }] },
    status: { phase: 'Pending', containerStatuses },
  } as unknown as Pod
  const readOn = async (_: string, script: string) => present(await runOnNode(script))
  return findCause({ pod, warnings: [], pullError: await readHiddenPullError({ readOn }, pod) })
}
