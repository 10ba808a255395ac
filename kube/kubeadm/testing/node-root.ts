import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'

/** Creates a file and its parent folders. */
export function write(path: string, content = ''): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, content)
}
