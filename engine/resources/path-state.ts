import { basename } from 'node:path/posix'
import { secretFiles } from '../connection/upload.ts'
import { quote } from '../shell/quote.ts'
import { raw, sh } from '../shell/sh.ts'
import { readOnlyScript } from './obstacles.ts'

/** State of a path; symbolic links are not followed. */
export type PathState = {
  readonly type: 'file' | 'directory' | 'symlink' | 'other'
  /** Four octal digits. */
  readonly mode: string
  /** The owner, as `uid:gid` here and as `user:group` in `names`, because either may be declared. */
  readonly ids: string
  readonly names: string
  /** `sha256:<hex>` of a regular file. */
  readonly sha256?: string
  /** Target of a symbolic link. */
  readonly target?: string
  /** Where the link at the declared path leads, if it was followed. The rest describes that path. */
  readonly resolved?: string
  /** Not even root can change it: it is immutable or append-only, or its file system is read-only. */
  readonly readOnly?: true
  /** The number of a file's hard links, if it has several. */
  readonly links?: number
  /** Another file is bind-mounted here. */
  readonly mountPoint?: true
  /** Where this file is bind-mounted, on the host or in a container. */
  readonly mountedAt?: string
  /** Flags of chattr(1) that a new file would not have. */
  readonly flags?: string
  /** A secret was written to it. */
  readonly secret?: true
}

const types: Readonly<Record<number, PathState['type']>> = { 32768: 'file', 16384: 'directory', 40960: 'symlink' }

/**
 * Reads any number of paths with one `stat` and one `sha256sum`. A path that seems missing is read again for its error,
 * because only ENOENT means missing, and the shell's own test cannot distinguish it from an I/O error.
 */
export function pathScript(paths: readonly string[]): string {
  if (paths.length === 0) return ''
  if (paths.length > batchSize) return manyPathsScript(paths)
  return batchScript(sh`${paths}`)
}

const bindMountsScript = "grep -E '^([^ ]+ ){3}/[^ ]' /proc/self/mountinfo || :"

export const otherMountsKey = 'mounts elsewhere'

/** Prints `^ SOURCE POINT` for the bind mounts of every mount namespace, such as a container's. */
export const otherMountsScript: string = sh`stat -Lc '%i %n' /proc/[0-9]*/ns/mnt 2>/dev/null | sort -unk 1,1 |
  sed 's|^[0-9]* ||; s|ns/mnt$|mountinfo|' | xargs -r grep -shE '^([^ ]+ ){3}/[^ ]' | cut -d ' ' -f 4,5 | sort -u | sed 's/^/^ /'
`

/** Marks the files to which a secret was written. `files` are shell words, which may depend on `$secret`. */
const secretsScript = (files: string): string => sh`[ ! -f ${secretFiles} ] ||
  while IFS= read -r secret; do for path in ${raw(files)}; do
    case \${path##*/} in ("\${secret##*/}"|"\${secret##*/}~")
      if [ "$path" -ef "$secret" ] || [ "$path" -ef "$secret~" ]; then printf '* %s\n' "$path"; fi ;;
    esac
  done; done <${secretFiles}`

const missingScript = sh`printf -- '- %s\n' "$path"
    folder=\${path%/*}; [ -d "$folder/" ] || printf '! %s\n' "$folder"`

/** Building a list of arguments takes the shell quadratic time, and their size is limited. */
const batchSize = 200

/**
 * Prints what `batchScript` prints, without a loop over the paths that exist. stat looks up the owner's names again for
 * each path, which is most of its time, so they have one line for each owner. Files are hashed beside the rest.
 */
const manyPathsScript = (paths: readonly string[]): string => `(paths=${quote(paths.join('\n'))}\n${readManyPaths})`

const readManyPaths = sh`set -f; IFS=${'\n'}
list() { [ -z "$1" ] || printf '%s\n' "$1"; }
each() { xargs -rd '\n' "$@"; }
stats=$(list "$paths" | each stat -c '= %f %h %u:%g - %n' -- 2>&1)
files=$(list "$stats" | grep '^= 8' | cut -d ' ' -f 6-)
list "$(list "$files" | each sha256sum --)" | {
  list "$stats"
  list "$stats" | grep '^= ' | sort -ut ' ' -k 4,4 | cut -d ' ' -f 6- | each stat --printf '& %u:%g\t%U:%G\n' --
  list "$stats" | grep '^= ' | cut -d ' ' -f 6- |
    each sh -c 'find "$@" -maxdepth 0 -type l -printf "@ %p\n> %l\n" -o ! -writable -printf "? writable %p\n"' sh
  list "$files" | each lsattr -- 2>/dev/null | grep '^[^ ]*[AadSsu]'
  ${raw(bindMountsScript)}
  ${raw(secretsScript(sh`$(list "$files" | grep -F -- "/\${secret##*/}")`))}
  if list "$stats" | grep -qv '^= '; then for path in $paths; do
    [ -e "$path" ] || [ -L "$path" ] || { ${raw(missingScript)}; }
  done; fi
  cat
}
`

/** `pathScript` for shell words, such as a variable. */
export function batchScript(words: string): string {
  const paths = raw(words)
  return sh`
set --; for path in ${paths}; do { [ -e "$path" ] || [ -L "$path" ]; } && set -- "$@" "$path"; done
[ $# = 0 ] || stat -c '= %f %h %u:%g %U:%G %n' -- "$@"
set --; for path in ${paths}; do
  [ -L "$path" ] && printf '@ %s\n> %s\n' "$path" "$(readlink -- "$path")"
  [ -L "$path" ] || ${raw(readOnlyScript)}
  [ -f "$path" ] && [ ! -L "$path" ] && set -- "$@" "$path"
done
[ $# = 0 ] || {
  sha256sum -- "$@"
  lsattr -- "$@" 2>/dev/null || :
  ${raw(bindMountsScript)}
  ${raw(secretsScript('"$@"'))}
}
set --; for path in ${paths}; do
  [ -e "$path" ] || [ -L "$path" ] || {
    ${raw(missingScript)}; set -- "$@" "$path"
  }
done
[ $# = 0 ] || stat -- "$@" 2>&1 >/dev/null
:`
}

/** ENOENT and ENOTDIR at the end of GNU stat's message, and in that of Rust programs (uutils before 0.9). */
const isMissing = /: (No such file or directory|Not a directory)$|\(os error (2|20)\)$/

/**
 * Returns the state of one path from the output of `pathScript`, null if it does not exist. Throws if it is unknown.
 */
export function readPath(output: string, path: string): PathState | null {
  const { stats, marks, errors } = indexOf(output)
  const found = stats.get(path)
  if (found) return describe(found, indexOf(output))
  if (!marks.has(`- ${path}`)) throw new Error(`the probe output does not mention ${path}`)
  if (errors.other !== undefined) throw new Error(errors.other)
  if (errors.missing === 0) throw new Error(`${path} appeared while it was read`)
  return null
}

/** A bind mount. The source is a path within its file system. */
interface Mount {
  readonly source: string
  readonly point: string
}

/** The output of `pathScript`, by path. */
interface Index {
  output: string
  readonly stats: Map<string, Stat>
  readonly hashes: Map<string, string>
  readonly targets: Map<string, string>
  readonly flags: Map<string, string>
  readonly mounts: Mount[]
  /** Those of all mount namespaces, by the name of their source, if the probe has looked for them. */
  readonly otherMounts: Map<string, Mount[]>
  /** Maps marker lines, such as `? user web`, to the detail that follows after a tab. */
  readonly marks: Map<string, string>
  readonly errors: { missing: number; other?: string }
}

/** Cached, because thousands of resources parse the same output in a row. */
let latest: Index | undefined

function indexOf(output: string): Index {
  if (latest?.output === output) {
    // Comparing with an equal string takes linear time, and with the same string none.
    latest.output = output
    return latest
  }
  latest = {
    output,
    stats: new Map(),
    hashes: new Map(),
    targets: new Map(),
    flags: new Map(),
    mounts: [],
    otherMounts: new Map(),
    marks: new Map(),
    errors: { missing: 0 },
  }
  const { stats, hashes, targets, flags, mounts, otherMounts, marks, errors } = latest
  let link = ''
  for (const line of output.split('\n').filter(Boolean)) {
    if (line.startsWith('= ')) {
      const stat = statOf(line)
      stats.set(stat.path, stat)
    } else if (/^\\?[0-9a-f]{64} /.test(line)) hashes.set(...hashOf(line))
    else if (line.startsWith('@ ')) link = line.slice(2)
    else if (line.startsWith('> ')) targets.set(link, line.slice(2))
    else if (/^[!?*~&-] /.test(line)) marks.set(...splitOnce(line, '\t'))
    else if (/^[A-Za-z-]{13,30} \//.test(line)) flags.set(splitOnce(line, ' ')[1], splitOnce(line, ' ')[0])
    else if (/^\d+ \d+ \d+:\d+ /.test(line)) mounts.push(mountOf(line, 3))
    else if (line.startsWith('^ ')) {
      const mount = mountOf(line, 1)
      otherMounts.getOrInsert(basename(mount.source), []).push(mount)
    } else if (isMissing.test(line)) errors.missing++
    else errors.other ??= line
  }
  return latest
}

/** Returns the detail of a line such as `? user web`, which may be empty; undefined if there is no such line. */
export const readMark = (output: string, line: string): string | undefined => indexOf(output).marks.get(line)

function splitOnce(line: string, separator: string): [string, string] {
  const at = line.indexOf(separator)
  return at < 0 ? [line, ''] : [line.slice(0, at), line.slice(at + 1)]
}

/** Decodes a path of /proc/self/mountinfo. */
export const unescapeMount = (path: string): string =>
  path.replace(/\\([0-7]{3})/g, (_, code) => String.fromCharCode(Number.parseInt(code, 8)))

function mountOf(line: string, firstField: number): Mount {
  const [source = '', point = ''] = line
    .split(' ')
    .slice(firstField, firstField + 2)
    .map(unescapeMount)
  return { source, point }
}

interface Stat {
  readonly bits: number
  readonly links: number
  readonly ids: string
  readonly names: string
  readonly path: string
}

function statOf(line: string): Stat {
  const [, bits = '', links, ids = '', names = '', path = ''] = /^= (\S*) (\S*) (\S*) (\S*) (.*)$/s.exec(line) ?? []
  return { bits: Number.parseInt(bits, 16), links: Number(links), ids, names, path }
}

function describe(
  { bits, links, ids, names, path }: Stat,
  { hashes, targets, flags, mounts, otherMounts, marks }: Index,
): PathState {
  const type = types[bits & 0xf000] ?? 'other'
  const mode = (bits & 0o7777).toString(8).padStart(4, '0')
  const isReadOnly = marks.has(`? writable ${path}`) || flags.get(path)?.includes('a')
  const owner = names === '-' ? marks.get(`& ${ids}`) : names
  if (owner === undefined) throw new Error(`the owner of ${path} changed while it was read`)
  const state: { -readonly [Key in keyof PathState]: PathState[Key] } = { type, mode, ids, names: owner }
  if (isReadOnly && type !== 'symlink') state.readOnly = true
  if (type === 'symlink') {
    const target = targets.get(path)
    if (target === undefined) throw new Error(`the link ${path} could not be read`)
    state.target = target
  }
  if (type !== 'file') return state
  const hash = hashes.get(path)
  if (hash === undefined) throw new Error(`the content of ${path} could not be read`)
  const isSource = ({ source }: Mount): boolean => path.endsWith(source)
  const mount =
    mounts.find(mount => mount.point !== path && isSource(mount)) ?? otherMounts.get(basename(path))?.find(isSource)
  // Other chattr flags are set by the file system, or inherited from the folder.
  const ownFlags = flags.get(path)?.replace(/[^AdSsu]/g, '')
  state.sha256 = `sha256:${hash}`
  if (links > 1) state.links = links
  if (mounts.some(({ point }) => point === path)) state.mountPoint = true
  if (mount?.point) state.mountedAt = mount.point
  if (ownFlags) state.flags = ownFlags
  if (marks.has(`* ${path}`)) state.secret = true
  return state
}

/** For a name with a backslash, sha256sum starts the line with a backslash and doubles those in the name. */
export function hashOf(line: string): [path: string, hash: string] {
  const plain = line.startsWith('\\') ? line.slice(1).replaceAll('\\\\', '\\') : line
  return [plain.slice(66), plain.slice(0, 64)]
}

/** Returns the command that starts a named section in a probe's output. */
export const heading = (name: string): string => `echo '%% ${name}'`

/** Returns the lines under a heading, joined; throws if the heading is missing. */
export function section(output: string, name: string): string {
  const lines = output.split('\n')
  const start = lines.indexOf(`%% ${name}`)
  if (start < 0) throw new Error(`the probe output has no section "${name}"`)
  const end = lines.findIndex((line, index) => index > start && line.startsWith('%% '))
  return lines.slice(start + 1, end < 0 ? undefined : end).join('\n')
}
