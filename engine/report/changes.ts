import type { Change, Json, Outcome } from './events.ts'
import { oneLine } from './text.ts'

type Value = Change['after']

export const isLate = (value: Value): value is { readonly late: string } =>
  value !== null && typeof value === 'object' && !Array.isArray(value) && 'late' in value

/** Returns a value that is short enough for a line; undefined if its text would not help: a hash, a file, a map. */
export function formatShort(value: Json): string | undefined {
  const text = typeof value === 'string' ? value : JSON.stringify(value)
  if (text === '') return '""'
  if (/^(sha256:|hmac-sha256:[0-9a-f]{8}:)?[0-9a-f]{40,}$/.test(text) || text.includes('\n') || text.length > 48)
    return undefined
  return oneLine(text)
}

/** Names the words that a list gains, for a list that is too long for a line. */
function describeAdditions(before: Json, after: Value): string {
  if (!Array.isArray(before) || !Array.isArray(after)) return ''
  const added = after.filter(item => !before.includes(item))
  const text = added.length > 0 && added.every(item => typeof item === 'string') && formatShort(added.join(', '))
  return text ? ` (now with ${text})` : ''
}

/** `mode 0644 → 0600`, `+owner root:root`, `content changed`. */
function describeChange({ attribute, before, after, deletes }: Change, arrow: string): string {
  if (deletes) return `delete ${attribute}`
  const [oldText, newText] = [formatShort(before), isLate(after) ? undefined : formatShort(after)]
  if (before === null) return `+${attribute}${newText === undefined ? '' : ` ${newText}`}`
  if (after === null) return `-${attribute}${oldText === undefined ? '' : ` ${oldText}`}`
  return oldText === undefined || newText === undefined
    ? `${attribute} changed${describeAdditions(before, after)}`
    : `${attribute} ${oldText} ${arrow} ${newText}`
}

/**
 * Returns the changes in words. Values that are known only after the creation come last, as long as they are unknown:
 * `+mode 0644`, `+content`, `+owner (known after create)`.
 */
export function describeChanges(changes: readonly Change[], outcome: Outcome, arrow: string): readonly string[] {
  const known = changes.filter(({ after }) => outcome === 'changed' || !isLate(after))
  const descriptions = known.map(change => describeChange(change, arrow) + (change.why ? ` (${change.why})` : ''))
  const late = changes
    .filter(change => !known.includes(change))
    .map(({ attribute, before }) => `${before === null ? '+' : ''}${attribute}`)
  return late.length === 0
    ? descriptions
    : [...descriptions, ...late.slice(0, -1), `${late.at(-1)} (known after create)`]
}
