// The source tree as the architecture tests read it.

import { readdir, readFile } from 'node:fs/promises'
import { dirname, join, normalize, relative } from 'node:path'
import { fileURLToPath } from 'node:url'

export const root = fileURLToPath(new URL('../..', import.meta.url))

const folders = 'playbooks lab systems roles providers mirror kube engine images scripts test bench course'.split(' ')

export interface Source {
  readonly path: string
  readonly text: string
  readonly imports: readonly string[]
}

/** Removes comments, and the end of strings with `//`, which does not matter here. */
export const code = (text: string): string =>
  text.replace(/\/\*[\s\S]*?\*\//g, '').replace(/(^|[^:'"`])\/\/.*$/gm, '$1')

/** Whether a file is a test or is used only by tests. */
export const isTest = ({ path }: Pick<Source, 'path'>): boolean =>
  /\.test\.ts$|-fixture\.ts$|\/(testing|samples|architecture)\//.test(path)

export const sources: readonly Source[] = await readSources()

/**
 * The lines of the product that match `pattern` outside the `allowed` files, each of which is listed with its reason.
 * An allowed file without a match is reported too, so that the list stays true.
 */
export function findBypasses(pattern: RegExp, allowed: Readonly<Record<string, string>>): string[] {
  const product = sources.filter(source => !isTest(source) && !/^(test|bench|scripts|images)\//.test(source.path))
  const matches = product.flatMap(({ path, text }) =>
    code(text)
      .split('\n')
      .filter(line => pattern.test(line))
      .map(line => ({ path, line })),
  )
  return [
    ...matches.filter(({ path }) => !(path in allowed)).map(({ path, line }) => `${path}: ${line.trim()}`),
    ...Object.keys(allowed)
      .filter(path => !matches.some(match => match.path === path))
      .map(path => `${path} is allowed, but has no match`),
  ]
}

/** The `allowed` of `findBypasses`, for a list in which many files share a reason. */
export const toReasonsByFile = (filesByReason: Readonly<Record<string, readonly string[]>>): Record<string, string> =>
  Object.fromEntries(Object.entries(filesByReason).flatMap(([reason, files]) => files.map(file => [file, reason])))

async function readSources(): Promise<Source[]> {
  const found: Source[] = []
  for (const folder of folders) {
    for (const file of await readdir(join(root, folder), { recursive: true, withFileTypes: true })) {
      if (!file.isFile() || !/\.(ts|mjs)$/.test(file.name)) continue
      const path = relative(root, join(file.parentPath, file.name))
      const text = await readFile(join(root, path), 'utf8')
      found.push({ path, text, imports: importsOf(path, text) })
    }
  }
  return found
}

/** Static, type-only and dynamic imports; relative ones as paths from the root. */
export function importsOf(path: string, text: string): string[] {
  const named = [...code(text).matchAll(/(?:\bfrom|\bimport|\bimport\()\s*'([@a-z.][^'\n]*)'/g)].map(
    ([, name = '']) => name,
  )
  return named.map(name => (name.startsWith('.') ? normalize(join(dirname(path), name)) : name))
}
