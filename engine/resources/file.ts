import { dirname } from 'node:path/posix'
import { known } from '../resource/late.ts'
import type { HostProbe } from '../resource/probe.ts'
import { absent, present, type Ref, type Resource } from '../resource/resource.ts'
import { sh } from '../shell/sh.ts'
import { type Content, removal } from './content.ts'
import { type FilePart, fileChanges, occupied, partText, putFile, uploadOf } from './file-part.ts'
import { checkMode, checkPath, ownerPair } from './names.ts'
import { type PathState, pathScript, readPath } from './path-state.ts'
import { accountsOf, lackedBy, prerequisiteMissing, prerequisitesScript } from './prerequisites.ts'
import { replaceFile } from './replace-file.ts'

export interface FileOptions {
  readonly path: string
  /** The complete content: text, bytes or a `Secret`. `editFile` changes single lines. */
  readonly content: Content
  /** Default `0644`. */
  readonly mode?: string
  /** `user`, `user:group` or numbers. Default `root`. */
  readonly owner?: string | number
  /**
   * POSIX sh that must succeed before the new content replaces the old: `visudo -cf "$file"`. `$file` is the new
   * content, under another name in the same directory.
   */
  readonly validate?: string
  /** Writes it only if the path does not exist, and leaves it alone from then on. With empty content, like `touch`. */
  readonly once?: boolean
  /** Keeps the previous version as `PATH~`. */
  readonly backup?: boolean
  readonly after?: readonly Ref[]
}

/**
 * All paths of a play are read by one fragment. For `owner`, a pair, it also checks whether the host has these
 * accounts, and likewise the `others` of `prerequisitesScript`.
 */
export function pathProbe(path: string, owner = 'root:root', others: readonly string[] = []): HostProbe<PathState> {
  const keys = [path].concat(accountsOf(owner), others)
  return {
    of: 'host',
    merge: 'path',
    keys,
    script: pathsScript,
    parse: output => {
      const found = readPath(output, path)
      const lacks = lackedBy(output, [`! ${dirname(path)}`, ...keys.slice(1).map(key => `? ${key}`)])
      const answer = found ? present(found) : absent
      return lacks.length > 0 ? { lacks, ...answer } : answer
    },
  }
}

function pathsScript(keys: readonly string[]): string {
  const isPath = (key: string) => key.startsWith('/')
  return `${pathScript(keys.filter(isPath))}\n${prerequisitesScript(keys.filter(key => !isPath(key)))}`
}

/** A regular file, replaced atomically if it differs. Its directory must exist. */
export function file({ path, content, mode = '0644', owner = 'root', ...options }: FileOptions): Resource<PathState> {
  return fileOf({ path: checkPath(path), content, mode: checkMode(mode), owner: ownerPair(owner) }, options)
}

/** `file` for a part whose attributes have been checked. */
export function fileOf(part: FilePart, options: Omit<FileOptions, keyof FilePart> = {}): Resource<PathState> {
  const { validate, once = false, backup = false, after } = options
  const { path } = part
  const isPlain = validate === undefined && !once && !backup
  return {
    kind: 'file',
    id: path,
    probe: pathProbe(path, part.owner),
    diff: is => (once && is.is === 'present' ? [] : fileChanges(part, is.is === 'present' ? is.state : null)),
    refuse: (is, will) =>
      occupied(path, 'file', is.is === 'present' ? is.state : null) ?? prerequisiteMissing(path, is.lacks, will),
    texts: is => [partText('content', part, is.is === 'present' ? is.state : null)],
    puts: is => {
      const isKnown = part.sha256 !== undefined || known(part.content) !== undefined
      return isPlain && isKnown && (is.is === 'absent' || is.state.type !== 'directory') ? uploadOf(part) : undefined
    },
    apply: on => (isPlain ? putFile(on, part) : replaceFile(on, part, options)),
    ...(after && { after }),
    ...(!isPlain && { wish: { validate: validate ?? null, once, backup } }),
  }
}

/** Removes a file or symbolic link. A directory is refused. */
export function fileAbsent(path: string): Resource<PathState> {
  return {
    kind: 'file',
    id: checkPath(path),
    probe: pathProbe(path),
    diff: is => (is.is === 'present' ? removal(is.state.type) : []),
    refuse: is => occupied(path, 'file', is.is === 'present' ? is.state : null),
    apply: async on => {
      await on.run(sh`rm -f -- ${path}`, { what: `remove ${path}` })
    },
  }
}
