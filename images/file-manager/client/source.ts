import { hash } from 'node:crypto'
import { closeSync, constants, fstatSync, openSync, readSync, realpathSync, type Stats } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { basename } from 'node:path'
import { whyNotName } from '../protocol/messages.ts'
import { Problem, problemOf } from './problem.ts'

/**
 * Name on the server for a local path; `shown` is the path for messages. Throws a `Problem` if the name is not valid
 * there.
 */
export function remoteName(path: string, shown: string): string {
  const name = basename(path).normalize('NFC')
  const why = whyNotName(name)
  if (why === undefined) return name
  throw new Problem(`${shown}: the name ${why}`, 'Rename the file, then try again.')
}

/** A local file in its state when it was opened by `openSource`; the caller closes it. */
export interface Source {
  readonly name: string
  readonly size: number
  /** Identifies this content among others with the same name: SHA-256, hex. See docs/protocol.md. */
  readonly upload: string
  readonly file: FileHandle
  /** Throws a `Problem` if the file has changed. */
  checkUnchanged(): Promise<void>
}

// Non-blocking, because opening a device or pipe could hang before we see that it is not a regular file.
const flags = constants.O_RDONLY | constants.O_NONBLOCK

/** State of a file when it was checked. */
export type FileState = Pick<Stats, 'dev' | 'ino' | 'size' | 'mtimeMs'>

/**
 * Reads a small, unchanged file to the beginning of `into`. False if it has changed. Synchronous, because for thousands
 * of files that is several times faster.
 */
export function readInto(into: Buffer, path: string, shown: string, seen: FileState): boolean {
  try {
    const fd = openSync(path, flags)
    try {
      let filled = 0
      for (let read = 1; read > 0 && filled < seen.size; filled += read)
        read = readSync(fd, into, filled, seen.size - filled, filled)
      // One stat is enough, after the read: any change before or during it shows there.
      const { dev, ino, size, mtimeMs } = fstatSync(fd)
      return (
        filled === seen.size && size === seen.size && mtimeMs === seen.mtimeMs && ino === seen.ino && dev === seen.dev
      )
    } finally {
      closeSync(fd)
    }
  } catch (error) {
    throw problemOf(error, shown)
  }
}

/** Opens `path`; `shown` is its name in messages. */
export async function openSource(path: string, nonce: string, shown = path): Promise<Source> {
  const file = await open(path, flags).catch(error => {
    throw problemOf(error, shown)
  })
  try {
    const before = await file.stat({ bigint: true })
    if (before.isDirectory()) throw new Problem(`${shown} is a folder`, `To send its files: upload ${shown}/*`)
    if (!before.isFile()) throw new Problem(`${shown} is not a regular file`, 'Only files can be transferred.')
    const name = remoteName(path, shown)
    const state = [nonce, name, realpathSync(path), before.size, before.mtimeNs, before.ino].join('\0')
    const checkUnchanged = async (): Promise<void> => {
      const { size, mtimeNs } = await file.stat({ bigint: true })
      if (size !== before.size || mtimeNs !== before.mtimeNs)
        throw new Problem(`${shown} was changed while it was read`, 'Upload it again when no program writes to it.')
    }
    return { name, size: Number(before.size), upload: hash('sha256', state), file, checkUnchanged }
  } catch (error) {
    await file.close()
    throw problemOf(error, shown)
  }
}
