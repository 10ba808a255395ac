// Which workloads use an image, according to their pods.

import type { Pod } from '../api/objects.ts'
import { qualifyName } from './loaded.ts'

export interface ImageUser {
  /** The image's qualified name. */
  readonly name: string
  readonly namespace: string
  /** As kubectl takes it: `deployment/web`, `pod/test`. */
  readonly workload: string
  /** `REPOSITORY@DIGEST` of what the container runs; empty until it has started. */
  readonly imageId: string
  /** The container waits, because its node cannot get the image. */
  readonly isMissing: boolean
}

/** One entry for each container of the pods that have not ended. */
export const listImageUsers = (pods: readonly Pod[]): readonly ImageUser[] =>
  pods
    .filter(({ metadata, status }) => !metadata.deletionTimestamp && !/^(Succeeded|Failed)$/.test(status.phase))
    .flatMap(pod => {
      const statuses = [...(pod.status.initContainerStatuses ?? []), ...(pod.status.containerStatuses ?? [])]
      return [...(pod.spec.initContainers ?? []), ...pod.spec.containers].map(({ name, image = '' }) => {
        const status = statuses.find(container => container.name === name)
        return {
          name: qualifyName(image) ?? image,
          namespace: pod.metadata.namespace ?? 'default',
          workload: workloadOf(pod),
          imageId: status?.imageID ?? '',
          isMissing: /^(ErrImagePull|ImagePullBackOff|ErrImageNeverPull)$/.test(status?.state?.waiting?.reason ?? ''),
        }
      })
    })

/** The pod itself, unless `kubectl rollout` knows its controller. A Deployment appends a hash to name a ReplicaSet. */
function workloadOf({ metadata }: Pod): string {
  const { kind, name = '' } = metadata.ownerReferences?.find(({ controller }) => controller) ?? {}
  const suffix = `-${metadata.labels?.['pod-template-hash']}`
  if (kind === 'ReplicaSet' && name.endsWith(suffix)) return `deployment/${name.slice(0, -suffix.length)}`
  return kind === 'StatefulSet' || kind === 'DaemonSet' ? `${kind.toLowerCase()}/${name}` : `pod/${metadata.name}`
}
