/** Wraps every call from a user's role into the catalogue. */
import { type AnyResource, absent, type Ref } from '../resource/resource.ts'
import { inStrictMode, refusePlaceholders } from '../shell/placeholder.ts'
import { mayProvide } from './prerequisites.ts'
import { daemonReload, unitExists } from './unit.ts'

type Factory = (...args: readonly unknown[]) => unknown

/** Wraps a function of the catalogue: refuses placeholder text, and records the call site in what it returns. */
export function withCallSite(make: Factory): Factory {
  return function declare(...args) {
    for (const text of textsIn(args)) {
      refusePlaceholders(text)
      if (/undefined|\uFFFD/.test(text)) suspectTexts?.push(text)
    }
    const site = {}
    Error.captureStackTrace(site, declare)
    try {
      const result = inStrictMode(() => make(...args))
      for (const resource of [result].flat().filter(isResource))
        if (!resource.site) Object.assign(resource, { site, unsure: resource.unsure ?? whyMayBeRecreated })
      return result
    } catch (error) {
      // A stack holds ten frames, and the catalogue may fill them all.
      if (error instanceof Error) Error.captureStackTrace(error, declare)
      throw error
    }
  }
}

/** A likely mistake in a role. It is only a warning, because it may be intended. */
export interface RoleWarning {
  readonly text: string
  readonly stack: string
}

const pendingWarnings: RoleWarning[] = []

export function addRoleWarning(text: string): void {
  pendingWarnings.push({ text, stack: new Error().stack ?? '' })
}

/** Returns the mistakes recorded since the last call. */
export const takeRoleWarnings = (): readonly RoleWarning[] => pendingWarnings.splice(0)

let suspectTexts: string[] | undefined

interface Declared<T> {
  readonly result: T
  /** The strings containing `undefined` that were passed to catalogue functions. */
  readonly texts: readonly string[]
  /** Whether one had a replacement character, as bytes that are not UTF-8 get. */
  readonly hasCorruptedText: boolean
}

export function textsWithUndefined<T>(declare: () => T): Declared<T> {
  const outer = suspectTexts
  const texts: string[] = []
  suspectTexts = texts
  try {
    return {
      result: declare(),
      texts: texts.filter(text => text.includes('undefined')),
      hasCorruptedText: texts.some(text => text.includes('\uFFFD')),
    }
  } finally {
    suspectTexts = outer
  }
}

/** Asks with `in` first, because a role's variables refuse to be read by a name that they lack. */
const isResource = (value: unknown): value is AnyResource =>
  'diff' in Object(value) && typeof (value as AnyResource).diff === 'function'

/** Options that appear only in messages, and never reach a host. */
const labels = new Set(['id', 'next', 'reason'])

function textsIn(value: unknown): readonly string[] {
  if (typeof value === 'string') return [value]
  if (Array.isArray(value)) return value.flatMap(textsIn)
  if (value?.constructor !== Object || isResource(value)) return []
  return Object.entries(value).flatMap(([name, part]) => (labels.has(name) ? [] : textsIn(part)))
}

/** These kinds can provide a prerequisite, but seldom recreate what a role removes. */
const ignoredKinds = new Set(['systemd-unit', 'user', 'reboot'])

/**
 * A resource that has no diff on an empty host is a removal. Even if its target is absent now, an earlier package or
 * command may still create it, as nginx's package creates its default site.
 */
const whyMayBeRecreated: NonNullable<AnyResource['unsure']> = function (this: AnyResource, current, will) {
  // A unit's reload or absence says nothing about whether an earlier change will create or restart it.
  const differs = (state: typeof current): boolean =>
    this.diff(state, will).some(({ attribute }) => attribute !== daemonReload && attribute !== unitExists)
  if (this.probe.of === 'api' || differs(current) || differs(absent)) return undefined
  const cause = will.earlier?.().findLast((other: Ref) => !ignoredKinds.has(other.kind) && mayProvide(other, this))
  return cause && `${cause.kind} ${cause.id} may change it`
}
