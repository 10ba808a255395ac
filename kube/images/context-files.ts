import { type Dirent, existsSync, lstatSync, readdirSync } from 'node:fs'
import { join, normalize, resolve } from 'node:path'
import dockerignore from '@balena/dockerignore'
import picomatch from 'picomatch'
import { usageError } from '../../engine/errors.ts'
import { readAtMost, toText } from '../../engine/state/text-file.ts'
import { isOwnFile } from './own-files.ts'

/** More than any project's sources: the context is then a home folder, or has data in it. */
const maxEntries = 200_000
const maxGibibytes = 10
/** Of a Dockerfile or an ignore file. */
const maxFileBytes = 2 ** 20

/** Swap files, backups and locks of Vim, Emacs, JetBrains, Kate, GNOME, browsers and Finder. They come and go by themselves. */
export const editorFile =
  /^\..*\.(sw[a-px]|kate-swp)$|~$|^\.#|^#.*#$|___jb_(tmp|old)___$|^\.goutputstream-|\.crswap$|^\.DS_Store$/

export interface ContextFolder {
  readonly folder: string
  readonly dockerfile: string
  /** Lists what the tags of releases up to 0.9.0 cover. See lab/migrations. */
  readonly withOwnFiles?: boolean
}

/**
 * Lists the files, symbolic links and empty folders of a build context that are not ignored, sorted by bytes.
 * `sources`, the patterns of `COPY` instructions, narrow it further. Sockets and devices are left out, and so are
 * andamio's own files and those of editors, unless a source names them.
 */
export function listContext(context: ContextFolder, sources: readonly string[] = ['.']): readonly string[] {
  const { folder, dockerfile, withOwnFiles } = context
  const { ignores, exceptions } = readIgnoreFile(folder, dockerfile)
  const roots = sources.map(fixedPrefix)
  const isLeftOut = (path: string, entry: Dirent): boolean =>
    !withOwnFiles &&
    (isOwnFile(resolve(folder, path)) || (!entry.isDirectory() && editorFile.test(entry.name))) &&
    !roots.some(root => root.startsWith(`${path}/`))
  let count = 0
  let followsLink = false
  const walk = (parent: string): readonly string[] =>
    readdirSync(join(folder, parent), { withFileTypes: true }).flatMap(entry => {
      const path = join(parent, entry.name)
      if (path === 'Dockerfile' && !entry.isDirectory()) return [path]
      if (path === '.dockerignore' && !sources.includes(path)) return []
      if (!roots.some(root => overlaps(path, root)) || isLeftOut(path, entry)) return []
      if (++count > maxEntries) throw tooLarge(folder, `${maxEntries} files and folders`)
      const ignored = ignores(path)
      if (entry.isDirectory()) {
        const inside = !ignored || exceptions.some(exception => overlaps(path, exception)) ? walk(path) : []
        // A tag covers no file of .git, so the folder itself must show that the image has it.
        if (path === '.git' && inside.length > 0 && !withOwnFiles) return [path, ...inside]
        return ignored || inside.length > 0 ? inside : [path]
      }
      followsLink ||= !ignored && entry.isSymbolicLink()
      return !ignored && (entry.isFile() || entry.isSymbolicLink()) ? [path] : []
    })
  const files = walk('')
  // A source that is a link may point anywhere in the context.
  if (followsLink && !roots.includes(''))
    return listContext(context, ['.', ...sources.filter(source => source !== '.dockerignore')])
  return files.toSorted((one, other) => Buffer.compare(Buffer.from(one), Buffer.from(other)))
}

/** Throws if the files of a context are too large to be hashed and copied. */
export function assertWithinSizeLimit(folder: string, files: readonly string[]): void {
  const sizes = files.map(file => lstatSync(join(folder, file)).size)
  if (sizes.reduce((sum, size) => sum + size, 0) <= maxGibibytes * 2 ** 30) return
  const largest = files[sizes.indexOf(sizes.reduce((most, size) => Math.max(most, size)))]
  throw tooLarge(folder, `${maxGibibytes} GiB`, `its largest file is ${largest}`)
}

/** The content of a Dockerfile or an ignore file. */
export function readBuildFile(file: string): Buffer {
  const bytes = readAtMost(file, maxFileBytes + 1)
  if (bytes.length <= maxFileBytes) return bytes
  throw usageError({
    code: 'image-folder',
    message: `The file is larger than ${maxFileBytes / 2 ** 20} MiB, the limit for Dockerfiles and ignore files`,
    place: file,
    next: 'Check that it is the right file. Move embedded data into files of their own.',
  })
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

/** A source of `COPY` has the syntax of Go's `filepath.Match`, in which parentheses and braces are plain characters. */
const matcherOf = (source: string): ((path: string) => boolean) =>
  picomatch(source.replace(/(?<!\\)[()|"]/g, '\\$&'), { dot: true, nobrace: true, nonegate: true, noextglob: true })

const withinContext = (source: string): string => normalize(`/${source}/`).slice(1, -1)

/** Those files of a context that these sources of `COPY` take. */
export function selectCopied(files: readonly string[], sources: readonly string[]): readonly string[] {
  if (sources.some(source => withinContext(source) === '')) return files
  const matchers = sources.map(source => matcherOf(withinContext(source)))
  return files.filter(file => withParents([file]).some(path => matchers.some(matches => matches(path))))
}

/** Whether a source of `COPY` matches anything in a folder. `**` may match too much. */
export function hasSource(folder: string, source: string): boolean {
  const [first = '', ...rest] = normalize(`/${source}`).slice(1).split('/')
  if (first === '' || first === '**') return existsSync(folder)
  if (!isPattern(first)) return hasSource(join(folder, first), rest.join('/'))
  const matches = matcherOf(first)
  try {
    return readdirSync(folder).some(name => matches(name) && hasSource(join(folder, name), rest.join('/')))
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
export const listIgnoreFiles = (folder: string, dockerfile: string): readonly string[] => [
  `${dockerfile}.dockerignore`,
  join(folder, '.dockerignore'),
]

function readIgnoreFile(folder: string, dockerfile: string) {
  const file = listIgnoreFiles(folder, dockerfile).find(existsSync)
  const lines = file === undefined ? [] : readLines(file)
  // The library treats these characters as regular expression syntax; Docker takes them literally.
  const patterns = lines.map(line => line.normalize().replace(/(?<!\\)[+()|{}]/g, '\\$&'))
  const matcher = dockerignore.default({ ignorecase: false }).add(patterns)
  return {
    exceptions: lines.flatMap(line => /^\s*!\s*(.*\S)/.exec(line)?.[1] ?? []).map(fixedPrefix),
    ignores(path: string): boolean {
      try {
        // macOS may store an accent as a character of its own.
        return matcher.ignores(path.normalize())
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

/** A line that is misread would let the files that it names into the image. */
const readLines = (file: string): readonly string[] =>
  toText(readBuildFile(file), file, { hasComments: true }).split('\n')

const tooLarge = (folder: string, limit: string, cause?: string) =>
  usageError({
    code: 'image-folder',
    message: `A build context has more than ${limit}`,
    place: folder,
    ...(cause && { cause }),
    next: 'Use a smaller context, or list what the image does not need in its .dockerignore.',
  })
