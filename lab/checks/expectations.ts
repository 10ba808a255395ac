// Compares the fields of an object, a response or a command's result with what a rubric expects.
import * as z from 'zod'
import { strictObject } from '../../engine/inventory/provider-fields.ts'
import { clip, oneLine, truncateList } from '../../engine/report/text.ts'
import { parseQuantity, quantityPattern } from '../../kube/manifest/quantity.ts'
import {
  equals,
  type Field,
  isConfidential,
  isPresent,
  isSet,
  joinPaths,
  readFields,
  rootField,
  type Scalar,
  valuesOf,
} from './fields.ts'

interface Conditions {
  readonly atLeast?: string | number | undefined
  readonly atMost?: string | number | undefined
  readonly contains?: string | undefined
  readonly oneOf?: readonly Scalar[] | undefined
  readonly allOf?: readonly Scalar[] | undefined
  readonly exists?: boolean | undefined
  readonly not?: Expected | undefined
  readonly anyOf?: readonly Expected[] | undefined
  readonly some?: Expected | undefined
  readonly every?: Expected | undefined
}

/** Below `some` and `every`, a map may have both conditions and fields. */
export type Expected = Scalar | readonly Scalar[] | Conditions | Fields
/** By path, such as `spec.replicas`; `anyOf` has alternatives. */
export type Fields = { readonly [path: string]: Expected | readonly Fields[] | undefined }

const hasKeys = (map: object): boolean => Object.keys(map).length > 0
const scalar = z.union([z.string(), z.number(), z.boolean()], { error: 'a string, a number, true or false' })
const scalars = z.array(scalar, { error: 'a list of values' }).min(1, { error: 'at least one value' })
const anAmount = { error: 'a number, or a quantity such as 512Mi' }
const amount = z.union([z.number(), z.string().regex(quantityPattern, anAmount)], anAmount)
const someFields = { error: 'fields with their values, such as { spec.replicas: 3 }' }

const alternatives = <T extends z.ZodType>(each: T) =>
  z
    .array(each, { error: 'a list of alternatives' })
    .min(1, { error: 'at least one alternative' })
    .optional()
    .describe('Alternatives, of which one must match.')

const conditionsOf = (inner: z.ZodType<Expected>) => ({
  atLeast: amount.optional(),
  atMost: amount.optional(),
  contains: z.string({ error: 'a string' }).min(1, { error: 'a string' }).optional(),
  oneOf: scalars.optional(),
  allOf: scalars.optional().describe('Values that a list must have, in any order.'),
  exists: z.boolean({ error: 'true or false' }).optional(),
  not: inner.optional().describe('What the field must not be. A missing field passes.'),
  anyOf: alternatives(inner),
  some: item.optional().describe('What at least one item or value must match.'),
  every: item.optional().describe('What all items or values must match.'),
})

export const expected: z.ZodType<Expected> = z.lazy(() => {
  const conditions = strictObject('conditions', conditionsOf(expected)).refine(hasKeys, {
    error: 'at least one condition',
    when: ({ issues }) => issues.length === 0,
  })
  return z.union([scalar, scalars, conditions], { error: 'a value, a list, or conditions such as { atLeast: 3 }' })
})

const item: z.ZodType<Expected> = z.lazy(() => {
  const map = z.object(conditionsOf(item)).catchall(expected).refine(hasKeys, { error: 'at least one field' })
  return z.union([scalar, map], { error: 'a value, conditions, or fields such as { name: web }' })
})

export const fields: z.ZodType<Fields> = z.lazy(() =>
  z
    .object({ anyOf: alternatives(fields) }, someFields)
    .catchall(expected)
    .refine(hasKeys, { error: 'at least one field' }),
)

export const counts = z
  .record(z.string(), expected, { error: 'fields with their numbers, such as { spec.nodeName: 3 }' })
  .refine(hasKeys, { error: 'at least one field' })

const conditionNames = new Set(Object.keys(conditionsOf(expected)))
const isList = (wanted: Expected): wanted is readonly Scalar[] => Array.isArray(wanted)
const isMap = (wanted: Expected): wanted is Conditions => typeof wanted === 'object' && !isList(wanted)

const fieldsIn = (wanted: Conditions): readonly (readonly [string, Expected])[] =>
  Object.entries(wanted).filter(([name]) => !conditionNames.has(name))

/** The paths that `wanted` reads, also below `some` and `every`. */
export function listPaths(wanted: Expected | undefined): readonly string[] {
  if (wanted === undefined || !isMap(wanted)) return []
  return [
    ...[wanted.not, wanted.some, wanted.every, ...(wanted.anyOf ?? [])].flatMap(listPaths),
    ...fieldsIn(wanted).flatMap(([path, inner]) => [path, ...listPaths(inner).map(below => joinPaths(path, below))]),
  ]
}

/** The fields found at a path of the rubric. */
interface Found {
  readonly path: string
  readonly fields: readonly Field[]
}

interface Mismatch {
  readonly text: string
  readonly fields: readonly Field[]
}

interface Verdict {
  /** Empty if the comparison passed. */
  readonly mismatches: readonly Mismatch[]
  /** Conditions that passed in a way that the rubric's author may not have meant. */
  readonly warnings: readonly string[]
}

const pass = (...warnings: readonly string[]): Verdict => ({ mismatches: [], warnings })
const fail = (text: string, fields: readonly Field[]): Verdict => ({ mismatches: [{ text, fields }], warnings: [] })
const hasPassed = ({ mismatches }: Verdict): boolean => mismatches.length === 0
const showMismatches = ({ mismatches }: Verdict): string => mismatches.map(({ text }) => text).join('; ')
const toFound = (field: Field): Found => ({ path: field.path, fields: [field] })

const combine = (verdicts: readonly Verdict[]): Verdict => ({
  mismatches: verdicts.flatMap(({ mismatches }) => mismatches),
  warnings: verdicts.flatMap(({ warnings }) => warnings),
})

const descend = ({ path, fields }: Found, below: string): Found => ({
  path: joinPaths(path, below),
  fields: fields.flatMap(field => readFields(field, below)),
})

function evaluate(found: Found, wanted: Expected): Verdict {
  if (!isMap(wanted)) return evaluateValues(found, wanted)
  const { anyOf, some, every, ...others } = wanted
  const conditions = Object.fromEntries(Object.entries(others).filter(([name]) => conditionNames.has(name)))
  return combine([
    ...fieldsIn(wanted).map(([path, inner]) => evaluate(descend(found, path), inner)),
    hasKeys(conditions) ? evaluateValues(found, conditions) : pass(),
    anyOf === undefined ? pass() : evaluateAnyOf(found, anyOf),
    some === undefined ? pass() : evaluateSome(found, some),
    every === undefined ? pass() : evaluateEvery(found, every),
  ])
}

function evaluateAnyOf(found: Found, anyOf: readonly Expected[]): Verdict {
  const verdicts = anyOf.map(alternative => evaluate(found, alternative))
  const fields = combine(verdicts).mismatches.flatMap(mismatch => mismatch.fields)
  return verdicts.find(hasPassed) ?? fail([...new Set(verdicts.map(showMismatches))].join('; or '), fields)
}

/** Skips missing items if `wanted` names nested fields. For a condition on the value, they are kept and fail. */
const itemsOf = ({ fields }: Found, wanted: Expected): readonly Field[] =>
  listPaths(wanted).length > 0 ? fields.filter(isPresent) : fields

/** Reports the closest item: fewest mismatches, preferring a match on the first field, such as the name. */
function evaluateSome(found: Found, wanted: Expected): Verdict {
  const first = isMap(wanted) ? Object.fromEntries(fieldsIn(wanted).slice(0, 1)) : {}
  const ranked = itemsOf(found, wanted).map(field => {
    const verdict = evaluate(toFound(field), wanted)
    return { verdict, distance: verdict.mismatches.length + (hasPassed(evaluate(toFound(field), first)) ? 0 : 1.5) }
  })
  return ranked.sort((a, b) => a.distance - b.distance)[0]?.verdict ?? fail(`${found.path} is missing`, [])
}

function evaluateEvery(found: Found, wanted: Expected): Verdict {
  const items = itemsOf(found, wanted)
  if (items.length === 0) return fail(`${found.path} is missing`, [])
  const skipped = found.fields.find(field => !items.includes(field))
  const warnings = skipped
    ? [`${skipped.path} is missing, so "every" skips it; to fail instead, put "every" on the outer list`]
    : []
  return combine([...items.map(field => evaluate(toFound(field), wanted)), pass(...warnings)])
}

function evaluateValues(found: Found, wanted: Expected): Verdict {
  if (!matchesValues(found, wanted)) return fail(describeMismatch(found, wanted), found.fields)
  const pitfall = findPitfall(found, wanted)
  return pitfall ? pass(pitfall) : pass()
}

/** One matching value is enough, except for a list, which must be equal, and for `allOf` and `not`. */
function matchesValues(found: Found, wanted: Expected): boolean {
  const values = valuesOf(found.fields)
  if (typeof wanted !== 'object') return values.some(value => equals(value, wanted))
  if (isList(wanted))
    return values.length === wanted.length && values.every((value, i) => equals(value, wanted[i] as Scalar))
  const { allOf, exists, not, ...ofOneValue } = wanted as Conditions
  if (allOf?.some(one => !matchesValues(found, one))) return false
  if (exists !== undefined && exists !== found.fields.some(isSet)) return false
  if (not !== undefined && hasPassed(evaluate(found, not))) return false
  return !hasKeys(ofOneValue) || values.some(value => meets(value, ofOneValue))
}

const meets = (field: Field, { atLeast, atMost, contains, oneOf }: Conditions): boolean =>
  (atLeast === undefined || parseQuantity(field.value) >= parseQuantity(atLeast)) &&
  (atMost === undefined || parseQuantity(field.value) <= parseQuantity(atMost)) &&
  (contains === undefined || (typeof field.value === 'string' && field.value.includes(contains))) &&
  (oneOf === undefined || oneOf.some(one => equals(field, one)))

/** Warns of conditions that seem to require all values to match, or a non-empty value, but do not. */
function findPitfall(found: Found, wanted: Expected): string | undefined {
  const { path } = found
  // A volume has one of many sources, so most volumes lack any given field.
  const fields = found.fields.filter(field => isPresent(field) || !field.key.includes('.volumes.'))
  if (isList(wanted)) {
    const skipped = fields.some(isPresent) && fields.find(field => !isPresent(field))
    return skipped
      ? `${skipped.path} is missing, and the list ignores that; for all items, write { every: VALUE }`
      : undefined
  }
  const { atLeast, atMost, oneOf, exists }: Conditions = isMap(wanted) ? wanted : {}
  if (exists && fields.some(({ key, value }) => key.startsWith('Secret.data.') && value === ''))
    return `${path} is empty, which counts as set; to demand a value, write { exists: true, not: '' }`
  const isLimit = typeof wanted === 'boolean' || (atLeast ?? atMost ?? oneOf) !== undefined
  const matching = fields.filter(field => matchesValues(toFound(field), wanted))
  if (!isLimit || matching.length === fields.length) return undefined
  const shown = isHidden(found, wanted) ? '…' : showExpected(wanted)
  return `${path} matches for only ${matching.length} of ${fields.length} items; write { every: ${shown} } for all, or { some: ${shown} } for one`
}

const isHidden = ({ fields }: Found, wanted: Expected): boolean =>
  isConfidential(fields[0]?.key ?? '', [JSON.stringify(wanted), ...fields.map(({ value }) => value)])

const isObject = ({ value }: Field): boolean => typeof value === 'object'

function showValues({ fields }: Found): string {
  const values = valuesOf(fields).map(({ value }) => showValue(value))
  return values.length === 0 ? 'missing' : truncateList(values, 4).join(', ')
}

function describeMismatch(found: Found, wanted: Expected): string {
  const { path, fields } = found
  const { not, exists }: Conditions = isMap(wanted) ? wanted : {}
  const isMissing = valuesOf(fields).length === 0
  // The fields below `not` may be confidential.
  if (not !== undefined && listPaths(not).length > 0 && hasPassed(evaluate(found, not))) {
    const culprit = fields.find(field => hasPassed(evaluate(toFound(field), not)))
    return `${culprit?.path ?? path} is not allowed`
  }
  if (isHidden(found, wanted) || listPaths(wanted).length > 0)
    return `${path} is ${isMissing ? 'missing' : 'not as expected'}`
  if (!fields.some(isObject)) return `${path} is ${showValues(found)}, expected ${showExpected(wanted)}`
  if (exists === undefined) return `${path} has fields, expected ${showExpected(wanted)}`
  return `${path} is ${exists ? 'empty' : 'set'}, expected ${showExpected(wanted)}`
}

function describeMatch(root: Found, wanted: Conditions): readonly string[] {
  const alternative = wanted.anyOf?.find(one => hasPassed(evaluate(root, one)))
  const own = fieldsIn(wanted).map(([path, inner]) => {
    const found = descend(root, path)
    return `${path} is ${isHidden(found, inner) || found.fields.some(isObject) ? 'as expected' : showValues(found)}`
  })
  return alternative && isMap(alternative) ? [...own, ...describeMatch(root, alternative)] : own
}

export interface Comparison {
  readonly passed: boolean
  /** The fields that differ; if none does, all of them. It has no confidential value, actual or expected. */
  readonly saw: string
  /** The fields that differ. */
  readonly wrong: readonly Field[]
  readonly warnings: readonly string[]
}

/** Pass `kind` if `value` is a Kubernetes object. */
export function compare(value: unknown, wanted: Fields, kind?: string): Comparison {
  const root = toFound(rootField(value, kind))
  const verdict = evaluate(root, wanted)
  const passed = hasPassed(verdict)
  return {
    passed,
    saw: passed ? describeMatch(root, wanted).join('; ') : showMismatches(verdict),
    wrong: verdict.mismatches.flatMap(({ fields }) => fields),
    warnings: verdict.warnings,
  }
}

export const matchesCount = (count: number, wanted: Expected): boolean => compare({ count }, { count: wanted }).passed

const showValue = (value: unknown): string => oneLine(clip(String(value), 80)) || 'empty'

/** As it is written in a rubric: `3`, `{ atLeast: 3 }`. */
export function showExpected(wanted: Expected): string {
  if (typeof wanted !== 'object') return showValue(wanted)
  if (isList(wanted)) return `[${wanted.map(showExpected).join(', ')}]`
  const entries = Object.entries(wanted).map(([key, value]) => `${key}: ${showExpected(value)}`)
  return `{ ${entries.join(', ')} }`
}
