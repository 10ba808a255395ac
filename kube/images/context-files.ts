import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join, normalize } from 'node:path'
import dockerignore from '@balena/dockerignore'
import { usageError } from '../../engine/errors.ts'

/** More than any project's sources: the context is then a home folder, or has data in it. */
const maxEntries = 200_000

/**
 * Lists the files, symbolic links and empty folders of a build context that are not ignored, sorted by bytes.
 * `sources`, the patterns of `COPY` instructions, narrow it further. Sockets and devices are left out.
 */
export function listContext(
  { folder, dockerfile }: { readonly folder: string; readonly dockerfile: string },
  sources: readonly string[] = ['.'],
): readonly string[] {
  const { ignores, exceptions } = readIgnoreFile(folder, dockerfile)
  const roots = sources.map(fixedPrefix)
  let count = 0
  let followsLink = false
  const walk = (parent: string): readonly string[] =>
    readdirSync(join(folder, parent), { withFileTypes: true }).flatMap(entry => {
      const path = join(parent, entry.name)
      if (path === 'Dockerfile' && !entry.isDirectory()) return [path]
      if (path === '.dockerignore' && !sources.includes(path)) return []
      if (!roots.some(root => overlaps(path, root))) return []
      if (++count > maxEntries) throw tooLarge(folder)
      const ignored = ignores(path)
      if (entry.isDirectory()) {
        const inside = !ignored || exceptions.some(exception => overlaps(path, exception)) ? walk(path) : []
        return ignored || inside.length > 0 ? inside : [path]
      }
      followsLink ||= !ignored && entry.isSymbolicLink()
      return !ignored && (entry.isFile() || entry.isSymbolicLink()) ? [path] : []
    })
  const files = walk('')
  // A source that is a link may point anywhere in the context.
  if (followsLink && !roots.includes('')) return listContext({ folder, dockerfile })
  return files.toSorted((one, other) => Buffer.compare(Buffer.from(one), Buffer.from(other)))
}

/** The paths and the folders that contain them, each folder before its content. */
export function withParents(paths: readonly string[]): readonly string[] {
  const all = new Set<string>()
  for (const path of paths) {
    for (const { index } of path.matchAll(/\//g)) all.add(path.slice(0, index))
    all.add(path)
  }
  return [...all]
}

export const isPattern = (source: string): boolean => /[*?[]/.test(source)

/** Whether a source of `COPY` matches anything in a folder. `**` and classes such as `[a-z]` may match too much. */
export function hasSource(folder: string, source: string): boolean {
  const [first = '', ...rest] = normalize(`/${source}`).slice(1).split('/')
  if (first === '' || first === '**') return existsSync(folder)
  if (!isPattern(first)) return hasSource(join(folder, first), rest.join('/'))
  const pattern = first.replace(/\[.*?\]|\W/g, sign => (sign === '*' ? '.*' : /^[?[]/.test(sign) ? '.' : `\\${sign}`))
  try {
    return readdirSync(folder).some(
      name => new RegExp(`^${pattern}$`).test(name) && hasSource(join(folder, name), rest.join('/')),
    )
  } catch {
    return false
  }
}

/** What every match of a pattern starts with: `src/` for `./src`, `package` for `package*.json`. */
const fixedPrefix = (pattern: string): string =>
  normalize(`/${pattern}/`)
    .slice(1)
    .replace(/[*?[\\].*/, '')

/** Whether the path, or something below it, starts with the prefix. */
const overlaps = (path: string, prefix: string): boolean =>
  `${path}/`.startsWith(prefix) || prefix.startsWith(`${path}/`)

/** `Dockerfile.dockerignore` beside the Dockerfile takes precedence over the context's `.dockerignore`. */
function readIgnoreFile(folder: string, dockerfile: string) {
  const file = [`${dockerfile}.dockerignore`, join(folder, '.dockerignore')].find(existsSync)
  const lines =
    file === undefined
      ? []
      : readFileSync(file, 'utf8')
          .replace(/^\ufeff/, '')
          .split(/\r?\n/)
  // The library treats these characters as regular expression syntax; Docker takes them literally.
  const patterns = lines.map(line => line.replace(/(?<!\\)[+()|{}]/g, '\\$&'))
  const matcher = dockerignore.default({ ignorecase: false }).add(patterns)
  return {
    exceptions: lines.flatMap(line => /^\s*!\s*(.*\S)/.exec(line)?.[1] ?? []).map(fixedPrefix),
    ignores(path: string): boolean {
      try {
        return matcher.ignores(path)
      } catch (error) {
        throw usageError({
          code: 'image-folder',
          message: 'An ignore file has an invalid pattern',
          place: file ?? folder,
          cause: (error as Error).message,
          next: 'Correct the pattern: a `[` needs a `]`, or a backslash before it.',
        })
      }
    },
  }
}

const tooLarge = (folder: string) =>
  usageError({
    code: 'image-folder',
    message: `A build context has more than ${maxEntries} files and folders`,
    place: folder,
    next: 'Use a smaller context, or list what the image does not need in its .dockerignore.',
  })
