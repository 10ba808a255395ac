import { ApiRefusal } from '../api/errors.ts'
import type { Pod } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import { podState } from '../api/readiness.ts'

const annotationOf = ({ metadata }: Pod, name: string) => metadata.annotations?.[`kubernetes.io/config.${name}`]

/**
 * A kubelet of another minor may compute other hashes for the same manifests, and then restarts every static pod, some
 * seconds after it has reported its version. Returns true if each has a ready mirror pod with the kubelet's hash.
 *
 * Waiting for the API server is not enough: without the controller manager, pods evicted by the next drain would stay
 * in their Services' endpoints.
 */
export async function checkMirrorPods(api: ClusterReader, node: string): Promise<true | string> {
  try {
    const [kubeletPods, mirrors] = await Promise.all([
      api.listKubeletPods(node),
      api.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }, { fieldSelector: `spec.nodeName=${node}` }),
    ])
    const statics = kubeletPods.filter(pod => annotationOf(pod, 'source') === 'file')
    if (statics.length === 0) return 'the kubelet has not read its manifests yet'
    const isReady = (pod: Pod): boolean =>
      mirrors.some(mirror => annotationOf(mirror, 'mirror') === annotationOf(pod, 'hash') && podState(mirror).ready)
    const waiting = statics.filter(pod => !isReady(pod)).map(({ metadata }) => metadata.name)
    return waiting.length === 0 || `not ready: ${waiting.sort().join(', ')}`
  } catch (error) {
    // An API server that has just started refuses requests until it has read the RBAC rules.
    if (error instanceof ApiRefusal) return error.failure.cause ?? error.message
    throw error
  }
}
