import { readFile, stat } from 'node:fs/promises'
import { megabytes } from '../../../engine/report/text.ts'
import { decodeTextFile } from '../../../engine/state/text-file.ts'

export const maxTextBytes = 1e6

export const describeSize = (bytes: number, maxBytes: number): string =>
  `it has ${megabytes(bytes)}; the limit is ${megabytes(maxBytes)}`

/** Reads a file that somebody else wrote. Throws if it is missing, too large, a device or a pipe. */
export async function readBytes(path: string, maxBytes = maxTextBytes): Promise<Uint8Array> {
  const found = await stat(path).catch((error: NodeJS.ErrnoException) => {
    throw error.code === 'ENOENT' ? new Error('it does not exist') : error
  })
  if (!found.isFile()) throw new Error('it is not a regular file')
  if (found.size > maxBytes) throw new Error(describeSize(found.size, maxBytes))
  return readFile(path)
}

export const readSmallFile = async (path: string): Promise<string> => decodeTextFile(await readBytes(path))
