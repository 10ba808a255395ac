/** The limit on a search through a project, which may also hold a data set or a database's files. */
import type { Dirent } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import dockerignore from '@balena/dockerignore'
import { usageError } from '../../../engine/errors.ts'
import { decodeText, readAtMost } from '../../../engine/state/text-file.ts'
import { limits, showPath } from './parsed.ts'

export type ReadFolder = (folder: string) => readonly Dirent[]

/**
 * Runs `search`, which lists folders below `root` through the function that it gets. If it meets too many entries, it
 * runs again without the largest folder that an ignore file lists. Small ones stay, because `.dockerignore` often lists
 * the manifests too.
 */
export function searchFolder<T>(root: string, read: ReadFolder, search: (read: ReadFolder) => T): T {
  const sizes = new Map<string, number>()
  let total = 0
  const result = search(folder => {
    if (total > limits.folderEntries) return []
    const entries = read(folder)
    sizes.set(folder, entries.length)
    total += entries.length
    return entries
  })
  if (total <= limits.folderEntries) return result
  const data = findDataFolder(root, sizes)
  return searchFolder(root, folder => (folder === data ? [] : read(folder)), search)
}

/** `sizes` has the number of entries directly in each folder. Throws if no large folder is ignored. */
function findDataFolder(root: string, sizes: ReadonlyMap<string, number>): string {
  const totals = new Map<string, number>()
  for (const [folder, size] of sizes)
    for (const path of listSubfolders(root, folder)) totals.set(path, (totals.get(path) ?? 0) + size)
  const large = [...totals].filter(([, total]) => total > limits.folderEntries / 50).sort((a, b) => b[1] - a[1])
  // A folder that is large only through one subfolder may have manifests beside it.
  const candidates = large
    .filter(([path, total]) => !large.some(([other, part]) => dirname(other) === path && part > total / 2))
    .map(([path]) => path)
  const ignored = candidates.find(path => isIgnored(root, path))
  if (ignored) return ignored
  const largest = candidates[0] && relative(root, candidates[0])
  throw usageError({
    code: 'manifest-folder',
    message: `The folder has more than ${limits.folderEntries} entries`,
    place: showPath(root),
    ...(largest && { cause: `its largest subfolder is ${largest}` }),
    next: largest
      ? `If that holds only data, add the line ${largest} to ${showPath(join(root, '.gitignore'))}. It is then not searched.`
      : 'Move the data into a subfolder, and list that in .gitignore.',
  })
}

/** The folders on the way from `root` to `folder`, without `root`. */
const listSubfolders = (root: string, folder: string): readonly string[] =>
  relative(root, folder)
    .split('/')
    .filter(Boolean)
    .map((_, index, parts) => join(root, ...parts.slice(0, index + 1)))

/** Whether an ignore file on the way to the folder lists all that is in it. */
const isIgnored = (root: string, folder: string): boolean =>
  [root, ...listSubfolders(root, folder)].some(parent =>
    ['.dockerignore', '.gitignore'].some(name =>
      lists(join(parent, name), join(relative(parent, folder), 'any entry')),
    ),
  )

function lists(ignoreFile: string, path: string): boolean {
  try {
    const lines = decodeText(readAtMost(ignoreFile, limits.fileBytes)).split(/\r?\n/)
    // To git, a name without a slash matches at any depth.
    const patterns = ignoreFile.endsWith('.gitignore')
      ? lines.map(line => line.replace(/^[^!#/][^/]*\/?$/, '**/$&'))
      : lines
    return dockerignore.default({ ignorecase: false }).add(patterns).ignores(path)
  } catch {
    // The file is missing, or has an invalid pattern, which a build reports.
    return false
  }
}
