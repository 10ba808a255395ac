/** How routes attach to Gateways, by the specification of Gateway API. Any field may be malformed. */
import type { Json } from '../../../engine/report/events.ts'
import { gatewayGroup, gatewayKindOf } from '../../api/kinds.ts'
import { type AnyObject, type KindRef, keyOf, type ObjectRef, refOf } from '../../api/objects.ts'
import { fieldAt } from '../read/parsed.ts'
import { definedKindOf, type Field, fieldsAt, rootOf, stringsAt, valuesAt } from '../references.ts'

const apiVersion = `${gatewayGroup}/v1`

/** The GatewayClass of the system `ingress`. */
export const labGatewayClass = { apiVersion, kind: 'GatewayClass', name: 'traefik' } satisfies ObjectRef

/** Traefik accepts a listener only on a port that it listens on itself. */
export const listenerPorts: Readonly<Record<string, number>> = { HTTP: 80, HTTPS: 443, TLS: 443 }

/** Traefik 3.7.1 accepts a route with such a filter, and answers its requests with status 500. */
export const unsupportedFilter = /^(RequestMirror|CORS|ExternalAuth|ExtensionRef)$/

export const isRoute = (kind: KindRef): boolean => gatewayKindOf(kind)?.endsWith('Route') ?? false
export const isGateway = (kind: KindRef): boolean => gatewayKindOf(kind) === 'Gateway'
export const hasLabClass = (gateway: AnyObject): boolean =>
  fieldAt(gateway, ['spec', 'gatewayClassName']) === labGatewayClass.name

export const isGatewayCrd = (object: AnyObject): boolean =>
  definedKindOf(object)?.startsWith(`${gatewayGroup}/`) ?? false

/** Only a controller has a ClusterRole that lets it write the status of Gateways. */
export const isControllerRole = (object: AnyObject): boolean =>
  object.kind === 'ClusterRole' &&
  valuesAt(object, 'rules').some(
    rule =>
      stringsAt(rule, 'apiGroups').includes(gatewayGroup) &&
      stringsAt(rule, 'resources').some(name => ['gateways/status', '*'].includes(name)) &&
      stringsAt(rule, 'verbs').some(verb => ['update', 'patch', '*'].includes(verb)),
  )

/** An item of `parentRefs`, with the Gateway that it names. */
export interface Parent extends Field {
  readonly ref: ObjectRef
}

/** None for an object that is not a route. */
export const parentsOf = (route: AnyObject): readonly Parent[] =>
  (isRoute(route) ? fieldsAt([rootOf(route)], 'spec.parentRefs') : []).flatMap(field => {
    const [kind = 'Gateway'] = stringsAt(field.value, 'kind')
    const [name] = stringsAt(field.value, 'name')
    const [namespace = route.metadata.namespace ?? 'default'] = stringsAt(field.value, 'namespace')
    return name && kind === 'Gateway' ? { ...field, ref: { apiVersion, kind, namespace, name } } : []
  })

export const matchesHostname = (pattern: string, host: string): boolean =>
  pattern === host || (pattern.startsWith('*') && host.endsWith(pattern.slice(1)))

/** The host names that both a route and a listener accept; `*` is any. */
function intersectHosts(route: AnyObject, listener: Json): readonly string[] {
  const [offered = '*'] = stringsAt(listener, 'hostname')
  const wanted = stringsAt(route, 'spec.hostnames')
  if (wanted.length === 0) return [offered]
  return wanted.flatMap(host => (matchesHostname(offered, host) ? host : matchesHostname(host, offered) ? offered : []))
}

/** Why a listener does not accept the route. A namespace selector is assumed to match. */
export function findMismatch(route: AnyObject, { value, ref }: Parent, listener: Json): string | undefined {
  const [name, port, protocol, hostname] = ['name', 'port', 'protocol', 'hostname'].map(key => fieldAt(listener, [key]))
  const [section = name, wantedPort = port] = ['sectionName', 'port'].map(key => fieldAt(value, [key]) ?? undefined)
  const [from = 'Same'] = stringsAt(listener, 'allowedRoutes.namespaces.from')
  if (section !== name) return `is not called ${section}`
  if (wantedPort !== port) return `is not on port ${wantedPort}`
  if (!String(protocol).startsWith(route.kind.replace('GRPC', 'HTTP').replace('Route', ''))) return `is for ${protocol}`
  if (from === 'Same' && ref.namespace !== route.metadata.namespace)
    return (
      `accepts only routes from the namespace ${ref.namespace}, ` +
      'unless it has `allowedRoutes: { namespaces: { from: All } }`'
    )
  return intersectHosts(route, listener).length === 0 ? `is only for ${hostname}` : undefined
}

interface Attachment {
  readonly scheme: 'http' | 'https'
  /** May be a wildcard: `*.example.com` or `*`. */
  readonly host: string
}

/** Where the lab's Traefik serves a route, through the Gateways among `objects`. */
export const listAttachments = (route: AnyObject, objects: readonly AnyObject[]): readonly Attachment[] =>
  parentsOf(route).flatMap(parent =>
    objects
      .filter(object => hasLabClass(object) && keyOf(refOf(object)) === keyOf(parent.ref))
      .flatMap(gateway => valuesAt(gateway, 'spec.listeners'))
      .filter(listener => !findMismatch(route, parent, listener))
      .flatMap(listener => {
        const scheme = fieldAt(listener, ['protocol']) === 'HTTP' ? 'http' : 'https'
        return intersectHosts(route, listener).map((host): Attachment => ({ scheme, host }))
      }),
  )

/** The paths of an HTTPRoute that need no specific header, query or method. */
export const listUnconditionalPaths = (route: AnyObject): readonly string[] =>
  valuesAt(gatewayKindOf(route) === 'HTTPRoute' && route, 'spec.rules').flatMap(rule => {
    const matches = valuesAt(rule, 'matches')
    return (matches.length > 0 ? matches : [{}])
      .filter(match => stringsAt(match, 'headers.name', 'queryParams.name').length === 0)
      .filter(match => stringsAt(match, 'method').every(method => method === 'GET'))
      .map(match => stringsAt(match, 'path.value')[0] ?? '/')
  })
