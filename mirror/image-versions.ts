// The probe results of a first boot are recorded from one disk image, and a lab's own may have other versions.
import type { Json } from '../engine/report/events.ts'
import type { Answer } from '../engine/resource/resource.ts'
import { currentVersions, type LabVersions } from '../kube/lab-versions.ts'
import { unrecordedSets } from './earlier-parts.ts'
import { selectedParts } from './lab-parts.ts'

const productOf: Readonly<Record<string, keyof LabVersions>> = {
  kubeadm: 'kubernetes',
  kubectl: 'kubernetes',
  kubelet: 'kubernetes',
  'kubernetes-cni': 'cniPlugins',
  'containerd.io': 'containerd',
}

/** Gives the packages in a recorded result the versions of the lab's disk image. */
export function withImageVersions(stateFolder: string, answer: Answer<Json> | undefined): Answer<Json> | undefined {
  const { parts = {}, versions = currentVersions } = selectedParts(stateFolder) ?? {}
  // Up to 0.6.0, a lab that pinned a version had the default image.
  const [earlier] = unrecordedSets
  const isEarlier = Object.keys(parts).some(
    name => name.startsWith('host-image-lab') && parts[name] === earlier.parts[name],
  )
  const inImage = isEarlier ? earlier.versions : versions
  return (
    answer &&
    JSON.parse(JSON.stringify(answer), (name, value) =>
      productOf[name] && value?.version
        ? { ...value, version: value.version.replace(/^[^-]+/, inImage[productOf[name]]) }
        : value,
    )
  )
}
