/**
 * A difference from what the roles declare, made with shell commands, independent of the resources that must find and
 * fix it.
 */
export interface Injection {
  readonly what: string
  /** What it affects: only one of several changes to the same thing is made at a time. */
  readonly about: readonly string[]
  /** Prints the actual state with the host's own programs, to verify what the run reports. */
  readonly look: string
  readonly script: string
  /**
   * What a run must do about it. `fixed`: the previous state is restored. `left`: no role declares it, and it stays.
   * `refused`: check and run end with the same error; then `undo` reverts it.
   */
  readonly becomes: 'fixed' | 'left' | 'refused'
  /** Reverts a change that is not fixed by a run. */
  readonly undo?: string
}

/** Creates a random change of one type. */
export type Draw = (random: () => number) => Injection

export const oneOf = <T>(all: readonly T[], random: () => number): T => {
  const one = all[Math.floor(random() * all.length)]
  if (one === undefined) throw new Error('the list is empty')
  return one
}

/**
 * Selects random changes that do not affect the same thing, in a random order. A refused one is used alone, because it
 * ends the run before others are reached.
 */
export function someOf<T extends Injection>(
  draws: readonly ((random: () => number) => T)[],
  count: number,
  random: () => number,
): readonly T[] {
  const chosen: T[] = []
  // There may be fewer changes than requested, because some exclude each other.
  for (let tries = 0; chosen.length < count && tries < 50 * count; tries++) {
    const one = oneOf(draws, random)(random)
    if (one.becomes === 'refused') {
      if (chosen.length === 0) return [one]
      continue
    }
    if (!chosen.some(({ about }) => about.some(thing => one.about.includes(thing)))) chosen.push(one)
  }
  // Changes that use apt come first, because it fails on a host whose sources are broken.
  const byApt = ({ script }: Injection): boolean => /\bapt-(get|mark)\b/.test(script)
  return [...chosen.filter(byApt), ...chosen.filter(one => !byApt(one))]
}

/** The actual states, one answer for each change, as the host prints them. */
export type Looks = readonly string[]

const mark = '#=#'

/** Returns a script that prints the actual state of each; a missing thing is also an answer. */
export const lookAt = (injections: readonly Injection[]): string =>
  injections.map(({ look }) => `echo; echo '${mark}'\n(\n${look}\n) 2>&1 || :`).join('\n')

export const readLooks = (output: string): Looks =>
  `\n${output}`
    .split(`\n${mark}`)
    .slice(1)
    .map(answer => answer.trim())
