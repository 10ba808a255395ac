import { realpathSync } from 'node:fs'
import { join } from 'node:path'
import { stringify } from 'yaml'
import { writeFiles } from '../../../engine/testing/files.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'

export type Files = Readonly<Record<string, string>>

/** Writes files into a folder called `shop`, which is removed after the test. */
export function writeProject(files: Files): string {
  const root = join(realpathSync(writeFolder()), 'shop')
  writeFiles(root, files)
  return root
}

export const manifest = (kind: string, name: string, fields: object = {}, apiVersion = 'v1'): string =>
  `---\n${stringify({ apiVersion, kind, metadata: { name }, ...fields })}`

export const pod = (...images: readonly string[]): string =>
  manifest('Pod', 'main', { spec: { containers: images.map((image, index) => ({ name: `c${index}`, image })) } })

export const emptyImage = 'FROM scratch\n'
