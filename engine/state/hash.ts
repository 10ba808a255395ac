import { createHash } from 'node:crypto'

/** Hashes a list of strings. Each is prefixed with its length, so that `['ab']` and `['a', 'b']` differ. */
export function hashOf(parts: readonly string[]): string {
  const hash = createHash('sha256')
  for (const part of parts) hash.update(`${Buffer.byteLength(part)}:${part}`)
  return hash.digest('hex').slice(0, 16)
}
