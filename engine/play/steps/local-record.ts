/** What this machine remembers of a local step: what it has read, what it has created, and whether it has succeeded. */
import { createHash, type Hash } from 'node:crypto'
import {
  createReadStream,
  existsSync,
  lstatSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  type Stats,
} from 'node:fs'
import { lstat, readdir, realpath } from 'node:fs/promises'
import { join, relative } from 'node:path'
import { writeFileAtomically } from '../../state/atomic.ts'
import { peekText } from '../../state/text-file.ts'

export interface LocalRecord {
  /** The hash of the inputs at the last success, or a word for a step that has not succeeded. Empty without a record. */
  readonly inputs: string
  /** From `describeResult`. Releases up to 0.6.0 did not record it. */
  readonly result?: string | undefined
}

export async function readRecord(file: string): Promise<LocalRecord> {
  const [inputs = '', result] = peekText(file).trim().split('\n')
  return { inputs, result }
}

/** Atomic, so that a full disk does not leave an empty record. */
export async function writeRecord(file: string, { inputs, result }: LocalRecord): Promise<void> {
  writeFileAtomically(file, result ? `${inputs}\n${result}` : inputs)
}

export interface SourceHashes {
  /** For the record: it depends on secrets, and on where the project lies. */
  readonly inputs: string
  /** For a plan, which others may read, and apply in another checkout. */
  readonly portable: string
}

interface Sources {
  readonly folder: string
  readonly paths: readonly string[]
  /** Such as the step's own output, which may lie within its sources. */
  readonly excluded: readonly string[]
  /** The step's code and variables, with and without secrets. */
  readonly definition: SourceHashes
}

export async function hashSources({ folder, paths, excluded, definition }: Sources): Promise<SourceHashes> {
  const inputs = createHash('sha256').update(definition.inputs)
  const portable = createHash('sha256').update(definition.portable)
  // Visited folders are skipped too, because symlinks may form a loop.
  const skipped = new Set(excluded.filter(path => existsSync(path)).map(path => realpathSync(path)))
  async function add(path: string): Promise<void> {
    const target = await realpath(path).catch(() => path)
    if (skipped.has(target)) return
    const found = await lstat(target)
    inputs.update(`\0${path}\0${found.mode}\0`)
    portable.update(`\0${relative(folder, path)}\0${found.mode & 0o100}\0`)
    if (found.isFile()) await addContent([target, found], inputs, portable)
    if (!found.isDirectory()) return
    skipped.add(target)
    for (const name of (await readdir(target)).sort()) await add(join(path, name))
  }
  for (const path of paths) await add(path)
  return { inputs: inputs.digest('hex'), portable: `sha256:${portable.digest('hex')}` }
}

/** For a small file, a stream takes many times as long as the read itself. */
async function addContent([file, { size }]: Entry, ...hashes: readonly Hash[]): Promise<void> {
  const chunks = size < 2 ** 20 ? [readFileSync(file)] : createReadStream(file)
  for await (const chunk of chunks) for (const hash of hashes) hash.update(chunk)
}

/** Two hashes of files and folders: of their metadata, and of their content. */
export async function describeResult(paths: readonly string[]): Promise<string> {
  const entries = paths.flatMap(path => listTree(realpathSync(path)))
  return `${hashMetadata(entries)} ${await hashContent(entries)}`
}

/** Reads the content only if the metadata differs, because a result may be as large as node_modules. */
export async function isSameResult(paths: readonly string[], description: string): Promise<boolean> {
  const [metadata, content] = description.split(' ')
  const entries = paths.flatMap(path => listTree(realpathSync(path)))
  return metadata === hashMetadata(entries) || content === (await hashContent(entries))
}

type Entry = readonly [path: string, stats: Stats]

/** Leaves out what cannot be read, as after a build in a container: no role can deploy that either. */
function listTree(path: string): readonly Entry[] {
  try {
    const stats = lstatSync(path)
    const names = stats.isDirectory() ? readdirSync(path).sort() : []
    return [[path, stats], ...names.flatMap(name => listTree(join(path, name)))]
  } catch {
    return []
  }
}

function hashMetadata(entries: readonly Entry[]): string {
  const hash = createHash('sha256')
  for (const [path, { ino, size, ctimeMs }] of entries) hash.update(`${path}\0${ino} ${size} ${ctimeMs}\0`)
  return hash.digest('hex')
}

async function hashContent(entries: readonly Entry[]): Promise<string> {
  const hash = createHash('sha256')
  for (const [path, stats] of entries) {
    hash.update(`\0${path}\0${stats.mode}\0${stats.isSymbolicLink() ? readlinkSync(path) : ''}`)
    if (stats.isFile()) await addContent([path, stats], hash).catch(() => hash.update('unreadable'))
  }
  return hash.digest('hex')
}
