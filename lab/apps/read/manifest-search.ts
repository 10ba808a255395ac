/** Finds the ways to deploy a project: its folders of manifests, kustomizations and charts. */
import { basename, dirname, join, relative } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { type AnyObject, refOf, showRef } from '../../../kube/api/objects.ts'
import { isFolder } from '../../../kube/images/context.ts'
import {
  findBases,
  findKustomizationFile,
  findSources,
  folderType,
  kustomizationNames,
  listFolder,
  manifestFilesIn,
  readManifestFile,
  readText,
} from '../../../kube/manifest/read/files.ts'
import { podSpecOf } from '../../../kube/manifest/references.ts'
import { podLabelsOf } from '../../../kube/manifest/selectors.ts'
import { containersIn } from '../../../kube/systems/images.ts'
import { type Environments, findEnvironments } from './environments.ts'
import { isInside } from './project.ts'
import { classifyStorage } from './storage-kinds.ts'

/** One way to deploy a project, with absolute paths. */
export type Deployment = { readonly manifests: readonly string[] } | { readonly chart: string }

const usualFolder = /k[38]s|kube|manifest|deploy|helm|chart|kustomize|overlays/i
const unusedFolder = /(^|\/)_?(unused|old|backups?|archived?|deprecated|disabled)(\/|$)/i
const unusedSuffix = /[._-](unused|old|bak|dead|deprecated|disabled)(\/|$)/i
const brokenFolder = /(?<![a-z])(broken|troubleshooting)(?![a-z])/i
const exampleFolder = /(^|[/_ .-])(example|ejemplo|handout)/i
export const forEnvironment = /overlay|\b(env|prod|stag|test|qa)/i
export const forLabs = /\b(local|lab|minikube|kind|dev|development)\b/i

/** Whether a path within a project has the name of something that its author does not deploy. */
export const isSetAside = (path: string): boolean =>
  [unusedFolder, unusedSuffix, brokenFolder, exampleFolder].some(pattern => pattern.test(path))

/**
 * The ways to deploy a project, the likeliest first. Charts, overlays of one base, environments, and folders that define
 * the same object differently are alternatives. If the project has folders with usual names such as k8s, others are
 * `skipped`. So are `examples`, if the project's commands have `applied` pods from elsewhere.
 *
 * An existing entry with only `folder` must keep deploying the same files, so newer rules apply only if `isNew`.
 */
export function findDeployments(
  root: string,
  { isNew = false, applied = [] as readonly string[] } = {},
): { readonly choices: readonly Deployment[] } & Readonly<
  Record<'skipped' | 'examples' | 'charts', readonly string[]>
> {
  const all = findSources(root)
  const examples = findExamples(root, all, applied)
  const isBroken = (path: string) => brokenFolder.test(relative(root, path))
  const isOptional = (path: string) =>
    isComponent(path) ||
    (all.length > 1 && unusedSuffix.test(relative(root, path))) ||
    (isBroken(path) && !all.every(other => isBroken(other.path))) ||
    examples.some(folder => isInside(path, folder))
  const sources = chooseSources(isNew ? all.filter(({ path }) => !isOptional(path)) : all, root)
  const define = (files: readonly string[]) => (isNew ? withWorkloads(definitionsIn(files)) : definitionsIn(files))
  const pathsOf = (wanted: string) => sources.flatMap(({ type, path }) => (type === wanted ? [path] : []))
  const rank = (path: string) => (forLabs.test(relative(root, path)) ? 0 : 1)
  const variants = isNew ? pathsOf('plain').flatMap(listVariants) : []
  const plain = pathsOf('plain').filter(path => !variants.map(dirname).includes(path))
  const environments = findEnvironments(root, isNew ? [...plain, ...pathsOf('kustomization')] : [], path => [
    ...definitionsIn(plain.includes(path) ? ownFiles(path) : manifestFilesIn(path)).values(),
  ])
  const withNfs = isNew && plain.length > 1 ? plain.filter(createNfsTest(plain.flatMap(ownFiles), root)) : []
  const rankFolder = (path: string) => rank(path) * (withNfs.includes(path) ? 1 : 2)
  const folders = combine(plain, rankFolder, environments, path => define(ownFiles(path)))
  const overlays = combine(
    pathsOf('kustomization'),
    rank,
    environments,
    path => new Map([...define(manifestFilesIn(path)), ...findBases(path).map(base => [base, path] as const)]),
  )
  const hasEnvironments = overlays.flat().some(path => rank(path) === 0 || forEnvironment.test(relative(root, path)))
  const bases = isNew && !hasEnvironments ? findNamedBase(overlays) : []
  // Folders are read recursively, so one that contains an alternative is listed file by file.
  const toManifestPaths = (chosen: readonly string[]): readonly string[] => {
    const unchosen = all.filter(({ type, path }) => type !== 'chart' && !chosen.includes(path))
    const isFullyChosen = (folder: string) => !unchosen.some(({ path }) => isInside(path, folder))
    const [common = root, ...others] = new Set(chosen.map(dirname))
    if (chosen.length > 1 && others.length === 0 && common !== root && isFullyChosen(common)) return [common]
    const whole = chosen.filter(isFullyChosen)
    return chosen
      .filter(folder => !whole.some(parent => parent !== folder && isInside(folder, parent)))
      .flatMap(folder => (whole.includes(folder) ? [folder] : ownFiles(folder).filter(isManifest)))
  }
  return {
    choices: [
      ...[...bases, ...overlays, ...variants.map(file => [file]), ...folders.map(toManifestPaths)].map(manifests => ({
        manifests,
      })),
      ...pathsOf('chart').map(chart => ({ chart })),
    ],
    skipped: all
      .filter(source => !sources.includes(source))
      .flatMap(({ path }) => (path === root ? ownFiles(root).filter(isManifest) : [path])),
    examples,
    charts: all.flatMap(({ type, path }) => (type === 'chart' ? path : [])),
  }
}

/** Whether no kustomization decides what these paths deploy. */
export const arePlain = (paths: readonly string[]): boolean =>
  paths.every(path =>
    isFolder(path)
      ? folderType(path) === 'plain' && listFolder(path).every(({ type }) => type !== 'kustomization')
      : !kustomizationNames.includes(basename(path)),
  )

/** The objects in these manifest files. */
export const objectsIn = (files: readonly string[]): readonly AnyObject[] =>
  files.flatMap(file => readManifestFile(file).objects.map(({ object }) => object))

/** The file, or the manifest files below a folder. */
export const filesAt = (path: string): readonly string[] => (isFolder(path) ? manifestFilesIn(path) : [path])

export const identify = (object: AnyObject): string => showRef({ namespace: 'default', ...refOf(object) })

/** The topmost folders with names such as `examples`, if a path outside of them that has pods is `applied`. */
function findExamples(root: string, sources: Sources, applied: readonly string[]): readonly string[] {
  const folders = sources.flatMap(({ path }) => {
    const parts = relative(root, path).split('/')
    const index = parts.findIndex(part => exampleFolder.test(part))
    return index < 0 ? [] : join(root, ...parts.slice(0, index + 1))
  })
  const runsPods = (path: string) => containersIn(objectsIn(isFolder(path) ? ownFiles(path) : [path])).length > 0
  const isWork = (path: string) => !folders.some(folder => isInside(path, folder)) && runsPods(path)
  return folders.length > 0 && applied.some(isWork) ? [...new Set(folders)] : []
}

/** Tests whether a file or folder has a workload on NFS, and is no environment. `files` may have its volumes. */
function createNfsTest(files: readonly string[], root: string): (path: string) => boolean {
  const objects = objectsIn(files)
  return path =>
    !forEnvironment.test(relative(root, path)) &&
    objectsIn(isFolder(path) ? ownFiles(path) : [path]).some(object => classifyStorage(object, objects) === 'nfs')
}

type Sources = ReturnType<typeof findSources>

function chooseSources(all: Sources, root: string): Sources {
  const inUse = all.filter(({ path }) => !unusedFolder.test(relative(root, path)))
  const usual = inUse.filter(({ path }) => usualFolder.test(relative(root, path)))
  if (usual.length === 0) return inUse.length > 0 ? inUse : all
  // If a folder runs the app, top-level manifests are experiments and exercises.
  const runsApp = usual.some(({ type, path }) =>
    type === 'plain' ? containersIn([...definitionsIn(ownFiles(path)).values()]).length > 0 : type === 'kustomization',
  )
  return inUse.filter(source => usual.includes(source) || (source.path === root && !runsApp))
}

/**
 * Offers the overlays' shared base as a deployment of its own, unless its name (base, common, shared) rules that out.
 */
function findNamedBase(overlays: readonly (readonly string[])[]): readonly (readonly string[])[] {
  const bases = [...new Set(overlays.flat().flatMap(findBases))]
  const [only, other] = bases
  return overlays.length > 1 && only && !other && !/base|common|shared/i.test(basename(only)) ? [bases] : []
}

/** Returns a folder's files if each defines the same workloads. NodePort, which always works, and NFS rank higher. */
function listVariants(folder: string): readonly string[] {
  const files = ownFiles(folder).filter(isManifest)
  const [first = [], ...others] = files.map(file =>
    [...definitionsIn([file])].flatMap(([name, object]) => (podSpecOf(object) ? name : [])).sort(),
  )
  if (first.length < 2 || others.length === 0 || !others.every(other => isDeepStrictEqual(other, first))) return []
  const usesNfs = createNfsTest(files, folder)
  const rank = (file: string) =>
    [forLabs, /nodeport/i].filter(pattern => !pattern.test(basename(file))).length * 2 + Number(!usesNfs(file))
  return files.toSorted((one, other) => rank(one) - rank(other))
}

/** An optional part, which a kustomization may list under `components`. */
function isComponent(folder: string): boolean {
  const file = findKustomizationFile(folder)
  return file !== undefined && /^kind: *["']?Component\b/m.test(readText(file))
}

const ownFiles = (folder: string) => manifestFilesIn(folder).filter(file => dirname(file) === folder)

function isManifest(file: string): boolean {
  const { objects, mistakes } = readManifestFile(file)
  return objects.length + mistakes.length > 0
}

type Definitions = ReadonlyMap<string, unknown>

const definitionsIn = (files: readonly string[]): ReadonlyMap<string, AnyObject> =>
  new Map(objectsIn(files).map(object => [identify(object), object]))

/** A Deployment and a ReplicationController with the same name and pod labels define one workload differently. */
function withWorkloads(objects: ReadonlyMap<string, AnyObject>): Definitions {
  const workloads = [...objects.values()].filter(object => podSpecOf(object) && !object.kind.endsWith('Job'))
  const identify = (workload: AnyObject) =>
    JSON.stringify([
      workload.metadata.namespace ?? 'default',
      workload.metadata.name,
      Object.entries(podLabelsOf(workload)).sort(),
    ])
  return new Map<string, unknown>([...objects, ...workloads.map(each => [identify(each), each.kind] as const)])
}

/** Sets of paths that can be applied together, so that each path is in at least one. */
function combine(
  paths: readonly string[],
  rank: (path: string) => number,
  { areAlternatives, nameOf }: Environments,
  define: (path: string) => Definitions,
): readonly (readonly string[])[] {
  if (paths.length === 1) return [paths]
  const parts = paths.toSorted((one, other) => rank(one) - rank(other)).map(path => ({ path, defines: define(path) }))
  const agree = (one: Definitions, other: Definitions) =>
    [...one].every(([name, value]) => !other.has(name) || isDeepStrictEqual(value, other.get(name)))
  const sets: Set<(typeof parts)[number]>[] = []
  for (const first of parts) {
    if (sets.some(set => set.has(first))) continue
    const set = new Set([first])
    const isOther = (path: string) => Number(nameOf(path) !== undefined && nameOf(path) !== nameOf(first.path))
    const nearest = parts.toSorted(
      (one, other) =>
        isOther(one.path) - isOther(other.path) || distance(first.path, one.path) - distance(first.path, other.path),
    )
    for (const part of nearest)
      if ([...set].every(({ path, defines }) => agree(defines, part.defines) && !areAlternatives(path, part.path)))
        set.add(part)
    sets.push(set)
  }
  return sets.map(set => [...set].map(({ path }) => path).sort())
}

const distance = (from: string, to: string): number => relative(from, to).split('/').length
