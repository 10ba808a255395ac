/** Whether the lab's Traefik has accepted a Gateway or a route. They have no `Ready` condition. */
import type { Json } from '../../../engine/report/events.ts'
import { gatewayGroup } from '../../api/kinds.ts'
import { type AnyObject, showRef } from '../../api/objects.ts'
import type { ClusterReader } from '../../api/reader.ts'
import { labelOf } from '../ownership.ts'
import { fieldAt } from '../read/reading.ts'
import { stringsAt, valuesAt } from '../references.ts'
import type { Status } from '../status.ts'
import { hasLabClass, isGateway, isRoute, labClass, parentsOf, unsupportedFilter } from './routes.ts'

/** Undefined for other kinds, and for the objects of another controller, which may wait for a cloud's address. */
export async function readGatewayStatus(reader: ClusterReader, live: AnyObject): Promise<Status | undefined> {
  if (!isGateway(live) && !isRoute(live)) return undefined
  const gatewayClass = await reader.find(labClass)
  if (!gatewayClass || !isLabClass(gatewayClass)) return undefined
  if (isGateway(live)) return hasLabClass(live) ? judgeGateway(live) : undefined

  const parents = parentsOf(live)
  const gateways = await Promise.all(parents.map(({ ref }) => reader.find(ref)))
  const missing = parents.find((_, index) => !gateways[index])
  if (missing) return conclude([`${showRef(missing.ref)} does not exist`])
  return gateways.some(gateway => gateway && hasLabClass(gateway)) ? judgeRoute(live) : undefined
}

/** An app's own Traefik has a class of the same name. */
export const isLabClass = (object: AnyObject): boolean =>
  object.kind === labClass.kind && labelOf(object)?.endsWith('.ingress') === true

/** Whether the cluster has Gateway API from someone else. */
export async function hasForeignCrds(reader: ClusterReader): Promise<boolean> {
  const kind = { apiVersion: 'apiextensions.k8s.io/v1', kind: 'CustomResourceDefinition' }
  const crd = await reader.find({ ...kind, name: `gatewayclasses.${gatewayGroup}` })
  return crd !== undefined && labelOf(crd) === undefined
}

const unseen: Status = { ready: false, why: 'Traefik has not seen it yet' }

function judgeGateway(gateway: AnyObject): Status {
  if (!isCurrent(gateway.status, gateway)) return unseen
  const ofListeners = valuesAt(gateway, 'status.listeners').flatMap(listener =>
    listObjections(listener).map(objection => `listener ${fieldAt(listener, ['name'])}: ${objection}`),
  )
  const status = conclude(ofListeners.length > 0 ? ofListeners : listObjections(gateway.status))
  const hasIssuer = Object.keys(gateway.metadata.annotations ?? {}).some(key => key.startsWith('cert-manager.io/'))
  return hasIssuer && status.why.includes('InvalidCertificateRef') ? { ready: false, why: status.why } : status
}

function judgeRoute(route: AnyObject): Status {
  const filters = stringsAt(route, 'spec.rules.filters.type').filter(type => unsupportedFilter.test(type))
  if (filters.length > 0) return conclude(filters.map(type => `Traefik lacks the filter ${type}`))
  const parents = valuesAt(route, 'status.parents').filter(parent => isCurrent(parent, route))
  return parents.length === 0 ? unseen : conclude(parents.flatMap(listObjections))
}

const isCurrent = (status: unknown, { metadata }: AnyObject): boolean =>
  valuesAt(status, 'conditions.observedGeneration').some(generation => generation === metadata.generation)

const isObjection = (condition: Json): boolean =>
  /^((Accepted|Programmed|ResolvedRefs) False|Conflicted True)$/.test(stringsAt(condition, 'type', 'status').join(' '))

const listObjections = (status: unknown): readonly string[] =>
  valuesAt(status, 'conditions')
    .filter(isObjection)
    .map(condition => stringsAt(condition, 'reason', 'message').filter(Boolean).join(': '))

const conclude = (objections: readonly string[]): Status =>
  objections.length === 0
    ? { ready: true, why: '' }
    : { ready: false, why: [...new Set(objections)].join('; '), rejected: true }
