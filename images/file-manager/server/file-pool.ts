import { hash } from 'node:crypto'
import { constants } from 'node:fs'
import pLimit from 'p-limit'
import { closeFile, openFile, readFully, renameFile, statFile, statPath, writeFile } from '../program/files.ts'
import type { NotRead, Outcome, Read, SmallFiles } from '../program/small-files.ts'

/** Files read at once: all of them may have the maximum size. */
const together = 16
/** Concurrent jobs: each has up to 256 files, and uses the threads of the pool. */
const mostJobs = 4

const limit = pLimit(mostJobs)

/**
 * Does the same as `FileThread` by the thread pool, with concurrent calls for many files: for network volumes, where
 * every call takes long and the server can handle many at once.
 */
export const filePool: SmallFiles = {
  write: (files, mode, content) =>
    limit(() => {
      let at = 0
      const outcomes = files.map(({ path, size, sha256 }) => {
        const piece = Buffer.from(content, at, size)
        at += size
        return hash('sha256', piece) === sha256 ? tried(writeFile(path, piece, { flag: 'wx', mode })) : 'checksum'
      })
      return Promise.all(outcomes)
    }),
  rename: (from, to) => limit(() => Promise.all(from.map((path, i) => tried(renameFile(path, to[i] ?? ''))))),
  read: (paths, largest, enough) =>
    limit(async () => {
      const files: (Read | NotRead)[] = []
      const contents: Buffer[] = []
      let size = 0
      for (let at = 0; at < paths.length && size < enough; at += together)
        for (const read of await Promise.all(paths.slice(at, at + together).map(path => readOne(path, largest)))) {
          if ('code' in read) {
            files.push(read)
            continue
          }
          // The rest becomes the head of a record, as JSON.
          const { content, ...file } = read
          files.push(file)
          contents.push(content)
          size += file.size
        }
      return { files, content: Buffer.concat(contents) }
    }),
  stat: paths =>
    limit(() =>
      Promise.all(
        paths.map(async path => {
          const stats = await statPath(path)
          return stats?.isFile() ? { size: stats.size, modified: stats.mtimeMs } : undefined
        }),
      ),
    ),
}

const codeOf = (error: NodeJS.ErrnoException): string => error.code ?? 'EIO'
const tried = (act: Promise<void>): Promise<Outcome> => act.then(() => undefined, codeOf)

async function readOne(path: string, largest: number): Promise<(Read & { content: Buffer }) | NotRead> {
  const { O_RDONLY, O_NOFOLLOW, O_NONBLOCK } = constants
  try {
    const fd = await openFile(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK)
    try {
      const stats = await statFile(fd)
      if (!stats.isFile()) return { code: 'ENOENT' }
      if (stats.size > largest) return { code: 'EFBIG' }
      const content = Buffer.allocUnsafeSlow(stats.size)
      const size = await readFully(fd, content, 0)
      if (size < content.length) return { code: 'EIO' }
      return { size, modified: stats.mtimeMs, sha256: hash('sha256', content), content }
    } finally {
      await closeFile(fd)
    }
  } catch (error) {
    return { code: codeOf(error as NodeJS.ErrnoException) }
  }
}
