/** Ties a workload to the node that has the files of its hostPath. lab/steps/storage/host-paths.ts finds that node. */
import { defineFact } from '../../engine/play/roles/fact.ts'
import { kindOf } from '../api/kinds.ts'
import { type AnyObject, type KubeObject, keyOf, refOf } from '../api/objects.ts'
import { volumeKind } from '../nodes/data.ts'
import type { Catalog } from './catalog.ts'
import { storesOf } from './mounts.ts'
import { withField } from './normalize.ts'
import { fieldSetPath, wasApplied } from './ownership.ts'
import { fieldAt } from './read/parsed.ts'
import { podSpecOf, podTemplatePath, referencesOf, stringsAt, valuesAt } from './references.ts'
import { hostnameLabel, mappingAt } from './selectors.ts'

export const fileNodesFact = defineFact<NonNullable<Catalog['fileNodes']>>('nodes with files')

/** On a workload and its pods: the node that the lab, and not the manifest, has put into their node selector. */
export const fileNodeAnnotation = 'andamio.dev/files-on'

export const fileNodeOf = (object: Pick<KubeObject, 'metadata'> | undefined): string | undefined =>
  object?.metadata.annotations?.[fileNodeAnnotation]

const required = 'requiredDuringSchedulingIgnoredDuringExecution'

/** Charts ask for Linux, which every node has. */
const platformLabel = /kubernetes\.io\/(os|arch)$/

export const usesHostPort = (workload: AnyObject): boolean =>
  fieldAt(podSpecOf(workload), ['hostNetwork']) === true ||
  valuesAt(podSpecOf(workload), 'containers.ports.hostPort').some(Boolean)

/** Whether the manifest says where the pods run. A wish to spread them says nothing about a single pod. */
export function hasOwnPlacement(workload: AnyObject): boolean {
  const pod = podSpecOf(workload)
  const has = (path: string): boolean => valuesAt(pod, path).length > 0
  const isSpread = has('affinity.podAntiAffinity') || has('topologySpreadConstraints') || usesHostPort(workload)
  return (
    kindOf(workload) === 'DaemonSet' ||
    Object.keys(mappingAt(pod, 'nodeSelector')).some(label => !platformLabel.test(label)) ||
    ['nodeName', `affinity.podAffinity.${required}`, `affinity.podAntiAffinity.${required}`].some(has) ||
    stringsAt(pod, 'topologySpreadConstraints.whenUnsatisfiable').includes('DoNotSchedule') ||
    Object.keys(mappingAt(pod, 'affinity.nodeAffinity')).length > 0 ||
    (isSpread && Number(fieldAt(workload, ['spec', 'replicas'])) > 1)
  )
}

/** A claim may be bound to a hostPath. */
export const mayUseHostPath = (workload: AnyObject): boolean =>
  storesOf(workload)
    .values()
    .some(({ type }) => type === 'hostPath' || type === 'claim')

/** A node selector alone must not run an existing Job again or replace a Pod, neither of which ever moves. */
export const staysPut = (live: AnyObject | undefined): boolean =>
  live !== undefined && ['Job', 'Pod'].includes(kindOf(live)) && fileNodeOf(live) === undefined

export function withFileNode(workload: AnyObject, node: string | undefined): AnyObject {
  const template = podTemplatePath(workload)
  if (node === undefined || !template || hasOwnPlacement(workload) || !mayUseHostPath(workload)) return workload
  return [
    ['metadata', 'annotations', fileNodeAnnotation],
    [...template, 'metadata', 'annotations', fileNodeAnnotation],
    [...template, 'spec', 'nodeSelector', hostnameLabel],
  ].reduce((object, path) => withField(object, path, node), workload)
}

const selectedNodePath = ['metadata', 'annotations', 'volume.kubernetes.io/selected-node']

/**
 * A new claim gets its volume on the node of its first pod. If another pod mounts it together with a local volume of the
 * manifests, it has to be on the node of that volume.
 */
export function withNodeOfNeighbours(claim: AnyObject, live: AnyObject | undefined, catalog: Catalog): AnyObject {
  if (kindOf(claim) !== 'PersistentVolumeClaim') return claim
  if (live)
    return wasApplied(live, fieldSetPath(...selectedNodePath))
      ? withField(claim, selectedNodePath, fieldAt(live, selectedNodePath))
      : claim
  if (stringsAt(claim, 'spec.volumeName', 'spec.storageClassName').length > 0) return claim
  const [node] = catalog.objects
    .map(({ object }) => referencesOf(object).filter(({ kind }) => kind === claim.kind))
    .filter(claims => claims.some(ref => keyOf(ref) === keyOf(refOf(claim))))
    .flat()
    .flatMap(ref => stringsAt(catalog.find(ref)?.object, 'spec.volumeName'))
    .flatMap(name => catalog.find({ ...volumeKind, name })?.object ?? [])
    .flatMap(volume => valuesAt(volume, 'spec.nodeAffinity.required.nodeSelectorTerms.matchExpressions'))
    .filter(rule => stringsAt(rule, 'key', 'operator').join() === `${hostnameLabel},In`)
    .flatMap(rule => stringsAt(rule, 'values'))
  return node ? withField(claim, selectedNodePath, node) : claim
}
