import { createHash } from 'node:crypto'
import { open } from 'node:fs/promises'

/** Hashes a file of any size. Throws ENOENT. */
export async function hashOfFile(
  file: string,
  algorithm: 'sha256' | 'sha512',
  encoding: 'hex' | 'base64',
  signal?: AbortSignal,
): Promise<string> {
  const hash = createHash(algorithm)
  for await (const chunk of readChunks(file)) {
    signal?.throwIfAborted()
    hash.update(chunk)
  }
  return hash.digest(encoding)
}

/**
 * Reads a file in chunks that share one buffer, so each is valid only until the next. Packages and layers exceed the
 * memory that `up` may use, and so would separate chunks awaiting garbage collection. Throws ENOENT.
 */
export async function* readChunks(file: string): AsyncGenerator<Buffer> {
  const buffer = Buffer.allocUnsafe(256 * 1024)
  const handle = await open(file)
  try {
    for (;;) {
      const { bytesRead } = await handle.read(buffer)
      if (bytesRead === 0) return
      yield buffer.subarray(0, bytesRead)
    }
  } finally {
    await handle.close()
  }
}
