import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { onTestFinished } from 'vitest'
import { stringify } from 'yaml'

export type Files = Readonly<Record<string, string>>

/** Writes files into a folder called `shop`, which is removed after the test. */
export function writeProject(files: Files): string {
  const parent = realpathSync(mkdtempSync(join(tmpdir(), 'andamio-app-')))
  onTestFinished(() => rmSync(parent, { recursive: true }))
  const root = join(parent, 'shop')
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), text)
  }
  return root
}

export const manifest = (kind: string, name: string, fields: object = {}, apiVersion = 'v1'): string =>
  `---\n${stringify({ apiVersion, kind, metadata: { name }, ...fields })}`

export const pod = (...images: readonly string[]): string =>
  manifest('Pod', 'main', { spec: { containers: images.map((image, index) => ({ name: `c${index}`, image })) } })

export const emptyImage = 'FROM scratch\n'
