// Generates lab/inventory/schema.json from the definitions that validate an inventory.
import { readFileSync } from 'node:fs'
import * as z from 'zod'
import { AddressesOf } from '../../engine/inventory/lab.ts'
import { providerNames } from '../../engine/inventory/provider-fields.ts'
import { schemaFor } from '../../engine/inventory/schema.ts'
import type { Var } from '../../engine/play/roles/role.ts'
import { fieldAt } from '../../kube/manifest/read/parsed.ts'
import { upstreamVars } from '../../kube/upstream.ts'
import { accessFields } from '../../kube/upstream-access.ts'
import { testShape } from '../apps/read/test-forms.ts'
import { systems } from '../inventory/lab-systems.ts'
import * as roles from '../inventory/roles.ts'

type Schema = z.core.JSONSchema.JSONSchema

const convert = (type: z.ZodType): Schema =>
  z.toJSONSchema(type, {
    target: 'draft-7',
    io: 'input',
    unrepresentable: 'any',
    override({ zodSchema, jsonSchema }) {
      // Every `z.preprocess` of the inventory also accepts a string as shorthand.
      const { def } = zodSchema._zod
      if (def.type === 'pipe' && def.in._zod.def.type === 'transform' && typeof jsonSchema.type === 'string')
        Object.assign(jsonSchema, { type: [jsonSchema.type, 'string'] })
      // The variables of an entry of `roles:` are those of one role.
      const { properties } = jsonSchema
      if (properties?.vars) properties.vars = properties.role ? { type: 'object' } : { $ref: '#/definitions/vars' }
    },
  })

/** As in `checkVars`, the default defines the type. */
function typeOf(sample: Var | undefined): Schema {
  if (sample === null || sample === undefined) return {}
  if (sample instanceof AddressesOf) return typeOf([''])
  if (Array.isArray(sample)) return { type: 'array', items: typeOf(sample[0]) }
  if (typeof sample === 'object')
    return { type: 'object', properties: mapValues(sample as Record<string, Var>, typeOf) }
  return { type: typeof sample as 'string' | 'number' | 'boolean' }
}

const mapValues = <T>(
  record: Readonly<Record<string, T>>,
  map: (value: T, key: string) => Schema,
): Record<string, Schema> => Object.fromEntries(Object.entries(record).map(([key, value]) => [key, map(value, key)]))

function describeVars(): Schema {
  const reference = readFileSync(new URL('../../docs/reference/inventory.md', import.meta.url), 'utf8')
  const upstream = { name: 'upstream', summary: 'Where packages and images come from.', vars: upstreamVars }
  const access = convert(z.object(accessFields)).properties as Record<string, Schema>
  const declared = [upstream, ...Object.values(roles), ...systems].map(({ name, summary, vars }) => {
    const properties = mapValues<Var>(vars, (sample, variable) => {
      const [, description] =
        new RegExp(`^\\| \`${name}\` \\| \`${variable}\` \\| .+? \\| (.+) \\|$`, 'm').exec(reference) ?? []
      return {
        ...(description && { description }),
        ...((name === upstream.name && access[variable]) || typeOf(sample)),
        ...(sample instanceof AddressesOf ? {} : { default: sample }),
      }
    })
    return [name, { description: summary, type: 'object', properties, additionalProperties: false }]
  })
  // Other keys are the user's own roles and systems.
  return { type: 'object', properties: Object.fromEntries(declared), additionalProperties: { type: 'object' } }
}

export function generateSchema(): Schema {
  // Converted together, because both have definitions. The engine leaves the checks of an app's test to the lab.
  const { definitions, properties, ...root } = convert(z.object({ common: schemaFor(undefined), test: testShape }))
  const { common, test } = properties as Record<'common' | 'test', Schema>
  Object.assign(fieldAt(common, ['properties', 'apps', 'additionalProperties', 'properties']) as Schema, { test })
  const allOf = providerNames.map(name => {
    const { hosts = {}, [name]: settings = {} } = convert(schemaFor(name)).properties ?? {}
    return {
      if: { properties: { provider: { const: name } }, required: ['provider'] },
      // biome-ignore lint/suspicious/noThenProperty: a keyword of JSON Schema.
      then: { properties: { hosts, [name]: settings } },
    }
  })
  return {
    title: 'andamio inventory',
    ...root,
    ...common,
    properties: { ...common.properties, provider: { enum: providerNames }, source: { enum: ['mirror', 'upstream'] } },
    allOf,
    definitions: { ...(definitions as object), vars: describeVars() },
  }
}
