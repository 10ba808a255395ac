/** Puts a new version of a file in place, after the checks that `file`, `editFile`, `download` and `copy` share. */
import { basename, dirname, join } from 'node:path/posix'
import { keepAttributes, markSecretScript } from '../connection/upload.ts'
import { AndamioError } from '../errors.ts'
import type { HostWriter } from '../resource/host.ts'
import type { Absent, Present } from '../resource/resource.ts'
import { raw, sh } from '../shell/sh.ts'
import { type FilePart, uploadOf } from './file-part.ts'
import type { PathState } from './path-state.ts'

export interface WriteOptions {
  /**
   * Overwrites an existing file instead of replacing it, so that its hard links get the new content. This is not
   * atomic: a reader may see a mixture, and a crash may leave one. A file that is bind-mounted is always written so.
   */
  readonly inPlace?: boolean
  /** Lets `--diff` show the text of a file that not everyone may read. It never shows one with a `Secret`. */
  readonly showDiff?: boolean
}

/** A bind mount of a file, as containers have, would keep the old version for ever if the file were replaced. */
export const writesInPlace = ({ inPlace }: WriteOptions, current: Present<PathState> | Absent): boolean =>
  inPlace || (current.is === 'present' && current.state.mountedAt !== undefined)

interface Replacement extends WriteOptions {
  readonly validate?: string
  readonly backup?: boolean
  /** The checksum that the old file must still have; null if there must still be none. */
  readonly expected?: string | null
}

/** Uploads the content beside its path, checks it there, and renames it. */
export async function replaceFile(on: HostWriter, part: FilePart, replacement: Replacement): Promise<void> {
  const { path } = part
  const { validate, backup, expected, inPlace } = replacement
  const candidate = join(dirname(path), `.andamio-new-${basename(path)}`)
  const script = sh`file=${candidate}; trap 'rm -f -- "$file"' EXIT
${raw(validate === undefined ? '' : validateScript(path, validate))}
${raw(expected === undefined ? '' : unchangedScript(path, expected !== null))}
${raw(inPlace ? overwriteScript(part, backup) : '')}
${raw(renameScript(path, backup))}`
  const file = { ...uploadOf(part), path: candidate, destination: path }
  const what = `${validate === undefined ? 'write' : 'validate'} the new ${path}`
  // The checksum goes through stdin: in a command, it would let others test guesses of a secret in the file.
  if (expected) await on.upload(file)
  const output = await on.run(script, expected ? { what, stdin: `${expected}\n` } : { what, file })
  if (output === 'changed') throw concurrentEditError(on, path)
}

const validateScript = (path: string, validate: string): string => sh`(
${raw(validate)}
) </dev/null >&2 || { echo ${`The new content is not valid; ${path} is unchanged.`} >&2; exit 1; }`

function unchangedScript(path: string, existed: boolean): string {
  const test = existed
    ? sh`read -r expected; [ "sha256:$(sha256sum <${path})" = "$expected  -" ]`
    : sh`[ ! -e ${path} ] && [ ! -L ${path} ]`
  return `${test} || { echo changed; exit 0; }`
}

/**
 * Overwrites an existing file with `$file`, and exits. It truncates last, so the old content keeps its space if the
 * disk is full. Writing clears capabilities, so the attributes are copied again. If it is killed, its folder stays: that
 * has the only intact copy.
 */
const overwriteScript = ({ path, owner }: Pick<FilePart, 'path' | 'owner'>, backup = false): string => sh`
if [ -f ${path} ] && [ ! -L ${path} ]; then
  stage=$(mktemp -d ${join(dirname(path), '.andamio-XXXXXXXX')}); trap 'rm -rf -- "$stage"' EXIT; trap 'exit 1' HUP INT TERM PIPE
  ${raw(keepAttributes)}
  mv -T -- "$file" "$stage/new"; cd "$stage"; cp -a -- ${path} old
  overwrite() {
    chown -h -- "$2" ${path} && keep_attributes "$1" ${path} &&
      dd if="$1" ${`of=${path}`} bs=64K iflag=nofollow oflag=nofollow conv=notrunc,fsync status=none &&
      truncate -r "$1" -- ${path} && keep_attributes "$1" ${path}
  }
  trap '' HUP INT TERM PIPE
  overwrite new ${owner} || {
    overwrite old "$(stat -c %u:%g old)" || cmp -s old ${path} ||
      { trap - EXIT; rm new; echo "The file is damaged. Its previous version is $stage/old" >&2; }
    exit 1
  }
  ${raw(backup ? sh`cmp -s old new || mv -fT old ${`${path}~`}` : '')}
  exit 0
fi`

/** Puts `$file`, which is in a private folder, in the place of `path`. Without `mode`, its mode is unchanged. */
export const installScript = (
  path: string,
  owner: string,
  mode: string | undefined,
  { backup, inPlace }: { readonly backup: boolean | undefined; readonly inPlace: boolean },
): string => sh`
${raw(keepAttributes)}
mode=${mode ?? raw('$(stat -c %a -- "$file")')}
chown -h -- ${owner} "$file"; keep_attributes ${path} "$file"; chmod -- "$mode" "$file"; sync -d "$file"
${raw(inPlace ? `(${overwriteScript({ path, owner }, backup)}\n)\n[ -e "$file" ] || exit 0` : '')}
${raw(renameScript(path, backup))}`

/** For `adopt`: adds a file to the host's list of secret files, which earlier releases did not keep. */
export async function adoptSecret(
  path: string,
  writer: () => Promise<HostWriter>,
  current: Present<PathState> | Absent,
): Promise<void> {
  if (current.is === 'absent' || current.state.type !== 'file' || current.state.secret) return
  await (await writer()).run(markSecretScript(current.state.resolved ?? path), {
    what: `record that ${path} has a secret`,
  })
}

/** Renames `$file` to `path`. A backup ends in a tilde, which apt, cron, sudo and systemd ignore in their folders. */
function renameScript(path: string, backup = false): string {
  const keep = sh`if [ -f ${path} ] && ! cmp -s -- "$file" ${path}; then ln -fT -- ${path} ${`${path}~`}; fi`
  return sh`${raw(backup ? keep : '')}
mv -fT -- "$file" ${path}`
}

export const concurrentEditError = ({ host }: HostWriter, path: string): AndamioError =>
  new AndamioError({
    code: 'file-changed',
    message: `Another program changed ${path} on ${host} after it was read`,
    next: 'Those changes were kept. Run the command again to edit the new version.',
  })
