/** Puts a new version of a file in place, after the checks that `file`, `editFile`, `download` and `copy` share. */
import { basename, dirname, join } from 'node:path/posix'
import { AndamioError } from '../errors.ts'
import type { HostWriter } from '../resource/host.ts'
import { raw, sh } from '../shell/sh.ts'
import { type FilePart, uploadOf } from './file-part.ts'

interface Replacement {
  readonly validate?: string
  readonly backup?: boolean
  /** The checksum that the old file must still have; null if there must still be none. */
  readonly expected?: string | null
}

/** Uploads the content beside its path, checks it there, and renames it. */
export async function replaceFile(on: HostWriter, part: FilePart, replacement: Replacement): Promise<void> {
  const { path } = part
  const { validate, backup, expected } = replacement
  const candidate = join(dirname(path), `.andamio-new-${basename(path)}`)
  const script = sh`file=${candidate}; trap 'rm -f -- "$file"' EXIT
${raw(validate === undefined ? '' : validateScript(path, validate))}
${raw(expected === undefined ? '' : unchangedScript(path, expected !== null))}
${raw(renameScript(path, backup))}`
  const file = { ...uploadOf(part), path: candidate }
  const what = `${validate === undefined ? 'write' : 'validate'} the new ${path}`
  // The checksum goes through stdin: in a command, it would let others test guesses of a secret in the file.
  if (expected) await on.upload(file)
  const output = await on.run(script, expected ? { what, stdin: `${expected}\n` } : { what, file })
  if (output === 'changed') throw changedMeanwhile(on, path)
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

/** Renames `$file` to `path`. A backup ends in a tilde, which apt, cron, sudo and systemd ignore in their folders. */
export function renameScript(path: string, backup = false): string {
  const keep = sh`if [ -f ${path} ] && ! cmp -s -- "$file" ${path}; then ln -fT -- ${path} ${`${path}~`}; fi`
  return sh`${raw(backup ? keep : '')}
mv -fT -- "$file" ${path}`
}

export const changedMeanwhile = ({ host }: HostWriter, path: string): AndamioError =>
  new AndamioError({
    code: 'file-changed',
    message: `Another program changed ${path} on ${host} after it was read`,
    next: 'Its version was kept. Run again to edit that one.',
  })
