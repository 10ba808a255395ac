/**
 * The files in which a host records that a command began, and how it ended (docs/adr/0039). A record has lines of
 * `NAME=VALUE`, and then one line for each status; the last one counts.
 */
import { isLockedScript } from '../resource/writer.ts'
import { raw, sh } from '../shell/sh.ts'
import { sha256 } from './content.ts'

const folder = '/var/lib/andamio/ran'

/** `left-nothing` is a failure that has not created the path of `creates`. The user appends `done` or `again`. */
const statuses = ['began', 'succeeded', 'failed', 'left-nothing', 'done', 'again'] as const

/** A record that the user has created has no version, and one of the first releases has no definition. */
export interface Version {
  readonly definition?: string | undefined
  /** Hash of the files of `freshAfter`, or of `want`. */
  readonly inputs?: string | undefined
}

export interface RecordHeader {
  readonly role: string
  /** Orders the records of one id, without a clock. */
  readonly sequence: number
  /** Equal in records of which one was taken over from the other. */
  readonly origin: string
}

export interface CommandRecord extends RecordHeader, Version {
  readonly file: string
  readonly status: (typeof statuses)[number]
}

/** The origin of the one record for each id that releases up to 0.6.0 wrote. It names no role. */
export const legacyOrigin = 'legacy'

const shortHash = (text: string): string => sha256(text).slice('sha256:'.length, 'sha256:'.length + 16)
const baseOf = (key: string): string => `${folder}/${shortHash(key)}`

export const recordFile = (key: string, role: string): string => `${baseOf(key)}.${shortHash(role)}.record`

/** Prints each record of `key` as one line. Starts no process, unless a command has begun and not ended. */
export const readRecordsScript = (key: string): string => sh`for record in ${baseOf(key)}.*.record; do
  [ -f "$record" ] || continue
  words=; while read -r word || [ -n "$word" ]; do words="$words $word"; done <"$record" || exit
  echo "file=$record$words"
  case $words in (*began) if ${raw(isLockedScript)}; then echo locked; fi ;; esac
done`

/** Sets `$legacy` to the record of an earlier release, in the same form. Needs `$sums` and `$andamio_inputs`. */
export const readLegacyScript = (id: string): string => sh`record=${baseOf(id)}; legacy=
if [ -f "$record" ]; then
  words=; [ ! -f "$record.definition" ] || read -r words <"$record.definition"
  inputs=$andamio_inputs; [ "$sums" = "$(cat "$record")" ] || inputs=other
  legacy="origin=${raw(legacyOrigin)} definition=$words inputs=$inputs succeeded"
fi`

export function parseRecord(line: string): CommandRecord {
  const words = line.trim().split(' ')
  const field = (name: string) => words.find(word => word.startsWith(`${name}=`))?.slice(name.length + 1) || undefined
  return {
    file: field('file') ?? '',
    role: decodeURIComponent(field('role') ?? ''),
    sequence: Number(field('sequence') ?? 0),
    origin: field('origin') ?? '',
    definition: field('definition'),
    inputs: field('inputs'),
    status: statuses.find(status => status === words.at(-1)) ?? 'began',
  }
}

/** Replaces a record atomically and durably. Needs `$andamio_definition` and `$andamio_inputs`. */
export function writeRecordScript(file: string, header: RecordHeader, status: CommandRecord['status']): string {
  const lines = [`role=${encodeURIComponent(header.role)}`, `sequence=${header.sequence}`, `origin=${header.origin}`]
  const draft = `${file}.new`
  return sh`(
  umask 077; mkdir -p -- ${folder} &&
  printf '%s\n' ${lines} "definition=$andamio_definition" "inputs=$andamio_inputs" ${status} | cat >${draft} &&
  sync -- ${draft} && mv -fT -- ${draft} ${file} && sync -- ${folder}
) || { rm -f -- ${draft}; echo ${`The command was not started, because ${folder} cannot be written.`} >&2; exit 1; }`
}

/** systemd no longer answers when it kills the last processes. */
const isShuttingDown = `case $(systemctl is-system-running 2>/dev/null) in
  (stopping) true ;;
  (running|degraded|starting|initializing|maintenance) false ;;
  (*) [ $andamio_exit -gt 128 ] && [ -d /run/systemd/system ] ;;
esac`

interface Recording {
  readonly file: string
  readonly header: RecordHeader
  /** Records to remove after a success, for a command whose guard shows from then on that it is done. */
  readonly obsolete?: readonly string[] | undefined
  readonly creates?: string | undefined
}

/**
 * Runs `script`, a subshell, between two writes of its record. The host writes both, so a lost connection loses
 * neither. The outcome is appended, which needs no free block. A command that a shutdown has ended stays `began`: it
 * may have rebooted the host as its last step.
 */
export function withRecord(script: string, { file, header, obsolete, creates }: Recording): string {
  const leftNothing = creates ? sh`[ $andamio_exit -lt 128 ] && [ ! -e ${creates} ] && [ ! -L ${creates} ]` : 'false'
  return `${writeRecordScript(file, header, 'began')}
trap : HUP PIPE TERM; set +e
(set -e; ${script})
${sh`andamio_exit=$?
if [ $andamio_exit = 0 ]; then
  ${raw(obsolete ? sh`rm -f -- ${[file, ...obsolete]}` : sh`echo succeeded >>${file}`)} && exit
  echo 'The command has succeeded, but the host could not record that.' >&2; exit 1
elif ${raw(isShuttingDown)}; then :
elif ${raw(leftNothing)}; then echo left-nothing >>${file}
else echo failed >>${file}
fi
exit $andamio_exit`}`
}
