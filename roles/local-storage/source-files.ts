/**
 * The files on this machine that a volume is filled from. Names are latin1 strings of their bytes, because they need not
 * be UTF-8.
 */
import { createHash } from 'node:crypto'
import {
  accessSync,
  closeSync,
  constants,
  createReadStream,
  lstatSync,
  openSync,
  readdirSync,
  readlinkSync,
  readSync,
  type Stats,
  statSync,
} from 'node:fs'
import { basename } from 'node:path'
import { Header, type HeaderData } from 'tar'

export interface SourceFile {
  /** Within the volume, as in `./config/users.json`. */
  readonly name: string
  readonly path: Buffer
  readonly stats: Stats
}

export interface Source {
  /** Each folder comes before its content. */
  readonly files: readonly SourceFile[]
  /** Such as what a container of Compose has written as root. */
  readonly unreadable: readonly string[]
}

export const bytesOf = (name: string): Buffer => Buffer.from(name, 'latin1')

export const showName = (name: string): string => bytesOf(name.slice('./'.length)).toString()

/** A database refuses a new folder that has one of these. */
const gitFile = /^\.git(keep|ignore)?$/

/** `from` is a folder or a single file, and may be missing. A socket, as a database leaves it, is skipped. */
export function listSource(from: string): Source {
  const [files, unreadable]: [SourceFile[], string[]] = [[], []]
  function visit(name: string, path: Buffer, stat: (path: Buffer) => Stats): void {
    try {
      const stats = stat(path)
      const children = stats.isDirectory() ? readdirSync(path, 'latin1').sort() : []
      if (stats.isFile()) accessSync(path, constants.R_OK)
      if (name !== '.' && (stats.isFile() || stats.isDirectory() || stats.isSymbolicLink()))
        files.push({ name, path, stats })
      for (const child of children.filter(child => !gitFile.test(child)))
        visit(`${name}/${child}`, Buffer.concat([path, bytesOf(`/${child}`)]), lstatSync)
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      if (code === 'EACCES') unreadable.push(name)
      else if (code !== 'ENOENT') throw error
    }
  }
  const isFile = statSync(from, { throwIfNoEntry: false })?.isFile()
  visit(isFile ? `./${Buffer.from(basename(from)).toString('latin1')}` : '.', Buffer.from(from), statSync)
  return { files, unreadable }
}

/** Changes with each edit of the file. */
export const stampOf = ({ stats }: SourceFile): string =>
  stats.isDirectory() ? '' : `${stats.size} ${stats.mtimeMs} ${stats.mode}`

/** Changes with each edit of any file. It reads none, and so it reveals nothing of a secret. */
export const versionOf = ({ files }: Source): string =>
  createHash('sha256')
    .update(JSON.stringify(files.map(file => [file.name, stampOf(file)])))
    .digest('hex')
    .slice(0, 16)

/** `folder`, `link TARGET`, or the SHA-256 of a file. */
export function contentOf({ path, stats }: SourceFile): string {
  if (stats.isDirectory()) return 'folder'
  if (stats.isSymbolicLink()) return `link ${readlinkSync(path, 'latin1')}`
  const [hash, chunk, descriptor] = [createHash('sha256'), Buffer.allocUnsafe(1 << 16), openSync(path, 'r')]
  using _ = { [Symbol.dispose]: () => closeSync(descriptor) }
  for (let size = readSync(descriptor, chunk); size > 0; size = readSync(descriptor, chunk))
    hash.update(chunk.subarray(0, size))
  return hash.digest('hex')
}

const blockBytes = 512
const padding = (size: number): Buffer => Buffer.alloc(-size & (blockBytes - 1))

function header(data: HeaderData): Buffer {
  const block = Buffer.alloc(blockBytes)
  new Header({ path: 'entry', uid: 0, gid: 0, size: 0, mode: 0o777, ...data }).encode(block)
  return block
}

/** GNU tar takes the bytes of such a member as they are, for the member after it. */
function longName(type: 'NextFileHasLongPath' | 'NextFileHasLongLinkpath', name: Buffer): Buffer {
  const size = name.length + 1
  return Buffer.concat([header({ type, size }), name, Buffer.alloc(1), padding(size)])
}

/** A tar archive in which any user may write, as a pod may run as any. */
export async function* packFiles(files: readonly SourceFile[]): AsyncGenerator<Uint8Array> {
  for (const { name, path, stats } of files) {
    const { mtime, size } = stats
    yield longName('NextFileHasLongPath', bytesOf(name))
    if (stats.isDirectory()) yield header({ type: 'Directory', mtime })
    else if (stats.isSymbolicLink()) {
      yield longName('NextFileHasLongLinkpath', readlinkSync(path, 'buffer'))
      yield header({ type: 'SymbolicLink', linkpath: 'entry', mtime })
    } else {
      yield header({ type: 'File', size, mtime, mode: stats.mode & 0o111 ? 0o777 : 0o666 })
      if (size === 0) continue
      const content = createReadStream(path, { end: size - 1 })
      yield* content
      if (content.bytesRead < size) throw new Error(`${path} has changed while it was read`)
      yield padding(size)
    }
  }
  yield Buffer.alloc(2 * blockBytes)
}
