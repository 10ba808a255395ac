import { createHash } from 'node:crypto'
import { dirname } from 'node:path/posix'
import { PassThrough, Readable } from 'node:stream'
import { tar } from '../archive/tar.ts'
import { AndamioError } from '../errors.ts'
import { quote } from '../shell/quote.ts'
import { raw, sh } from '../shell/sh.ts'
import {
  bytesOf,
  type Connection,
  type ExecOptions,
  type ExecResult,
  isDirectory,
  isFile,
  isLink,
  isSource,
  sizeOf,
  type UploadDirectory,
  type UploadEntry,
  type UploadFile,
} from './connection.ts'
import { lastLines } from './failures.ts'

/** Minimum transfer rate; slower uploads time out. */
const bytesPerSecond = 256 * 1024

/**
 * Writes a whole file in one round trip: temporary file beside it, checksum, owner, mode, fsync, rename. Readers of
 * `path` see the old content or the new one, even if the connection breaks or the host loses power half way.
 *
 * Throws `upload-failed` with the host's own error: no such directory, no space left, the path is a directory.
 */
export async function upload(connection: Connection, file: UploadFile): Promise<void> {
  const result = await sendEntries(connection, [file])
  if (result.code !== 0) throw uploadFailed(result, connection.host, file.path)
}

/**
 * Defines `keep_attributes OLD NEW`, which gives a new version of a file the ACL and the extended attributes of the old
 * one, if there is one. It uses cp, because few hosts have getfacl and getfattr. Call it after chown, which clears
 * capabilities, and before chmod, because the old mode comes with the ACL. Until then NEW must be in a private folder.
 * A container may be unable to set the SELinux label that all its files have.
 */
export const keepAttributes: string = sh`copy_attributes() {
  error=$(LC_ALL=C cp --attributes-only --preserve=mode,xattr "$@" 2>&1) || case $error in
    (*security.selinux*|*'not supported'*) ;;
    (*) echo "$error" >&2; return 1 ;;
  esac
}
keep_attributes() { [ ! -f "$1" ] || [ -L "$1" ] || copy_attributes -- "$1" "$2"; }`

/**
 * Shell text that makes `$stage`, a private directory in `$beside` that is removed when the script ends. It first removes
 * those of killed scripts. The name has the shell's PID, and the host's name because hosts may share a directory.
 * A zombie has no working directory.
 */
export const makeStage: string = sh`read -r andamio_host </proc/sys/kernel/hostname
for stage in "$beside/.andamio-$andamio_host"-*; do
  andamio_pid=\${stage#"$beside/.andamio-$andamio_host"-}; andamio_pid=\${andamio_pid%-*}
  case $andamio_pid in (*[!0-9]*) continue ;; esac
  [ -d "/proc/$andamio_pid/cwd" ] || [ ! -O "$stage" ] || rm -rf -- "$stage" || :
done
stage=$(mktemp -d "$beside/.andamio-$andamio_host-$$-XXXXXXXX"); trap 'rm -rf -- "$stage"' EXIT`

/** Lists the files to which a secret was written, one per line, so that later runs hide their content. */
export const secretFiles: string = '/var/lib/andamio/secret-files'

export const markSecretScript = (path: string): string => sh`grep -qsxF -- ${path} ${secretFiles} ||
  (umask 077; mkdir -p -m 0755 ${dirname(secretFiles)}; printf '%s\n' ${path} >>${secretFiles})`

const destinationOf = ({ path, destination = path }: UploadFile): string => destination

const markSecretsScript = (files: readonly UploadFile[]): string =>
  files.flatMap(file => (file.isSecret ? markSecretScript(destinationOf(file)) : [])).join('\n')

/** Shell text that runs before a file is written; if it exits, nothing is written. */
export interface UploadGuard {
  readonly script: string
  /** Added to the upload's timeout for this script. */
  readonly seconds: number
  /** Returns the script with a new permit. A stream uses this instead, because its transfer may outlast a permit. */
  renew?(): Promise<string>
}

const noGuard: UploadGuard = { script: '', seconds: 0 }

/**
 * Writes directories and files that fit in one archive, or one file of any size, without retry. If one of several
 * fails, the result does not say which.
 */
export async function sendEntries(
  connection: Connection,
  entries: readonly [UploadEntry, ...UploadEntry[]],
  guard: UploadGuard = noGuard,
): Promise<ExecResult> {
  checkModes(entries)
  const files = entries.filter(isFile)
  if (countFittingEntries(entries) < entries.length) return sendLargeFile(connection, entries, guard)
  return connection.exec(`sh -c ${quote(unpack(entries, guard.script))}`, {
    ...(files.length > 0 && { stdin: archive(files) }),
    files,
    timeoutSeconds: guard.seconds + uploadTimeoutSeconds(files),
  })
}

/** A script, and a file that must be written before it starts. */
interface FileAndScript extends Pick<ExecOptions, 'timeoutSeconds' | 'onStderrLine'> {
  /** Must fit in an archive: see `countFittingEntries`. */
  readonly file: UploadFile
  readonly script: string
}

/** Uploads the file and runs the script in one round trip. If the upload fails, the script does not start. */
export async function sendAndRun(
  connection: Connection,
  { file, script, timeoutSeconds, ...options }: FileAndScript,
  guard: UploadGuard = noGuard,
): Promise<ExecResult & { readonly isInPlace: boolean }> {
  checkModes([file])
  const result = await connection.exec(`sh -c ${quote(unpackAndRunScript([file], guard.script, script))}`, {
    ...options,
    stdin: archive([file]),
    files: [file],
    timeoutSeconds: timeoutSeconds + guard.seconds + uploadTimeoutSeconds([file]),
  })
  const isMarked = result.stdout.subarray(0, inPlaceMarker.length).equals(Buffer.from(inPlaceMarker))
  const stdout = isMarked ? result.stdout.subarray(inPlaceMarker.length) : result.stdout
  // Very long output is truncated at its beginning, which has the marker.
  return { ...result, stdout, isInPlace: isMarked || result.code === 0 }
}

function checkModes(entries: readonly UploadEntry[]): void {
  for (const entry of entries)
    if (!isLink(entry) && !/^0?[0-7]{3,4}$/.test(entry.mode)) throw new TypeError(`not an octal mode: ${entry.mode}`)
}

function uploadTimeoutSeconds(files: readonly UploadFile[]): number {
  const bytes = files.reduce((sum, { content }) => sum + sizeOf(content), 0)
  return 60 + Math.ceil(bytes / bytesPerSecond)
}

/** A large file is streamed, without a copy in memory, in its own session. */
function sendLargeFile(
  connection: Connection,
  [file, ...others]: readonly [UploadEntry, ...UploadEntry[]],
  guard: UploadGuard,
): Promise<ExecResult> {
  if (others.length > 0 || !isFile(file)) throw new RangeError(`${others.length + 1} entries do not fit in one archive`)
  const { content } = file
  const args = [file.path, file.mode, file.owner, String(sizeOf(content)), destinationOf(file)]
  const script = receive(`${streamGuardScript(guard)}\n${markSecretsScript([file])}`)
  const command = ['sh', '-c', script, 'sh', ...args].map(quote).join(' ')
  return sendStream(connection, { command, chunks: withChecksum(content), files: [file] }, guard)
}

const guardEnd = '# end of the guard'

/** The guard within a command of `sendStream`. It asks for a renewed one on stdout, and reads it from stdin. */
export const streamGuardScript = ({ script, renew }: UploadGuard): string =>
  renew
    ? sh`echo ready; andamio_guard=$(cat)
case $andamio_guard in (*${guardEnd}) eval "$andamio_guard" ;; (*) exit 1 ;; esac`
    : script

interface StreamRequest extends Pick<ExecOptions, 'script'> {
  /** Reads exactly `chunks` before its `streamGuardScript`, and prints nothing until then. */
  readonly command: string
  readonly chunks: Iterable<Uint8Array>
  readonly files: readonly UploadFile[]
}

/** Rethrows an error of `chunks` or of the guard's renewal. The command sees it as the end of its input. */
export async function sendStream(
  connection: Connection,
  { command, chunks, ...options }: StreamRequest,
  { renew, seconds }: UploadGuard,
): Promise<ExecResult> {
  const stdout = new PassThrough()
  const isReady = new Promise(resolve => stdout.on('data', resolve))
  async function* input(): AsyncGenerator<Uint8Array> {
    yield* chunks
    if (renew) yield Buffer.from(`${await isReady.then(renew)}\n${guardEnd}`)
  }
  const stdin = Readable.from(input(), { objectMode: false })
  try {
    const timeoutSeconds = seconds + uploadTimeoutSeconds(options.files)
    const result = await connection.exec(command, { ...options, stdin, stdout, timeoutSeconds })
    if (stdin.errored) throw stdin.errored
    return result
  } finally {
    stdin.destroy()
  }
}

export function uploadFailed(result: ExecResult, host: string, path: string): AndamioError {
  const stderr = lastLines(result.stderr)
  // tar does not name the cause of a short write.
  const isFull = /No space left on device|Wrote only \d+ of \d+ bytes/.test(result.stderr)
  const fix = isFull ? `Free some space: df -h ${quote(dirname(path))} shows the disk.` : 'Fix the cause above.'
  return new AndamioError({
    code: 'upload-failed',
    message: `${path} could not be written on ${host}`,
    place: `${host}:${path}`,
    cause: isFull ? 'No space left on device' : (stderr.at(-1) ?? `the upload exited with status ${result.code}`),
    stderr,
    next: `${fix} The file at this path is unchanged.`,
  })
}

/** Data is written in pieces of 64 MiB; each is read back and flushed while the next one arrives. */
export const pieceBytes = 64 * 1024 * 1024

/** Small enough to alternate between sending and hashing. */
export const sendBytes = 256 * 1024

/**
 * Shell text that reads `$length` bytes and a line with their checksum from stdin, and writes the file. As much work as
 * possible is done during the transfer: the written data is hashed and flushed to the disk meanwhile. Written data is
 * not dropped from the page cache before it is read back, as dd's `nocache` would do. `dd` reads exactly its part,
 * while other tools read ahead, in blocks that fit into the processor's cache. openssl, if it is installed, hashes
 * three times as fast as many versions of sha256sum. Only root can read the file before its mode is set.
 */
const receive = (guard: string): string => `set -eu; umask 077; path=$1; mode=$2; owner=$3; length=$4; left=$4
trap 'exit 1' HUP INT TERM PIPE; beside=\${path%/*}
${makeStage}
cd "$stage"; temporary=new; : >"$temporary"
arrived() { stat -c %s -- "$temporary"; }
# Linux reports a disk error only once, so the last sync would not see it: then the length differs, and the file is not moved into place.
to_disk() { sync -d -- "$temporary" || truncate -cs +1 -- "$temporary"; }
write() {
  while [ "$left" -gt 0 ]; do
    piece=$((left < ${pieceBytes} ? left : ${pieceBytes}))
    dd of="$temporary" bs=64K count="$piece" iflag=fullblock,count_bytes oflag=append conv=notrunc status=none
    left=$((left - piece))
    # The connection is broken.
    [ "$(arrived)" = $((length - left)) ] || break
    echo "$piece"
    to_disk &
  done
  wait
}
read_back() {
  at=0
  while read -r piece; do
    dd if="$temporary" bs=64K skip="$at" count="$piece" iflag=skip_bytes,count_bytes status=none
    at=$((at + piece))
  done
}
sum() { if command -v openssl >/dev/null; then openssl dgst -sha256 -r; else sha256sum; fi; }
found=$(write | read_back | sum)
[ "$(arrived)" = "$length" ] || exit 1
read -r sum
[ "\${found%% *}" = "$sum" ] || { echo 'the content did not arrive completely' >&2; exit 1; }
${keepAttributes}
chown -- "$owner" "$temporary"; keep_attributes "$5" "$temporary"; chmod -- "$mode" "$temporary"
sync -d -- "$temporary"
${guard}
mv -fT -- "$temporary" "$path"`

/** The input of `receive`. The checksum comes last, because it is computed during the transfer. */
function* withChecksum(given: UploadFile['content']): Generator<Uint8Array> {
  if (isSource(given)) {
    yield* given.read()
    yield Buffer.from(`${given.sha256}\n`)
    return
  }
  const content = bytesOf(given)
  const sum = createHash('sha256')
  for (let at = 0; at < content.length; at += sendBytes) {
    const chunk = content.subarray(at, at + sendBytes)
    sum.update(chunk)
    yield chunk
  }
  yield Buffer.from(`${sum.digest('hex')}\n`)
}

/** Limits of one archive, which is built in memory and whose files are all named in the unpacking command. */
const archiveLimits = { entries: 128, bytes: 1024 * 1024, pathBytes: 16 * 1024 }

/**
 * Returns how many entries, from the first on, fit in one archive: directories, then files of one directory, within the
 * limits.
 */
export function countFittingEntries(entries: readonly UploadEntry[]): number {
  const left = { bytes: archiveLimits.bytes, pathBytes: archiveLimits.pathBytes }
  let folder: string | undefined
  const firstExcessIndex = entries.slice(0, archiveLimits.entries).findIndex(entry => {
    if (isLink(entry)) return true
    left.pathBytes -= Buffer.byteLength(entry.path)
    if (!isFile(entry)) return folder !== undefined || left.pathBytes < 0
    folder ??= dirname(entry.path)
    left.bytes -= sizeOf(entry.content)
    return left.bytes < 0 || left.pathBytes < 0 || dirname(entry.path) !== folder
  })
  return firstExcessIndex < 0 ? Math.min(entries.length, archiveLimits.entries) : firstExcessIndex
}

/**
 * Shell text that creates directories, unpacks an archive of the files from stdin, and moves each file into place. The
 * archive is unpacked in a temporary directory beside the destination that only root can enter. Its name starts with a
 * dot, because readers of *.d directories ignore those. If the destination does not exist yet, it is in the nearest
 * existing parent, on the same file system. Checksums are part of the archive: in argv, that of a short secret would
 * reveal it.
 */
function unpack(entries: readonly UploadEntry[], guard: string): string {
  const files = entries.filter(isFile)
  const directories = entries.filter(isDirectory)
  return sh`set -eu; trap 'exit 1' HUP INT TERM PIPE
${raw(files.length > 0 ? receiveArchive(files, directories.length > 0) : '')}
${raw(guard)}
${raw(markSecretsScript(files))}
${raw(directories.length > 0 ? makeDirectories(directories) : '')}
${raw(files.map(({ path }, number) => sh`mv -fT ${String(number)} ${path}`).join('\n'))}`
}

/** First line of the output of `unpackAndRunScript` when all files are in place. */
const inPlaceMarker = 'andamio: in place\n'

/** Like `unpack`, then runs `script` with the traps and working directory reset, and without stdin. */
const unpackAndRunScript = (files: readonly UploadFile[], guard: string, script: string): string =>
  sh`${raw(unpack(files, guard))}
trap - EXIT HUP INT TERM PIPE; rm -rf "$stage"; cd "$OLDPWD"; exec </dev/null; printf %s ${inPlaceMarker}
${raw(script)}`

function receiveArchive(files: readonly UploadFile[], folderMayBeMissing: boolean): string {
  const numbers = files.map((_, number) => String(number))
  return sh`beside=${dirname(files[0]?.path ?? '')}
${raw(folderMayBeMissing ? findExistingParent : '')}
${raw(makeStage)}; cd "$stage"
tar -xmof -
sha256sum -c --status sums || { echo 'the content did not arrive completely' >&2; exit 1; }
${raw(commandPerValue(files, ({ owner }) => owner, 'chown', numbered))}
${raw(keepAttributes)}
${raw(files.map((file, number) => sh`keep_attributes ${destinationOf(file)} ${number}`).join('\n'))}
${raw(commandPerValue(files, ({ mode }) => mode, 'chmod', numbered))}
sync -d ${numbers}`
}

export const findExistingParent: string = sh`until [ -d "$beside/" ]; do beside=\${beside%/*}; done`
const numbered = (_: UploadFile, number: number): string => String(number)

/** The input of `unpack`: the files by their numbers, and their checksums. */
function archive(files: readonly UploadFile[]): Buffer {
  const contents = files.map(({ content }) => bytesOf(content))
  const sums = contents.map((each, number) => `${createHash('sha256').update(each).digest('hex')}  ${number}\n`)
  return tar([
    { path: 'sums', mode: 0o600, content: sums.join('') },
    ...contents.map((content, number) => ({ path: String(number), mode: 0o600, content })),
  ])
}

/**
 * Shell text that creates directories, for `set -eu`. Missing parents are created as well, with the current owner and
 * readable for all. No directory is ever more open than it will be: it is created private, then its owner and mode are
 * set. An existing one keeps its content; if the path is something else, the command fails. Only with five digits
 * does chmod clear the setgid bit of a directory.
 */
export const makeDirectories = (directories: readonly UploadDirectory[]): string => sh`
for path in ${directories.map(({ path }) => path)}; do
  parent=\${path%/*}; [ -d "\${parent:-/}" ] || (umask 022; mkdir -p -- "$parent")
  [ -d "$path" ] && [ ! -L "$path" ] || mkdir -m 0700 -- "$path"
done
${raw(commandPerValue(directories, ({ owner }) => owner, 'chown -h', pathOf))}
${raw(commandPerValue(directories, ({ mode }) => mode.padStart(5, '0'), 'chmod', pathOf))}`

const pathOf = ({ path }: UploadDirectory): string => path

/** Runs one command for all paths with the same value. Owners are set first, because chown removes mode bits. */
function commandPerValue<E>(
  entries: readonly E[],
  getValue: (entry: E) => string,
  command: 'chown' | 'chown -h' | 'chmod',
  name: (entry: E, number: number) => string,
): string {
  return groupNames(entries, getValue, name)
    .map(([value, names]) => sh`${raw(command)} -- ${value} ${names}`)
    .join('\n')
}

/** Returns each value with the names of the entries that have it. */
export function groupNames<E>(
  entries: readonly E[],
  getValue: (entry: E) => string,
  name: (entry: E, number: number) => string,
): readonly (readonly [value: string, names: readonly string[]])[] {
  const groups = new Map<string, string[]>()
  for (const [number, entry] of entries.entries()) {
    const names = groups.get(getValue(entry)) ?? []
    groups.set(getValue(entry), names)
    names.push(name(entry, number))
  }
  return [...groups]
}
