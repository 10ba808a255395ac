import {
  closeSync,
  type Dirent,
  existsSync,
  lstatSync,
  opendirSync,
  openSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  readSync,
  statSync,
} from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { isScalar, isSeq, parseDocument } from 'yaml'
import { usageError } from '../../../engine/errors.ts'
import {
  adviseOnMissing,
  describeMisnamed,
  findMisnamed,
  type Misnamed,
  misnamedError,
  withoutSlips,
} from '../../../engine/inventory/near-names.ts'
import { decodeText, peekText, readAtMost, toText } from '../../../engine/state/text-file.ts'
import { builtInKinds } from '../../api/kinds.ts'
import { stringsAt } from '../references.ts'
import { type ReadFolder, searchFolder } from './folder-search.ts'
import { parseManifests } from './parse.ts'
import { limits, mergeParsed, type Note, type ParsedManifests, showPath, toParseFailure } from './parsed.ts'
import { isRenderedFolder } from './rendered-folder.ts'

export type FolderType = 'chart' | 'kustomization' | 'plain'

export const kustomizationNames = ['kustomization.yaml', 'kustomization.yml', 'Kustomization']

export const findKustomizationFile = (folder: string): string | undefined =>
  kustomizationNames.map(name => join(folder, name)).find(existsSync)

export function folderType(path: string): FolderType {
  if (findKustomizationFile(path)) return 'kustomization'
  return existsSync(join(path, 'Chart.yaml')) ? 'chart' : 'plain'
}

/** Without this file, a kustomization or a chart would be taken for a folder of plain manifests. */
export function findMisnamedSource(folder: string): Misnamed | undefined {
  const misnamed =
    findMisnamed(folder, kustomizationNames) ??
    (existsSync(join(folder, 'templates')) ? findMisnamed(folder, ['Chart.yaml']) : undefined)
  // Flux has objects of the kinds Kustomization and HelmChart.
  return misnamed && readManifestFile(misnamed.path).objects.length === 0 ? misnamed : undefined
}

/** A manifest that kubectl would skip, such as web.yaml.txt. */
export function findMisnamedManifest(path: string): Misnamed | undefined {
  const name = basename(path)
  const isMisnamed = !isManifestName(name) && isManifestName(withoutSlips(name)) && holdsManifests(path)
  return isMisnamed ? describeMisnamed(path, withoutSlips(name)) : undefined
}

/** Runs a call of the file system, and turns its failure into an error for users. */
export function withFileErrors<T>(path: string, call: (path: string) => T): T {
  try {
    return call(path)
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    if (code === 'ENOENT' && lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink())
      throw usageError({
        code: 'manifest-folder',
        message: `${basename(path)} is a link to ${readlinkSync(path)}, which does not exist`,
        place: showPath(path),
        next: 'Remove the link, or restore its target.',
      })
    throw usageError({
      code: 'manifest-folder',
      message: `${basename(path)} ${code === 'ENOENT' ? 'does not exist' : 'cannot be read'}`,
      place: showPath(path),
      cause: message,
      next: adviseOnMissing(path) ?? 'Correct the path in the inventory, or restore the file and its permissions.',
    })
  }
}

/** Decodes UTF-8, or UTF-16 as Windows PowerShell writes it. */
export function readText(path: string): string {
  const invalid = (message: string, next: string) =>
    usageError({ code: 'manifest-invalid', message, place: showPath(path), next })
  const stats = withFileErrors(path, file => statSync(file))
  if (!stats.isFile()) throw invalid('This is not a regular file', 'Save the manifests in a file.')
  if (stats.size > limits.fileBytes)
    throw invalid(
      `The file is larger than ${limits.fileBytes / 2 ** 20} MiB`,
      'Split it, or move it out of the folder.',
    )
  const text = decodeText(withFileErrors(path, file => readFileSync(file)))
  if (text.includes('\0')) throw invalid('The file is binary, or UTF-16 without a byte order mark', 'Save it as UTF-8.')
  return text
}

/** Describes a file that is clearly not a manifest. A damaged manifest must not match: its objects would be pruned. */
function describeOtherFile(text: string): string | undefined {
  const data = describeJsonData(text)
  if (data) return data
  const keys = findTopLevelKeys(text)
  const has = (key: string): boolean => keys.has(key)
  // Grafana's files have `apiVersion: 1`.
  if (has('kind') || (has('apiversion') && !/^apiVersion: *\d/m.test(text)) || (has('metadata') && has('spec')))
    return undefined
  if (has('services')) return 'a Compose file'
  if (['jobs', 'stages', 'steps', 'pipelines'].some(has)) return 'a CI workflow'
  if (has('hosts') && (has('tasks') || has('roles'))) return 'an Ansible playbook'
  const hasNestedObject = /apiVersion/.test(text) && /kind/.test(text) && /metadata/.test(text)
  return hasNestedObject || /^\s*\{\s*"(apiVersion|kind)"/.test(text) ? undefined : 'a file without apiVersion and kind'
}

const maxObjectBytes = 2 ** 20
const noObjects = 'a file without Kubernetes objects'

/** Of a large JSON file, this much of its start and its end is read. The keys of an object or a list are there. */
const edgeBytes = 4 * 2 ** 10

/** A search asks several times about each file. */
const verdicts = new Map<string, boolean>()

function isLargeData(path: string): boolean {
  const stats = statSync(path)
  if (!stats.isFile() || stats.size <= 2 * edgeBytes) return false
  return verdicts.getOrInsertComputed(`${path} ${stats.size} ${stats.ctimeMs}`, () => looksLikeData(path, stats.size))
}

/** Reads only a part of the file. NULs may be a manifest in another encoding, which must be reported. */
function looksLikeData(path: string, size: number): boolean {
  if (path.endsWith('.json')) {
    const edges = readEdges(path, size)
    if (/^(\xef\xbb\xbf)?\s*[{[]/.test(edges) && !edges.includes('\0')) return !mayHoldObjects(edges)
  }
  // No object is this large, so a manifest has an `apiVersion` near its start.
  return size > maxObjectBytes && !/apiVersion|\0/i.test(decodeText(readAtMost(path, 2 * maxObjectBytes)))
}

function readEdges(path: string, size: number): string {
  const file = openSync(path, 'r')
  try {
    const edges = Buffer.alloc(2 * edgeBytes)
    readSync(file, edges, 0, edgeBytes, 0)
    readSync(file, edges, edgeBytes, edgeBytes, size - edgeBytes)
    return edges.toString('latin1')
  } finally {
    closeSync(file)
  }
}

const builtInKindField = new RegExp(
  `"kind"\\s*:\\s*"(${builtInKinds.map(({ kind }) => kind).join('|')}|List)(List)?"`,
  'i',
)

/** Data may have these keys too, but with other values. A manifest of a built-in kind counts even without its version. */
const mayHoldObjects = (json: string): boolean =>
  (/"apiVersion"\s*:\s*"([\w.-]+\/)?v\d/i.test(json) && /"kind"\s*:\s*"[A-Z]\w*"/.test(json)) ||
  builtInKindField.test(json)

/** The YAML parser needs gigabytes for a large file. */
function describeJsonData(text: string): string | undefined {
  try {
    const value = JSON.parse(text)
    const isMeant = mayHoldObjects(text)
    const isManifest = [value, value.items].flat().some(item => item?.metadata && (item.metadata.name || isMeant))
    if (isManifest) return undefined
    if (!/"apiVersion"/i.test(text)) return 'a file without apiVersion'
    return 'metadata' in value || text.length > maxObjectBytes ? noObjects : undefined
  } catch {
    return undefined
  }
}

/** In lower case. Works on text that does not parse: these are the keys with the least indentation. */
function findTopLevelKeys(text: string): ReadonlySet<string> {
  const keys = new Set<string>()
  let least = Number.POSITIVE_INFINITY
  for (const [, indentation = '', key = ''] of text.matchAll(/^([ \t-]*)["']?(\w+)["']? *:/gm)) {
    if (indentation.length < least) keys.clear()
    least = Math.min(least, indentation.length)
    if (indentation.length === least) keys.add(key.toLowerCase())
  }
  return keys
}

/** Reads a file as it is. Files of other tools are skipped with a note. */
export function readManifestFile(path: string): ParsedManifests {
  const file = showPath(path)
  const skip = (what: string) => ({ objects: [], mistakes: [], notes: [{ place: file, message: `Skipped: ${what}` }] })
  try {
    if (withFileErrors(path, isLargeData)) return skip(noObjects)
    const text = readText(path)
    const other = describeOtherFile(text.replace(/^[ \t]*#.*/gm, ''))
    if (other) return skip(other)
    return mergeParsed([text.includes('\ufffd') ? checkEncoding(path) : {}, parseManifests(text, file)])
  } catch (error) {
    return toParseFailure(error)
  }
}

/** Only the bytes tell whether U+FFFD stands for a letter of Latin-1. The objects stay, so that a search finds the file. */
function checkEncoding(path: string): Partial<ParsedManifests> {
  try {
    toText(readFileSync(path), showPath(path), { hasComments: true })
    return {}
  } catch (error) {
    return toParseFailure(error)
  }
}

interface Entry {
  readonly type: 'file' | Exclude<FolderType, 'plain'>
  readonly path: string
}

/** `._` files hold macOS attributes, and `.#` files are the locks of Emacs. */
const isManifestName = (name: string): boolean => /\.(ya?ml|json)$/.test(name) && !/^\.[_#]/.test(name)

const byName = (one: Dirent, other: Dirent): number => (one.name < other.name ? -1 : 1)

const skippedFolders = /^(\.|node_modules$)/

/**
 * Files, charts and kustomizations below a folder, in the order of `kubectl apply --recursive`. The files of a chart or
 * a kustomization are not listed. Like kubectl, it follows links to files but not to folders. This is a search: it
 * leaves out a subfolder that cannot be read, such as a database's.
 */
export const listFolder = (root: string, skipped = skippedFolders): readonly Entry[] =>
  walk(root, path => skipped.test(basename(path)) || !isReadable(path), isManifestName)

/**
 * The same for a folder that the inventory names: all of it must be readable. A misnamed kustomization or chart is an
 * error, and a misnamed manifest gets a warning.
 */
export function listDeclaredFolder(root: string): {
  readonly entries: readonly Entry[]
  readonly notes: readonly Note[]
} {
  const all = walk(
    root,
    path => skippedFolders.test(basename(path)) || isRenderedFolder(path),
    name => isManifestName(withoutSlips(name)),
  )
  const files = all.filter(({ type }) => type === 'file').map(({ path }) => path)
  const [misnamed] = [...new Set([root, ...files.map(dirname)])].flatMap(folder => findMisnamedSource(folder) ?? [])
  if (misnamed) throw misnamedError(misnamed)
  const message = 'Skipped, as by kubectl; rename the file so that it ends in .yaml'
  return {
    entries: all.filter(({ type, path }) => type !== 'file' || isManifestName(basename(path))),
    notes: files.filter(findMisnamedManifest).map(path => ({ place: showPath(path), message, severity: 'warning' })),
  }
}

function isReadable(folder: string): boolean {
  try {
    opendirSync(folder).closeSync()
    return true
  } catch {
    return false
  }
}

function walk(
  root: string,
  skipsFolder: (path: string) => boolean,
  listsFile: (name: string) => boolean,
): readonly Entry[] {
  const list = (folder: string, read: ReadFolder): readonly Entry[] =>
    read(folder)
      .toSorted(byName)
      .flatMap((entry): readonly Entry[] => {
        const path = join(folder, entry.name)
        if (!entry.isDirectory()) return listsFile(entry.name) ? [{ type: 'file', path }] : []
        if (skipsFolder(path)) return []
        const type = folderType(path)
        if (type === 'plain') return list(path, read)
        return [
          { type, path },
          ...(type === 'chart' ? [] : list(path, read).filter(inner => inner.type === 'kustomization')),
        ]
      })
  return searchFolder(root, readFolder, read => list(root, read))
}

const readFolder: ReadFolder = folder => withFileErrors(folder, path => readdirSync(path, { withFileTypes: true }))

/** Hidden folders, and those with third-party code. A search for a project's manifests skips them. */
export const ignoredFolders = /^(\.|(node_modules|vendor|venv)$)/

export const manifestFilesIn = (folder: string, skipped?: RegExp): readonly string[] =>
  listFolder(folder, skipped)
    .flatMap(({ type, path }) => (type === 'file' ? [path] : []))
    .filter(path => dirname(path) === folder || !isRenderedFolder(dirname(path)))

/** The local kustomizations that `folder` builds on, directly or not. Mistakes are left for kustomize to report. */
export function findBases(folder: string): readonly string[] {
  const folders = new Set([folder])
  for (const current of folders) {
    const file = findKustomizationFile(current)
    const document = parseDocument(file ? readText(file) : '')
    const lists = ['resources', 'bases', 'components'].map(key => document.get(key))
    for (const item of lists.flatMap(list => (isSeq(list) ? list.items : []))) {
      const path = isScalar(item) && resolve(current, String(item.value))
      if (path && findKustomizationFile(path)) folders.add(path)
    }
  }
  return [...folders].slice(1)
}

/** The files that the kustomizations in or below a folder, and their bases, turn into Secrets. */
export function listGeneratorSecrets(folder: string): readonly string[] {
  const below = listFolder(folder, ignoredFolders).filter(({ type }) => type === 'kustomization')
  return [folder, ...below.map(({ path }) => path)]
    .flatMap(path => [path, ...findBases(path)])
    .flatMap(path => {
      const generators = parseDocument(peekText(findKustomizationFile(path) ?? '')).get('secretGenerator')
      const sources = isSeq(generators)
        ? stringsAt({ all: generators.toJSON() }, 'all.env', 'all.envs', 'all.files')
        : []
      return sources.map(source => resolve(path, source.replace(/^[^=]*=/, '')))
    })
}

/** Leaves out the kustomizations that another one of the list builds on. */
export function withoutBases(entries: readonly Entry[]): readonly Entry[] {
  const bases = new Set(entries.flatMap(({ type, path }) => (type === 'kustomization' ? findBases(path) : [])))
  return entries.filter(({ path }) => !bases.has(path))
}

/** What a project could deploy: charts, kustomizations that no other includes, and folders that hold a manifest. */
export function findSources(root: string): readonly { readonly type: FolderType; readonly path: string }[] {
  const rootType = folderType(root)
  if (rootType !== 'plain') return [{ type: rootType, path: root }]
  const sources = new Map<string, FolderType>()
  for (const { type, path } of withoutBases(listFolder(root, ignoredFolders))) {
    if (type !== 'file') sources.set(path, type)
    else if (!sources.has(dirname(path)) && holdsManifests(path)) sources.set(dirname(path), 'plain')
  }
  const all = [...sources].map(([path, type]) => ({ type, path }))
  // A project that was handed in may have only the rendered copies.
  const originals = all.filter(({ path }) => !isRenderedFolder(path))
  return originals.length > 0 ? originals : all
}

/** A manifest with a mistake counts, so that the mistake is reported. Data that merely fails to parse does not. */
function holdsManifests(path: string): boolean {
  const { objects, mistakes } = readManifestFile(path)
  const wasParsed = mistakes.some(({ place }) => place !== showPath(path))
  return objects.length > 0 || (wasParsed && /^(apiVersion|kind):/m.test(readText(path)))
}
