import { parse } from 'yaml'
import type { Json } from '../../engine/report/events.ts'

/** A change without late values, which can be part of a probe's state. */
export type Difference = { readonly attribute: string; readonly before: Json; readonly after: Json }

/** One change for each flag or field in which two YAML documents differ. Layout, order and comments do not count. */
export function compareYaml(name: string, actual: string | undefined, desired: string): readonly Difference[] {
  if (actual === desired) return []
  if (actual === undefined) return [{ attribute: name, before: null, after: 'as kubeadm writes it' }]
  const parsed = parseMapping(actual)
  if (parsed === undefined) return [{ attribute: name, before: 'not valid YAML', after: 'as kubeadm writes it' }]
  return compareFields(name, parsed, parse(desired))
}

export function compareFields(name: string, actual: Json, desired: Json): readonly Difference[] {
  const [before, after] = [new Map(fieldsOf(actual, '')), new Map(fieldsOf(desired, ''))]
  return [...new Set([...after.keys(), ...before.keys()])]
    .filter(field => before.get(field) !== after.get(field))
    .map(field => ({
      attribute: `${name} ${field}`,
      before: before.get(field) ?? null,
      after: after.get(field) ?? null,
    }))
}

/** One change for each line that only one of two texts has. */
export function compareLines(name: string, actual: string, desired: string): readonly Difference[] {
  const linesOf = (text: string): readonly string[] => text.split('\n').flatMap(line => line.trim() || [])
  const [before, after] = [linesOf(actual), linesOf(desired)]
  if (before.join('\n') === after.join('\n')) return []
  const only = (lines: readonly string[], others: readonly string[]) => lines.filter(line => !others.includes(line))
  const [removed, added] = [only(before, after), only(after, before)]
  if (removed.length + added.length === 0) return [{ attribute: name, before: 'another order', after: 'as declared' }]
  return [{ attribute: name, before: removed.join('; ') || null, after: added.join('; ') || null }]
}

export function parseMapping(text: string): { readonly [field: string]: Json } | undefined {
  try {
    const value = parse(text, { logLevel: 'error' })
    return value !== null && typeof value === 'object' ? value : undefined
  } catch {
    return undefined
  }
}

/** The scalars of a document by their paths. Flags and named list items are keyed by name, not by index. */
function* fieldsOf(value: Json, path: string): Generator<readonly [string, Json]> {
  if (value === null) return
  if (typeof value !== 'object') return yield [path, value]
  if (!Array.isArray(value)) {
    for (const [key, inner] of Object.entries(value)) yield* fieldsOf(inner, path === '' ? key : `${path}.${key}`)
    return
  }
  for (const [index, item] of (value as readonly Json[]).entries()) {
    const [, flag, argument = 'true'] = (typeof item === 'string' && /^(--[^=]+)(?:=(.*))?$/s.exec(item)) || []
    if (flag) yield [flag, argument]
    else yield* fieldsOf(item, `${path}[${(item as { readonly name?: string } | null)?.name ?? index}]`)
  }
}
