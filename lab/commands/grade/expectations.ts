// Compares the fields of an object, a response or a command's result with what a rubric expects.
import * as z from 'zod'
import { only } from '../../../engine/inventory/provider-fields.ts'
import { clip, oneLine, shortened } from '../../../engine/report/text.ts'
import { parseQuantity, quantityPattern } from '../../../kube/manifest/quantity.ts'

type Scalar = string | number | boolean

interface Conditions {
  readonly atLeast?: string | number | undefined
  readonly atMost?: string | number | undefined
  readonly contains?: string | undefined
  readonly oneOf?: readonly Scalar[] | undefined
  readonly allOf?: readonly Scalar[] | undefined
  readonly exists?: boolean | undefined
  readonly not?: Expected | undefined
  readonly some?: Fields | undefined
  readonly every?: Fields | undefined
}

export type Expected = Scalar | readonly Scalar[] | Conditions
/** By path, such as `spec.replicas`. */
export type Fields = { readonly [path: string]: Expected }

const hasKeys = (map: object): boolean => Object.keys(map).length > 0
const scalar = z.union([z.string(), z.number(), z.boolean()], { error: 'a text, a number, true or false' })
const scalars = z.array(scalar, { error: 'a list of values' }).min(1, { error: 'at least one value' })
const anAmount = { error: 'a number, or a quantity such as 512Mi' }
const amount = z.union([z.number(), z.string().regex(quantityPattern, anAmount)], anAmount)

export const expected: z.ZodType<Expected> = z.lazy(() => {
  const conditions = only('conditions', {
    atLeast: amount.optional(),
    atMost: amount.optional(),
    contains: z.string({ error: 'a text' }).min(1, { error: 'a text' }).optional(),
    oneOf: scalars.optional(),
    allOf: scalars.optional().describe('Values that a list must have, in any order.'),
    exists: z.boolean({ error: 'true or false' }).optional(),
    not: expected.optional().describe('What the field must not be. A missing field passes.'),
    some: fields.optional().describe('Fields of at least one item of a list.'),
    every: fields.optional().describe('Fields of all items of a list.'),
  }).refine(hasKeys, { error: 'at least one condition', when: ({ issues }) => issues.length === 0 })
  return z.union([scalar, scalars, conditions], { error: 'a value, a list, or conditions such as { atLeast: 3 }' })
})

export const fields: z.ZodType<Fields> = z
  .record(z.string(), expected, { error: 'fields with their values, such as { spec.replicas: 3 }' })
  .refine(hasKeys, { error: 'at least one field' })

/** The values at a path; a list stands for its items. Keys may contain dots, as those of labels and ConfigMaps do. */
export function readField(root: unknown, path: string): readonly unknown[] {
  if (Array.isArray(root)) return root.flatMap(item => readField(item, path))
  if (root === null || typeof root !== 'object') return []
  return Object.entries(root).flatMap(([key, value]) => {
    if (key === path) return value ?? []
    return path.startsWith(`${key}.`) ? readField(value, path.slice(key.length + 1)) : []
  })
}

export const hasFields = (root: unknown, wanted: Fields): boolean =>
  Object.entries(wanted).every(([path, value]) => matches(readField(root, path), value))

const isList = (wanted: Expected): wanted is readonly Scalar[] => Array.isArray(wanted)

/** One matching value is enough, except for a list, which must be equal, and for `allOf`, `not` and `every`. */
export function matches(values: readonly unknown[], wanted: Expected): boolean {
  if (typeof wanted !== 'object') return values.some(value => equals(value, wanted))
  if (isList(wanted)) return values.length === wanted.length && wanted.every((item, i) => equals(values[i], item))
  const { allOf, exists, not, every, ...ofOneValue } = wanted
  if (allOf?.some(item => !matches(values, item))) return false
  if (exists !== undefined && exists !== values.length > 0) return false
  if (not !== undefined && matches(values, not)) return false
  if (every && !(values.length > 0 && values.every(value => hasFields(value, every)))) return false
  return !hasKeys(ofOneValue) || values.some(value => meets(value, ofOneValue))
}

const meets = (value: unknown, { atLeast, atMost, contains, oneOf, some }: Conditions): boolean =>
  (atLeast === undefined || parseQuantity(value) >= parseQuantity(atLeast)) &&
  (atMost === undefined || parseQuantity(value) <= parseQuantity(atMost)) &&
  (contains === undefined || (typeof value === 'string' && value.includes(contains))) &&
  (oneOf === undefined || oneOf.some(item => equals(value, item))) &&
  (some === undefined || hasFields(value, some))

/** YAML reads `True` as a boolean, and the API rewrites `0.5` as `500m`. */
function equals(value: unknown, wanted: Scalar): boolean {
  if (typeof value === 'object') return false
  if (typeof wanted === 'boolean') return String(value).toLowerCase() === String(wanted)
  if (String(value) === String(wanted)) return true
  return [value, wanted].some(side => /[a-zA-Z]$/.test(String(side))) && parseQuantity(value) === parseQuantity(wanted)
}

export interface Comparison {
  readonly passed: boolean
  /** The fields that differ; if none does, all of them. */
  readonly saw: string
}

/** Of a field that `isHidden`, neither the actual nor the expected value is named. */
export function compare(root: unknown, wanted: Fields, isHidden: (path: string) => boolean = () => false): Comparison {
  const all = Object.entries(wanted).map(([path, value]): Comparison => {
    const values = readField(root, path)
    const passed = matches(values, value)
    const isOpaque = isHidden(path) || values.some(item => typeof item === 'object')
    const actual = values.length === 0 ? 'missing' : shortened(values.map(showValue), 4).join(', ')
    if (passed) return { passed, saw: `${path} is ${isOpaque ? 'as expected' : actual}` }
    if (isHidden(path)) return { passed, saw: `${path} is ${values.length === 0 ? actual : 'not as expected'}` }
    return { passed, saw: `${path} ${isOpaque ? 'differs' : `is ${actual}`}, expected ${showExpected(value)}` }
  })
  const failed = all.filter(({ passed }) => !passed)
  return { passed: failed.length === 0, saw: (failed.length > 0 ? failed : all).map(({ saw }) => saw).join('; ') }
}

const showValue = (value: unknown): string => oneLine(clip(String(value), 80)) || 'empty'

/** As it is written in a rubric: `3`, `{ atLeast: 3 }`. */
export function showExpected(wanted: Expected | Fields): string {
  if (typeof wanted !== 'object') return showValue(wanted)
  if (Array.isArray(wanted)) return `[${wanted.map(showValue).join(', ')}]`
  const entries = Object.entries(wanted).map(([key, value]) => `${key}: ${showExpected(value)}`)
  return `{ ${entries.join(', ')} }`
}
