/** Whether the lab's Traefik has accepted a Gateway or a route. They have no `Ready` condition. */
import type { Json } from '../../../engine/report/events.ts'
import { gatewayGroup } from '../../api/kinds.ts'
import { type AnyObject, showRef } from '../../api/objects.ts'
import type { ClusterReader } from '../../api/reader.ts'
import { ownerLabelOf } from '../ownership.ts'
import { fieldAt } from '../read/parsed.ts'
import { stringsAt, valuesAt } from '../references.ts'
import type { Status } from '../status.ts'
import { hasLabClass, isGateway, isRoute, labGatewayClass, parentsOf, unsupportedFilter } from './routes.ts'

/** Undefined for other kinds, and for the objects of another controller, which may wait for a cloud load balancer. */
export async function readGatewayStatus(reader: ClusterReader, live: AnyObject): Promise<Status | undefined> {
  if (!isGateway(live) && !isRoute(live)) return undefined
  const gatewayClass = await reader.find(labGatewayClass)
  if (!gatewayClass || !isLabClass(gatewayClass)) return undefined
  if (isGateway(live)) return hasLabClass(live) ? evaluateGateway(live) : undefined

  const parents = parentsOf(live)
  const gateways = await Promise.all(parents.map(({ ref }) => reader.find(ref)))
  const missing = parents.find((_, index) => !gateways[index])
  if (missing) return toStatus([`${showRef(missing.ref)} does not exist`])
  return gateways.some(gateway => gateway && hasLabClass(gateway)) ? evaluateRoute(live) : undefined
}

/** Checks the owner label, because an app's own Traefik has a GatewayClass of the same name. */
export const isLabClass = (object: AnyObject): boolean =>
  object.kind === labGatewayClass.kind && ownerLabelOf(object)?.endsWith('.ingress') === true

/** Whether the cluster has Gateway API CRDs that andamio did not install. */
export async function hasForeignCrds(reader: ClusterReader): Promise<boolean> {
  const kind = { apiVersion: 'apiextensions.k8s.io/v1', kind: 'CustomResourceDefinition' }
  const crd = await reader.find({ ...kind, name: `gatewayclasses.${gatewayGroup}` })
  return crd !== undefined && ownerLabelOf(crd) === undefined
}

const notObserved: Status = { ready: false, why: 'Traefik has not seen it yet' }

function evaluateGateway(gateway: AnyObject): Status {
  if (!isCurrent(gateway.status, gateway)) return notObserved
  const listenerFailures = valuesAt(gateway, 'status.listeners').flatMap(listener =>
    listFailures(listener).map(failure => `listener ${fieldAt(listener, ['name'])}: ${failure}`),
  )
  const status = toStatus(listenerFailures.length > 0 ? listenerFailures : listFailures(gateway.status))
  const hasIssuer = Object.keys(gateway.metadata.annotations ?? {}).some(key => key.startsWith('cert-manager.io/'))
  return hasIssuer && status.why.includes('InvalidCertificateRef') ? { ready: false, why: status.why } : status
}

function evaluateRoute(route: AnyObject): Status {
  const filters = stringsAt(route, 'spec.rules.filters.type').filter(type => unsupportedFilter.test(type))
  if (filters.length > 0) return toStatus(filters.map(type => `Traefik lacks the filter ${type}`))
  const parents = valuesAt(route, 'status.parents').filter(parent => isCurrent(parent, route))
  return parents.length === 0 ? notObserved : toStatus(parents.flatMap(listFailures))
}

const isCurrent = (status: unknown, { metadata }: AnyObject): boolean =>
  valuesAt(status, 'conditions.observedGeneration').some(generation => generation === metadata.generation)

const isFailedCondition = (condition: Json): boolean =>
  /^((Accepted|Programmed|ResolvedRefs) False|Conflicted True)$/.test(stringsAt(condition, 'type', 'status').join(' '))

const listFailures = (status: unknown): readonly string[] =>
  valuesAt(status, 'conditions')
    .filter(isFailedCondition)
    .map(condition => stringsAt(condition, 'reason', 'message').filter(Boolean).join(': '))

const toStatus = (failures: readonly string[]): Status =>
  failures.length === 0
    ? { ready: true, why: '' }
    : { ready: false, why: [...new Set(failures)].join('; '), rejected: true }
