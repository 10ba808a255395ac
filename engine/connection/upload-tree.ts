/** Uploads the files, directories and links of a folder in one round trip, with a few processes on the host. */
import { createHash } from 'node:crypto'
import { dirname } from 'node:path/posix'
import { Header, type HeaderData, Pax } from 'tar'
import { quote } from '../shell/quote.ts'
import { sh } from '../shell/sh.ts'
import {
  bytesOf,
  type Connection,
  type ExecResult,
  isDirectory,
  isFile,
  isLink,
  isSource,
  sizeOf,
  type UploadDirectory,
  type UploadEntry,
  type UploadFile,
  type UploadLink,
} from './connection.ts'
import {
  findExistingParent,
  groupNames,
  makeStage,
  sendBytes,
  sendStream,
  streamGuardScript,
  type UploadGuard,
} from './upload.ts'

/** The script names all entries, and the host needs space for all files beside their old versions. */
const treeLimits = { entries: 50_000, bytes: 256 * 1024 * 1024 }

/** Returns how many entries, from the first on, fit in one tree. */
export function countTreeEntries(entries: readonly UploadEntry[]): number {
  let bytes = 0
  const firstExcessIndex = entries.findIndex((entry, index) => {
    if (isFile(entry)) bytes += sizeOf(entry.content)
    return bytes > treeLimits.bytes || index >= treeLimits.entries
  })
  return firstExcessIndex < 0 ? entries.length : firstExcessIndex
}

/** With more paths, flushing their whole file system is faster than flushing each. */
const maxFlushedPaths = 200
/** Flushing a file system also waits for the data of other programs. */
const flushSeconds = 300

/** The exit status of `sendTree` if a link is in the place of a directory. Nothing was written. */
export const linkStatus = 76

/**
 * Writes entries that are no secrets, each directory before its content. Nothing is written until all files have arrived
 * and are on the disk; then each is replaced atomically.
 *
 * Fails, perhaps after it has written some, on a host that cannot take a tree: its cp is not GNU's, a directory has an
 * ACL that new files would inherit, or hard links do not reach a directory, as across a mount. `sendEntries` can.
 */
export function sendTree(
  connection: Connection,
  entries: readonly UploadEntry[],
  guard: UploadGuard,
): Promise<ExecResult> {
  const tree = describeTree(entries)
  const members = listMembers(tree)
  const length = members.reduce(
    (sum, { header, size }) => sum + header.length + size + paddingOf(size),
    endOfArchive.length,
  )
  // It is too long for an argument. dd reads no further, and a block that is cut off does not parse.
  const script = `{ ${installScript(tree, length, streamGuardScript(guard))}\n}\n`
  const readScript = `eval "$(dd bs=${Buffer.byteLength(script)} count=1 iflag=fullblock status=none)"`
  const request = { command: `sh -c ${quote(readScript)}`, script, files: tree.files }
  const chunks = joinSmallChunks(listInput(script, members))
  return sendStream(connection, { ...request, chunks }, { ...guard, seconds: guard.seconds + flushSeconds })
}

interface Tree {
  /** The deepest directory that contains all entries, or is one of them. */
  readonly root: string
  readonly files: readonly UploadFile[]
  readonly directories: readonly UploadDirectory[]
  readonly links: readonly UploadLink[]
  /** The directories that contain an entry. */
  readonly parents: readonly string[]
  /** The path within `root`, after `./`. */
  nameOf(entry: UploadEntry): string
}

function describeTree(entries: readonly UploadEntry[]): Tree {
  const root = entries
    .map(entry => (isDirectory(entry) ? entry.path : dirname(entry.path)))
    .reduce((common, path) => findCommonParent(common, path))
  return {
    root,
    files: entries.filter(isFile),
    directories: entries.filter(isDirectory),
    links: entries.filter(isLink),
    parents: [...new Set(entries.map(({ path }) => dirname(path)))],
    nameOf: ({ path }) => `.${root === '/' ? path : path.slice(root.length)}`,
  }
}

const findCommonParent = (common: string, path: string): string =>
  common === '/' || path === common || path.startsWith(`${common}/`) ? common : findCommonParent(dirname(common), path)

/** `sh` would scan the text of these long lists again at each nesting. */
const words = (paths: readonly string[]): string => paths.map(quote).join(' ')

const forEachPath = (paths: readonly string[], command: string): string =>
  paths.length > 0 ? `printf '%s\\0' ${words(paths)} | xargs -0 ${command}` : ':'

function setAttribute<E extends UploadDirectory>(
  command: 'chown -h' | 'chmod',
  entries: readonly E[],
  nameOf: (entry: E) => string,
): string {
  // Only with five digits does chmod clear the setgid bit of a directory.
  const getValue = ({ owner, mode }: E): string => (command === 'chmod' ? mode.padStart(5, '0') : owner)
  return groupNames(entries, getValue, nameOf)
    .map(([value, names]) => forEachPath(names, `${command} -- ${quote(value)}`))
    .join('\n')
}

const flush = (paths: readonly string[], fileSystem: string): string =>
  paths.length > maxFlushedPaths ? sh`sync -f -- ${fileSystem}` : forEachPath(paths, 'sync -d --')

/**
 * The archive is unpacked into a private directory, as in `sendEntries`. mv would need a process for each destination
 * directory, so cp links the files into place, and the private directory is then removed. GNU's `cp -lf` replaces a
 * file as mv does, with rename(2).
 */
function installScript(tree: Tree, archiveBytes: number, guard: string): string {
  const { root, files, directories, links, parents, nameOf } = tree
  const names = files.map(nameOf)
  const inner = parents.filter(path => path.length > root.length)
  return `set -eu; LC_ALL=C; export LC_ALL; trap 'exit 1' HUP INT TERM PIPE
root=${quote(root)}; beside=$root; ${findExistingParent}
case $(cp --version) in (*GNU*) ;; (*) echo "cp is not GNU's" >&2; exit 1 ;; esac
for path in ${words([...new Set([...inner, ...directories.map(({ path }) => path)])])}; do
  [ ! -L "$path" ] || { printf '%s is a link, not a directory\\n' "$path" >&2; exit ${linkStatus}; }
done
if for path in "$beside/" ${words(inner)}; do [ ! -d "$path" ] || printf '%s\\0' "$path"; done |
  xargs -0 ls -ldn -- | grep -q '^d.........+'; then echo 'a directory has an ACL' >&2; exit 1; fi
${makeStage}; cd "$stage"
mkdir tree; dd bs=64K count=${archiveBytes} iflag=fullblock,count_bytes status=none | tar -xmof -; cd tree
${files.length > 0 ? 'sha256sum -c --status ../sums' : ':'}
${setAttribute('chown -h', files, nameOf)}
[ ! -d "$root" ] || (cd "$root"
for name in ${words(names)}; do if [ -f "$name" ] && [ ! -L "$name" ]; then printf '%s\\0' "$name"; fi; done |
  xargs -0r cp -P --attributes-only --preserve=mode,xattr --parents -t /proc/$$/cwd --)
${setAttribute('chmod', files, nameOf)}
${flush(names, '.')}
${guard}
${directories.length > 0 ? makeDirectoriesScript(directories) : ':'}
${files.length + links.length > 0 ? 'cp -RPlf -- ./. "$root/"' : ':'}
${flush(parents, root)}`
}

/** As `makeDirectories`: each is created private, and then gets its owner and mode. */
function makeDirectoriesScript(directories: readonly UploadDirectory[]): string {
  const pathOf = ({ path }: UploadDirectory): string => path
  return `[ -d "$root" ] || (umask 022; mkdir -p -- "\${root%/*}/")
for path in ${words(directories.map(pathOf))}; do [ -d "$path" ] || printf '%s\\0' "$path"; done | xargs -0r mkdir -m 0700 --
${setAttribute('chown -h', directories, pathOf)}
${setAttribute('chmod', directories, pathOf)}`
}

interface Member {
  readonly header: Uint8Array
  readonly size: number
  readonly content: UploadFile['content']
}

const blockBytes = 512
const endOfArchive = Buffer.alloc(2 * blockBytes)
const paddingOf = (size: number): number => -size & (blockBytes - 1)

/** Checksums are part of the archive, because the script may be logged. */
function listMembers({ files, links, nameOf }: Tree): readonly Member[] {
  const mtime = new Date()
  function toMember(data: HeaderData, content: UploadFile['content']): Member {
    const [header, size] = [Buffer.alloc(blockBytes), sizeOf(content)]
    const needsPax = new Header({ mode: 0o600, uid: 0, gid: 0, mtime, size, ...data }).encode(header)
    return { header: needsPax ? Buffer.concat([new Pax(data).encode(), header]) : header, size, content }
  }
  const pathOf = (entry: UploadEntry): string => `tree${nameOf(entry).slice(1)}`
  const sums = files.map(file => `${checksumOf(file)}  ${nameOf(file)}\n`).join('')
  return [
    toMember({ type: 'File', path: 'sums' }, sums),
    ...files.map(file => toMember({ type: 'File', path: pathOf(file) }, file.content)),
    ...links.map(link => toMember({ type: 'SymbolicLink', path: pathOf(link), linkpath: link.target }, '')),
  ]
}

const checksumOf = ({ content }: UploadFile): string =>
  isSource(content) ? content.sha256 : createHash('sha256').update(content).digest('hex')

function* listInput(script: string, members: readonly Member[]): Generator<Uint8Array> {
  yield Buffer.from(script)
  for (const { header, size, content } of members) {
    yield header
    yield* isSource(content) ? content.read() : [bytesOf(content)]
    yield endOfArchive.subarray(0, paddingOf(size))
  }
  yield endOfArchive
}

/** Each chunk costs at least one SSH packet. */
function* joinSmallChunks(chunks: Iterable<Uint8Array>): Generator<Uint8Array> {
  const pending: Uint8Array[] = []
  let bytes = 0
  for (const chunk of chunks) {
    pending.push(chunk)
    bytes += chunk.length
    if (bytes < sendBytes) continue
    yield Buffer.concat(pending.splice(0))
    bytes = 0
  }
  yield Buffer.concat(pending)
}
