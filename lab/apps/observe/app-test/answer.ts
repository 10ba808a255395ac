/** What a check of an app's test gets, and the objects that it goes to. */
import { duration } from '../../../../engine/report/text.ts'
import type { AnyObject, Pod, Service } from '../../../../kube/api/objects.ts'
import { belongsTo, declaredBy, type Snapshot, servicesOf } from '../../../../kube/manifest/judge/snapshot.ts'
import { stringsAt, valuesAt } from '../../../../kube/manifest/references.ts'
import { endpointsOf, isServing } from '../../../../kube/manifest/service-ports.ts'
import { findTargets } from '../../read/test-field.ts'
import type { TestCheck } from '../../read/test-forms.ts'

export interface Answer {
  /** Of the response, or of the command. */
  readonly status?: number | undefined
  readonly body?: string
  /** A command's stdout. */
  readonly output?: string
  /** What a failure shows: the body, or stdout and stderr. */
  readonly text: string
  /** Why the check has not come to its end: `it timed out after 30 s`. */
  readonly interruption?: string | undefined
}

export const describeTimeout = ({ timeout }: TestCheck): string => `it timed out after ${duration(timeout)}`

/** A check could not run, which says nothing about the app. */
export class NotTried extends Error {
  readonly next: string
  constructor(why: string, next: string) {
    super(why)
    this.next = next
  }
}

/** The object that a check names, as it is declared. */
export const findTarget = (check: TestCheck, snapshot: Snapshot): AnyObject | undefined =>
  findTargets(
    check,
    declaredBy(snapshot).map(({ object }) => object),
  )[0]

/** The app's Service with this name, as it is in the cluster. */
export const findService = (snapshot: Snapshot, name: string, namespace?: string): Service | undefined =>
  servicesOf(snapshot).find(({ service: { metadata } }) => metadata.name === name && metadata.namespace === namespace)
    ?.service

/** The ready pods that may have answered a check. A command on this machine can reach all of them. */
export function podsBehind(check: TestCheck, snapshot: Snapshot): readonly Pod[] {
  const { pods, workloads } = snapshot
  const target = findTarget(check, snapshot)
  if (!target) return workloads.flatMap(workload => workload.pods).filter(isServing)
  if (!('http' in check)) return pods.filter(pod => belongsTo(pod, target) && isServing(pod))
  const names = target.kind === 'Ingress' ? listBackends(target, check.path) : [target.metadata.name]
  return names.flatMap(name => {
    const service = findService(snapshot, name, target.metadata.namespace)
    return service ? endpointsOf(service, pods) : []
  })
}

/** The Service of the longest prefix of `path`; if no prefix matches, all Services of the Ingress. */
function listBackends(ingress: AnyObject, path: string): readonly string[] {
  const prefixOf = (rule: unknown): string => stringsAt(rule, 'path')[0] ?? ''
  const rules = valuesAt(ingress, 'spec.rules.http.paths')
  const [longest] = rules
    .filter(rule => path.startsWith(prefixOf(rule)))
    .sort((one, other) => prefixOf(other).length - prefixOf(one).length)
  if (longest) return stringsAt(longest, 'backend.service.name')
  return stringsAt(ingress, 'spec.defaultBackend.service.name', 'spec.rules.http.paths.backend.service.name')
}
