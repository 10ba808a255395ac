// Finds each student's project in a folder or a platform's export.
import { lstatSync, readdirSync, realpathSync, statSync } from 'node:fs'
import { basename, join } from 'node:path'
import { usageError } from '../../../../engine/errors.ts'
import { truncateList } from '../../../../engine/report/text.ts'
import { indexBy } from '../../../../kube/manifest/catalog.ts'
import { NotGraded } from '../../../../lab/checks/forms.ts'
import { ignoredNames, maxZipDepth, nameOf, ownerOf, type Submission, senderOf, zipName } from '../submissions.ts'
import { FileTree, type Limits } from './files.ts'
import { hasMarks } from './folder.ts'

export interface Project extends Pick<Submission, 'path' | 'name' | 'sender'> {
  /** Absolute paths of its files and folders. */
  readonly sources: readonly string[]
}

const projectLimits: Limits = { bytes: 200e6, files: 20_000 }
const exportLimits: Limits = { bytes: 2e9, files: 200_000 }

const teachersFile = /^(readme(\.\w+)?|.*\.(csv|tsv|xlsx?|ods))$/i

/** Unpacks a ZIP into `scratch`. `ownFiles` are the real paths of the teacher's files. Throws `no-submissions`. */
export function listProjects(given: string, scratch: string, ownFiles: readonly string[]): readonly Project[] {
  try {
    const isExport = !statSync(given).isDirectory()
    const root = isExport ? unpackExport(given, scratch) : realpathSync(given)
    const entries = listEntries(root, '', ownFiles)
    refuseWrongLevel(root, entries)
    return [...indexBy(entries, entry => [ownerOf(entry)]).values()].map(group => {
      const first = group[0] as Entry
      const sources = group.map(({ path }) => join(root, path))
      return { path: first.path, name: nameOf(first), sender: senderOf(first), sources }
    })
  } catch (error) {
    throw usageError({
      code: 'no-submissions',
      message: `${given} has no submissions that can be read`,
      cause: (error as Error).message,
      next: 'Pass a folder with a subfolder or ZIP for each student, or the ZIP that Moodle or Canvas exports.',
    })
  }
}

const partOfProject = /^(Dockerfile|k8s|kubernetes|manifests|src|(Chart|kustomization|(docker-)?compose)\.ya?ml)$/

function refuseWrongLevel(root: string, entries: readonly Entry[]): void {
  const [first, second] = entries
  if (!first) throw new Error('it is empty')
  const isPart = ({ path }: Entry) => partOfProject.test(basename(path))
  if (entries.some(isPart)) throw new Error('it is one project; pass its parent folder')
  const inner = first.children && !second && !senderOf(first) ? listEntries(root, first.path, []) : []
  if (inner.filter(({ path, children }) => children || zipName.test(path)).length > 1 && !inner.some(isPart))
    throw new Error(`the submissions seem to be in its folder ${first.path}; pass that folder`)
}

/** A symlink becomes a regular file that contains its target's path. */
function unpackExport(zip: string, folder: string): string {
  const tree = new FileTree(exportLimits)
  tree.read(realpathSync(zip), basename(zip))
  tree.unpack(basename(zip))
  tree.write(folder)
  const [first, second] = listEntries(folder, '', [])
  return first?.children && !second && !senderOf(first) ? join(folder, first.path) : folder
}

interface Entry {
  readonly path: string
  readonly children?: readonly Entry[]
}

/** Assignment and group folders of an export are replaced by their entries. */
function listEntries(root: string, parent: string, ownFiles: readonly string[]): readonly Entry[] {
  return readdirSync(join(root, parent))
    .sort()
    .flatMap(name => {
      const [path, source] = [join(parent, name), join(root, parent, name)]
      if (ignoredNames.test(name) || ownFiles.includes(source) || hasMarks(source)) return []
      const hasSender = senderOf({ path }) !== undefined
      if (!lstatSync(source).isDirectory()) return hasSender || !teachersFile.test(name) ? { path } : []
      return !hasSender && isExportFolder(source) ? listEntries(root, path, ownFiles) : { path, children: [] }
    })
}

/** Canvas needs several senders as proof: a student's own file, such as lab_1_2_web.yaml, may match its pattern. */
function isExportFolder(folder: string): boolean {
  const names = readdirSync(folder).filter(name => !ignoredNames.test(name) && !teachersFile.test(name))
  const senders = names.flatMap(path => senderOf({ path }) ?? [])
  return senders.some(({ platform, name }) => platform === 'moodle' || name !== senders[0]?.name)
}

/** Returns the single top-level folder that most ZIPs wrap their files in. */
export function findWrapper({ paths }: FileTree): string | undefined {
  const [first] = paths[0]?.split('/') ?? []
  return paths.every(path => path.startsWith(`${first}/`)) ? first : undefined
}

/** What Moodle and Canvas put before the name of a file in a flat export. */
const senderPrefix = /^.+?_\d+_assignsubmission_[a-z]+_(?=.)|^[^_]+_(?:LATE_|late_)?\d+_\d+_/
const archiveName = /\.(zip|tar|t?gz|xz|bz2|rar|7z)$/i

/** A ZIP beside YAML files is a part of the project, and stays as it is. Throws `NotGraded`. */
export function readProject({ sources, sender }: Project): { tree: FileTree; notes: readonly string[] } {
  const tree = new FileTree(projectLimits)
  for (const source of sources) {
    const name = sender ? basename(source).replace(senderPrefix, '') : basename(source)
    const stats = lstatSync(source)
    if (!stats.isFile() && !stats.isDirectory()) throw new NotGraded('it is a link or a special file')
    tree.read(source, stats.isDirectory() ? '' : name)
    if (stats.isFile() && zipName.test(name)) tree.unpack(name)
  }
  const find = (pattern: RegExp) => tree.paths.filter(path => pattern.test(path))
  const hasYaml = () => find(/\.ya?ml$/i).length > 0
  for (let depth = 1; depth < maxZipDepth && !hasYaml(); depth++) for (const zip of find(zipName)) tree.unpack(zip)
  const links = tree.replaceLinks()
  const archives = find(archiveName).filter(path => !/(^|\/)charts\//.test(path))
  const list = (title: string, paths: readonly string[]) =>
    paths.length > 0 ? [`${title}: ${truncateList(paths, 3).join(', ')}`] : []
  const notes = [...list('links left out', links), ...list('not unpacked', archives)]
  if (notes.length > 0 && !hasYaml()) throw new NotGraded(notes.join('; '))
  return { tree, notes }
}
