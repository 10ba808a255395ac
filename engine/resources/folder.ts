import { lstatSync, readdirSync, readlinkSync, statSync } from 'node:fs'
import { join, posix } from 'node:path'
import { fileURLToPath } from 'node:url'
import { findGitFolder } from '../archive/secret-files.ts'
import { bytesOf } from '../connection/connection.ts'
import type { Ref, Resource } from '../resource/resource.ts'
import { hashedBytesPerSecond, recordInputSize } from '../resource/stamp.ts'
import { findCronBlocker } from './cron-syntax.ts'
import { type DirectoryOptions, directoryOf, symlink } from './directory.ts'
import { containerKeys, fileOf, hasObstacle, pathProbe, throwIfIgnored } from './file.ts'
import { type FilePart, fileChanges, stateOf } from './file-part.ts'
import { type Copy, contentOf, type Entry, makeCopy } from './folder-content.ts'
import { covers, malformedAdvice, type Pattern, parsePattern } from './folder-patterns.ts'
import { copiedDirectories, withPruning } from './folder-pruned.ts'
import { adaptToHost, type FollowOption, type PreserveOption } from './host-defaults.ts'
import { type LocalSource, readLocalFile } from './local-file.ts'
import { makePrivate, modeForCopy } from './modes.ts'
import { checkMode, checkPath, ownerPair } from './names.ts'
import type { PathState } from './path-state.ts'
import { explainPrivateMode } from './private-files.ts'

export interface FolderOptions extends PreserveOption, FollowOption {
  /** Path on the host. */
  readonly path: string
  /** The local folder: `new URL('./site/', import.meta.url)`, or a path relative to the working directory. */
  readonly from: URL | string
  /** Owner of everything in it: `user`, `user:group` or numbers. Default: unchanged; `root` for new paths. */
  readonly owner?: string | number
  /** Mode of directories. Default: unchanged; `0755` for new ones. A private local subfolder stays private. */
  readonly mode?: string
  /**
   * Mode of files. Default: unchanged; `0644` for new ones. A private or executable local file stays so. A secret file
   * is never readable to all.
   */
  readonly fileMode?: string
  /**
   * Removes everything in `path` that the local folder does not have, like `rsync --delete`; a plan names each path.
   * Mounts stay, and so does what the playbook's other resources declare outside a `read`. A local folder without files
   * is refused.
   */
  readonly prune?: boolean
  /**
   * Paths or [patterns](../guides/roles.md#folders) within the folder that are neither pruned nor replaced, such as
   * `uploads`. A file that the host lacks is uploaded.
   */
  readonly keep?: readonly string[]
  /** Paths or patterns within the folder that are neither uploaded nor pruned, such as `.env`. */
  readonly exclude?: readonly string[]
}

/** A folder with only these is empty, like `dist` in a fresh clone. */
const placeholders = new Set(['.gitkeep', '.keep', '.gitignore', '.DS_Store'])

/** The time limit of a probe that hashes a folder, even on a slow disk. */
const secondsToRead = (bytes: number): number => 300 + Math.floor(bytes / hashedBytesPerSecond)

/**
 * Copies a local folder with its content, as a list of resources: `...folder({ path, from })`. Other files in the
 * host's directory stay, unless `prune` is set. `follow` applies to `path` itself, not to links within it.
 * [Secret files](../guides/roles.md#folders) are private, and `.git` is left out.
 */
export function folder({ prune = false, keep = [], exclude = [], ...options }: FolderOptions): Resource<PathState>[] {
  const nameOf = (path: string) => path.slice(options.path.length + 1)
  const excluded = exclude.map(text => parsePattern('exclude', text))
  const skipped: string[] = []
  const kept = keep.map(text => parsePattern('keep', text))
  const { entries, bytes } = copyFolder(options, path => {
    const isExcluded = excluded.some(({ matches }) => matches(nameOf(path)))
    if (isExcluded) skipped.push(nameOf(path))
    return isExcluded
  })
  const [top, ...copies] = entries.map(entry =>
    entry.ref.kind === 'file' && covers(kept, nameOf(entry.ref.id)) ? unlessPresent(entry) : entry,
  )
  const probe = pathProbe(options.path, ownerPair(options.owner ?? 'root'), containerKeys(options))
  const whole = { path: options.path, probe, timeoutSeconds: secondsToRead(bytes) }
  const directory = makeCopy(whole, top as Entry)
  for (const pattern of excluded) throwIfMalformed('exclude', pattern, skipped)
  if (!prune) {
    // With `prune`, a pattern may also be the name of something on the host.
    for (const pattern of kept)
      throwIfMalformed(
        'keep',
        pattern,
        entries.map(({ ref }) => nameOf(ref.id)),
      )
    return [directory, ...contentOf(whole, copies)]
  }
  if (copies.every(({ ref: { kind, id } }) => kind === 'directory' || placeholders.has(posix.basename(id)))) {
    const error = new TypeError(
      `folder: ${options.from} has no files${exclude.length > 0 ? ' that are not excluded' : ''}, so prune would remove everything in ${options.path}`,
    )
    const next = 'Check the path in from, and the build that fills it. To remove a directory, use directoryAbsent.'
    // As with a missing folder, a step that check mode has skipped may be the reason.
    throw Object.assign(error, { code: 'ENOENT', next })
  }
  const patterns = [...kept, ...excluded.map(pattern => ({ ...pattern, isMalformed: false }))]
  const pruned = { path: options.path, patterns, follow: options.follow ?? false }
  return [directory, ...withPruning(pruned, copies, adapt => contentOf(whole, copies, adapt))]
}

/** One that has matched as it is written is a name, such as `{id}.js`. */
function throwIfMalformed(option: string, { text, isMalformed, matches }: Pattern, names: readonly string[]): void {
  if (!isMalformed || names.some(matches)) return
  throw Object.assign(new TypeError(`folder: the pattern ${text} of ${option} is malformed`), { next: malformedAdvice })
}

const unlessPresent = (entry: Entry): Entry => ({
  ref: Object.assign({ holdsData: true }, entry.ref),
  matches: found => found !== null,
  make() {
    const copy = entry.make()
    return {
      ...copy,
      holdsData: true,
      diff: (current, will) => (current.is === 'present' ? [] : copy.diff(current, will)),
    }
  },
})

const entryOf = (copy: Copy): Entry => ({ ref: copy, make: () => copy })

/** Returns the top directory first. The files of one directory follow it, before its subdirectories. */
function copyFolder(options: FolderOptions, isExcluded: (remotePath: string) => boolean) {
  const { from, fileMode, mode, follow = false, ...shared } = options
  const copies: Entry[] = []
  let bytes = 0
  // With the folder's own name, which may be `.aws` or `.ssh`.
  const nameOf = (path: string): string => path.slice(shared.path.lastIndexOf('/'))
  const ofFiles = { ...shared, ...(fileMode !== undefined && { mode: checkMode(fileMode) }) }

  function addFile(localPath: string, path: string, isInPrivateFolder: boolean): void {
    const source = readLocalFile(localPath, nameOf(path))
    bytes += source.size
    recordInputSize(path, source.size)
    const part = new FolderFile(source, path, isInPrivateFolder, ofFiles)
    throwIfIgnored(part)
    copies.push(part)
  }
  function addDirectory(source: string, path: string, isInPrivateFolder = false): void {
    const isTop = path === shared.path
    // The top one is often a temporary folder, which is always private.
    const isPrivate = !isTop && (statSync(source).mode & 0o001) === 0
    const hidesContent = isPrivate || isInPrivateFolder
    const prefix = join(source, '/')
    const entries = readdirSync(source, { withFileTypes: true })
      .sort((a, b) => (a.name < b.name ? -1 : 1))
      .map(entry => ({ entry, localPath: prefix + entry.name, remotePath: `${path}/${entry.name}` }))
      .filter(({ remotePath }) => !isExcluded(remotePath))
      .filter(({ entry, remotePath }) => !(entry.name === '.git' && findGitFolder(`${nameOf(remotePath)}/`)))
    const declared = { ...shared, path, ...(mode !== undefined && { mode }) }
    copies.push(entryOf(copyDirectory(declared, { isTop, isPrivate, follow })))
    for (const { entry, localPath, remotePath } of entries) {
      checkFileName(localPath, entry.name)
      if (entry.isFile()) addFile(localPath, checkPath(remotePath), hidesContent)
      else if (entry.isSymbolicLink()) copies.push(entryOf(copyLink(remotePath, readlinkSync(localPath))))
      else if (!entry.isDirectory())
        throw new TypeError(`${localPath} is neither a file, a folder nor a link, so it cannot be copied`)
    }
    for (const { entry, localPath, remotePath } of entries)
      if (entry.isDirectory()) addDirectory(localPath, remotePath, hidesContent)
  }

  addDirectory(from instanceof URL ? fileURLToPath(from) : from, shared.path)
  return { entries: copies, bytes }
}

/** Probes, and the records of what a unit has read, have one path in each line. */
function checkFileName(localPath: string, name: string): void {
  const hasControls = /[\0-\x1f\x7f]/.test(name)
  if (!hasControls && (!name.includes('\uFFFD') || lstatSync(localPath, { throwIfNoEntry: false }))) return
  const reason = hasControls ? 'has a line break or another control character' : 'is not valid UTF-8'
  const error = new TypeError(`folder: ${JSON.stringify(localPath)} cannot be copied, because its name ${reason}`)
  throw Object.assign(error, { next: 'Rename it, or leave it out with a pattern in the option exclude.' })
}

function copyDirectory(
  options: DirectoryOptions,
  { isTop, isPrivate, follow }: Record<'isTop' | 'isPrivate' | 'follow', boolean>,
): Copy {
  const copy = adaptToHost(
    { ...options, follow: isTop && follow },
    adapted => directoryOf({ ...(isPrivate && { mode: '0700' }), ...adapted }),
    ({ mode }) => (isPrivate ? makePrivate(mode) : mode),
  )
  copiedDirectories.add(copy.probe)
  if (isTop)
    return {
      ...copy,
      puts(current) {
        // The target of a link is outside the tree of the other parts, so it is written alone.
        return stateOf(current)?.resolved ? undefined : copy.puts?.call(this, current)
      },
    }
  return {
    ...copy,
    refuse(current, will) {
      const [failure, target] = [copy.refuse?.(current, will), stateOf(current)?.target]
      if (!failure || target === undefined) return failure
      const next = `It points to ${target}, and links within a folder are not followed. Remove it on the host, or name it in the option exclude.`
      return { ...failure, next }
    },
  }
}

/** The upload of a tree cannot replace a link atomically, so it only creates new ones. */
const copyLink = (path: string, target: string): Copy => ({
  ...symlink({ path, target }),
  puts: current => (current.is === 'absent' && !hasObstacle(path, current) ? { path, target } : undefined),
})

type FileOptions = Pick<FolderOptions, 'mode' | 'owner' | 'preserve'>

/** Its content decides whether it is a secret file, so what depends on that is found on demand. */
class FolderFile implements FilePart, Entry {
  readonly ref: Ref
  readonly source: LocalSource
  readonly path: string
  readonly owner: string
  readonly #declared: FileOptions
  readonly #adapted: FileOptions
  readonly #isInPrivateFolder: boolean

  constructor(
    source: LocalSource,
    path: string,
    isInPrivateFolder: boolean,
    declared: FileOptions,
    adapted = declared,
  ) {
    this.ref = { kind: 'file', id: path }
    this.source = source
    this.path = path
    this.owner = adapted.owner === undefined ? 'root:root' : ownerPair(adapted.owner)
    this.#declared = declared
    this.#adapted = adapted
    this.#isInPrivateFolder = isInPrivateFolder
  }

  get content(): Uint8Array {
    return bytesOf(this.source)
  }

  get mode(): string {
    const { owner, preserve } = this.#declared
    const { mode = modeForCopy('0644', this.source) } = this.#adapted
    const isKept = !this.source.isSecret || (preserve && this.#adapted.mode !== undefined)
    return isKept ? mode : makePrivate(mode, owner)
  }

  get isPrivate(): boolean {
    return this.source.isPrivate || this.source.isSecret || this.#isInPrivateFolder
  }

  matches(found: PathState | null): boolean {
    return found !== null && fileChanges(this, found).length === 0 && !findCronBlocker(this)
  }

  make(): Copy {
    const { source, path } = this
    const copy = adaptToHost(
      { ...this.#declared, path },
      adapted => fileOf(new FolderFile(source, path, this.#isInPrivateFolder, this.#declared, adapted), adapted),
      found => modeForCopy(found.mode, source),
    )
    return source.isSecret ? explainPrivateMode(copy, this.#declared.owner, () => 'found') : copy
  }
}
