import { parse } from 'node:path'
import type { Json } from '../report/events.ts'
import { Secret } from '../shell/secret.ts'
import { closest, didYouMean } from '../suggest.ts'
import type { InventoryDocument, Path } from './document.ts'
import { AddressesOf, type RoleEntry } from './lab.ts'
import { describeValue } from './schema.ts'

/** Defaults by role and variable, which define the variables that an inventory may set, and their types. */
export type RoleVars = Readonly<Record<string, Readonly<Record<string, DefaultValue>>>>
type DefaultValue = Json | AddressesOf | Secret
/**
 * Names that users may look for among a role's variables, but that are set elsewhere: `{ role: { name: 'where' } }`.
 */
export type SetElsewhere = Readonly<Record<string, Readonly<Record<string, string>>>>
/** Known variables, and a callback for warnings about possible typos. */
export interface VarsOptions {
  readonly roleVars: RoleVars
  readonly setElsewhere?: SetElsewhere
  /** Name of the role of each entry of `roles:`, once these are loaded. */
  readonly entryRoles?: readonly string[] | undefined
  /** Roles whose variables may reference a secret. Built-in roles would treat the secret as text. */
  readonly secretRoles?: readonly string[]
  /** Set if the lab's playbook is not loaded. It may have any other role, and give these ones further variables. */
  readonly replaceableRoles?: readonly string[]
  readonly warn?: (text: string) => void
}
export type InventoryVars = Readonly<Record<string, Readonly<Record<string, Json>>>>

/**
 * Refuses unknown variables, and values of another type than the default. An undeclared role belongs to another
 * playbook, unless its name and variables show which one was meant.
 */
export function checkVars(
  document: InventoryDocument,
  path: Path,
  given: InventoryVars,
  options: VarsOptions,
  entries: readonly RoleEntry[] = [],
): void {
  const { roleVars: declared } = options
  for (const [role, vars] of Object.entries(given)) {
    if (Object.hasOwn(declared, role)) {
      checkRoleVars(role, vars, options, sourceAt(document, [...path, role]))
      continue
    }
    if (options.replaceableRoles) continue
    const intended =
      findMisspelledRole(role, vars, declared) ??
      options.entryRoles?.[entries.findIndex(entry => isNamedIn(entry, role))] ??
      findAbbreviatedRole(role, vars, declared)
    if (intended) document.problem([...path, role], `unknown role ${role}`, `did you mean ${intended}?`, 'key')
  }
}

/** Whether the entry's file or folder has this name, which need not be that of its role. */
const isNamedIn = ({ role }: RoleEntry, name: string): boolean =>
  parse(role.replace(/\/role\.m?[jt]s$/, '')).name === name

/** Where the variables of one role are written. Its paths begin with a variable's name. */
export type VarsSource = Pick<InventoryDocument, 'problem' | 'placeOf' | 'isUnquoted'>

export const sourceAt = (document: InventoryDocument, path: Path): VarsSource => ({
  problem: (at, ...problem) => document.problem([...path, ...at], ...problem),
  placeOf: at => document.placeOf([...path, ...at]),
  isUnquoted: at => document.isUnquoted([...path, ...at]),
})

/** Checks the variables of a known role. */
export function checkRoleVars(
  role: string,
  vars: InventoryVars[string],
  { roleVars, setElsewhere = {}, secretRoles = [], replaceableRoles = [], warn }: VarsOptions,
  { problem, placeOf, isUnquoted }: VarsSource,
): void {
  const known = roleVars[role] ?? {}
  for (const [name, value] of Object.entries(vars)) {
    if (!Object.hasOwn(known, name)) {
      if (replaceableRoles.includes(role)) continue
      const names = Object.keys(known)
      const hint = names.length === 0 ? `${role} has no variables` : didYouMean(name, names, `${role} has`)
      problem([name], `${role} has no variable ${name}`, setElsewhere[role]?.[name] ?? hint, 'key')
      continue
    }
    if (!secretRoles.includes(role) && secretsIn(value).length > 0) {
      problem([name], `${role} takes no secret`, 'only variables of your own roles can reference a secret')
      continue
    }
    for (const text of secretRoles.includes(role) ? listStrings(value, known[name], [name]) : []) {
      const mistake = describeMistake(text, isUnquoted)
      if (mistake) warn?.(`${placeOf(text.path)}: ${mistake}`)
    }
    const mismatch = findMismatch(value, known[name] as DefaultValue)
    if (mismatch === undefined) continue
    const at = [name, ...mismatch.path]
    if ('key' in mismatch) problem(at, 'unknown key', `did you mean ${mismatch.intended}?`, 'key')
    else problem(at, `expected ${mismatch.expected}, got ${mismatch.got}`, mismatch.next)
  }
}

interface StringValue {
  readonly path: Path
  readonly value: string
  /** Whether a default says what type it must have. */
  readonly isTyped: boolean
}

function listStrings(value: Json, defaultValue: unknown, path: Path): readonly StringValue[] {
  if (typeof value === 'string') return [{ path, value, isTyped: defaultValue !== undefined && defaultValue !== null }]
  if (Array.isArray(value)) return value.flatMap((item, i) => listStrings(item, Object(defaultValue)[0], [...path, i]))
  if (!isMap(value) || parseSecretRef(value)) return []
  return Object.entries(value).flatMap(([key, item]) => listStrings(item, Object(defaultValue)[key], [...path, key]))
}

/** Recognises text that was meant as something else: a boolean of YAML 1.1, which Ansible reads, or a secret. */
function describeMistake(
  { path, value, isTyped }: StringValue,
  isUnquoted: VarsSource['isUnquoted'],
): string | undefined {
  if (/^\S+\.age#\S+$/.test(value))
    return `${value} is taken as plain text. For the secret of that name, write { secret: ${value} }`
  if (isTyped || !/^(yes|no|on|off)$/i.test(value) || !isUnquoted(path)) return undefined
  const intended = /^(yes|on)$/i.test(value)
  return `YAML reads ${value} as text, which a condition takes as true. Write ${intended}, or "${value}" if it is text`
}

export interface SecretName {
  readonly file: string
  readonly name: string
}

const secretForm = 'reference a secret as { secret: FILE.age#NAME }'

function parseSecretRef(value: Json): SecretName | undefined {
  const written = isMap(value) && Object.keys(value).length === 1 ? value.secret : undefined
  const [, file, name] = (typeof written === 'string' && /^(.+\.age)#(.+)$/.exec(written)) || []
  return file === undefined || name === undefined ? undefined : { file, name }
}

const isMap = (value: Json): value is { readonly [key: string]: Json } =>
  value !== null && typeof value === 'object' && !Array.isArray(value)

/** Replaces each `{ secret: FILE.age#NAME }` in a value, at any depth. */
export function replaceSecrets(value: Json, replace: (secret: SecretName) => unknown): Json {
  const secret = parseSecretRef(value)
  // Variables pass through the engine untouched, so a role can receive more than JSON.
  if (secret) return replace(secret) as Json
  if (Array.isArray(value)) return value.map(item => replaceSecrets(item, replace))
  if (!isMap(value)) return value
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, replaceSecrets(item, replace)]))
}

export function secretsIn(value: Json): readonly SecretName[] {
  const found: SecretName[] = []
  replaceSecrets(value, secret => found.push(secret))
  return found
}

/** Finds a role whose name has one or two typos, or other separators: `nfs_server`, `nfsServer`. */
function findMisspelledRole(role: string, vars: InventoryVars[string], declared: RoleVars): string | undefined {
  const plain = (name: string) => name.toLowerCase().replace(/[^a-z0-9]/g, '')
  const names = Object.keys(declared)
  const intended = names.find(name => plain(name) === plain(role)) ?? closest(role, names, 2)
  if (intended === undefined) return undefined
  const [given, known] = [Object.keys(vars), Object.keys(declared[intended] ?? {})]
  const fits = given.some(name => known.includes(name) || closest(name, known) !== undefined)
  return given.length === 0 || known.length === 0 || fits ? intended : undefined
}

/** `nfs` means `nfs-server` if that role has all of its variables. */
function findAbbreviatedRole(role: string, vars: InventoryVars[string], declared: RoleVars): string | undefined {
  const given = Object.keys(vars)
  const has = (known: object) => given.length > 0 && given.every(name => Object.hasOwn(known, name))
  return Object.keys(declared).find(name => name.split('-').includes(role) && has(declared[name] ?? {}))
}

/** Merges variables; later layers override earlier ones, variable by variable. */
export function mergeVars(...layers: readonly InventoryVars[]): InventoryVars {
  const merged: Record<string, Record<string, Json>> = {}
  for (const layer of layers) {
    for (const [role, vars] of Object.entries(layer)) merged[role] = { ...merged[role], ...vars }
  }
  return merged
}

type Mismatch = { readonly path: Path } & (
  | { readonly expected: string; readonly got: string; readonly next?: string | undefined }
  | { readonly key: string; readonly intended: string }
)

/**
 * Compares a value with the default, which defines the type: a list's first element stands for all of them, null for
 * anything.
 */
function findMismatch(value: Json, defaultValue: DefaultValue): Mismatch | undefined {
  if (defaultValue === null) return undefined
  const isSecret = parseSecretRef(value) !== undefined
  if (isSecret && (typeof defaultValue === 'string' || defaultValue instanceof Secret)) return undefined
  if (defaultValue instanceof Secret) return { path: [], expected: 'a secret', got: 'a plain value', next: secretForm }
  const got = isSecret ? 'a secret, which is text' : describeValue(value)
  if (defaultValue instanceof AddressesOf) return findMismatch(value, ['10.20.0.11'])
  if (Array.isArray(defaultValue)) {
    const [first] = defaultValue as readonly Json[]
    if (!Array.isArray(value))
      return {
        path: [],
        expected: `a list${first === undefined ? '' : ` such as ${JSON.stringify(defaultValue)}`}`,
        got,
      }
    if (first === undefined) return undefined
    return firstMismatch(value.map((item, i) => [i, findMismatch(item, first)]))
  }
  if (typeof defaultValue === 'object') {
    if (!isMap(value) || isSecret) return { path: [], expected: 'a map', got }
    const fields = value
    const defaults = defaultValue as { readonly [key: string]: Json }
    // New keys are allowed, as in a map of labels; but one that is similar to a missing key of the default is a typo.
    const missing = Object.keys(defaults).filter(key => !Object.hasOwn(fields, key))
    for (const key of Object.keys(fields)) {
      const intended = Object.hasOwn(defaults, key) || key.length < 4 ? undefined : closest(key, missing)
      if (intended !== undefined) return { path: [key], key, intended }
    }
    return firstMismatch(
      Object.entries(fields).map(([key, field]) => [
        key,
        Object.hasOwn(defaults, key) ? findMismatch(field, defaults[key] as Json) : undefined,
      ]),
    )
  }
  if (typeof value === typeof defaultValue) return undefined
  const kind = { string: 'text', number: 'a number', boolean: 'true or false' }[
    typeof defaultValue as 'string' | 'number' | 'boolean'
  ]
  const next = !isSecret && isMap(value) && 'secret' in value ? secretForm : undefined
  return {
    path: [],
    expected: defaultValue === '' ? kind : `${kind} such as ${JSON.stringify(defaultValue)}`,
    got,
    next,
  }
}

function firstMismatch(parts: readonly (readonly [string | number, Mismatch | undefined])[]): Mismatch | undefined {
  for (const [step, mismatch] of parts) if (mismatch) return { ...mismatch, path: [step, ...mismatch.path] }
  return undefined
}
