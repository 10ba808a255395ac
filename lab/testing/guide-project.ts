import { readFileSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { write } from '../../engine/testing/files.ts'

const guide = new URL('../../docs/guides/package.md', import.meta.url)

/** Writes the example of docs/guides/package.md as a project: each file follows its name, and the commands follow `Run it:`. */
export async function writeGuideProject(folder: string): Promise<{ readonly commands: readonly string[] }> {
  const text = readFileSync(guide, 'utf8')
  for (const [, name = '', content = ''] of text.matchAll(/^`([^`\n]+)`[^`]*?:\n```\w+\n(.*?)^```$/gms))
    write(join(folder, name), content)
  await writeFile(join(folder, 'package.json'), JSON.stringify({ private: true, type: 'module' }))
  const [, run = ''] = /^Run it:\n```\n(.*?)^```$/ms.exec(text) ?? []
  return { commands: run.split('\n').flatMap(line => /^(.+?)(?: {2,}|$)/.exec(line)?.[1] ?? []) }
}
