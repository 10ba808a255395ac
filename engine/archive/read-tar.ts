import { createReadStream } from 'node:fs'
import type { ListOptions } from 'tar'

const unsupportedByMagic = { xz: 'fd377a585a00', bzip2: '425a68', zip: '504b0304' }

export class UnsupportedCompression extends Error {
  constructor(format: string) {
    super(`it is compressed with ${format}`)
  }
}

/**
 * Options with which node-tar's `list` and `extract` read an archive: plain, gzip or zstd. Their own file
 * reader cannot be interrupted, and refuses a ratio of compression that a layer with a large empty file has.
 */
export const fromTarFile = (
  file: string,
  signal?: AbortSignal,
): Pick<ListOptions, 'input' | 'maxDecompressionRatio'> => ({
  input: readArchive(file, signal),
  maxDecompressionRatio: Number.POSITIVE_INFINITY,
})

async function* readArchive(file: string, signal: AbortSignal | undefined): AsyncGenerator<Buffer> {
  let isFirst = true
  for await (const chunk of createReadStream(file, { highWaterMark: 256 * 1024 })) {
    signal?.throwIfAborted()
    if (isFirst) assertSupported(chunk.toString('hex', 0, 8))
    isFirst = false
    yield chunk
  }
}

function assertSupported(start: string): void {
  for (const [format, magic] of Object.entries(unsupportedByMagic))
    if (start.startsWith(magic)) throw new UnsupportedCompression(format)
}
