import { ApiRefusal } from '../api/errors.ts'
import type { Pod } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import { podStanding } from '../nodes/readiness.ts'

const annotationOf = ({ metadata }: Pod, name: string) => metadata.annotations?.[`kubernetes.io/config.${name}`]

/**
 * A kubelet of another minor may compute other hashes for the same manifests, and then restarts every static pod, some
 * seconds after it has reported its version. Returns true if the API server has a ready mirror pod with the kubelet's hash.
 *
 * That implies a healthy etcd. The other mirror pods are created up to two minutes late, because the first try finds no API.
 */
export async function checkApiServerPod(api: ClusterReader, node: string): Promise<true | string> {
  const name = `kube-apiserver-${node}`
  try {
    const [known, mirror] = await Promise.all([
      api.listKubeletPods(node),
      api.get<Pod>({ apiVersion: 'v1', kind: 'Pod', namespace: 'kube-system', name }),
    ])
    const pod = known.find(pod => pod.metadata.name === name && annotationOf(pod, 'source') === 'file')
    if (!pod) return 'the kubelet has not read its manifests yet'
    const isCurrent = mirror !== undefined && annotationOf(mirror, 'mirror') === annotationOf(pod, 'hash')
    return (isCurrent && podStanding(mirror).ready) || `${name} is not ready`
  } catch (error) {
    // An API server that has just started refuses requests until it has read the RBAC rules.
    if (error instanceof ApiRefusal) return error.failure.cause ?? error.message
    throw error
  }
}
