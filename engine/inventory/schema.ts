import * as z from 'zod'
import type { Json } from '../report/events.ts'
import { closest, didYouMean } from '../suggest.ts'
import { apps } from './apps.ts'
import type { InventoryDocument } from './document.ts'
import { isValidHostPattern, labName } from './names.ts'
import {
  listOf,
  matching,
  oneOf,
  type ProviderName,
  providerFields,
  providerNames,
  strictObject,
} from './provider-fields.ts'
import { rolesField } from './roles.ts'
import { findLookalike, findTypoInKey, findTypoInMap, type Typo } from './typos.ts'

const name = z.string({ error: labName.what }).regex(labName.pattern, { error: labName.what })
const text = z.string({ error: 'a name' })
/** By role, then by variable; values are checked against the roles' defaults later. */
const vars = z.record(text, z.record(text, z.json(), { error: 'variables of this role, `name: value`' }), {
  error: 'roles, each with its variables',
})

const location = 'an http or https URL, or the path of a file'
const mirror = strictObject('a mirror archive, as { archive: URL, sha256: CHECKSUM }', {
  archive: matching(location, /^(?:https?:\/\/|(?!\w+:\/\/))./).refine(
    archive => !/^https?:/.test(archive) || URL.canParse(archive),
    { error: location },
  ),
  sha256: matching('the 64 hex digits that mirror --export has printed', /^[0-9a-fA-F]{64}$/),
})

/** `undefined` is an unknown provider: its fields are not checked, so that the rest can be. */
export function schemaFor(provider: ProviderName | undefined) {
  const { settings, host } = provider ? providerFields[provider] : { settings: {}, host: {} }
  const settingsByProvider = provider
    ? { [provider]: strictObject(`settings of provider ${provider}`, settings).optional() }
    : Object.fromEntries(providerNames.map(known => [known, z.unknown().optional()]))
  const member = {
    groups: listOf('groups', text).default([]),
    vars: vars.default({}),
    ...(host as z.ZodRawShape),
  }
  const expectedHost = 'host settings, such as { groups: [workers] }'
  return strictObject('an inventory: lab, provider, hosts ...', {
    lab: name,
    provider: provider ? oneOf(providerNames) : z.unknown(),
    source: oneOf(['mirror', 'upstream']).default(provider === 'local' ? 'mirror' : 'upstream'),
    mirror: mirror.optional(),
    ...(settingsByProvider as object),
    hosts: z.record(
      text,
      provider ? strictObject(expectedHost, member) : z.looseObject(member, { error: expectedHost }),
      {
        error: 'hosts, each as `name: { groups: [...] }`',
      },
    ),
    groups: z
      .record(
        text,
        strictObject('group settings, such as { children: [workers] }', {
          children: listOf('groups', text).default([]),
          vars: vars.default({}),
        }),
        { error: 'groups, each as `name: { children: [...] }`' },
      )
      .default({}),
    vars: vars.default({}),
    roles: rolesField,
    default: z.literal(true, { error: 'true (or omit the key)' }).optional(),
    protect: z.boolean({ error: 'true or false' }).optional(),
    playbook: z.string({ error: 'a file, such as site.mjs' }).min(1, { error: 'a file, such as site.mjs' }).optional(),
    manualCluster: z.literal(true, { error: 'true (or omit the key)' }).optional(),
    apps: apps.optional(),
    systems: listOf('folders of systems, such as ~/kv', text).default([]),
  })
}

export type ParsedValues = Omit<z.infer<ReturnType<typeof schemaFor>>, 'provider'>

/**
 * Returns the document's values with their types and defaults; if validation fails, only the readable part. The
 * caller continues its checks, then makes the document throw all problems.
 */
export function parseValues(
  document: InventoryDocument,
  available: readonly ProviderName[] = providerNames,
): { provider: ProviderName | undefined; inventory: ParsedValues } {
  const { value } = document
  if (value === null || typeof value !== 'object' || Array.isArray(value)) {
    const typo = typeof value === 'string' && /[:=]/.test(value) ? findTypoInMap(value) : undefined
    const message = typo?.message ?? `expected an inventory: lab, provider, hosts ..., got ${describeValue(value)}`
    document.problem([], message, typo?.next)
    document.throwIfAny()
  }
  const given = (value as { provider?: unknown }).provider
  const provider = providerOf(document, given, available)
  // Validate with the provider that was probably meant, to report other problems along with the misspelled name.
  const result = schemaFor(provider).safeParse({ ...(value as object), provider })
  if (result.success) return { provider, inventory: result.data }
  for (const issue of result.error.issues) reportIssue(document, issue)
  return { provider, inventory: extractValidParts(value) as ParsedValues }
}

/** Returns undefined, and reports it, if the name is neither a provider nor similar to one. */
function providerOf(
  document: InventoryDocument,
  given: unknown,
  available: readonly ProviderName[],
): ProviderName | undefined {
  const provider = available.find(known => known === given)
  if (provider !== undefined) return provider
  if (providerNames.some(known => known === given)) {
    const next = `use ${available.join(' or ')}; static uses existing hosts by their addresses`
    document.problem(['provider'], `${given} is not part of this version`, next)
    return undefined
  }
  const message = given === undefined ? 'is missing' : `expected a provider, got ${describeValue(given)}`
  document.problem(['provider'], message, didYouMean(String(given), available, 'there are'))
  return available.find(known => known === closest(String(given), available))
}

type ProblemSink = Pick<InventoryDocument, 'problem'> & { readonly value: unknown }

/** For a union, reports the issues of the alternative whose type matches the value. */
export function reportIssues(
  document: ProblemSink,
  issues: readonly z.core.$ZodIssue[] | undefined,
  within: readonly PropertyKey[],
): void {
  const isOtherType = ({ code, path }: z.core.$ZodIssue) => path.length === 0 && /^invalid_(type|union)$/.test(code)
  for (const issue of issues ?? []) {
    const path = [...within, ...issue.path]
    const meant = issue.code === 'invalid_union' ? issue.errors.find(errors => !errors.some(isOtherType)) : undefined
    if (meant) reportIssues(document, meant, path)
    else reportIssue(document, { ...issue, path })
  }
}

function reportIssue(document: ProblemSink, issue: z.core.$ZodIssue): void {
  const path = issue.path.map(step => (typeof step === 'symbol' ? String(step) : step))
  if (issue.code === 'unrecognized_keys') {
    const known = issue.message.replace(/^.*: /, '').split(', ')
    for (const key of issue.keys) {
      const { message, next } = findTypoInKey(key, known) ?? {
        message: 'unknown key',
        next: didYouMean(key, known, 'known here'),
      }
      document.problem([...path, key], message, next, 'key')
    }
    return
  }
  const got = path.reduce<unknown>(
    (value, step) => (value as Record<string | number, unknown> | null)?.[step],
    document.value,
  )
  const [where, key] = path
  // A name that is joined to its value is reported as a wrong name.
  if (where === 'hosts' && path.length === 2 && findTypoInKey(String(key))) return
  // A missing field is not reported if the name itself is refused.
  if (got === undefined && where === 'hosts' && path.length > 2 && !isValidHostPattern(String(key))) return
  if (got === undefined) {
    document.problem(path, `is missing, expected ${issue.message}`)
    return
  }
  const { message, next } = explainValue(got, issue) ?? {
    message: `expected ${issue.message}, got ${describeValue(got)}`,
  }
  document.problem(path, message, next)
}

/** Explains a value of the wrong type if the intention is clear. */
function explainValue(got: unknown, issue: z.core.$ZodIssue): (Pick<Typo, 'message'> & { next?: string }) | undefined {
  if (issue.code === 'custom' && issue.params?.maxEntries)
    return { message: `has ${Object.keys(got as object).length} entries, more than ${issue.params.maxEntries}` }
  const expected = issue.code === 'invalid_type' ? issue.expected : ''
  const message = `expected ${issue.message}, got ${describeValue(got)}`
  const isMap = expected === 'record' || expected === 'object'
  if (isMap && got === null) return { message, next: 'indent its content by two more spaces' }
  if (typeof got !== 'string') return undefined
  if (isMap && (expected === 'record' || /[:=]/.test(got))) return findTypoInMap(got)
  if (expected === 'array') return { message, next: `write [${got.split(/[\s,]+/).join(', ')}]` }
  if (/^(number|int)$/.test(expected) && /^[\d.]+$/.test(got)) return { message, next: 'leave out the quotes' }
  const typo = findLookalike(got)
  return typo && { message, next: `${typo.message}: ${typo.next}` }
}

/** Returns a short form of a value for messages. */
export function describeValue(value: unknown): string {
  if (value === null) return 'nothing'
  if (Array.isArray(value)) return 'a list'
  if (typeof value === 'object') return 'a map'
  const written = JSON.stringify(value) ?? 'nothing'
  return written.length > 50 ? `${written.slice(0, 49)}…` : written
}

/**
 * Returns the readable part of an inventory with an invalid structure, so that its other problems can be reported at
 * once: hosts, members of groups, variables. Unreadable parts have been reported already and count as missing.
 */
function extractValidParts(value: Json): ValidParts {
  const { lab, hosts, groups, vars, apps: _, ...rest } = mapOf(value)
  return {
    ...rest,
    lab: String(lab),
    source: 'upstream',
    hosts: mapValues(hosts, host => ({ ...host, groups: namesOf(host.groups), vars: varsOf(host.vars) })),
    groups: mapValues(groups, group => ({ children: namesOf(group.children), vars: varsOf(group.vars) })),
    vars: varsOf(vars),
  }
}

interface ValidParts {
  readonly lab: string
  readonly source: 'upstream'
  readonly hosts: Readonly<Record<string, { readonly groups: string[]; readonly vars: Vars }>>
  readonly groups: Readonly<Record<string, { readonly children: string[]; readonly vars: Vars }>>
  readonly vars: Vars
}
type Vars = Readonly<Record<string, JsonMap>>
type JsonMap = { readonly [key: string]: Json }

const isMap = (value: unknown): value is JsonMap => value !== null && typeof value === 'object' && !Array.isArray(value)
const mapOf = (value: unknown): JsonMap => (isMap(value) ? value : {})

const mapValues = <T>(value: unknown, read: (member: JsonMap) => T): Record<string, T> =>
  Object.fromEntries(Object.entries(mapOf(value)).map(([name, member]) => [name, read(mapOf(member))]))

/** Drops the whole list if an item is invalid: filtering would shift the indexes that problems refer to. */
const namesOf = (value: unknown): string[] =>
  Array.isArray(value) && value.every(name => typeof name === 'string') ? value : []

const varsOf = (value: unknown): Vars =>
  Object.fromEntries(Object.entries(mapOf(value)).flatMap(([role, vars]) => (isMap(vars) ? [[role, vars]] : [])))
