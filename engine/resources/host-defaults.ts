/** Options whose meaning depends on what a host has: an owner without a group, `preserve` and `follow`. */
import type { Failure, Json } from '../report/events.ts'
import type { Absent, Present, Resource, WillChange } from '../resource/resource.ts'
import type { MissingPrerequisite } from './obstacles.ts'
import type { PathState } from './path-state.ts'

export interface PreserveOption {
  /** If the path exists, it keeps its mode and its owner, unless they are declared. */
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

/** Wraps `make(options)`, so that diff and apply use options that are completed from the host's current state. */
export function adaptToHost<O extends Options, S extends Json>(
  options: O,
  make: (options: O) => Resource<S>,
): Resource<S> {
  const declared = make(options)
  if (!options.preserve && !options.follow && userWithoutGroup(options) === undefined) return declared
  const adapt = (current: Present<S> | Absent, will?: WillChange): Resource<S> => {
    const overrides = overridesFor(options, current, will)
    return Object.keys(overrides).length > 0 ? make({ ...options, ...overrides }) : declared
  }
  const withoutGroup = (current: Present<S> | Absent) =>
    current.lacks ? { ...current, lacks: current.lacks.filter(lack => !isImpliedGroup(options, lack)) } : current
  return {
    ...declared,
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

function overridesFor(options: Options, current: Present<Json> | Absent, will?: WillChange): Partial<Options> {
  const group: MissingPrerequisite | undefined = current.lacks?.find(
    lack => isImpliedGroup(options, lack) && !will?.change(lack),
  )
  // Only resources with the state of a path have `preserve` and `follow`.
  const found = current.is === 'present' ? (current.state as PathState) : undefined
  const isPreserved = options.preserve && (found?.type === 'file' || found?.type === 'directory')
  return {
    ...(isPreserved && { mode: options.mode ?? found.mode, owner: options.owner ?? found.ids }),
    ...(group?.detail && { owner: `${group.id}:${group.detail}` }),
    ...(found?.resolved && { path: found.resolved }),
  }
}

/** Warns if a default mode or owner overrides the permissions that the host has. `mode` is the default mode. */
export function defaultPermissionWarnings(
  options: Partial<Options>,
  current: Present<PathState> | Absent,
  mode?: string,
): readonly string[] {
  const { path } = options
  if (current.is === 'absent')
    return 'folderGroup' in current && options.owner === undefined
      ? [`${path} gets the default group root, but its setgid directory has ${current.folderGroup}. Set its owner.`]
      : []
  if (options.mode !== undefined || mode === undefined || current.state.type === 'symlink') return []
  const [before, after] = [Number.parseInt(current.state.mode, 8), Number.parseInt(mode, 8)]
  const effect =
    after & ~before & 0o077
      ? `opens ${path} to more users`
      : before & ~after & 0o7000 && `clears the setuid, setgid and sticky bits of ${path}`
  return effect
    ? [`The default mode ${effect}: ${current.state.mode} -> ${mode}. Declare its mode, or preserve: true.`]
    : []
}
