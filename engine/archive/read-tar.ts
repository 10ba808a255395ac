// Feeds a file to node-tar. Its own file reader cannot be interrupted, inflates synchronously, and collects everything
// that follows the end of the archive in memory: all of a disk image, which starts with zeros.
import { once } from 'node:events'
import { createReadStream } from 'node:fs'
import { pipeline, type Readable, type Transform } from 'node:stream'
import zlib from 'node:zlib'
import type { Parser } from 'tar'
import { readChunks } from './hash-of-file.ts'

const chunkSize = 256 * 1024

const compressionByMagic = { gzip: '1f8b', zstd: '28b52ffd', xz: 'fd377a585a00', bzip2: '425a68', zip: '504b0304' }

/** Node has zstd since 22.15. */
const decompressors: Readonly<Record<string, ((options: zlib.ZlibOptions) => Transform) | undefined>> = {
  gzip: zlib.createGunzip,
  zstd: Reflect.get(zlib, 'createZstdDecompress'),
}

export class UnsupportedCompression extends Error {
  constructor(format: string) {
    super(`it is compressed with ${format}`)
  }
}

async function openDecompressed(file: string): Promise<Readable> {
  let start = ''
  for await (const chunk of readChunks(file)) {
    start = chunk.toString('hex', 0, 8)
    break
  }
  const format = Object.entries(compressionByMagic).find(([, magic]) => start.startsWith(magic))?.[0]
  const decompress = format && decompressors[format]
  if (format && !decompress) throw new UnsupportedCompression(format)
  const stream = createReadStream(file, { highWaterMark: chunkSize })
  // Errors reach the reader of the last stream.
  return decompress ? pipeline(stream, decompress({ chunkSize }), () => undefined) : stream
}

/** Passes an archive, plain or compressed, to what node-tar's `list` or `extract` returns. Stops at its first error. */
export async function readTar(file: string, parser: Parser, signal?: AbortSignal): Promise<void> {
  let isOver = false
  const stop = (): void => {
    isOver = true
  }
  const closed = new Promise((resolve, reject) => parser.on('eof', stop).on('close', resolve).on('error', reject))
  const failed = closed.catch(stop)
  for await (const chunk of await openDecompressed(file)) {
    signal?.throwIfAborted()
    if (!parser.write(chunk)) await Promise.race([once(parser, 'drain'), failed])
    if (isOver) break
  }
  parser.end()
  await closed
}
