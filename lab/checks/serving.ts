// The selection `serves` of a rubric check: it finds a program's objects by its port, whatever their names and labels.
import { CheckFailed } from '../../engine/play/steps/checks.ts'
import { truncateList } from '../../engine/report/text.ts'
import type { AnyObject } from '../../kube/api/objects.ts'
import { podSpecOf, valuesAt } from '../../kube/manifest/references.ts'
import { podLabelsOf, selectorOf, selects, showSelector } from '../../kube/manifest/selectors.ts'
import { NotGraded } from './forms.ts'

/** Its advice replaces the rubric's hint, which is about an object that exists. */
export class NothingServes extends CheckFailed {}

/** Of one namespace. */
interface Neighbours {
  readonly services: readonly AnyObject[]
  readonly pods: readonly AnyObject[]
}

/** The first selection that is not empty. */
const firstOf = (...selections: readonly (readonly AnyObject[])[]): readonly AnyObject[] =>
  selections.find(({ length }) => length > 0) ?? []

const nameOf = ({ metadata }: AnyObject): string => metadata.name
const listNames = (names: readonly string[]): string => truncateList(names, 4).join(', ') || 'none'

/**
 * Returns the objects for a port, and their description: the Services with that port, their EndpointSlices, or the pods
 * and workloads that they select. Without any, a pod or workload counts if it declares the port. Throws `NothingServes`.
 */
export function selectServing(
  port: number,
  { kind, objects }: { readonly kind: string; readonly objects: readonly AnyObject[] },
  { services, pods }: Neighbours,
): { readonly objects: readonly AnyObject[]; readonly asked: string } {
  const withPort = (...fields: readonly string[]) =>
    services.filter(service => fields.some(field => valuesAt(service, `spec.ports.${field}`).includes(port)))
  const entries = firstOf(withPort('nodePort'), withPort('port', 'targetPort'))
  const chosen = choose()
  // The names of these are generated, and tell the reader nothing.
  const named = /^(EndpointSlice|Pod)$/.test(kind) && entries.length > 0 ? entries : chosen
  if (chosen.length > 0)
    return { objects: chosen, asked: `${kind}s for port ${port} (${listNames(named.map(nameOf))})` }
  throw explainAbsence(port, kind, entries, objects, { services, pods })

  function choose(): readonly AnyObject[] {
    if (kind === 'Service')
      return objects.filter(one => entries.map(nameOf).includes(nameOf(one)) && pods.some(pod => selects(one, pod)))
    if (kind === 'EndpointSlice')
      return objects.filter(({ metadata }) =>
        entries.map(nameOf).includes(metadata.labels?.['kubernetes.io/service-name'] ?? ''),
      )
    if (!objects.every(podSpecOf)) throw new NotGraded(`a ${kind} serves no port; name a Service, a Pod or a workload`)
    const found = firstOf(
      objects.filter(one => entries.some(service => selects(service, one))),
      objects.filter(one => valuesAt(podSpecOf(one), 'containers.ports.containerPort').includes(port)),
    )
    // An earlier variant may be left over without pods.
    return firstOf(
      found.filter(one => valuesAt(one, 'spec.replicas')[0] !== 0),
      found,
    )
  }
}

function explainAbsence(
  port: number,
  kind: string,
  [service]: readonly AnyObject[],
  objects: readonly AnyObject[],
  { services, pods }: Neighbours,
): NothingServes {
  if (!service) {
    const found = services
      .filter(one => nameOf(one) !== 'kubernetes')
      .map(one => `${nameOf(one)} (${valuesAt(one, 'spec.ports.port').join(', ')})`)
    return new NothingServes(
      `no Service has the port ${port}; found ${listNames(found)}`,
      `Create a Service with the port ${port}.`,
    )
  }
  const [wanted, candidates] = kind === 'Service' || kind === 'EndpointSlice' ? ['Pod', pods] : [kind, objects]
  const found = candidates.map(one => `${nameOf(one)} (${showSelector({ matchLabels: podLabelsOf(one) })})`)
  const selector = showSelector(selectorOf(service)) || 'nothing'
  return new NothingServes(
    `Service ${nameOf(service)} selects ${selector}, which matches no ${wanted}; found ${listNames(found)}`,
    `The selector of ${nameOf(service)} must match the labels of the pods.`,
  )
}
