import { dirname, resolve } from 'node:path/posix'
import type { Failure } from '../report/events.ts'
import { known } from '../resource/late.ts'
import type { HostProbe } from '../resource/probe.ts'
import {
  type Absent,
  absent,
  type Present,
  present,
  type Ref,
  type Resource,
  type WillChange,
} from '../resource/resource.ts'
import { raw, sh } from '../shell/sh.ts'
import { type Content, compare, isSecret, removal } from './content.ts'
import { findCronBlocker, whyCronIgnores } from './cron-syntax.ts'
import {
  type FilePart,
  fileChanges,
  findFileBlocker,
  holdsSecret,
  obstaclesAt,
  partText,
  putFile,
  replacementWarnings,
  stateOf,
  uploadOf,
} from './file-part.ts'
import { adaptToHost, type FollowOption, isFromUser, type PreserveOption, setgidWarnings } from './host-defaults.ts'
import { makePrivate } from './modes.ts'
import { checkMode, checkPath, ownerPair } from './names.ts'
import { obstacles, readOnlyScript, untrustedLinkScript } from './obstacles.ts'
import {
  batchScript,
  otherMountsKey,
  otherMountsScript,
  type PathState,
  pathScript,
  readMark,
  readPath,
} from './path-state.ts'
import { accountsOf, findMissingPrerequisite, parseMissing, prerequisitesScript } from './prerequisites.ts'
import { explainPrivateMode, makesSecretFile } from './private-files.ts'
import { adoptSecret, replaceFile, type WriteOptions, writesInPlace } from './replace-file.ts'

export interface FileOptions extends PreserveOption, FollowOption, WriteOptions {
  readonly path: string
  /** The complete content: text, bytes or a `Secret`. `editFile` changes single lines. */
  readonly content: Content
  /** Default: unchanged; `0644` for a new file. A file with a `Secret` is private: `0600`. So is a secret file, such as `.env`. */
  readonly mode?: string
  /** `user`, `user:group` or numbers. Default: unchanged; `root` for a new file. */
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
 * One script reads all paths of a play. It also checks that the accounts in `owner` (`user:group`) exist. `others` are
 * further keys, as for `prerequisitesScript` or from `followKeys`.
 */
export function pathProbe(path: string, owner = 'root:root', others: readonly string[] = []): HostProbe<PathState> {
  const keys = [path].concat(accountsOf(owner), others)
  return {
    of: 'host',
    merge: 'path',
    keys,
    script: pathsScript,
    parse: output => {
      const resolved = others.includes(`follow ${path}`) ? readMark(output, `~ ${path}`) : undefined
      const found = readPath(output, resolved ?? path)
      const folder = dirname(resolved ?? path)
      const prerequisites = [`trusted-path ${folder}`, `writable ${folder}`, ...keys.slice(1)]
      const lacks = parseMissing(output, [`! ${folder}`, ...prerequisites.map(key => `? ${key}`)])
      const folderGroup = readMark(output, `? setgid ${folder}`) ?? 'root'
      const missing = folderGroup === 'root' ? absent : { ...absent, folderGroup }
      const result = found ? present(resolved ? { ...found, resolved } : found) : missing
      return lacks.length > 0 ? { lacks, ...result } : result
    },
  }
}

/** Keys that make `pathProbe` describe the target of a link. */
export const followKeys = (path: string, follow = false): readonly string[] =>
  follow ? [`follow ${path}`, `trusted-path ${path}`] : []

/** Keys that make `pathProbe` look for mounts in containers. The lab's own roles restart what reads their files. */
export const containerKeys = (options: object): readonly string[] => (isFromUser(options) ? [otherMountsKey] : [])

export const followedPaths = (keys: readonly string[]): readonly string[] =>
  keys.flatMap(key => (key.startsWith('follow ') ? key.slice('follow '.length) : []))

function pathsScript(keys: readonly string[]): string {
  const paths = keys.filter(key => key.startsWith('/'))
  // Not within the template, which would parse the quotes of 100,000 paths.
  return (
    pathScript(paths) +
    sh`
for path in ${[...new Set(paths.map(path => dirname(path)))]}; do
${raw(readOnlyScript)}
${raw(untrustedLinkScript)}
[ ! -g "$path" ] || printf '? setgid %s\t%s\n' "$path" "$(stat -Lc %G -- "$path")"
done
${raw(followedPaths(keys).map(targetScript).join('\n'))}
${raw(keys.includes(otherMountsKey) ? otherMountsScript : '')}${raw(prerequisitesScript(keys.filter(key => !/^(\/|follow |mounts )/.test(key))))}`
  )
}

const targetScript = (link: string): string => sh`if [ -L ${link} ] && real=$(realpath -e -- ${link} 2>/dev/null); then
  printf '~ %s\t%s\n' ${link} "$real"
  path=\${real%/*}; ${raw(readOnlyScript)}${raw(batchScript('"$real"'))}
fi`

/**
 * A regular file, replaced atomically if it differs. It keeps its ACL and extended attributes. Its directory must
 * exist.
 */
export function file(declared: FileOptions): Resource<PathState> {
  const { path, content } = declared
  const isSecretFile = () => isFromUser(declared) && makesSecretFile(path, content)
  const secrecyOf = () => (isSecret(content) ? 'marked' : isSecretFile() ? 'found' : undefined)
  const keepMode = ({ mode }: Pick<PathState, 'mode'>) => (secrecyOf() ? makePrivate(mode, declared.owner) : mode)
  const make = (options: FileOptions): Resource<PathState> => {
    const mode = options.mode === undefined ? undefined : checkMode(options.mode)
    const part = {
      path: checkPath(options.path),
      content,
      owner: ownerPair(options.owner ?? 'root'),
      // On demand: late content may turn out to be a secret.
      get mode() {
        return mode ?? keepMode({ mode: '0644' })
      },
      get isPrivate() {
        return isSecretFile()
      },
    }
    return fileOf(part, options)
  }
  const resource = adaptToHost(declared, make, keepMode)
  return isFromUser(declared) && declared.mode === undefined
    ? explainPrivateMode(resource, declared.owner, secrecyOf)
    : resource
}

const whySudoIgnores = ({ path }: FilePart): string | undefined =>
  /^\/etc\/sudoers\.d\/[^/.]+\.[^/]*(?<!\.disabled)$/.test(path)
    ? `sudo would ignore ${path}: its name must have no dot`
    : undefined

export function throwIfIgnored(part: FilePart): void {
  const ignored = whyCronIgnores(part) ?? whySudoIgnores(part)
  if (ignored) throw new TypeError(ignored)
}

/** Like `file`, for a part that is already validated. */
export function fileOf(part: FilePart, options: Partial<FileOptions>): Resource<PathState> {
  const { validate, once = false, backup = false, inPlace = false, follow, after } = options
  const { path } = part
  throwIfIgnored(part)
  const isPlain = validate === undefined && !once && !backup && !inPlace && !follow
  return {
    kind: 'file',
    id: path,
    probe: pathProbe(path, part.owner, [...followKeys(path, follow), ...containerKeys(options)]),
    diff(current) {
      if (once && current.is === 'present') return []
      const changes = fileChanges(part, stateOf(current))
      // Only a change is refused.
      return changes.length === 0 && findCronBlocker(part) ? compare({ 'read by cron': true }, {}) : changes
    },
    refuse: (current, will) =>
      findCronBlocker(part) ??
      findFileBlocker(path, current, will, inPlace) ??
      (follow ? findDanglingLink(path, current, will) : undefined),
    warnings(current, changes) {
      if (changes.length === 0) return []
      return [
        // Warn only about users' roles: built-in roles use the default group on purpose.
        ...(this.site ? setgidWarnings({ ...options, path }, current) : []),
        ...(writesInPlace(options, current) ? [] : replacementWarnings(path, stateOf(current))),
      ]
    },
    texts: current => [partText('content', part, stateOf(current), options.showDiff)],
    puts: current => {
      const isKnown = part.source !== undefined || known(part.content) !== undefined
      const isRefused = stateOf(current)?.type === 'directory' || hasObstacle(path, current) || findCronBlocker(part)
      return isPlain && isKnown && !isRefused && !writesInPlace(options, current) ? uploadOf(part) : undefined
    },
    apply: (on, current) => {
      const inPlace = writesInPlace(options, current)
      return isPlain && !inPlace ? putFile(on, part) : replaceFile(on, part, { ...options, inPlace })
    },
    async adopt(writer, current) {
      // Only for users' roles: built-in roles keep their secrets in private files.
      if (this.site && holdsSecret(part)) await adoptSecret(path, writer, current)
    },
    ...(after && { after }),
    ...(backup && { hasBackup: true }),
    ...(once && { leavesOpen: ['content', 'mode', 'owner'] }),
    ...(!isPlain && { wish: { validate: validate ?? null, once, backup, inPlace, follow: follow ?? false } }),
  }
}

/** A path with an obstacle must not be uploaded in a batch with earlier ones, because that would skip `refuse`. */
export const hasObstacle = (path: string, current: Present<PathState> | Absent): boolean =>
  [...(current.lacks ?? []), ...obstaclesAt(path, stateOf(current))].some(({ kind }) => kind in obstacles)

/** With `follow`, the probe reports a symlink only if it is dangling. */
export function findDanglingLink(
  path: string,
  current: Present<PathState> | Absent,
  will: WillChange,
): Failure | undefined {
  const target = stateOf(current)?.target
  return target === undefined
    ? undefined
    : findMissingPrerequisite(`The link ${path}`, [{ kind: 'path', id: resolve(dirname(path), target) }], will)
}

/** Removes a file or symbolic link. A directory is refused. */
export function fileAbsent(path: string): Resource<PathState> {
  return {
    kind: 'file',
    id: checkPath(path),
    probe: pathProbe(path),
    diff: current => (current.is === 'present' ? removal(current.state.type) : []),
    refuse: (current, will) => findFileBlocker(path, current, will),
    apply: async on => {
      await on.run(sh`rm -f -- ${path}`, { what: `remove ${path}` })
    },
  }
}
