import { chmodSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

/** Contents by relative path. */
export type Files = Readonly<Record<string, string | Buffer>>

/** Creates a file and its parent folders. */
export function write(path: string, content: string | Buffer = ''): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, content)
}

export function writeFiles(root: string, files: Files): void {
  for (const [path, content] of Object.entries(files)) write(join(root, path), content)
}

/** Writes an executable shell script, which stands in for the program `name`. */
export function writeProgram(folder: string, name: string, script: string): void {
  write(join(folder, name), `#!/bin/sh\n${script}\n`)
  chmodSync(join(folder, name), 0o755)
}
