import { dirname } from 'node:path/posix'
import type { Failure } from '../report/events.ts'
import type { HostProbe } from '../resource/probe.ts'
import { absent, present, type Resource, type WillChange } from '../resource/resource.ts'
import { raw, sh } from '../shell/sh.ts'
import { removal } from './content.ts'
import { findTypeConflict } from './file-part.ts'
import { checkPath } from './names.ts'
import { heading, type PathState, pathScript, readPath, section, unescapeMount } from './path-state.ts'
import { findMissingPrerequisite, isWithin, mayWriteTo, withPrerequisites } from './prerequisites.ts'

export interface DirectoryAbsentOptions {
  /** Removes its content too. Links are not followed, and a directory with a mount in it is refused. */
  readonly recursive?: boolean
}

export type TreeState = PathState & {
  /** Number of directory entries, including nested ones for a recursive removal. */
  readonly entries?: number
  /** Names of the first 100 entries. */
  readonly children?: readonly string[]
  readonly mounts?: readonly string[]
}

// The first overload lets it be passed to `map`.
/** Removes a directory. One with content is refused unless `recursive` is set, because the content may be needed. */
export function directoryAbsent(path: string): Resource<TreeState>
export function directoryAbsent(path: string, options?: DirectoryAbsentOptions): Resource<TreeState>
export function directoryAbsent(path: string, { recursive = false }: DirectoryAbsentOptions = {}): Resource<TreeState> {
  if (recursive && checkPath(path).lastIndexOf('/') === 0)
    throw new TypeError(`${path} is a top-level directory, which is never removed with its content`)
  return {
    kind: 'directory',
    id: checkPath(path),
    probe: withPrerequisites(treeProbe(path, recursive), [
      `trusted-path ${dirname(path)}`,
      `writable ${dirname(path)}`,
      `writable ${path}`,
    ]),
    diff: current => {
      if (current.is === 'absent') return []
      const { type, entries } = current.state
      if (!recursive || !entries) return removal(type)
      const detail = `with ${entries} ${entries === 1 ? 'entry' : 'entries'}`
      const loses = [{ what: `the directory ${path}`, detail, consent: 'given' }] as const
      return removal(`${type} ${detail}`).map(change => ({ ...change, loses }))
    },
    refuse: (current, will) =>
      current.is === 'present'
        ? (findTypeConflict(path, 'directory', current.state) ??
          findContent(path, current.state, recursive, will) ??
          findMissingPrerequisite(path, current.lacks, will))
        : undefined,
    apply: async on => {
      const script = recursive ? sh`rm -rf --one-file-system -- ${path}` : sh`rmdir -- ${path}`
      await on.run(script, { what: `remove ${recursive ? '' : 'empty '}directory ${path}`, timeoutSeconds: 1800 })
    },
  }
}

function findContent(path: string, state: TreeState, recursive: boolean, will: WillChange): Failure | undefined {
  const earlier = will.earlier?.() ?? []
  // Stopping a unit removes its sockets and mounts.
  const remains = (entry: string) => !earlier.some(one => one.kind === 'systemd-unit' || mayWriteTo(one, entry))
  const mount = state.mounts?.find(remains)
  const child = recursive ? undefined : state.children?.find(name => remains(`${path}/${name}`))
  if (mount === undefined && child === undefined) return undefined
  return {
    code: 'directory-not-empty',
    message: `${path} is not empty, so it is not removed`,
    cause: mount ? `a file system is mounted at ${mount}` : `it contains ${child}`,
    next: mount
      ? 'Unmount it first.'
      : `If its content is not needed: directoryAbsent('${path}', { recursive: true }).`,
  }
}

const treeProbe = (path: string, recursive: boolean): HostProbe<TreeState> => ({
  of: 'host',
  keys: [],
  timeoutSeconds: recursive ? 120 : 10,
  script: () => sh`${raw(heading('path'))}
${raw(pathScript([path]))}
[ -d ${path} ] && [ ! -L ${path} ] && cd ${path} || exit 0
${raw(heading('entries'))}; find . -mindepth 1 ${recursive ? [] : ['-maxdepth', 1]} -xdev -printf . | wc -c
${raw(heading('mounts'))}; pwd -P; cut -d ' ' -f 5 /proc/self/mountinfo
${raw(heading('children'))}; ls -A | head -n 100`,
  parse: output => {
    const state = readPath(section(output, 'path'), path)
    if (state?.type !== 'directory') return state ? present(state) : absent
    const [real = path, ...escaped] = section(output, 'mounts').split('\n')
    const mounts = escaped.map(unescapeMount).filter(mount => isWithin(mount, real))
    const children = section(output, 'children').split('\n').filter(Boolean)
    return present({ ...state, entries: Number(section(output, 'entries')), children, mounts })
  },
})
