// Finds the submissions in a folder, as students and learning platforms arrange them, and reads their results.
import type { Dirent, Stats } from 'node:fs'
import { readdir, stat } from 'node:fs/promises'
import { basename, join, resolve } from 'node:path'
import { unzipSync } from 'fflate'
import * as z from 'zod'
import { clip, megabytes, oneLine, printable } from '../../../engine/report/text.ts'
import { decodeTextFile } from '../../../engine/state/text-file.ts'
import { outcomes } from './marks.ts'
import { resultFormat } from './result.ts'
import { describeSize, maxTextBytes, readBytes } from './small-file.ts'

export const cleanText = (text: string): string => oneLine(printable(clip(text, 300))).normalize()

/** The parts of a result that the CSV uses. Text that came from a cluster is left out. */
const resultShape = z.object({
  format: z.literal(resultFormat),
  student: z.string().default('').transform(cleanText),
  rubric: z.object({ name: z.string(), sha256: z.string(), scoring: z.string().optional() }),
  target: z.string().default(''),
  submission: z.object({ note: z.string() }).optional().catch(undefined),
  time: z.iso.datetime(),
  total: z.object({ earned: z.number() }).optional().catch(undefined),
  checks: z.array(z.object({ id: z.string(), points: z.number().min(0), outcome: z.enum(outcomes) })).min(1),
})

export type SubmittedResult = z.infer<typeof resultShape> & { readonly file: string }

/** The submitter, parsed from the file or folder name that the learning platform generated. */
export interface Sender {
  readonly platform: 'moodle' | 'canvas'
  readonly name: string
  readonly id: string
}

/** All that one student has handed in. */
export interface Submission {
  /** Its folder, or its first file. */
  readonly path: string
  /** The sender's name, or else the name of the folder or file. */
  readonly name: string
  readonly sender: Sender | undefined
  readonly results: readonly SubmittedResult[]
  /** At least one if there is no result. */
  readonly problems: readonly { readonly file: string; readonly why: string }[]
}

/** A file, or a folder or ZIP with its entries. */
interface Entry {
  readonly path: string
  readonly children?: readonly Entry[]
  readonly result?: z.infer<typeof resultShape>
  readonly problem?: string
}

/** `folder` may be a ZIP. `ownFiles` are the teacher's, such as the roster. */
export async function readSubmissions(folder: string, ownFiles: readonly string[]): Promise<readonly Submission[]> {
  const own = new Set(ownFiles.map(file => resolve(file)))
  async function read(path: string, type: Dirent | Stats): Promise<Entry> {
    const file = join(folder, path)
    if (type.isSymbolicLink()) return { path, problem: 'it is a symbolic link' }
    if (!type.isDirectory()) {
      const limit = limitFor(file)
      return limit
        ? parseFile(path, file, await readBytes(file, limit), { bytes: maxZipBytes, depth: 0 })
        : unreadEntry(path)
    }
    const children: Entry[] = []
    for (const entry of await readdir(file, { withFileTypes: true })) {
      const child = join(path, entry.name)
      if (ignoredNames.test(entry.name) || own.has(resolve(file, entry.name))) continue
      const explain = ({ message }: Error) =>
        entry.isFile() ? unreadEntry(child, message) : { path: child, problem: message }
      children.push(await read(child, entry).catch(explain))
    }
    return { path, children }
  }
  const root = await stat(folder)
    .then(type => read('', type))
    .catch((error: Error): Entry => ({ path: '', problem: error.message }))
  const entries = root.children ? unwrap(root.children) : [{ ...root, path: folder }]
  const groups = new Map<string, Entry[]>()
  for (const entry of entries.filter(entry => !root.children || !isTeacherFile(entry)))
    groups.set(ownerOf(entry), [...(groups.get(ownerOf(entry)) ?? []), entry])
  return [...groups.values()].map(toSubmission)
}

/** A README, or the CSV of an earlier collection. */
const isTeacherFile = (entry: Entry): boolean =>
  !entry.children &&
  !senderOf(entry) &&
  /^(readme(\.\w+)?|.*\.(csv|tsv|xlsx?|ods|md|ya?ml|log))$/i.test(basename(entry.path))

export const ignoredNames = /^(\..*|__MACOSX|node_modules|Thumbs\.db|desktop\.ini)$/
export const zipName = /\.zip$/i
const jsonName = /\.json(\.txt)?$/i
/** Limits both a ZIP file's size and the total size of what is unpacked from it. */
const maxZipBytes = 200e6
/** The platform's export, a student's ZIP in it, and one more nested ZIP. */
export const maxZipDepth = 3

/** Undefined for a file that is not read. Mail programs and editors rename result.json to result.txt, or result. */
function limitFor(file: string): number | undefined {
  if (zipName.test(file)) return maxZipBytes
  return /\.json|\.txt$|^[^.]+$/i.test(basename(file)) ? maxTextBytes : undefined
}

const archiveProblem = 'it is an archive; unpack it'
const otherFormat = `it does not have the format ${resultFormat}`

/** An unread file is a problem only if its extension suggests that it contains a result. */
function unreadEntry(path: string, why?: string): Entry {
  if (/\.(tar|t?gz|rar|7z)$/i.test(path)) return { path, problem: archiveProblem }
  return why && (jsonName.test(path) || zipName.test(path)) ? { path, problem: why } : { path }
}

/** What is left of the limits while a ZIP is read. */
interface ZipBudget {
  bytes: number
  depth: number
}

function parseFile(path: string, name: string, bytes: Uint8Array, budget: ZipBudget): Entry {
  if (zipName.test(name)) return parseZip(path, bytes, budget)
  const text = decodeTextFile(bytes)
  try {
    return { path, result: resultShape.parse(JSON.parse(text)) }
  } catch {
    const isJson = jsonName.test(name)
    if (text.includes(resultFormat) && (isJson || /^\s*\{/.test(text)))
      return { path, problem: 'the result is damaged' }
    return isJson ? { path, problem: otherFormat } : { path }
  }
}

/** Unpacks only possible results, and into memory, so `../` paths and symlinks are harmless. */
function parseZip(path: string, bytes: Uint8Array, budget: ZipBudget): Entry {
  if (budget.depth >= maxZipDepth) return { path, problem: archiveProblem }
  const skipped = new Map<string, string | undefined>()
  function filter({ name, size, originalSize }: { name: string; size: number; originalSize: number }): boolean {
    if (splitZipPath(name).some(part => ignoredNames.test(part))) return false
    const [limit, needed] = [name.endsWith('/') ? undefined : limitFor(name), Math.max(size, originalSize)]
    if (limit === undefined) skipped.set(name, undefined)
    else if (needed > limit) skipped.set(name, describeSize(needed, limit))
    else if (needed > budget.bytes) skipped.set(name, `the archive has more than ${megabytes(maxZipBytes)}`)
    else budget.bytes -= needed
    return !skipped.has(name)
  }
  let files: Readonly<Record<string, Uint8Array>>
  try {
    files = unzipSync(bytes, { filter })
  } catch {
    return { path, problem: archiveProblem }
  }
  const below = (name: string): string => [path, ...splitZipPath(name)].filter(Boolean).join('/')
  budget.depth += 1
  const entries = [
    ...Object.entries(files).map(([name, content]) => parseFile(below(name), name, content, budget)),
    ...[...skipped].map(([name, why]) => unreadEntry(below(name), why)),
  ]
  budget.depth -= 1
  return nest(path, entries)
}

/** Windows PowerShell 5 writes backslashes. */
export const splitZipPath = (name: string): readonly string[] =>
  name.split(/[\\/]/).filter(part => part !== '' && part !== '.')

/** The tree of entries whose paths are below `path`. */
function nest(path: string, entries: readonly Entry[]): Entry {
  const prefix = path && `${path}/`
  const groups = new Map<string, Entry[]>()
  for (const entry of entries.filter(one => one.path !== path)) {
    const child = prefix + entry.path.slice(prefix.length).split('/', 1)[0]
    groups
      .set(child, groups.get(child) ?? [])
      .get(child)
      ?.push(entry)
  }
  const children = [...groups].map(([child, inside]) =>
    inside.every(one => one.path === child) ? (inside[0] as Entry) : nest(child, inside),
  )
  return { path, children }
}

const flatten = (entry: Entry): readonly Entry[] => entry.children?.flatMap(flatten) ?? [entry]

/** Replaces each folder that holds several students' work, such as that of the assignment or a group, by its entries. */
function unwrap(entries: readonly Entry[]): readonly Entry[] {
  return entries.flatMap(entry => {
    const { children = [] } = entry
    if (children.length === 0 || senderOf(entry)) return [entry]
    const students = new Set(flatten(entry).flatMap(({ result }) => result?.student.toLowerCase() || []))
    const isOwnFolder = children.some(({ path, result }) => result && /^result/i.test(basename(path)))
    const isWrapper = students.size > 1 || children.some(senderOf) || (entries.length === 1 && !isOwnFolder)
    return isWrapper ? unwrap(children) : [entry]
  })
}

const exportNames = {
  /** `Ana Muñoz_1001_assignsubmission_file`, with the file's name after it in a flat export. */
  moodle: /^(.+?)_(\d+)_assignsubmission_/,
  /** `munozana_LATE_101_5001_result.json`: user and attachment. A text or link has no attachment. */
  canvas: /^([^_\s]+)_(?:LATE_|late_)?(\d+)_(?:\d+_.|(?:text|link)\.html$)/,
}

export function senderOf({ path }: Entry): Sender | undefined {
  for (const platform of ['moodle', 'canvas'] as const) {
    const [, name, id] = exportNames[platform].exec(basename(path)) ?? []
    if (name && id) return { platform, name, id }
  }
  return undefined
}

/** `ana` for the folder ana, ana.zip, ana.json and ana.html. */
const withoutExtension = ({ path, children }: Entry): string =>
  children && !zipName.test(path) ? path : path.replace(/\.\w+(\.txt|\.gz)?$/, '')

export const nameOf = (entry: Entry): string => senderOf(entry)?.name ?? basename(withoutExtension(entry))

export function ownerOf(entry: Entry): string {
  const sender = senderOf(entry)
  return sender ? JSON.stringify(sender) : withoutExtension(entry).replaceAll(/\.zip\//gi, '/')
}

function toSubmission(entries: readonly Entry[]): Submission {
  const first = entries[0] as Entry
  const sender = senderOf(first)
  const files = entries.flatMap(flatten)
  // A ZIP and its unpacked folder have the same result.
  const distinct = new Map(files.toReversed().map(file => [JSON.stringify(file.result), file]))
  const results = [...distinct.values()].flatMap(({ path, result }) => (result ? [{ ...result, file: path }] : []))
  const problems = files
    // A project beside a result has other JSON files.
    .filter(({ problem }) => problem !== otherFormat || results.length === 0)
    .flatMap(({ path, problem }) => (problem ? [{ file: path, why: problem }] : []))
  if (results.length + problems.length === 0) problems.push({ file: first.path, why: 'there is no JSON result file' })
  return { path: first.path, name: nameOf(first), sender, results, problems }
}
