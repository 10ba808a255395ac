import { createHash, type Hash } from 'node:crypto'
import { closeFile, readFully, readStart } from '../program/files.ts'
import { FileManagerError } from '../protocol/errors.ts'
import type { Exchange } from '../protocol/guest.ts'
import { smallUpload } from '../protocol/limits.ts'
import { record } from '../protocol/messages.ts'
import { sendRange } from '../protocol/outgoing.ts'
import { type Storage, storageError } from './storage.ts'

/** Sends one file and its hash; from an offset on if the client already has its beginning. Returns the bytes sent. */
export async function sendFile(storage: Storage, exchange: Exchange<'download'>, name: string): Promise<number> {
  const { fd, size, modified } = await storage.open(name)
  try {
    const { hash, offset } = await afterPrefix(exchange, fd, size)
    exchange.respond({ size, modified, offset })
    const read = async (into: Buffer, at: number): Promise<void> => {
      if ((await readFully(fd, into, at)) < into.length) throw shorter()
    }
    await sendRange(exchange.outgoing, read, offset, size, piece => hash.update(piece))
    exchange.end(hash.digest('hex'))
    return size - offset
  } finally {
    await closeFile(fd)
  }
}

/** Where to start, and the hash of everything before. */
async function afterPrefix(
  exchange: Exchange<'download'>,
  fd: number,
  size: number,
): Promise<{ hash: Hash; offset: number }> {
  const { offset = 0, prefix } = exchange.request
  const hash = createHash('sha256')
  if (offset === 0 || offset > size || prefix === undefined) return { hash, offset: 0 }
  const have = await readStart(fd, offset, piece => {
    exchange.throwIfCancelled()
    hash.update(piece)
  })
  if (have < offset) throw shorter()
  return hash.copy().digest('hex') === prefix ? { hash, offset } : { hash: createHash('sha256'), offset: 0 }
}

const shorter = (): FileManagerError => new FileManagerError('storage', 'the file became shorter while it was sent')

/** Limits for one job of a thread: files, and bytes after which it stops. */
const together = { files: 64, bytes: 64 * 1024 }

/**
 * Sends many small files: one record each, in the order of the request. An error of one file is sent in its place and
 * does not affect the others. Returns the line for the log.
 */
export async function sendFiles(storage: Storage, exchange: Exchange<'fetch'>): Promise<string> {
  const { names } = exchange.request
  let [bytes, failed] = [0, 0]
  for (let next = 0; next < names.length;) {
    exchange.throwIfCancelled()
    const refused: (FileManagerError | undefined)[] = []
    const paths = names.slice(next, next + together.files).map((name, i) => {
      try {
        return storage.path(name)
      } catch (error) {
        refused[i] = storageError(error)
        return ''
      }
    })
    const { files, content } = await storage.smallFiles.read(paths, smallUpload, together.bytes)
    next += files.length
    let at = 0
    const records = files.flatMap((file, i) => {
      if ('code' in file) return [failure(refused[i] ?? storageError(file))]
      at += file.size
      return [record(file), content.subarray(at - file.size, at)]
    })
    failed += files.filter(file => 'code' in file).length
    const stream = Buffer.concat(records)
    bytes += stream.length
    await exchange.outgoing.write(stream)
  }
  exchange.respond({})
  return `fetch: sent ${names.length - failed} files, ${bytes} bytes${failed > 0 ? `, ${failed} failed` : ''}`
}

const failure = ({ errorCode, message }: FileManagerError): Buffer => record({ code: errorCode, message })
