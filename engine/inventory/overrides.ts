/** `--var ROLE.NAME=VALUE`: values that replace those of the inventory for one run. */
import { parseDocument } from 'yaml'
import { usageError } from '../errors.ts'
import type { Json } from '../report/events.ts'
import { Secret } from '../shell/secret.ts'
import { didYouMean } from '../suggest.ts'
import { describeChangedNumbers, isPlain } from './document.ts'
import { allVarsOf, type LabHosts } from './lab.ts'
import {
  checkRoleVars,
  type InventoryVars,
  mergeVars,
  type RoleVars,
  secretsIn,
  type VarsOptions,
} from './variables.ts'

export interface Override {
  readonly role: string
  readonly name: string
  readonly text: string
}

/** The error does not show the argument, which may be a password. */
export function parseOverride(argument: string): Override {
  const [, role, name, text] = /^([^.=]+)\.([^=]+)=(.*)$/s.exec(argument) ?? []
  if (role !== undefined && name !== undefined && text !== undefined) return { role, name, text }
  throw usageError({
    message: '--var takes ROLE.NAME=VALUE',
    place: '--var',
    next: 'Write it as in --var web.port=80.',
  })
}

/** An inventory may have variables for roles of other playbooks, but `--var` must name a role of this one. */
export function refuseUnknownRoles(overrides: readonly Override[], roleVars: RoleVars): void {
  const unknown = overrides.find(({ role }) => !Object.hasOwn(roleVars, role))
  if (unknown)
    throw usageError({
      code: 'unknown-role',
      message: `--var: there is no role ${unknown.role}`,
      place: '--var',
      next: didYouMean(unknown.role, Object.keys(roleVars), 'there are'),
    })
}

/** Returns the lab with the overrides of known roles. Throws a usage error for an invalid variable or value. */
export function applyOverrides(lab: LabHosts, overrides: readonly Override[], options: VarsOptions): LabHosts {
  const layers = overrides
    .filter(({ role }) => Object.hasOwn(options.roleVars, role))
    .map((override): InventoryVars => ({ [override.role]: { [override.name]: checkedValue(lab, override, options) } }))
  if (layers.length === 0) return lab
  const given = mergeVars(...layers)
  const roles = lab.roles?.map((entry, index) => ({
    ...entry,
    vars: { ...entry.vars, ...given[options.entryRoles?.[index] ?? ''] },
  }))
  return {
    ...lab,
    vars: mergeVars(lab.vars, given),
    hosts: lab.hosts.map(host => ({ ...host, vars: mergeVars(host.vars, given) })),
    ...(roles && { roles }),
  }
}

function checkedValue(lab: LabHosts, override: Override, options: VarsOptions): Json {
  const { role, name } = override
  const place = `--var ${role}.${name}`
  const defaultValue = options.roleVars[role]?.[name]
  const value = readValue(override, defaultValue)
  const isSecret =
    defaultValue instanceof Secret ||
    allVarsOf(lab, role, options.entryRoles).some(vars => secretsIn(vars[name] ?? null).length > 0)
  if (isSecret && secretsIn(value).length === 0)
    throw usageError({
      message: `${place}: this variable holds a secret`,
      place,
      cause: "a command line is visible in the process list, in the shell's history and in saved plans",
      next: 'Change the secret in its encrypted file, with andamio secrets edit.',
    })
  checkRoleVars(role, { [name]: value }, options, {
    problem(_, message, next = 'Correct the value.') {
      throw usageError({ message: `${place}: ${message}`, place, next })
    },
    placeOf: () => place,
    isUnquoted: ([, ...path]) => isPlain(parseDocument(override.text).getIn(path, true)),
  })
  return value
}

/**
 * The value is YAML. But a variable whose default is text takes it as typed (`1.10`, `a #b`), unless it is in quotes or
 * names a secret.
 */
export function readValue({ role, name, text }: Override, defaultValue: unknown): Json {
  const place = `--var ${role}.${name}`
  const isYaml = typeof defaultValue !== 'string' || /^(["']).*\1$|^\{\s*secret:/s.test(text)
  if (text === '' || !isYaml) return text
  const document = parseDocument(text, { logLevel: 'silent' })
  const [changed] = describeChangedNumbers(document)
  if (changed) throw usageError({ message: `${place}: ${changed.message}`, place, next: `In YAML, ${changed.next}.` })
  try {
    if (document.errors.length + document.warnings.length > 0) throw new Error('not YAML')
    return document.toJS()
  } catch {
    const next = 'Write a number, true, "text", [a, b] or { a: b }, within quotes for the shell.'
    throw usageError({ message: `${place}: expected a YAML value`, place, next })
  }
}
