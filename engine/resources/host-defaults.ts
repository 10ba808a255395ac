/** Options whose meaning depends on what a host has: an owner without a group, `preserve` and `follow`. */
import type { Failure, Json } from '../report/events.ts'
import type { Absent, Present, Resource, WillChange } from '../resource/resource.ts'
import type { MissingPrerequisite } from './obstacles.ts'
import type { PathState } from './path-state.ts'

export interface PreserveOption {
  /**
   * An existing path [keeps the mode and owner](../guides/roles.md#files-that-exist) that are not declared. With
   * `true`, it keeps them even for a secret or a private source. With `false`, it gets the defaults.
   */
  readonly preserve?: boolean
}

export interface FollowOption {
  /** If the path is a symbolic link, the resource manages its target, which must exist. The link stays. */
  readonly follow?: boolean
}

interface Options extends PreserveOption, FollowOption {
  readonly path: string
  readonly mode?: string | undefined
  readonly owner?: string | number
}

/** A user's role may meet paths that others have set up. The lab's own roles restore their default modes and owners. */
export const fromUser = <O>(options: O): O => ({ ...options, isFromUser: true })

export const isFromUser = (options: object): boolean => 'isFromUser' in options

const preserves = (options: Options): boolean => options.preserve ?? isFromUser(options)

const noChanges: WillChange = { change: () => false }

/** Returns the mode for an existing path if the role declares neither a mode nor `preserve`. */
type KeepMode<S> = (found: S & PathState) => string

/** Wraps `make(options)`, so that diff and apply use options that are completed from the host's current state. */
export function adaptToHost<O extends Options, S extends Json>(
  options: O,
  make: (options: O) => Resource<S>,
  keepMode: KeepMode<S> = found => found.mode,
): Resource<S> {
  const declared = make(options)
  if (!preserves(options) && !options.follow && userWithoutGroup(options) === undefined) return declared
  const adapt = (current: Present<S> | Absent, will?: WillChange): Resource<S> => {
    // The usual case, which a large folder meets tens of thousands of times: the path has the defaults.
    if (!options.follow && !current.lacks && declared.diff(current, noChanges).length === 0) return declared
    const overrides = overridesFor(options, current, keepMode, will)
    return Object.keys(overrides).length > 0 ? make({ ...options, ...overrides }) : declared
  }
  const withoutGroup = (current: Present<S> | Absent) =>
    current.lacks ? { ...current, lacks: current.lacks.filter(lack => !isImpliedGroup(options, lack)) } : current
  return {
    ...declared,
    ...(preserves(options) && { leavesOpen: declared.leavesOpen ?? listUndeclared(options) }),
    diff: (current, will) => adapt(current, will).diff(current, will),
    refuse: (current, will) =>
      adapt(current, will).refuse?.(withoutGroup(current), will) ?? findLinkBlocker(options, current),
    warnings(current, changes) {
      return adapt(current).warnings?.call(this, current, changes) ?? []
    },
    apply: (on, current) => adapt(current).apply(on, current),
    ...(declared.puts && {
      puts(this: Resource<S>, current: Present<S> | Absent) {
        // A folder is probed again after a resource that may create the group. Built-in roles' files are not.
        const mayBeStale = this.folder === undefined && current.lacks?.some(lack => isImpliedGroup(options, lack))
        return findLinkBlocker(options, current) || mayBeStale ? undefined : adapt(current).puts?.(current)
      },
    }),
  }
}

const listUndeclared = (options: Options): readonly string[] =>
  (['mode', 'owner'] as const).filter(name => options[name] === undefined)

/** Refuses `preserve` on a symlink: a link to a private file would be replaced by a file with the default mode. */
function findLinkBlocker(
  { path, preserve, follow, mode }: Options,
  current: Present<Json> | Absent,
): Failure | undefined {
  const target = current.is === 'present' && (current.state as PathState).target
  if (!target || !preserve || follow || mode !== undefined) return undefined
  return {
    code: 'path-occupied',
    message: `${path} is a link to ${target}, so it has no mode to preserve`,
    next: 'Set path to the link target, or pass follow: true to file(). To replace the link with a file, set mode.',
  }
}

/** An owner that is a name without a group. */
export const userWithoutGroup = ({ owner }: Pick<Options, 'owner'>): string | undefined =>
  typeof owner === 'string' && !/:|^(\d+|root)$/.test(owner) ? owner : undefined

const isImpliedGroup = (options: Options, { kind, id }: MissingPrerequisite): boolean =>
  kind === 'group' && id === userWithoutGroup(options)

function overridesFor<S>(
  options: Options,
  current: Present<S> | Absent,
  keepMode: KeepMode<S>,
  will?: WillChange,
): Partial<Options> {
  const group: MissingPrerequisite | undefined = current.lacks?.find(
    lack => isImpliedGroup(options, lack) && !will?.change(lack),
  )
  // Only resources with the state of a path have `preserve` and `follow`.
  const found = current.is === 'present' ? (current.state as S & PathState) : undefined
  const isPreserved = preserves(options) && (found?.type === 'file' || found?.type === 'directory')
  return {
    ...(isPreserved && {
      mode: options.mode ?? (options.preserve ? found.mode : keepMode(found)),
      owner: options.owner ?? found.ids,
    }),
    ...(group?.detail && { owner: `${group.id}:${group.detail}` }),
    ...(found?.resolved && { path: found.resolved }),
  }
}

/** Warns if a new path does not get the group that its directory passes on. */
export const setgidWarnings = (
  { path, owner }: Partial<Options>,
  current: Present<PathState> | Absent,
): readonly string[] =>
  'folderGroup' in current && owner === undefined
    ? [`${path} gets the default group root, but its setgid directory has ${current.folderGroup}. Set its owner.`]
    : []
