import { dirname } from 'node:path/posix'
import { keepAttributes } from '../connection/upload.ts'
import { AndamioError } from '../errors.ts'
import { known } from '../resource/late.ts'
import type { HostProbe } from '../resource/probe.ts'
import { type Answer, absent, present, type Resource } from '../resource/resource.ts'
import { isLockedScript } from '../resource/writer.ts'
import { raw, sh } from '../shell/sh.ts'
import { compare, removal, sha256 } from './content.ts'
import { checkDownload, type Download, fetchAndRun } from './fetch.ts'
import { adaptToHost } from './host-defaults.ts'
import { checkName, checkPath, ownerPair } from './names.ts'
import { untrustedLinkScript } from './obstacles.ts'
import { accountsOf, findMissingPrerequisite, withPrerequisites } from './prerequisites.ts'

export interface ArchiveOptions extends Download {
  /** The folder to unpack into. It is created if it is missing; other files in it stay. */
  readonly path: string
  /** Number of enclosing folders to leave out: 1 for an archive with everything in `tool-1.2/`. */
  readonly strip?: number
  /** Unpacks only these files and folders, named as they are after `strip`. */
  readonly only?: readonly string[]
  /** Leaves out these files and folders, such as those that other resources manage. `*` matches anything. */
  readonly exclude?: readonly string[]
  /** Owner of what is unpacked: `user`, `user:group` or numbers. Default `root`. */
  readonly owner?: string | number
  /** Distinguishes several archives in one folder. */
  readonly name?: string
}

export type ArchiveState = {
  readonly archive: string
  /** The options with which it was unpacked. */
  readonly options: string
  readonly files: 'as unpacked' | 'modified' | 'being unpacked'
}

/**
 * A tar or zip archive that the host downloads and unpacks. It is unpacked again if one of its files is missing, or
 * differs in size, time, mode or owner; files that a new version no longer has are removed. An archive with a path or a
 * link that leaves the folder is refused.
 */
export const archive = (options: ArchiveOptions): Resource<ArchiveState> => adaptToHost(options, archiveOf)

function archiveOf(options: ArchiveOptions): Resource<ArchiveState> {
  const { path, url, name, strip = 0, only = [], exclude = [] } = options
  checkName('number of folders', String(strip), /^\d+$/)
  const owner = ownerPair(options.owner ?? 'root')
  const selection = { strip, only: only.map(memberPath), exclude: exclude.map(memberPath) }
  const desired = {
    archive: checkDownload(options),
    options: [`owner ${owner}`, `strip ${strip}`, ...only, ...exclude.map(member => `not ${member}`)].join(', '),
  }
  const { id, record } = identify(path, name)
  const unpacker = unpackers[known(url)?.match(/\.(\w+)(\?.*)?$/)?.[1] ?? '']
  const programs = ['curl', ...(unpacker ? [unpacker] : [])].map(program => `program ${program}`)
  const probe = archiveProbe(path, record)
  const diff = (current: Answer<ArchiveState>) =>
    current.is === 'present' ? compare({ ...desired, files: 'as unpacked' }, current.state) : compare(desired, {})
  return {
    kind: 'archive',
    id,
    probe: withPrerequisites(probe, [...accountsOf(owner), ...programs, `trusted-path ${path}`, `writable ${path}`]),
    diff,
    refuse: (current, will) => findMissingPrerequisite(`archive ${id}`, current.lacks, will),
    apply: async (on, current) => {
      if (current.is === 'present' && current.state.files === 'being unpacked') {
        // This waits for the host's lock, and so for the earlier run.
        const output = await on.run(`set +e; export LC_ALL=C\n${readStateScript(path, record)}`, {
          what: `look at ${path}`,
        })
        if (diff(probe.parse(output)).length === 0) return
      }
      const script = sh`export LC_ALL=C; umask 022; folder=${path}; record=${record}
${raw(unpackScript(selection))}
name=$(cat "$stage/folders" "$record/folders" 2>/dev/null | ${raw(findUntrustedLinks)})
[ -z "$name" ] || refuse "$name"
chown -hR -- ${owner} .
[ -d "$folder" ] || { mkdir -p -- "$folder"; chown -- ${owner} "$folder"; }
${raw(installScript)}
printf '%s\n' ${[desired.archive, desired.options]} "$(${raw(hashMetadataScript)})" >"$record/state"`
      const problem = await fetchAndRun(on, options, path, script)
      if (problem === '') return
      throw new AndamioError({
        code: 'archive-refused',
        message: `${known(url)} was not unpacked into ${path}`,
        cause: problem,
        next: 'The folder is unchanged. Check the archive, and the options strip, only and exclude.',
      })
    },
  }
}

/** Removes the files that `archive` has unpacked into `path`. Folders and other files stay. */
export function archiveAbsent(path: string, { name }: Pick<ArchiveOptions, 'name'> = {}): Resource<ArchiveState> {
  const { id, record } = identify(path, name)
  return {
    kind: 'archive',
    id,
    probe: withPrerequisites(archiveProbe(path, record), [`trusted-path ${path}`, `writable ${path}`]),
    refuse: (current, will) => findMissingPrerequisite(`archive ${id}`, current.lacks, will),
    diff: current => (current.is === 'present' ? removal() : []),
    apply: async on => {
      const script = sh`folder=${path}; name=$(cat ${`${record}/folders`} | ${raw(findUntrustedLinks)})
[ -z "$name" ] || { echo "$name" >&2; exit 1; }
if cd ${path} 2>/dev/null; then xargs -0r rm -f -- <${`${record}/files`}; fi; rm -r ${record}`
      await on.run(script, { what: `remove the files of the archive in ${path}` })
    },
  }
}

/** Unpacking programs that a minimal Debian lacks, by file extension. */
const unpackers: Readonly<Record<string, string>> = { zip: 'unzip', xz: 'xz', txz: 'xz', bz2: 'bzip2', zst: 'zstd' }

const memberPath = (member: string): string => `.${checkPath(`/${member.replace(/^\.\/|\/$/g, '')}`)}`

/** For `./a/b/c`, returns `./a` and `./a/b`. */
const parentsOf = (member: string): readonly string[] =>
  dirname(member) === '.' ? [] : [...parentsOf(dirname(member)), dirname(member)]

/** `record` is a folder on the host with the lists `files` and `folders`, and the `state`. */
function identify(path: string, name: string | undefined): { readonly id: string; readonly record: string } {
  const id = checkPath(path) + (name === undefined ? '' : ` (${checkName('name', name, /^[\w.-]+$/)})`)
  return { id, record: `/var/lib/andamio/archives/${sha256(id).slice(-16)}` }
}

/** Hashes metadata and not content, so that a probe of gigabytes is as quick as one of a few files. */
const hashMetadataScript = sh`{
  cd "$folder" && xargs -0r stat -c '%f %u:%g %s %.9Y %n' <"$record/files" && xargs -0r stat -c %n <"$record/folders"
} 2>&1 | sha256sum`

const readStateScript = (path: string, record: string): string => sh`folder=${path}; record=${record}
if [ -s "$record/state" ]; then cat "$record/state" && ${raw(hashMetadataScript)}; fi`

/** A run that has lost its connection may still be downloading another version, which then replaces this one. */
const archiveProbe = (path: string, record: string): HostProbe<ArchiveState> => ({
  of: 'host',
  keys: [],
  timeoutSeconds: 60,
  script: () => sh`for stage in ${path}/.andamio-*/; do
  if [ -d "$stage" ] && ${raw(isLockedScript)}; then echo busy; exit; fi
done
${raw(readStateScript(path, record))}`,
  parse: output => {
    if (output === 'busy') return present({ archive: '', options: '', files: 'being unpacked' })
    const [archive = '', options = '', recorded, current] = output.split('\n')
    return output === ''
      ? absent
      : present({ archive, options, files: recorded === current ? 'as unpacked' : 'modified' })
  },
})

/**
 * Unpacks `$file` in `$stage`, enters the result, and lists the selected `files` and `folders`. Prints a reason and ends
 * if the archive is refused. Nothing is written through a link that leaves the folder: tar and unzip create those last.
 */
function unpackScript({ strip, only, exclude }: Required<Pick<ArchiveOptions, 'strip' | 'only' | 'exclude'>>): string {
  const pruned = exclude.flatMap(member => ['-path', member, '-prune', '-o'])
  const parents = [...new Set(only.flatMap(parentsOf))]
  return sh`refuse() { printf '%s\n' "$*"; exit 0; }
selected() { find ${only.length > 0 ? only : '.'} ${pruned} "$@"; }
is_zip() { [ "$(head -c 4 "$file")" = "$(printf 'PK\3\4')" ]; }
if is_zip; then unzip -Z1 "$file"; else tar -tPf "$file"; fi >"$stage/names"
if name=$(grep -m 1 -E '^/|(^|/)\.\.(/|$)' "$stage/names"); then refuse "its path $name leaves the folder"; fi
mkdir "$stage/tree"; cd "$stage/tree"
if is_zip; then unzip -qo "$file"; else tar -xf "$file" --no-same-owner --no-same-permissions; fi >&2
rm "$file"; chmod -R go-w .
for level in $(seq ${strip}); do
  top=./$(ls -A)
  [ -d "$top" ] && [ ! -L "$top" ] || refuse "it has no single enclosing folder to strip at level $level"
  cd "$top"
done
# Under a new name, a link that leaves the folder cannot find its way back in.
top=$(mktemp -d -p "$stage"); mv -T "$PWD" "$top"; cd "$top"
for name in ${only}; do
  [ -n "$(find . -path "$name" -print -quit)" ] || refuse "it does not contain $name"
done
name=$(selected -type l -exec sh -c 'for link; do
  case $(realpath -m --relative-base=. "$link") in (/*) printf "%s\n" "$link"; break ;; esac
done' sh {} +)
[ -z "$name" ] || refuse "its link $name leaves the folder"
name=$(selected ! -type d ! -type f ! -type l -print -quit)
[ -z "$name" ] || refuse "$name is a device or a pipe"
{ for name in ${parents}; do printf '%s\0' "$name"; done; selected -type d -print0; } >"$stage/folders"
selected ! -type d -print0 | sort -zu >"$stage/files"`
}

/** Reads names of folders within `$folder`, and describes those that a user has replaced by a link to elsewhere. */
const findUntrustedLinks = sh`xargs -0r sh -c ${`for name; do path=$0/$name; [ -L "$path" ] || continue\n${untrustedLinkScript}\ndone`} "$folder" |
  sed 's/.*\t//; s/$/, who does not own its target/'`

/** `keep_attributes` for many files of one mode, with one cp. Arguments: the folder, the mode, names. */
const keepAttributesOfAll = sh`${raw(keepAttributes)}
folder=$0 mode=$1 tree=$PWD; shift
for name; do shift; [ ! -f "$folder/$name" ] || [ -L "$folder/$name" ] || set -- "$@" "$name"; done
[ $# = 0 ] || { cd "$folder"; copy_attributes --parents -t "$tree" -- "$@"; cd "$tree"; chmod -- "$mode" "$@"; }`

/**
 * Hard-links the files into `$folder`, which takes no time and no space; existing folders keep their owners and modes.
 * The lists are saved first and the state last, so the next run repairs an interrupted one.
 */
const installScript = sh`mkdir -p "$record"; rm -f "$record/state"; touch "$record/files"
comm -z23 "$record/files" "$stage/files" | (cd "$folder"; xargs -0r rm -f --)
cp "$stage/files" "$stage/folders" "$record"
tar -c --null --no-recursion -T "$stage/folders" | tar -x --skip-old-files --keep-directory-symlink -C "$folder"
for mode in $(selected -type f -printf '%m\n' | sort -u); do
  selected -type f -perm "$mode" -print0 >"$stage/batch"
  xargs -0r -n 200 sh -euc ${keepAttributesOfAll} "$folder" "$mode" <"$stage/batch"
done
xargs -0r cp --link --no-dereference --parents --remove-destination -t "$folder" <"$stage/files"`
