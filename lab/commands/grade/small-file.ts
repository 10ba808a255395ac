import { readFile, stat } from 'node:fs/promises'
import { textOfFile } from '../../../engine/inventory/text-file.ts'
import { megabytes } from '../../../engine/report/text.ts'

const maxBytes = 1e6

/** Reads a text file that somebody else wrote. Throws the reason if it is missing, large, a device or a pipe. */
export async function readSmallFile(path: string): Promise<string> {
  const found = await stat(path).catch((error: NodeJS.ErrnoException) => {
    throw error.code === 'ENOENT' ? new Error('it does not exist') : error
  })
  if (!found.isFile()) throw new Error('it is not a regular file')
  if (found.size > maxBytes) throw new Error(`it has ${megabytes(found.size)}; the limit is ${megabytes(maxBytes)}`)
  return textOfFile(await readFile(path))
}
