import { existsSync } from 'node:fs'
import { statfs } from 'node:fs/promises'
import { dirname } from 'node:path'

/** Returns the free space of this machine's file system for a path, which need not exist yet. */
export async function freeBytesAt(path: string): Promise<number> {
  if (!existsSync(path) && path !== dirname(path)) return freeBytesAt(dirname(path))
  const { bavail, bsize } = await statfs(path)
  return bavail * bsize
}
