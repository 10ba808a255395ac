// Finds misspelled paths of a rubric in the cluster's OpenAPI schema.
import { closest } from '../../engine/suggest.ts'
import type { KindRef } from '../../kube/api/objects.ts'

/** The parts of an OpenAPI 3 schema that name fields. */
interface Schema {
  readonly $ref?: string
  readonly allOf?: readonly Schema[]
  readonly type?: string
  readonly items?: Schema
  readonly properties?: Readonly<Record<string, Schema>>
  readonly additionalProperties?: unknown
  readonly 'x-kubernetes-preserve-unknown-fields'?: boolean
  readonly 'x-kubernetes-group-version-kind'?: readonly Readonly<Record<'group' | 'version' | 'kind', string>>[]
}

export interface OpenApi {
  readonly components?: { readonly schemas?: Readonly<Record<string, Schema>> }
}

/** Returns a message for each unknown field. The paths must have no item selectors such as `[0]`. */
export function findUnknownFields(
  { components: { schemas = {} } = {} }: OpenApi,
  { apiVersion, kind }: KindRef,
  paths: readonly string[],
): readonly string[] {
  function resolve(schema: Schema): Schema {
    const inner = schema.allOf?.[0] ?? schema.items ?? schemas[schema.$ref?.split('/').at(-1) ?? '']
    return inner ? resolve(inner) : schema
  }

  function explain(parent: Schema, path: string, above: string): string | undefined {
    const schema = resolve(parent)
    const { type = 'object', properties = {} } = schema
    const names = Object.keys(properties)
    const name = names.find(one => path === one || path.startsWith(`${one}.`))
    if (name === path) return undefined
    if (name !== undefined) return explain(properties[name] ?? {}, path.slice(name.length + 1), `${above}${name}.`)
    const isOpen = names.length === 0 || schema.additionalProperties || schema['x-kubernetes-preserve-unknown-fields']
    if (type === 'object' && isOpen) return undefined
    const [word = ''] = path.split('.')
    const meant = /^\d+$/.test(word) ? `${above.slice(0, -1)}[${word}]` : closest(word, names)
    return `${kind} has no field ${above}${word || path}${meant ? `; did you mean ${meant}?` : ''}`
  }

  const root = Object.values(schemas).find(schema =>
    schema['x-kubernetes-group-version-kind']?.some(
      one => one.kind === kind && [one.group, one.version].filter(Boolean).join('/') === apiVersion,
    ),
  )
  return [...new Set(paths.flatMap(path => explain(root ?? {}, path, '') ?? []))]
}
