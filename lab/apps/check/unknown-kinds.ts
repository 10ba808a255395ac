import { counted } from '../../../engine/report/text.ts'
import { isUnknownKind } from '../../../kube/api/errors.ts'
import { gatewayGroup, isCustom } from '../../../kube/api/kinds.ts'
import { groupOf, type ObjectRef } from '../../../kube/api/objects.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import { type Catalog, type Declared, indexBy } from '../../../kube/manifest/catalog.ts'
import { fieldAt } from '../../../kube/manifest/read/parsed.ts'
import { podSpecOf, stringsAt, valuesAt } from '../../../kube/manifest/references.ts'
import { type Finding, plural } from './finding.ts'
import { findCreators } from './missing-references.ts'
import { mayCreateObjects } from './services.ts'

/** The operators for these kinds would need the private key or secret store of the app's authors. */
const externalSecretKind = /^(SealedSecret|ExternalSecret|(Cluster)?SecretStore)$/

/**
 * Findings for `objects`, which have no schema, followed by the `others`. All of an app's kinds that need an
 * operator share one finding, which replaces the findings about missing objects that the operator would create.
 */
export function findUnknownKinds(
  catalog: Catalog,
  objects: readonly Declared[],
  isApp: (declared: Declared) => boolean,
  others: readonly Finding[],
): readonly Finding[] {
  if (objects.length === 0) return others
  const installers = findCreators(catalog).get('customresourcedefinitions') ?? []
  // An operator that installs its own CRDs also has RBAC permissions in their group.
  const groups = catalog.objects.flatMap(({ object, bundle }) => [
    ...(object.kind === 'APIService' ? stringsAt(object, 'spec.group') : []),
    ...(installers.some(installer => installer.bundle === bundle) ? stringsAt(object, 'rules.apiGroups') : []),
  ])
  const needsOperator = ({ ref }: Declared) => isCustom(ref) && !catalog.crdOf(ref)
  const unknown = objects.filter(each => !needsOperator(each) || !groups.includes(groupOf(each.ref)))
  const creators = unknown.filter(needsOperator).filter(mayCreateObjects)
  const causeOf = (each: Declared) => [`${each.bundle.name} ${needsOperator(each) ? '' : each.ref.apiVersion}`]
  const findings = [...indexBy(unknown, causeOf).values()].map((group): Finding => {
    const [declared] = group as readonly [Declared]
    const kinds = [...new Map(group.map(({ ref }) => [`${ref.apiVersion} ${ref.kind}`, ref])).values()]
    const names = [...indexBy(kinds, ({ apiVersion }) => [apiVersion])].map(
      ([apiVersion, refs]) => `${refs.map(({ kind }) => kind).join(', ')} of ${apiVersion}`,
    )
    const more = group.length > 1 ? ` and ${counted(group.length - 1, 'other object')}` : ''
    const dependentFindings = others.filter(other =>
      group.some(each => creators.includes(each) && wouldResolve(each, other)),
    )
    return {
      declared,
      path: ['kind'],
      message: `${declared.id}${more} cannot be applied: nothing in the lab defines the kind${plural(kinds)} ${names.join('; ')}`,
      next: needsOperator(declared)
        ? adviseOnOperators(
            kinds,
            isApp(declared) ? declared.bundle.name : undefined,
            describeLoss(dependentFindings, findVolumeUsers(catalog, group)),
          )
        : adviseOnVersion(declared, catalog),
      severity: 'error',
      ...(needsOperator(declared) && { omit: [...new Set(kinds.map(({ kind }) => kind))] }),
      isResolved: async reader => (await Promise.all(kinds.map(kind => isServed(reader, kind)))).every(Boolean),
    }
  })
  return [...findings, ...others.filter(other => !creators.some(creator => wouldResolve(creator, other)))]
}

/** Operators whose GitHub releases have one file that installs them, by API group. */
const operators: Readonly<Record<string, readonly [name: string, repository: string, file: string]>> = {
  'cert-manager.io': ['cert-manager', 'cert-manager/cert-manager', 'cert-manager.yaml'],
  'monitoring.coreos.com': ['prometheus-operator', 'prometheus-operator/prometheus-operator', 'bundle.yaml'],
  'rabbitmq.com': ['rabbitmq-operator', 'rabbitmq/cluster-operator', 'cluster-operator.yml'],
}

function adviseOnOperators(kinds: readonly ObjectRef[], app: string | undefined, loss: string): string {
  const groups = [...new Set(kinds.filter(({ kind }) => !externalSecretKind.test(kind)).map(groupOf))]
  const additions = groups.map(group => {
    if (group === gatewayGroup)
      return 'Add the CRDs and a controller of your own as apps: docs/systems/platform.md#gateway-api'
    const [name, repository, file] = operators[group] ?? []
    return name
      ? `Add under apps: \`${name}: { manifests: https://github.com/${repository}/releases/download/VERSION/${file} }\``
      : `Add the operator of ${group} as an app, from its URL or chart: docs/guides/apps.md#operators`
  })
  if (!app) return additions.join('\n') || 'Add the operator as an app.'
  const omit = `\`omit: [${[...new Set(kinds.map(({ kind }) => kind))].join(', ')}]\``
  return [...additions, `${additions.length > 0 ? 'Or write' : 'Write'} under apps.${app}: ${omit}. ${loss}.`].join(
    '\n',
  )
}

/** What an app lacks without its operators: the objects and pods that they would create, and the CSI volumes. */
function describeLoss(dependents: readonly Finding[], volumeUsers: readonly Declared[]): string {
  const lost = dependents.map(({ missing: [kind, name] = [], declared }) =>
    kind === 'containers' ? `the pods of ${declared.id}` : `${kind} ${name}`,
  )
  const supply = dependents.some(({ missing }) => missing?.[0] === 'Secret') ? '; supply a Secret under `secrets`' : ''
  const losses = [
    ...(lost.length > 0 ? [`Then nothing makes ${lost.join(', ')}${supply}`] : []),
    ...volumeUsers.map(({ id }) => `${id} then needs another volume in place of its CSI volume`),
  ]
  return losses.join('. ') || 'The app then runs without those objects'
}

/** Operators name what they create after the custom resource, or as its spec says. */
function wouldResolve({ ref, object }: Declared, { missing: [kind, name] = [], declared }: Finding): boolean {
  if (!kind || (declared.ref.namespace ?? ref.namespace) !== ref.namespace) return false
  if (/Secret$|^Certificate$/.test(ref.kind))
    return kind === 'Secret' && name === (stringsAt(object, 'spec.secretName', 'spec.target.name')[0] ?? ref.name)
  // For a selector without pods, compare the name of the selecting object.
  return `${kind === 'containers' ? declared.ref.name : name}-`.startsWith(`${ref.name}-`)
}

/** The workloads with a CSI volume that names one of these objects, such as a SecretProviderClass. */
const findVolumeUsers = (catalog: Catalog, objects: readonly Declared[]): readonly Declared[] =>
  catalog.objects.filter(({ object, ref }) =>
    valuesAt(podSpecOf(object), 'volumes.csi.volumeAttributes')
      .flatMap(attributes => Object.values(attributes ?? {}))
      .some(name => objects.some(other => other.ref.name === name && other.ref.namespace === ref.namespace)),
  )

function adviseOnVersion({ ref }: Declared, catalog: Catalog): string {
  const served = valuesAt(catalog.crdOf(ref)?.object, 'spec.versions').findLast(version => fieldAt(version, ['served']))
  return served
    ? `Write \`apiVersion: ${groupOf(ref)}/${fieldAt(served, ['name'])}\`.`
    : 'Correct `apiVersion` or `kind`.'
}

const isServed = (reader: ClusterReader, ref: ObjectRef): Promise<boolean> =>
  reader.get(ref).then(
    () => true,
    error => (isUnknownKind(error) ? false : Promise.reject(error)),
  )
