/** JSON schemas of kinds: from the OpenAPI document of Kubernetes (scripts/schemas.ts), and from CRDs. */
import { existsSync, readFileSync } from 'node:fs'
import type { SchemaObject as Schema } from '@cfworker/json-schema'
import { quantityPattern } from '../../../kube/manifest/quantity.ts'
import { fieldAt, isMapping } from '../../../kube/manifest/read/parsed.ts'
import { stringsAt } from '../../../kube/manifest/references.ts'
import { mappingAt } from '../../../kube/manifest/selectors.ts'
import { minorOf } from '../../../kube/versions.ts'

/** Keyed by the name used in `$ref`, such as `core.v1.PodSpec`. Kinds are also listed as `apps/v1 Deployment`. */
export type Definitions = Record<string, Schema>

export const schemaFile = (minor: string): URL => new URL(`schemas/${minor}.jsonl`, import.meta.url)

const oneOf = (...values: readonly string[]): Schema => ({ enum: values.slice() })
/** An enum that also accepts the empty string, which selects the default. */
const optional = (...values: readonly string[]): Schema => oneOf(...values, '')
const dnsLabel = {
  pattern: '^([a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?)?$',
  description: 'up to 63 lower-case letters, digits and dashes',
}
const port = { minimum: 1, maximum: 65535, description: 'a number from 1 to 65535' }
const protocol = optional('TCP', 'UDP', 'SCTP')
const accessModes = { items: oneOf('ReadWriteOnce', 'ReadOnlyMany', 'ReadWriteMany', 'ReadWriteOncePod') }

/** The OpenAPI document has no enums or formats. These are from pkg/apis/GROUP/validation of Kubernetes. */
const constraints: Readonly<Record<string, Readonly<Record<string, Schema>>>> = {
  'meta.v1.ObjectMeta': {
    labels: {
      additionalProperties: {
        type: 'string',
        pattern: '^([a-zA-Z0-9]([-\\w.]{0,61}[a-zA-Z0-9])?)?$',
        description: 'up to 63 letters, digits, dashes, dots and underscores',
      },
    },
  },
  'core.v1.Container': { name: dnsLabel, imagePullPolicy: optional('Always', 'IfNotPresent', 'Never') },
  'core.v1.ContainerPort': {
    name: { pattern: '^[-a-z0-9]{0,15}$', description: 'up to 15 lower-case letters, digits and dashes' },
    containerPort: port,
    protocol,
  },
  'core.v1.Volume': { name: dnsLabel },
  'core.v1.ServiceSpec': { type: optional('ClusterIP', 'NodePort', 'LoadBalancer', 'ExternalName') },
  'core.v1.ServicePort': { name: dnsLabel, port, protocol },
  'core.v1.PersistentVolumeSpec': { accessModes },
  'core.v1.PersistentVolumeClaimSpec': { accessModes },
  'apps.v1.DeploymentStrategy': { type: optional('RollingUpdate', 'Recreate') },
  'networking.v1.HTTPIngressPath': { pathType: oneOf('Prefix', 'Exact', 'ImplementationSpecific') },
  'networking.v1.IngressRule': {
    host: {
      pattern: '^(?!(\\d+\\.){3}\\d+$)(\\*\\.)?[-a-z0-9.]*$',
      description: 'a DNS name in lower case, without a port',
    },
  },
}

/** Undefined for a version of Kubernetes whose schemas we do not have. */
export function loadDefinitions(version: string): Definitions | undefined {
  const file = schemaFile(minorOf(version))
  if (!existsSync(file)) return undefined
  const definitions: Definitions = Object.fromEntries(
    readFileSync(file, 'utf8')
      .trim()
      .split('\n')
      .map(line => JSON.parse(line)),
  )
  for (const [name, schema] of Object.entries(definitions)) {
    const { properties } = schema
    if (!properties) continue
    schema.additionalProperties = false
    for (const [field, more] of Object.entries(constraints[name] ?? {})) Object.assign(properties[field] ?? {}, more)
  }
  return {
    ...definitions,
    'util.intstr.IntOrString': { type: ['integer', 'string'] },
    'api.resource.Quantity': {
      type: ['number', 'string'],
      pattern: quantityPattern.source,
      description: 'a quantity such as 512Mi, 1G or 250m',
    },
  }
}

/** The `openAPIV3Schema` of a CRD, without what only the API server can evaluate: Go's patterns, formats and CEL. */
export function convertCrdSchema(source: unknown, isResource = true): Schema {
  if (!isMapping(source)) return {}
  const { type, minimum, maximum, items, additionalProperties } = source
  const written = mappingAt(source, 'properties')
  const properties = {
    ...Object.fromEntries(Object.entries(written).map(([name, field]) => [name, convertCrdSchema(field, false)])),
    ...((isResource || source['x-kubernetes-embedded-resource'] === true) && {
      apiVersion: {},
      kind: {},
      metadata: {},
      status: {},
    }),
  }
  const isClosed = source.properties && !additionalProperties && !source['x-kubernetes-preserve-unknown-fields']
  return {
    ...({ type: type || undefined, minimum, maximum } as Schema),
    ...(Array.isArray(source.enum) && { enum: source.enum }),
    ...(isMapping(items) && { items: convertCrdSchema(items, false) }),
    ...(isMapping(additionalProperties) && { additionalProperties: convertCrdSchema(additionalProperties, false) }),
    ...(isClosed ? { additionalProperties: false } : {}),
    properties,
    required: stringsAt(source, 'required').filter(name => fieldAt(written, [name, 'default']) === undefined),
  }
}
