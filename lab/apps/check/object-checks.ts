/** Lints the objects of a lab before it has a cluster. */

import { isIPv4 } from 'node:net'
import type { SchemaObject as Schema } from '@cfworker/json-schema'
import { isCustom } from '../../../kube/api/kinds.ts'
import { type Catalog, type Declared, indexBy } from '../../../kube/manifest/catalog.ts'
import { fieldAt } from '../../../kube/manifest/read/parsed.ts'
import { valuesAt } from '../../../kube/manifest/references.ts'
import { defaultServiceSubnet } from '../../../kube/nodes/service-subnet.ts'
import type { BuildOf } from '../read/dockerfile.ts'
import { findAutoscalersWithoutRequests } from './autoscalers.ts'
import { findDatabaseProblems } from './databases.ts'
import type { Finding } from './finding.ts'
import { findGatewayProblems, findHostClashes } from './gateway-routes.ts'
import { createFieldCheck } from './invalid-fields.ts'
import { findMisdirectedProbes } from './listening-ports.ts'
import { findUnresolved } from './missing-references.ts'
import { addOldAddresses, findOldAddresses, isInNetworks } from './old-addresses.ts'
import { findUnschedulable, type PlannedNode } from './scheduling.ts'
import { convertCrdSchema, type Definitions, loadDefinitions } from './schemas.ts'
import { findBrokenRewrites, findEarlyHooks, findIdleSelectors } from './services.ts'
import { findUnknownKinds } from './unknown-kinds.ts'
import { findProgramProblems } from './unrunnable-programs.ts'
import { findVariableProblems } from './variables.ts'
import { judgeFiles } from './verdict-findings.ts'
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
  /** The names of the hosts, and their addresses if the inventory has them. */
  readonly hosts?: readonly string[]
  readonly controlPlane?: string | undefined
  /** Addresses that the inventory replaces or keeps. */
  readonly knownTexts?: readonly string[]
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
    hosts = [],
    controlPlane = 'cp',
    knownTexts = [],
  }: Lab,
): readonly Finding[] {
  if (objects.length === 0) return []
  const definitions = loadDefinitions(kubernetesVersion)
  const isApp = ({ bundle }: Declared): boolean => apps.includes(bundle.name)
  const invalid: Finding[] = []
  const unknown: Declared[] = []
  for (const ofKind of indexBy(objects, ({ ref }) => [`${ref.apiVersion} ${ref.kind}`]).values()) {
    const schema = findSchema(ofKind[0] as Declared, catalog, definitions)
    if (!schema) {
      for (const declared of ofKind) unknown.push(declared)
      continue
    }
    // Skip templates that will be rendered again: they still contain placeholders.
    const checked = ofKind.filter(declared => isApp(declared) || !('render' in declared))
    if (checked.length === 0) continue
    const check = createFieldCheck(schema, definitions ?? {}, serviceSubnet)
    for (const declared of checked) invalid.push(...check(declared))
  }
  const oldAddresses = findOldAddresses(objects.filter(isApp), buildOf, { hosts, controlPlane, serviceSubnet }).filter(
    ({ text }) => !knownTexts.includes(text) && !isInNetworks(text, outsideNetworks),
  )
  const mayBeMutated = ['MutatingWebhookConfiguration', 'MutatingAdmissionPolicy'].some(
    kind => catalog.ofKind(kind).length > 0,
  )
  // Requests from this machine arrive at the control plane.
  const judged = judgeFiles(
    catalog,
    objects,
    nodes.find(({ name }) => name === controlPlane),
  )
  return [
    ...(mayBeMutated
      ? invalid.map(finding => ({ ...finding, isInvalid: false, severity: 'warning' as const }))
      : invalid),
    ...findUnknownKinds(catalog, unknown, isApp, [
      ...findUnresolved(catalog, objects, isApp, buildOf, judged.failing),
      ...judged.findings,
      ...findIdleSelectors(catalog, objects),
    ]),
    ...findUnschedulable(catalog, objects, nodes),
    ...findVolumeProblems(catalog, objects, nodes, isApp),
    ...findDatabaseProblems(catalog, objects),
    ...findGatewayProblems(catalog, objects),
    ...findHostClashes(catalog, objects),
    ...findAutoscalersWithoutRequests(catalog, objects),
    ...findBrokenRewrites(objects),
    ...findEarlyHooks(catalog, objects),
    ...findProgramProblems(objects, buildOf),
    ...findMisdirectedProbes(catalog, objects, buildOf),
    ...addOldAddresses(
      findVariableProblems(catalog, objects, buildOf, {
        serviceSubnet,
        outsideNetworks: [...outsideNetworks, ...knownTexts.filter(text => isIPv4(text))],
      }),
      oldAddresses,
      serviceSubnet,
    ),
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
