/** Wraps every call from a user's role into the catalogue. */
import { type AnyResource, absent, type Ref } from '../resource/resource.ts'
import { refusePlaceholders, strictly } from '../shell/placeholder.ts'
import { mayBring } from './prerequisites.ts'

type Make = (...args: readonly unknown[]) => unknown

/** Wraps a function of the catalogue: refuses placeholder text, and records the call site in what it returns. */
export function declaring(make: Make): Make {
  return function declare(...args) {
    for (const text of textsIn(args)) {
      refusePlaceholders(text)
      if (text.includes('undefined')) suspects?.push(text)
    }
    const site = {}
    Error.captureStackTrace(site, declare)
    try {
      const made = strictly(() => make(...args))
      for (const resource of [made].flat().filter(isResource))
        if (!resource.site) Object.assign(resource, { site, unsure: resource.unsure ?? mayReappear })
      return made
    } catch (error) {
      // A stack holds ten frames, and the catalogue may fill them all.
      if (error instanceof Error) Error.captureStackTrace(error, declare)
      throw error
    }
  }
}

/** A likely mistake in a role. It is only a warning, because released roles have such mistakes, and get a result. */
export interface Slip {
  readonly text: string
  readonly stack: string
}

const slips: Slip[] = []

export function noteSlip(text: string): void {
  slips.push({ text, stack: new Error().stack ?? '' })
}

/** Returns the slips since the last call. */
export const takeSlips = (): readonly Slip[] => slips.splice(0)

let suspects: string[] | undefined

/** Runs `declare`, and also returns the texts with the word `undefined` that it gave to the catalogue. */
export function textsWithUndefined<T>(declare: () => T): { readonly result: T; readonly texts: readonly string[] } {
  const outer = suspects
  const texts: string[] = []
  suspects = texts
  try {
    return { result: declare(), texts }
  } finally {
    suspects = outer
  }
}

const isResource = (value: unknown): value is AnyResource => typeof (value as AnyResource | null)?.diff === 'function'

/** Options that are only shown to people. */
const labels = new Set(['id', 'next', 'reason'])

function textsIn(value: unknown): readonly string[] {
  if (typeof value === 'string') return [value]
  if (Array.isArray(value)) return value.flatMap(textsIn)
  if (value?.constructor !== Object || isResource(value)) return []
  return Object.entries(value).flatMap(([name, part]) => (labels.has(name) ? [] : textsIn(part)))
}

/** These can provide a prerequisite, but seldom bring back what a role removes. */
const harmless = new Set(['systemd-unit', 'user', 'reboot'])

/**
 * A resource that an empty host satisfies declares an absence. Even if it holds now, an earlier package or command may
 * still create the thing, as nginx's package creates its default site.
 */
const mayReappear: NonNullable<AnyResource['unsure']> = function (this: AnyResource, is, will) {
  if (this.probe.of === 'api' || this.diff(is, will).length > 0 || this.diff(absent, will).length > 0) return undefined
  const cause = will.earlier?.().findLast((other: Ref) => !harmless.has(other.kind) && mayBring(other, this))
  return cause && `${cause.kind} ${cause.id} may change it`
}
