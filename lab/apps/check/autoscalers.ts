import type { Catalog, Declared } from '../../../kube/manifest/catalog.ts'
import { fieldAt } from '../../../kube/manifest/read/parsed.ts'
import { podSpecOf, valuesAt } from '../../../kube/manifest/references.ts'
import type { Finding } from './finding.ts'

interface Utilization {
  readonly resource: string
  /** Undefined for all containers of the pod. */
  readonly container?: unknown
}

export const findAutoscalersWithoutRequests = (catalog: Catalog, objects: readonly Declared[]): readonly Finding[] =>
  objects.filter(({ ref }) => ref.kind === 'HorizontalPodAutoscaler').flatMap(declared => check(declared, catalog))

function check(declared: Declared, catalog: Catalog): readonly Finding[] {
  const inNamespace = (kind: unknown) =>
    catalog.ofKind(String(kind)).filter(({ ref }) => ref.namespace === declared.ref.namespace)
  const [kind, name] = ['kind', 'name'].map(field => fieldAt(declared.object, ['spec', 'scaleTargetRef', field]))
  const target = inNamespace(kind).find(({ ref }) => ref.name === name)
  // A LimitRange may supply the requests.
  if (!target || inNamespace('LimitRange').length > 0) return []
  const pod = podSpecOf(target.object)
  return listUtilizations(declared).flatMap(({ resource, container }) => {
    // A limit is also the default of the request.
    const hasRequest = (holder: unknown) =>
      ['requests', 'limits'].some(field => fieldAt(holder, ['resources', field, resource]))
    const lacking = valuesAt(pod, 'containers')
      .filter(each => !hasRequest(each) && !hasRequest(pod))
      .map(each => fieldAt(each, ['name']))
      .filter(each => container === undefined || each === container)
    if (lacking.length === 0) return []
    return {
      declared,
      path: ['spec', 'scaleTargetRef'],
      message: `${declared.id} cannot scale on ${resource} utilization: the container ${lacking.join(', ')} of its ${kind} requests no ${resource}`,
      next: `Add \`resources: { requests: { ${resource}: ${resource === 'cpu' ? '100m' : '128Mi'} } }\` to the container.`,
      severity: 'warning',
    }
  })
}

function listUtilizations({ object }: Declared): readonly Utilization[] {
  const metrics = valuesAt(object, 'spec.metrics')
  // The default of autoscaling/v2, and the only metric of v1.
  if (metrics.length === 0) return [{ resource: 'cpu' }]
  return metrics
    .flatMap(metric => [...valuesAt(metric, 'resource'), ...valuesAt(metric, 'containerResource')])
    .filter(source => fieldAt(source, ['target', 'type']) === 'Utilization')
    .map(source => ({ resource: String(fieldAt(source, ['name'])), container: fieldAt(source, ['container']) }))
}
