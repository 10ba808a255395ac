/**
 * Writes lab/apps/check/schemas from api/openapi-spec/swagger.json of Kubernetes (Apache-2.0), for each minor of
 * kube/versions.ts: the names and types of the fields of stable kinds. Needs Go, which downloads the module.
 * node scripts/schemas.ts
 */
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { SchemaObject as Schema } from '@cfworker/json-schema'
import { kubernetesMinors } from '../kube/versions.ts'
import { type Definitions, schemaFile } from '../lab/apps/check/schemas.ts'

/** Manifests do not set a status, and the schema inside a CRD is large and may hold any value. */
const unchecked = /Status$|JSONSchemaProps$|RawExtension$/

/** Required by the OpenAPI spec, but the API server has a default or accepts the zero value. */
const defaulted = ['apiGroup', 'value']

function extract(source: Definitions): ReadonlyMap<string, object> {
  const extracted = new Map<string, object>()
  function refer(name: string): object {
    if (unchecked.test(name)) return {}
    const $ref = name.split('.').slice(-3).join('.')
    if (!extracted.has($ref)) extracted.set($ref, {}).set($ref, reduce(source[name] ?? {}))
    return { $ref }
  }
  function reduce({ $ref, type, required, items, properties, additionalProperties }: Schema): object {
    if ($ref) return refer($ref.replace('#/definitions/', ''))
    return {
      type,
      required: required?.filter(name => !defaulted.includes(name)),
      items: items && reduce(items as Schema),
      additionalProperties: additionalProperties && reduce(additionalProperties as Schema),
      properties:
        properties &&
        Object.fromEntries(Object.entries(properties).map(([name, field]) => [name, reduce(field as Schema)])),
    }
  }
  for (const [name, schema] of Object.entries(source)) {
    if (!(schema.properties?.metadata as Schema | undefined)?.$ref?.endsWith('.ObjectMeta')) continue
    for (const { group, version, kind } of schema['x-kubernetes-group-version-kind'] ?? [])
      if (/^v\d+$/.test(version)) extracted.set(`${group ? `${group}/` : ''}${version} ${kind}`, refer(name))
  }
  return extracted
}

for (const [minor, { patches }] of Object.entries(kubernetesMinors)) {
  const download = execFileSync('go', ['mod', 'download', '-json', `k8s.io/kubernetes@v${patches[0]}`], {
    encoding: 'utf8',
  })
  const { definitions } = JSON.parse(
    readFileSync(join(JSON.parse(download).Dir, 'api/openapi-spec/swagger.json'), 'utf8'),
  )
  writeFileSync(
    schemaFile(minor),
    [...extract(definitions)]
      .map(entry => `${JSON.stringify(entry)}\n`)
      .sort()
      .join(''),
  )
}
