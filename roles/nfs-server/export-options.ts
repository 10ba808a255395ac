/** The options of the lab's exports: the inventory's over ours, and what a plan says about them. */
import type { Change } from '../../engine/report/events.ts'
import type { Absent, Present, Resource } from '../../engine/resource/resource.ts'
import type { ExportState } from '../../engine/resources/nfs-export.ts'
import { closest } from '../../engine/suggest.ts'
import { mergeOptions } from '../nfs-client/options.ts'

/** The switches of exports(5) with their opposites, as /var/lib/nfs/etab spells them. */
const switches = [
  ['rw', 'ro'],
  ['sync', 'async'],
  ['secure', 'insecure'],
  ['hide', 'nohide'],
  ['crossmnt', 'nocrossmnt'],
  ['secure_locks', 'insecure_locks'],
  ...['wdelay', 'subtree_check', 'root_squash', 'all_squash', 'acl', 'pnfs'].map(name => [name, `no_${name}`]),
  ...['nordirplus', 'security_label', 'mountpoint'].map(name => [name]),
]

const withValue = /^((anonuid|anongid|fsid)=(0|[1-9]\d*)|fsid=[\da-f-]{32,36}|sec=[a-z5:]+)$/

const settingOf = (option: string): string =>
  switches.find(names => names.includes(option))?.[0] ?? option.replace(/=.*/, '')

/** Throws `TypeError` for an unknown option: with one in any file, the server would not start again. */
export function exportOptions(uid: number, given: readonly string[]): readonly string[] {
  const unknown = given.find(option => !switches.flat().includes(option) && !withValue.test(option))
  if (unknown !== undefined) {
    const intended = closest(String(unknown), switches.flat())
    const advice = intended ? `did you mean ${intended}?` : 'give one option of exports(5) in each item'
    throw new TypeError(`the export option ${JSON.stringify(unknown)} is not supported: ${advice}`)
  }
  // With all_squash, what is said about root would have no effect.
  const squash = given.some(option => settingOf(option) === 'root_squash') ? 'no_all_squash' : 'all_squash'
  return mergeOptions(['rw', 'sync', 'no_subtree_check', squash, `anonuid=${uid}`, `anongid=${uid}`], given, settingOf)
}

type Hazards = readonly (readonly [RegExp, string])[]

const openings: Hazards = [
  [/^insecure$/, "any user of a client may mount it, and so may every pod and machine that uses the client's address"],
  [/^no_root_squash$/, 'root on a client, or in a pod, may read and replace every file, and leave setuid programs'],
  [/^(crossmnt|nohide)$/, 'clients also reach the file systems that are mounted below it'],
]

const obstacles = (uid: number): Hazards => [
  [/^ro$/, "the lab's pods cannot write to their volumes"],
  [/^sec=(?!(.*:)?sys(:|$))/, "the nodes cannot mount the lab's volumes"],
  [/^fsid=0$/, "its path becomes / for NFSv4, so the nodes cannot mount the lab's volumes"],
  [/^mountpoint$/, "the nodes cannot mount the lab's volumes unless the folder is a mount point"],
  [/^no_all_squash$/, `pods that run as another user than ${uid} may be unable to open their volumes`],
  [new RegExp(`^anonuid=(?!${uid}$)`), `pods may be unable to open their volumes, which belong to the user ${uid}`],
]

const listHazards = (path: string, options: readonly string[], hazards: Hazards): readonly string[] =>
  options.flatMap(option =>
    hazards.flatMap(([pattern, effect]) =>
      pattern.test(option) ? `${path} is exported with ${option}: ${effect}.` : [],
    ),
  )

/** Names the options that give more access to the files than the lab's own do. */
export const warnOfOpenings = (path: string, options: readonly string[]): readonly string[] =>
  listHazards(path, options, openings)

/** Names the options that keep pods from using the export. */
export const warnOfObstacles = (path: string, options: readonly string[], uid: number): readonly string[] =>
  listHazards(path, options, obstacles(uid))

/** Makes the plan show the options of a new or edited export, and these warnings. */
export function explained(
  resource: Resource<ExportState>,
  options: readonly string[],
  warnings: readonly string[],
): Resource<ExportState> {
  function optionChanges(current: Present<ExportState> | Absent, changes: readonly Change[]): readonly Change[] {
    const [before = null] = current.is === 'present' ? Object.values(current.state.exported) : []
    const has = (name: string): boolean => changes.some(({ attribute }) => attribute === name)
    // New clients explain a change of the file too.
    const isShown = has('file') && !has('options') && (before === null || !has('clients'))
    return isShown ? [{ attribute: 'options', before, after: options }] : []
  }
  return {
    ...resource,
    diff(current, will) {
      const changes = resource.diff(current, will)
      return [...optionChanges(current, changes), ...changes]
    },
    warnings: (current, changes, will) => [
      ...(resource.warnings?.(current, changes, will) ?? []),
      ...(changes.length > 0 ? warnings : []),
    ],
  }
}
