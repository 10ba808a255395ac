// A file that is nearly named right is used or named, and never passed over in silence.
import { existsSync, lstatSync, readdirSync, readlinkSync, statSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { usageError } from '../errors.ts'
import { displayPath } from '../state/text-file.ts'

/**
 * A name without what editors, browsers and habit do to it: `.txt` from Notepad, ` (1)` from a second download, a
 * doubled extension, `.yml` for `.yaml`, and capitals. A backup such as `.bak` is named so on purpose.
 */
export const withoutSlips = (name: string): string =>
  name
    .toLowerCase()
    .trim()
    .replace(/(\.txt|\.rtf|\.)+$/, '')
    .replace(/ ?\(\d+\)(?=\.|$)/, '')
    .replace(/(\.(ya?ml|ya?lm|ymal))+$/, '.yaml')

/** Browsers and Finder drop a leading dot, and people mix up dashes and underscores. */
const lettersOf = (name: string): string => withoutSlips(name).replace(/^\.|(?<=\w)[-_ ](?=\w)/g, '')

export const isNearly = (name: string, right: string): boolean => lettersOf(name) === lettersOf(right)

export interface Misnamed {
  readonly path: string
  /** What is wrong, with the file's path. */
  readonly message: string
  readonly next: string
}

/** The file or the broken link that stands in the place of a missing file, which may have any of these names. */
export function findMisnamed(folder: string, names: readonly string[]): Misnamed | undefined {
  if (names.some(name => existsSync(join(folder, name)))) return undefined
  for (const entry of listNames(folder)) {
    const right = names.find(name => isNearly(entry, name))
    const path = join(folder, entry)
    if (right && !(existsSync(path) && statSync(path).isDirectory())) return describeMisnamed(path, right)
  }
  return undefined
}

export function describeMisnamed(path: string, right: string): Misnamed {
  const shown = displayPath(path, process.cwd())
  if (!existsSync(path) && lstatSync(path).isSymbolicLink())
    return {
      path,
      message: `${shown} is a link to ${readlinkSync(path)}, which does not exist`,
      next: 'Restore its target, or remove the link.',
    }
  return {
    path,
    message: `${shown} is not read, because it is not named ${right}`,
    next: `Rename it to ${right}, or give it the ending .bak if it is not to be used.`,
  }
}

/** For the error about a missing file: a sentence on what to do, if one beside it is nearly named so. */
export function adviseOnMissing(path: string): string | undefined {
  const misnamed = findMisnamed(dirname(path), [basename(path)])
  return misnamed && `${misnamed.message}. ${misnamed.next}`
}

/** Throws `file-misnamed` if the folder has none of these names, but nearly. */
export function assertNotMisnamed(folder: string, names: readonly string[]): void {
  const misnamed = findMisnamed(folder, names)
  if (misnamed) throw misnamedError(misnamed)
}

export const misnamedError = ({ path, message, next }: Misnamed) =>
  usageError({ code: 'file-misnamed', message, place: displayPath(path, process.cwd()), next })

function listNames(folder: string): readonly string[] {
  try {
    return readdirSync(folder).sort()
  } catch {
    // A missing or closed folder has nothing to name.
    return []
  }
}
