/** Gateways and routes that will not get their requests. */

import { errorIf } from '../../../engine/errors.ts'
import { gatewayKindOf, kindOf } from '../../../kube/api/kinds.ts'
import { type AnyObject, showRef } from '../../../kube/api/objects.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import { type Catalog, type Declared, indexBy } from '../../../kube/manifest/catalog.ts'
import { gatewayApi } from '../../../kube/manifest/gateway/crds.ts'
import {
  findMismatch,
  hasLabClass,
  isControllerRole,
  isGateway,
  isGatewayCrd,
  isRoute,
  labGatewayClass,
  listAttachments,
  listenerPorts,
  listUnconditionalPaths,
  matchesHostname,
  type Parent,
  parentsOf,
  unsupportedFilter,
} from '../../../kube/manifest/gateway/routes.ts'
import { hasForeignCrds, isLabClass } from '../../../kube/manifest/gateway/status.ts'
import { isManagedByLab } from '../../../kube/manifest/ownership.ts'
import { fieldAt } from '../../../kube/manifest/read/parsed.ts'
import { fieldsAt, listReferences, rootOf, stringsAt, valuesAt } from '../../../kube/manifest/references.ts'
import type { Finding } from './finding.ts'

export function findGatewayProblems(catalog: Catalog, objects: readonly Declared[]): readonly Finding[] {
  // An unknown kind has a finding of its own.
  const gatewayObjects = objects.filter(({ ref }) => gatewayKindOf(ref) && catalog.crdOf(ref))
  if (!catalog.objects.some(({ object }) => isLabClass(object))) return findMissingController(catalog, gatewayObjects)
  const isForTraefik = ({ object }: Declared) =>
    [object, ...parentsOf(object).flatMap(({ ref }) => catalog.find(ref)?.object ?? [])]
      .filter(isGateway)
      .every(hasLabClass)
  const findings = gatewayObjects
    .filter(isForTraefik)
    .flatMap(declared => [
      ...parentsOf(declared.object).flatMap(parent => findUnattachedRoute(catalog, declared, parent)),
      ...findUnsupportedListeners(declared),
      ...findMissingGrants(catalog, declared),
      ...findUnsupported(declared),
      ...findShadowedHosts(catalog, declared),
    ])
  return findings.map(finding => ({
    ...finding,
    isResolved: async reader => (await hasForeignCrds(reader)) || ((await finding.isResolved?.(reader)) ?? false),
  }))
}

/** The lab leaves an app's own CRDs alone, because a controller that was installed by hand may depend on them. */
function findMissingController(catalog: Catalog, [firstObject]: readonly Declared[]): readonly Finding[] {
  const declared = firstObject && catalog.crdOf(firstObject.ref)
  if (!declared || catalog.objects.some(({ object }) => isControllerRole(object))) return []
  const { bundle, object } = declared
  const version = object.metadata.annotations?.['gateway.networking.k8s.io/bundle-version']
  const crds = catalog.ofKind(object.kind).filter(crd => crd.bundle === bundle)
  const names = crds.filter(crd => isGatewayCrd(crd.object)).map(({ ref }) => `${ref.kind}/${ref.name}`)
  const omit = names.length === crds.length ? object.kind : names.join(', ')
  return [
    {
      declared,
      path: [],
      message: `Nothing serves ${firstObject.id}: ${bundle.name} brings the CRDs of Gateway API ${version ?? 'of an unknown version'}, but no app has a controller`,
      next: `Write under apps.${bundle.name}: \`omit: [${omit}]\`. The lab then installs ${gatewayApi.version}, and its Traefik serves the routes. Or add your controller as an app.`,
      severity: 'error',
      async isResolved(reader) {
        const roles = await reader.list({ apiVersion: 'rbac.authorization.k8s.io/v1', kind: 'ClusterRole' })
        return roles.some(role => isControllerRole(role) && !isManagedByLab(catalog.lab, role))
      },
    },
  ]
}

function findUnattachedRoute(catalog: Catalog, declared: Declared, parent: Parent): readonly Finding[] {
  const gateway = catalog.find(parent.ref)
  if (!gateway) return [describeMissingGateway(catalog, declared, parent)]
  const listeners = valuesAt(gateway.object, 'spec.listeners')
  const reasons = listeners.flatMap(listener => {
    const mismatch = findMismatch(declared.object, parent, listener)
    return mismatch ? `${fieldAt(listener, ['name'])} ${mismatch}` : []
  })
  if (reasons.length < listeners.length) return []
  return [
    {
      declared,
      path: parent.path,
      message: `${declared.id} matches no listener of ${showRef(gateway.ref)}: ${reasons.join('; ')}`,
      next: `Change the route, or the Gateway at ${gateway.place}.`,
      severity: 'error',
    },
  ]
}

/** Many projects leave the Gateway to the cluster's administrator. */
function describeMissingGateway(catalog: Catalog, declared: Declared, { ref, path, value }: Parent): Finding {
  const [section = 'http'] = stringsAt(value, 'sectionName')
  const others = catalog.objects.flatMap(other => (isGateway(other.ref) ? showRef(other.ref) : []))
  const listener = `{ name: ${section}, protocol: HTTP, port: 80, allowedRoutes: { namespaces: { from: All } } }`
  const manifest = `{ apiVersion: ${ref.apiVersion}, kind: Gateway, metadata: { name: ${ref.name}, namespace: ${ref.namespace} }, spec: { gatewayClassName: ${labGatewayClass.name}, listeners: [${listener}] } }`
  return {
    declared,
    path,
    message: `${declared.id} refers to ${showRef(ref)}, which no file declares`,
    next: `${others.length > 0 ? `Use ${others.join(' or ')}, or add` : 'Add'} a file with \`${manifest}\``,
    severity: 'error',
    missing: [ref.kind, ref.name],
    async isResolved(reader) {
      const live = await reader.find(ref)
      return live !== undefined && !isManagedByLab(catalog.lab, live)
    },
  }
}

const findUnsupportedListeners = (declared: Declared): readonly Finding[] =>
  fieldsAt([rootOf(declared.object)], 'spec.listeners').flatMap(({ value, path }) => {
    const [protocol, port] = [fieldAt(value, ['protocol']), fieldAt(value, ['port'])]
    if (listenerPorts[String(protocol)] === port) return []
    return {
      declared,
      path: [...path, 'port'],
      message: `${declared.id} listens for ${protocol} on port ${port}, but the lab's Traefik does not`,
      next: 'Use HTTP on port 80, and HTTPS or TLS on 443. For any other port, use a Service of type NodePort.',
      severity: 'error',
    }
  })

function findMissingGrants(catalog: Catalog, declared: Declared): readonly Finding[] {
  const from = declared.ref
  return listReferences(declared.object).flatMap(({ ref: to, path }) => {
    if (to.namespace === undefined || to.namespace === from.namespace) return []
    const lists = (grant: AnyObject, side: string, kind: string, field: string, wanted?: string) =>
      valuesAt(grant, `spec.${side}`).some(
        item => fieldAt(item, ['kind']) === kind && (fieldAt(item, [field]) ?? wanted) === wanted,
      )
    const permits = (grant: AnyObject) =>
      gatewayKindOf(grant) === 'ReferenceGrant' &&
      grant.metadata.namespace === to.namespace &&
      lists(grant, 'from', from.kind, 'namespace', from.namespace) &&
      lists(grant, 'to', to.kind, 'name', to.name)
    if (catalog.objects.some(({ object }) => permits(object))) return []
    return {
      declared,
      path,
      message: `${declared.id} refers to ${showRef(to)} in another namespace, which no ReferenceGrant permits`,
      next: `Add one in ${to.namespace}, from the kind ${from.kind} of ${from.namespace} to the kind ${to.kind}.`,
      severity: 'error',
      isResolved: async (reader: ClusterReader) =>
        (await reader.list({ apiVersion: labGatewayClass.apiVersion, kind: 'ReferenceGrant' })).some(permits),
    }
  })
}

const effects = {
  fails: 'does not support',
  ignored: 'ignores',
  shared: 'mixes up between routes to the same Service',
}

/** What Traefik 3.7.1 lacks: a field, or certain values of it, and whether using it makes requests fail. */
const unsupported: readonly { readonly at: string; readonly values?: RegExp; readonly effect: keyof typeof effects }[] =
  [
    { at: 'kind', values: /^ListenerSet$/, effect: 'fails' },
    { at: 'spec.rules.filters.type', values: unsupportedFilter, effect: 'fails' },
    { at: 'spec.rules.backendRefs.filters', effect: 'shared' },
    { at: 'spec.rules.timeouts', effect: 'ignored' },
    { at: 'spec.parentRefs.kind', values: /^Service$/, effect: 'ignored' },
    { at: 'spec.addresses', effect: 'ignored' },
    { at: 'spec.tls.frontend', effect: 'ignored' },
  ]

const findUnsupported = (declared: Declared): readonly Finding[] =>
  unsupported.flatMap(({ at, values, effect }) =>
    fieldsAt([rootOf(declared.object)], at)
      .filter(({ value }) => values?.test(String(value)) ?? true)
      .map(({ value, path }) => ({
        declared,
        path,
        message: `${declared.id} has \`${values ? `${at}: ${value}` : at}\`, which Traefik ${effects[effect]}`,
        next: `${effect === 'fails' ? 'Remove it, or' : 'If the app depends on that,'} add another controller as an app: docs/systems/platform.md#gateway-api`,
        severity: errorIf(effect === 'fails'),
      })),
  )

const gatewaysOf = (catalog: Catalog): readonly AnyObject[] =>
  catalog.objects.map(({ object }) => object).filter(isGateway)

/** An Ingress answers HTTP with a redirect, which has a lower priority than any route. */
function findShadowedHosts(catalog: Catalog, declared: Declared): readonly Finding[] {
  if (!listUnconditionalPaths(declared.object).includes('/')) return []
  const wildcards = listAttachments(declared.object, gatewaysOf(catalog)).filter(
    ({ scheme, host }) => scheme === 'http' && host.startsWith('*'),
  )
  const hosts = catalog
    .ofKind('Ingress')
    .flatMap(({ object }) =>
      ingressClassOf(object) === labGatewayClass.name ? stringsAt(object, 'spec.rules.host') : [],
    )
    .filter(name => wildcards.some(({ host }) => matchesHostname(host, name)))
  if (hosts.length === 0) return []
  return [
    {
      declared,
      path: ['spec'],
      message: `${declared.id} also gets the HTTP requests for ${hosts.join(', ')}, which are then not redirected to HTTPS`,
      next: 'Give it `hostnames` of its own.',
      severity: 'warning',
    },
  ]
}

/** Apps and Gateways may share a host name, but only one of them gets the requests for a path. */
export function findHostClashes(catalog: Catalog, objects: readonly Declared[]): readonly Finding[] {
  const gateways = gatewaysOf(catalog)
  const sourceOf = ({ bundle, object }: Declared) =>
    [bundle.name, ...parentsOf(object).map(({ ref }) => showRef(ref))].join()
  const claims = indexBy(catalog.objects, ({ object }) => listServedUrls(object, gateways))
  const findings = new Map<Declared, Finding>()
  for (const [url, claimants] of claims) {
    const declared = claimants.findLast(each => objects.includes(each))
    const conflicting = declared && claimants.find(other => sourceOf(other) !== sourceOf(declared))
    if (!declared || !conflicting) continue
    const hasRoute = isRoute(declared.ref) || isRoute(conflicting.ref)
    findings.set(declared, {
      declared,
      path: ['spec'],
      message: `${showRef(declared.ref)} of ${declared.bundle.name} and ${showRef(conflicting.ref)} of ${conflicting.bundle.name} both claim ${url}, and only one gets its requests`,
      next: `Give one of them another host name or path. The other is at ${conflicting.place}.`,
      severity: 'warning',
      ...(hasRoute && { isResolved: hasForeignCrds }),
    })
  }
  return [...findings.values()]
}

const ingressClassOf = (ingress: AnyObject): string =>
  stringsAt(ingress, 'spec.ingressClassName')[0] ?? labGatewayClass.name

/** `http://shop.lab.test/api`. */
function listServedUrls(object: AnyObject, gateways: readonly AnyObject[]): readonly string[] {
  if (kindOf(object) !== 'Ingress')
    return listAttachments(object, gateways).flatMap(({ scheme, host }) =>
      listUnconditionalPaths(object).map(path => `${scheme}://${host}${path}`),
    )
  return valuesAt(ingressClassOf(object).startsWith(labGatewayClass.name) && object, 'spec.rules')
    .flatMap(rule => stringsAt(rule, 'http.paths.path').map(path => (stringsAt(rule, 'host')[0] || '*') + path))
    .flatMap(address => [`http://${address}`, `https://${address}`])
}
