// Refuses mistakes in a playbook and its flags before any host is contacted.
import { usageError } from '../../engine/errors.ts'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import type { Options } from '../../engine/play/arguments/options.ts'
import { callerLocation } from '../../engine/play/ending/playbook-error.ts'
import type { Step } from '../../engine/play/plays/step.ts'
import { didYouMean } from '../../engine/suggest.ts'

/** Wraps a playbook's steps or roles so that an unknown name throws, suggesting the closest one. */
export function strictWords<T extends object>(playbook: string, what: string, words: T): T {
  return new Proxy(words, {
    get(target, name) {
      if (typeof name === 'symbol' || name in target) return Reflect.get(target, name)
      throw usageError({
        code: 'playbook-word-unknown',
        message: `There is no ${what} ${name}`,
        place: callerLocation() ?? placeOf(playbook),
        next: didYouMean(name, Object.keys(target), 'there are'),
      })
    },
  })
}

/**
 * Refuses a play for an unknown group or host, which would run on no host and succeed. Groups that the lab's own roles
 * use may be empty.
 */
export function refuseUnknownGroups(
  playbook: string,
  steps: readonly Step[],
  { groups, hosts, file }: Pick<LabHosts, 'groups' | 'hosts' | 'file'>,
  labGroups: readonly string[],
): void {
  // The inventory accepts every group that a play names, so a typo shows up as an empty group.
  const nonEmpty = [...groups].filter(([, members]) => members.length > 0).map(([group]) => group)
  const known = [...new Set([...nonEmpty, ...hosts.map(({ name }) => name), ...labGroups])]
  for (const { title, place = placeOf(playbook), groups: named } of steps) {
    const unknown = named.find(group => !known.includes(group))
    if (unknown === undefined) continue
    throw usageError({
      code: 'group-unknown',
      message: `There is no group or host ${unknown} for the play "${title}"`,
      place,
      cause: `it is in neither ${file} nor any role, so the play would run on no host`,
      next: didYouMean(unknown, known, 'there are'),
    })
  }
}

type Named = { readonly name: string }

/** Roles named by `--only`; undefined without that flag. Throws `unknown-role` for a role that no play uses. */
export const onlyRoles = (only: string | undefined, played: readonly Named[]): readonly string[] | undefined =>
  knownRoles('--only', only, played)

/**
 * Returns the roles selected by `--only` and `--skip`. Undefined if only the inventory's `own` roles are skipped: the
 * lab does not depend on them, and their plays apply `--skip` themselves.
 */
export function selectRoles(
  { only, skip }: Pick<Options, 'only' | 'skip'>,
  played: readonly Named[],
  own: readonly Named[],
): readonly string[] | undefined {
  const [chosen, skipped] = [onlyRoles(only, played), knownRoles('--skip', skip, played)]
  if (skipped === undefined) return chosen
  const left = (chosen ?? played.map(({ name }) => name)).filter(name => !skipped.includes(name))
  if (left.length === 0)
    throw usageError({ message: '--skip leaves no role to play', place: '--skip', next: 'Skip fewer roles.' })
  const skipsOthers = played.some(role => skipped.includes(role.name) && !own.includes(role))
  return chosen !== undefined || skipsOthers ? left : undefined
}

export const splitNames = (list: string | undefined): readonly string[] | undefined =>
  list?.split(',').map(name => name.trim())

function knownRoles(flag: string, list: string | undefined, played: readonly Named[]): readonly string[] | undefined {
  const known = [...new Set(played.map(({ name }) => name))]
  const names = splitNames(list)
  const unknown = names?.find(name => !known.includes(name))
  if (unknown === undefined) return names
  throw usageError({
    code: 'unknown-role',
    message: `${flag}: this playbook has no role ${unknown}`,
    place: flag,
    next: didYouMean(unknown, known, 'there are'),
  })
}

/** Refuses `--take-over` of a host that the lab does not have: the intended host would be left unchanged. */
export function refuseUnknownTakeOver(
  takeOver: readonly string[],
  { hosts, file }: Pick<LabHosts, 'hosts' | 'file'>,
): void {
  const names = hosts.map(({ name }) => name)
  for (const host of takeOver) {
    if (names.includes(host)) continue
    throw usageError({
      code: 'unknown-host',
      message: `--take-over: ${file} has no host ${host}`,
      place: '--take-over',
      next: didYouMean(host, names, 'there are'),
    })
  }
}

const placeOf = (playbook: string): string => `the playbook ${playbook}`
