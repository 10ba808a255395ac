import fs from 'node:fs'
import { promisify } from 'node:util'

/**
 * File system calls on plain descriptors, by the thread pool: with thousands of small files, the objects of
 * `fs/promises` would cost more than the files.
 */
export const openFile = promisify(fs.open)
export const closeFile = promisify(fs.close)
export const syncFile = promisify(fs.fsync)
export const statFile = promisify(fs.fstat)
export const renameFile = promisify(fs.rename)
export const writeFile = promisify(fs.writeFile)
export const listFolder: (path: string) => Promise<string[]> = promisify(fs.readdir)
const [lstat, readv, unlink, writev] = [
  promisify(fs.lstat),
  promisify(fs.readv),
  promisify(fs.unlink),
  promisify(fs.writev),
]

/** Undefined if it does not exist; does not follow links. */
export const statPath = (path: string): Promise<fs.Stats | undefined> => lstat(path).catch(unlessMissing)

/** Does nothing if it does not exist. */
export const removeFile = (path: string): Promise<void> => unlink(path).catch(unlessMissing)

function unlessMissing(error: NodeJS.ErrnoException): undefined {
  if (error.code !== 'ENOENT') throw error
}

/** Writes all of the buffers, starting at `position`. */
export async function writeAll(fd: number, buffers: readonly Buffer[], position: number): Promise<void> {
  let at = position
  for (let left = after(buffers, 0); left.length > 0;) {
    const { bytesWritten } = await writev(fd, left, at)
    at += bytesWritten
    left = after(left, bytesWritten)
  }
}

/** Fills the buffer from `position`, up to the end of the file. Returns the number of bytes. */
export async function readFully(fd: number, into: Buffer, position: number): Promise<number> {
  let filled = 0
  for (let read = 1; read > 0 && filled < into.length; filled += read)
    read = (await readv(fd, [into.subarray(filled)], position + filled)).bytesRead
  return filled
}

/**
 * Reads the first `size` bytes of a file, up to 1 MiB at a time; `take` may use each piece until it resolves. Returns
 * how many bytes there are.
 */
export async function readStart(
  fd: number,
  size: number,
  take: (piece: Buffer, at: number) => Promise<void> | void,
): Promise<number> {
  const buffer = Buffer.allocUnsafeSlow(Math.min(2 ** 20, size))
  let at = 0
  for (let read = 1; read > 0 && at < size; at += read) {
    read = await readFully(fd, buffer.subarray(0, Math.min(buffer.length, size - at)), at)
    if (read > 0) await take(buffer.subarray(0, read), at)
  }
  return at
}

/** Remaining parts of the buffers after so many bytes. */
function after(buffers: readonly Buffer[], bytes: number): Buffer[] {
  let skip = bytes
  return buffers.flatMap(buffer => {
    const part = Math.min(skip, buffer.length)
    skip -= part
    return part === buffer.length ? [] : [buffer.subarray(part)]
  })
}
