/** Lints the objects of a lab before it has a cluster. */

import type { Schema } from '@cfworker/json-schema'
import { isCustom } from '../../api/kinds.ts'
import { defaultServiceSubnet } from '../../nodes/service-subnet.ts'
import { type Catalog, type Declared, indexBy } from '../catalog.ts'
import { fieldAt } from '../read/parsed.ts'
import { valuesAt } from '../references.ts'
import { findAutoscalersWithoutRequests } from './autoscalers.ts'
import { findDatabaseProblems } from './databases.ts'
import { type BuildOf, findMisdirectedProbes } from './dockerfiles.ts'
import type { Finding } from './finding.ts'
import { findGatewayProblems, findHostClashes } from './gateways.ts'
import { findUnknownKinds } from './kinds.ts'
import { findUnschedulable, type PlannedNode } from './placement.ts'
import { findProgramProblems } from './programs.ts'
import { convertCrdSchema, type Definitions, loadDefinitions } from './schemas.ts'
import { findBrokenRewrites, findEarlyHooks, findUnmatchedSelectors } from './services.ts'
import { findUnresolved } from './unresolved.ts'
import { findInvalidFields } from './validate.ts'
import { findVariableProblems } from './variables.ts'
import { findVolumeProblems } from './volumes.ts'

interface Lab {
  readonly kubernetesVersion: string
  readonly serviceSubnet?: string
  readonly nodes: readonly PlannedNode[]
  /** Bundles with an entry under `apps`, which advice can refer to. */
  readonly apps: readonly string[]
  readonly buildOf?: BuildOf
  /** Networks in the Service range that belong to machines outside the lab. */
  readonly outsideNetworks?: readonly string[]
  /** No Docker Desktop runs the hosts, or answers their DNS queries. */
  readonly lacksDockerDesktop?: boolean
}

/** Returns findings about `objects`. Their references are resolved in the whole catalog. */
export function lint(
  catalog: Catalog,
  objects: readonly Declared[],
  {
    kubernetesVersion,
    nodes,
    apps,
    serviceSubnet = defaultServiceSubnet,
    buildOf = () => undefined,
    outsideNetworks = [],
    lacksDockerDesktop = false,
  }: Lab,
): readonly Finding[] {
  if (objects.length === 0) return []
  const definitions = loadDefinitions(kubernetesVersion)
  const isApp = ({ bundle }: Declared): boolean => apps.includes(bundle.name)
  const invalid: Finding[] = []
  const unknown: Declared[] = []
  for (const ofKind of indexBy(objects, ({ ref }) => [`${ref.apiVersion} ${ref.kind}`]).values()) {
    const schema = findSchema(ofKind[0] as Declared, catalog, definitions)
    for (const declared of ofKind)
      if (!schema) unknown.push(declared)
      // Skip templates that will be rendered again: they still contain placeholders.
      else if (!('render' in declared))
        invalid.push(...findInvalidFields(declared, schema, definitions ?? {}, serviceSubnet))
  }
  const mayBeMutated = ['MutatingWebhookConfiguration', 'MutatingAdmissionPolicy'].some(
    kind => catalog.ofKind(kind).length > 0,
  )
  return [
    ...(mayBeMutated
      ? invalid.map(finding => ({ ...finding, isInvalid: false, severity: 'warning' as const }))
      : invalid),
    ...findUnknownKinds(catalog, unknown, isApp, [
      ...findUnresolved(catalog, objects, isApp, buildOf),
      ...findUnmatchedSelectors(catalog, objects),
    ]),
    ...findUnschedulable(catalog, objects, nodes),
    ...findVolumeProblems(catalog, objects, nodes),
    ...findDatabaseProblems(catalog, objects),
    ...findGatewayProblems(catalog, objects),
    ...findHostClashes(catalog, objects),
    ...findAutoscalersWithoutRequests(catalog, objects),
    ...findBrokenRewrites(objects),
    ...findEarlyHooks(catalog, objects),
    ...findProgramProblems(objects, buildOf),
    ...findMisdirectedProbes(catalog, objects, buildOf),
    ...findVariableProblems(catalog, objects, buildOf, { serviceSubnet, outsideNetworks, lacksDockerDesktop }),
  ]
}

/** Undefined for a kind that neither Kubernetes nor a CRD of the lab serves. */
function findSchema({ ref }: Declared, catalog: Catalog, definitions: Definitions | undefined): Schema | undefined {
  const builtIn = definitions?.[`${ref.apiVersion} ${ref.kind}`]
  if (builtIn || !isCustom(ref)) return definitions ? builtIn : {}
  const version = valuesAt(catalog.crdOf(ref)?.object, 'spec.versions').find(
    each => fieldAt(each, ['served']) && ref.apiVersion.endsWith(`/${fieldAt(each, ['name'])}`),
  )
  return version ? convertCrdSchema(fieldAt(version, ['schema', 'openAPIV3Schema'])) : undefined
}
