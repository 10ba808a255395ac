/** Finds references to objects, keys and ports that the lab does not have. */

import { errorIf } from '../../../engine/errors.ts'
import { closest } from '../../../engine/suggest.ts'
import { builtInKind } from '../../../kube/api/kinds.ts'
import { type AnyObject, keyOf, type ObjectRef, showRef } from '../../../kube/api/objects.ts'
import { normalizeImageName } from '../../../kube/images/dockerfile.ts'
import { type Catalog, type Declared, indexBy } from '../../../kube/manifest/catalog.ts'
import { findWithheldReason } from '../../../kube/manifest/ingress-access.ts'
import { appliedKeys, holdsData, isClusterDefault, isManagedByLab } from '../../../kube/manifest/ownership.ts'
import { fieldAt } from '../../../kube/manifest/read/parsed.ts'
import {
  containerFields,
  type Field,
  fieldsAt,
  isClaimOf,
  listReferences,
  podTemplatePath,
  type Reference,
  referencesOf,
  stringsAt,
  valuesAt,
} from '../../../kube/manifest/references.ts'
import { isOptedOut } from '../../../kube/manifest/status.ts'
import type { BuildOf } from '../read/dockerfile.ts'
import { type Finding, plural } from './finding.ts'
import { mustStart } from './scheduling.ts'
import { type Address, listHostReferences, mayCreateObjects } from './services.ts'

type Use = Reference & { readonly declared: Declared; readonly address?: Address; readonly isEssential: boolean }

/** One finding for each object that is missing or lacks a key or a port, at its first use. `failing` has the Ingress objects that the judge rejects. */
export function findUnresolved(
  catalog: Catalog,
  objects: readonly Declared[],
  isApp: (declared: Declared) => boolean,
  buildOf: BuildOf,
  failing: readonly Declared[] = [],
): readonly Finding[] {
  const needsNoPullSecret = (declared: Declared): boolean =>
    podTemplatePath(declared.ref) !== undefined &&
    fieldsAt(containerFields(declared.object), 'image').every(
      ({ value }) =>
        buildOf(declared, String(value)) ?? normalizeImageName(String(value))?.startsWith('docker.io/library/'),
    )
  const uses = objects.flatMap(declared =>
    [...listReferences(declared.object), ...listHostReferences(declared.object, catalog)]
      .filter(({ dependence, holder }) => dependence !== 'prefers' && fieldAt(holder.value, ['optional']) !== true)
      .filter(({ path }) => !(path.includes('imagePullSecrets') && needsNoPullSecret(declared)))
      .filter(({ ref }) => !(ref.kind === 'IngressClass' && findWithheldReason(declared.object)))
      .map(
        (reference): Use => ({
          ...reference,
          declared,
          isEssential: failing.includes(declared) ? reference.ref.kind === 'Service' : isEssential(reference, declared),
        }),
      ),
  )
  const isCreatedLater = predictCreated(catalog)
  const byKind = indexBy(catalog.objects, ({ ref }) => [ref.kind])
  return [...indexBy(uses, ({ ref }) => [keyOf(ref)]).values()].flatMap(group => {
    const [first] = group as readonly [Use]
    const target = catalog.find(first.ref)
    if (target) return findMissingParts(group, target, isApp(target), isCreatedLater)
    if (isBuiltInObject(first.ref) || isCreatedLater(first)) return []
    const keys = [...new Set(group.flatMap(keysOf).map(({ value }) => String(value)))]
    const ofKind = byKind.get(first.ref.kind) ?? []
    const named = showRef(first.ref) + (keys.length > 0 ? ` (keys: ${keys.join(', ')})` : '')
    return {
      declared: first.declared,
      path: first.path,
      message: `${nameUsers(group)} to ${named}, which no file declares${describeFallback(first)}`,
      next: adviseOnMissing(first, ofKind, isApp(first.declared)),
      severity: errorIf(group.some(use => use.isEssential)),
      undeclared: first.ref,
      ...(first.address && { address: first.address.host }),
      missing: [first.ref.kind, first.ref.name, ...keys],
      async isResolved(reader) {
        const live = await reader.find(first.ref)
        return live !== undefined && !willBePruned(catalog, live) && keys.every(key => keysIn(live).includes(key))
      },
    } satisfies Finding
  })
}

/** An Ingress works without its TLS Secret; the listener of a Gateway does not. */
const hasDefaultCertificate = (path: Use['path']): boolean => path.includes('tls') && !path.includes('certificateRefs')

/** Whether the object that has this reference cannot work without the referenced object. */
function isEssential({ path, address }: Pick<Use, 'path' | 'address'>, { object }: Declared): boolean {
  // A program need not connect to an address in its variables.
  if (address || path.includes('imagePullSecrets') || hasDefaultCertificate(path)) return false
  if (!podTemplatePath(object))
    return !/Binding$|^HorizontalPodAutoscaler$|^ServiceAccount$|^Ingress$/.test(object.kind) && !isOptedOut(object)
  // The kubelet skips a volume that no container mounts.
  const volume = path.includes('volumes') && fieldAt(object, [...path.slice(0, path.indexOf('volumes') + 2), 'name'])
  const isMounted = fieldsAt(containerFields(object), 'volumeMounts.name').some(({ value }) => value === volume)
  return mustStart(object) && (!volume || isMounted || path.includes('persistentVolumeClaim'))
}

const willBePruned = ({ lab }: Catalog, live: AnyObject): boolean => isManagedByLab(lab, live) && !holdsData(live)

/** What Kubernetes and kubeadm create. */
const isBuiltInObject = (ref: ObjectRef): boolean =>
  isClusterDefault(ref) ||
  [
    /^ConfigMap .*\/kube-root-ca\.crt$/,
    /^ClusterRole (cluster-admin|admin|edit|view|system:.*)$/,
    /^PriorityClass system-(cluster|node)-critical$/,
    /^Role kube-system\/(extension-apiserver-authentication-reader|system:.*)$/,
    /^Service (default\/kubernetes|kube-system\/kube-dns)$/,
    /^ServiceAccount kube-system\/(.*-controller|horizontal-pod-autoscaler|coredns|kube-proxy)$/,
  ].some(pattern => pattern.test(showRef(ref)))

/** The workloads whose ServiceAccount may create objects of an API resource, keyed by resource, such as `secrets`. */
export function findCreators(catalog: Catalog): ReadonlyMap<string, readonly Declared[]> {
  const workloads = catalog.objects.filter(({ ref }) => podTemplatePath(ref))
  return indexBy(workloads, workload =>
    catalog
      .dependenciesOf(workload)
      .flatMap(({ object }) => (object.roleRef ? referencesOf(object) : []))
      .flatMap(role => valuesAt(catalog.find(role)?.object, 'rules'))
      .filter(rule => stringsAt(rule, 'verbs').some(verb => verb === 'create' || verb === '*'))
      .flatMap(rule => stringsAt(rule, 'resources')),
  )
}

/** Returns a predicate for objects that a controller or a pod is likely to create. */
function predictCreated(catalog: Catalog): (use: Use) => boolean {
  let creators: ReturnType<typeof findCreators> | undefined
  const custom = catalog.ofKind('custom').filter(each => catalog.crdOf(each.ref) && mayCreateObjects(each))
  const sets = catalog.ofKind('StatefulSet')
  const hasCertManager = catalog.crdOf({ apiVersion: 'cert-manager.io/v1', kind: 'Certificate' }) !== undefined
  return ({ ref, declared, path }) => {
    creators ??= findCreators(catalog)
    const isInNamespace = (other: Declared) => other.ref.namespace === ref.namespace
    // Operators name what they create after the custom resource, or as its spec says.
    const isNamedBy = ({ object }: Declared) =>
      `${ref.name}-`.startsWith(`${object.metadata.name}-`) ||
      stringsAt(object, 'spec.secretName', 'spec.target.name').includes(ref.name)
    const asksForCertificate = Object.keys(declared.object.metadata.annotations ?? {}).some(key =>
      key.startsWith('cert-manager.io/'),
    )
    return (
      custom.filter(isInNamespace).some(isNamedBy) ||
      (creators.get(builtInKind(ref)?.resource ?? '') ?? [])
        .filter(isInNamespace)
        .some(({ bundle }) => bundle === declared.bundle) ||
      (ref.kind === 'PersistentVolumeClaim' && sets.some(({ object }) => isClaimOf(object, ref))) ||
      (path.includes('tls') && hasCertManager && asksForCertificate)
    )
  }
}

const keysOf = ({ holder }: Use): readonly Field[] => ['key', 'items.key'].flatMap(at => fieldsAt([holder], at))

const portsOf = ({ holder }: Use): readonly Field[] =>
  ['port', 'port.number', 'port.name']
    .flatMap(at => fieldsAt([holder], at))
    .filter(({ value }) => typeof value !== 'object')

const keysIn = (object: AnyObject): readonly string[] =>
  ['data', 'binaryData'].flatMap(field => Object.keys(object[field] ?? {}))

/** `Deployment default/web and 2 more refer`. */
function nameUsers(uses: readonly Use[]): string {
  const [first, ...others] = new Set(uses.map(({ declared }) => declared.id))
  return others.length > 0 ? `${first} and ${others.length} more refer` : `${first} refers`
}

/** What happens without an object that is not essential. */
function describeFallback({ path }: Use): string {
  if (path.includes('imagePullSecrets')) return '. Only private images need it'
  return hasDefaultCertificate(path) ? ". HTTPS uses the controller's default certificate" : ''
}

const entryFields: Readonly<Record<string, string>> = { Secret: 'secrets', ConfigMap: 'configMaps' }

/** The line of an app's entry that would supply a Secret or ConfigMap. */
function describeSupply({ ref, path }: Use, { bundle }: Declared, key?: string): string | undefined {
  const field = entryFields[ref.kind]
  if (!field) return undefined
  let source = '{ envFile: ./.env }'
  if (path.includes('volumes') || path.includes('annotations'))
    source = key ? `{ files: { ${key}: ./FILE } }` : '{ files: [./FILE] }'
  if (path.includes('tls')) source = '{ type: kubernetes.io/tls, files: [./tls.crt, ./tls.key] }'
  if (path.includes('imagePullSecrets'))
    source = '{ type: kubernetes.io/dockerconfigjson, files: { .dockerconfigjson: ./config.json } }'
  return `under apps.${bundle.name}: \`${field}: { ${ref.name}: ${source} }\``
}

/** Comparing a name with more candidates than this takes too long if many are missing. */
const maxCandidates = 100

/** Whether an object is in the namespace `default` only because neither its file nor its app names one. */
const namesNoNamespace = ({ bundle, place, ref }: Declared): boolean =>
  !bundle.namespace &&
  ref.namespace === 'default' &&
  bundle.documents.some(
    ({ object: { kind, metadata }, ...other }) =>
      other.place === place && kind === ref.kind && metadata.name === ref.name && !metadata.namespace,
  )

/** What a reference may have meant, and how the app's entry could supply the object. */
function adviseOnMissing(use: Use, ofKind: readonly Declared[], isApp: boolean): string {
  const { ref, declared } = use
  const namesakes = ofKind.filter(other => other.ref.name === ref.name)
  const namesake = namesakes.find(other => other.bundle === declared.bundle) ?? namesakes[0]
  const elsewhere = namesake && `${namesake.id}, at ${namesake.place}, is in another namespace`
  if (namesake && use.address) return `${elsewhere}: write the host ${ref.name}.${namesake.ref.namespace}.svc`
  if (namesake?.bundle === declared.bundle && isApp && ref.namespace === 'default' && namesNoNamespace(declared))
    return `${elsewhere}. Write under apps.${namesake.bundle.name}: \`namespace: ${namesake.ref.namespace}\`, which acts like \`kubectl apply -n\`. Or give both objects the same namespace.`
  const candidates = ofKind.flatMap(other => (other.ref.namespace === ref.namespace ? [other.ref.name] : []))
  const suggestion =
    closest(ref.name, candidates.slice(0, maxCandidates), 2) ??
    closest(
      ref.name,
      candidates.filter(name => name.startsWith(ref.name) || ref.name.startsWith(name)),
    )
  const supply = isApp && describeSupply(use, declared)
  const choice = candidates.length > 0 && candidates.length < 10 ? `one of: ${candidates.join(', ')}` : 'another'
  return [
    elsewhere && `${elsewhere}.`,
    suggestion && `Did you mean ${suggestion}? If not:`,
    supply ? `Supply it ${supply}` : `Add a manifest for it, or refer to ${choice}.`,
  ]
    .filter(Boolean)
    .join(' ')
}

/** One finding for all keys or ports that the target lacks. */
function findMissingParts(
  uses: readonly Use[],
  target: Declared,
  isApp: boolean,
  isCreatedLater: (use: Use) => boolean,
): readonly Finding[] {
  const { object, ref } = target
  const isService = ref.kind === 'Service'
  // Kubernetes fills in a token, and an ExternalName Service accepts any port.
  if (object.type === 'kubernetes.io/service-account-token' || fieldAt(object, ['spec', 'externalName'])) return []
  const present = isService
    ? [...valuesAt(object, 'spec.ports.port'), ...valuesAt(object, 'spec.ports.name')].map(String)
    : keysIn(object)
  const missing = uses.flatMap(use =>
    (isService ? portsOf(use) : keysOf(use))
      .map(({ value, path }) => ({ use, path, name: String(value) }))
      .filter(({ name }) => !present.includes(name)),
  )
  const [first] = missing
  if (!first) return []
  const names = [...new Set(missing.map(({ name }) => name))]
  const suggestions = isService ? present.slice(0, 1) : names.flatMap(name => closest(name, present) ?? [])
  const parts = `${isService ? 'port' : 'key'}${plural(names)} ${names.join(', ')}`
  const supply = isApp && describeSupply(first.use, target, first.name)
  const them = names.length > 1 ? 'them' : 'it'
  const add = suggestions.length > 0 ? `Did you mean ${suggestions.join(', ')}? Otherwise add` : 'Add'
  return [
    {
      declared: first.use.declared,
      path: first.path,
      ...(first.use.address && { address: first.use.address.host }),
      message: `${nameUsers(missing.map(({ use }) => use))} to the ${parts} of ${target.id}, which has ${present.length > 0 ? `only ${present.join(', ')}` : 'none'}`,
      next: `${add} ${them} at ${target.place}${supply ? `, or supply ${them} ${supply}` : '.'}`,
      severity: errorIf(missing.some(({ use }) => use.isEssential && (isService || !isCreatedLater(use)))),
      async isResolved(reader) {
        const live = await reader.find(ref)
        return names.every(name => live && keysIn(live).includes(name) && !appliedKeys(live, 'data').includes(name))
      },
    },
  ]
}
