import { createHash } from 'node:crypto'
import { closeSync, openSync, readdirSync, readFileSync, readlinkSync, readSync, statSync } from 'node:fs'
import { join, posix } from 'node:path'
import { fileURLToPath } from 'node:url'
import { keepHeapSmall } from '../process/heap.mjs'
import type { Resource } from '../resource/resource.ts'
import { addRoleWarning } from './call-site.ts'
import { directory, symlink } from './directory.ts'
import { fileOf, pathProbe } from './file.ts'
import type { FilePart } from './file-part.ts'
import { covers, malformedAdvice, type Pattern, parsePattern } from './folder-patterns.ts'
import { copiedDirectories, withPruning } from './folder-pruned.ts'
import { adaptToHost, type PreserveOption } from './host-defaults.ts'
import { checkMode, checkPath, ownerPair } from './names.ts'
import type { PathState } from './path-state.ts'

export interface FolderOptions extends PreserveOption {
  /** Path on the host. */
  readonly path: string
  /** The local folder: `new URL('./site/', import.meta.url)`, or a path relative to the working directory. */
  readonly from: URL | string
  /** Owner of everything in it: `user`, `user:group` or numbers. Default `root`. */
  readonly owner?: string | number
  /** Mode of directories. Default `0755`. */
  readonly mode?: string
  /** Mode of files. Default `0644`; `0755` for a file that is executable locally. */
  readonly fileMode?: string
  /**
   * Removes everything in `path` that the local folder does not have, like `rsync --delete`; a plan names each path.
   * Mounts stay, and so does what the playbook's other resources declare outside a `read`. A local folder without files
   * is refused.
   */
  readonly prune?: boolean
  /**
   * Paths or [patterns](roles.md#folders) within the folder that `prune` leaves alone, such as `uploads`. A file that the
   * local folder has too is still uploaded, with a warning.
   */
  readonly keep?: readonly string[]
  /** Paths or patterns within the folder that are neither uploaded nor pruned, such as `.env`. */
  readonly exclude?: readonly string[]
}

/** A folder with only these is empty, like `dist` in a fresh clone. */
const placeholders = new Set(['.gitkeep', '.keep', '.gitignore', '.DS_Store'])

/** One fragment hashes all files of a play, with the longest timeout of its probes. */
const timeoutSeconds = 300

/**
 * Copies a local folder with its content, as a list of resources: `...folder({ path, from })`. Other files in the
 * host's directory stay, unless `prune` is set. Each file is in memory while it is sent: use `download` for large ones.
 */
export function folder({ prune = false, keep = [], exclude = [], ...options }: FolderOptions): Resource<PathState>[] {
  const nameOf = (path: string) => path.slice(options.path.length + 1)
  const excluded = exclude.map(text => parsePattern('exclude', text))
  const skipped: string[] = []
  const copies = copyTree(options, path => {
    const isExcluded = excluded.some(({ matches }) => matches(nameOf(path)))
    if (isExcluded) skipped.push(nameOf(path))
    return isExcluded
  })
  for (const pattern of excluded) throwIfMalformed(pattern, skipped)
  if (!prune) return copies
  const files = copies.flatMap(({ kind, id }) =>
    kind === 'directory' || placeholders.has(posix.basename(id)) ? [] : nameOf(id),
  )
  if (files.length === 0) {
    const error = new TypeError(
      `folder: ${options.from} has no files${exclude.length > 0 ? ' that are not excluded' : ''}, so prune would remove everything in ${options.path}`,
    )
    const next = 'Check the path in from, and the build that fills it. To remove a directory, use directoryAbsent.'
    // As with a missing folder, a step that check mode has skipped may be the reason.
    throw Object.assign(error, { code: 'ENOENT', next })
  }
  const kept = keep.map(text => parsePattern('keep', text))
  const overwritten = files.filter(name => covers(kept, name))
  if (overwritten.length > 0) addRoleWarning(describeOverwritten(options.path, overwritten))
  return withPruning(options.path, copies, [...kept, ...excluded.map(pattern => ({ ...pattern, isMalformed: false }))])
}

/** One that has matched as it is written is a name, such as `{id}.js`. */
function throwIfMalformed({ text, isMalformed, matches }: Pattern, skipped: readonly string[]): void {
  if (!isMalformed || skipped.some(matches)) return
  throw Object.assign(new TypeError(`folder: the pattern ${text} of exclude is malformed`), { next: malformedAdvice })
}

function describeOverwritten(path: string, names: readonly string[]): string {
  const list = names.slice(0, 3).join(', ') + (names.length > 3 ? ` and ${names.length - 3} more` : '')
  return `the local folder overwrites ${list} in ${path}: keep only prevents removal. To leave the host's version alone, use exclude.`
}

function copyTree(options: FolderOptions, isExcluded: (remotePath: string) => boolean): Resource<PathState>[] {
  const { from, fileMode, mode, ...shared } = options
  const { path, owner = 'root' } = shared
  const source = from instanceof URL ? fileURLToPath(from) : from
  const entries = readdirSync(source, { withFileTypes: true })
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .map(entry => ({ entry, localPath: join(source, entry.name), remotePath: posix.join(path, entry.name) }))
    .filter(({ remotePath }) => !isExcluded(remotePath))
  const files = entries.flatMap(({ entry, localPath, remotePath }) => {
    if (entry.isDirectory()) return []
    if (entry.isSymbolicLink()) return [symlink({ path: remotePath, target: readlinkSync(localPath) })]
    if (!entry.isFile())
      throw new TypeError(`${localPath} is neither a file, a folder nor a link, so it cannot be copied`)
    const isExecutable = (statSync(localPath).mode & 0o100) !== 0
    const checksum = hashFile(localPath)
    if (++filesRead === manyFiles) keepHeapSmall()
    return adaptToHost(
      { ...shared, path: checkPath(remotePath), ...(fileMode !== undefined && { mode: fileMode }) },
      adapted => {
        const { mode = isExecutable ? '0755' : '0644', owner = 'root' } = adapted
        return fileOf(new LocalFile(localPath, checksum, remotePath, checkMode(mode), ownerPair(owner)), adapted)
      },
    )
  })
  const folders = entries.flatMap(({ entry, localPath, remotePath }) =>
    entry.isDirectory() ? copyTree({ ...options, path: remotePath, from: localPath }, isExcluded) : [],
  )
  const top = directory({ ...shared, ...(mode !== undefined && { mode }) })
  const probe = { ...pathProbe(path, ownerPair(owner)), timeoutSeconds }
  copiedDirectories.add(probe)
  // Files of one directory follow each other, so that they are sent together.
  return [{ ...top, probe }, ...files, ...folders]
}

/** With this many files, memory use peaks before the run would switch to a small heap. */
const manyFiles = 500
let filesRead = 0

/** Keeps only the checksum in memory, and reads the content again when it is sent. */
class LocalFile implements FilePart {
  readonly path: string
  readonly mode: string
  readonly owner: string
  readonly sha256: string
  readonly #source: string

  constructor(source: string, sha256: string, path: string, mode: string, owner: string) {
    this.path = path
    this.mode = mode
    this.owner = owner
    this.sha256 = sha256
    this.#source = source
  }

  get content(): Buffer {
    return readFileSync(this.#source)
  }
}

const buffer = Buffer.allocUnsafe(64 * 1024)

function hashFile(path: string): string {
  const [hash, descriptor] = [createHash('sha256'), openSync(path, 'r')]
  try {
    for (let length = readSync(descriptor, buffer); length > 0; length = readSync(descriptor, buffer))
      hash.update(buffer.subarray(0, length))
    return `sha256:${hash.digest('hex')}`
  } finally {
    closeSync(descriptor)
  }
}
