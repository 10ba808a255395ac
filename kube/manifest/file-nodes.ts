/** Ties a workload to the node that has the files of its hostPath. lab/steps/storage/host-paths.ts finds that node. */
import { defineFact } from '../../engine/play/roles/fact.ts'
import { kindOf } from '../api/kinds.ts'
import type { AnyObject, KubeObject } from '../api/objects.ts'
import { storesOf } from './mounts.ts'
import { withField } from './normalize.ts'
import { fieldAt } from './read/parsed.ts'
import { podSpecOf, podTemplatePath, valuesAt } from './references.ts'
import { hostnameLabel, mappingAt } from './selectors.ts'

/** The names of nodes, by the keys of workloads. */
export const fileNodesFact = defineFact<Readonly<Record<string, string>>>('nodes with files')

/** On a workload and its pods: the node that the lab, and not the manifest, has put into their node selector. */
const fileNodeAnnotation = 'andamio.dev/files-on'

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
