/** Finds the manifests of a project that a draft does not deploy, and that its app may need. */
import { basename, resolve } from 'node:path'
import { type AnyObject, type ObjectRef, refOf, showRef } from '../../../kube/api/objects.ts'
import { isFolder } from '../../../kube/images/context.ts'
import {
  findBases,
  findKustomizationFile,
  folderType,
  ignoredFolders,
  kustomizationNames,
  listFolder,
  manifestFilesIn,
  readManifestFile,
} from '../../../kube/manifest/read/files.ts'
import { visitLeaves } from '../../../kube/manifest/read/parsed.ts'
import { podSpecOf } from '../../../kube/manifest/references.ts'
import { selects } from '../../../kube/manifest/selectors.ts'
import { readDocuments } from '../read/declared-builds.ts'
import { identify, objectsIn } from '../read/manifest-search.ts'

/** What a draft deploys and leaves out. */
interface Draft {
  readonly objects: readonly AnyObject[]
  readonly parts: readonly {
    readonly name: string
    readonly objects: readonly AnyObject[]
    readonly leftOut: readonly string[]
  }[]
}

/** The manifests in the folders of the kustomizations among `paths` that are no part of them. */
export function findUnlisted(paths: readonly string[]): readonly string[] {
  const kustomizations = paths
    .filter(isFolder)
    .flatMap(folder =>
      folderType(folder) === 'kustomization'
        ? folder
        : listFolder(folder).flatMap(({ type, path }) => (type === 'kustomization' ? path : [])),
    )
  const folders = [...new Set([...kustomizations, ...kustomizations.flatMap(findBases)])]
  const listed = new Set([...paths, ...folders.flatMap(listNamedPaths)])
  return folders
    .flatMap(folder => manifestFilesIn(folder, ignoredFolders))
    .filter(file => !listed.has(file) && !kustomizationNames.includes(basename(file)) && objectsIn([file]).length > 0)
}

/** Every string of a kustomization as a path: resources, patches, and the `KEY=FILE` of generators. */
function listNamedPaths(folder: string): readonly string[] {
  const paths: string[] = []
  visitLeaves(readDocuments(findKustomizationFile(folder) ?? ''), leaf => {
    if (typeof leaf === 'string') paths.push(resolve(folder, leaf.replace(/^[^=]*=/, '')))
  })
  return paths
}

/** The file, or the manifests below a folder. */
export const listManifests = (path: string): readonly string[] =>
  (isFolder(path) ? manifestFilesIn(path, ignoredFolders) : [path]).filter(file => objectsIn([file]).length > 0)

/** Of these files, those that can be added: they are valid, and define no object of the draft a second time. */
function selectAddable(files: readonly string[], { objects }: Draft): readonly string[] {
  const defined = new Set(objects.filter(({ kind }) => kind !== 'Namespace').map(identify))
  return [...new Set(files)].filter(
    file =>
      readManifestFile(file).mistakes.length === 0 && !objectsIn([file]).some(each => defined.has(identify(each))),
  )
}

const listLeftOut = ({ parts }: Draft): readonly string[] => parts.flatMap(part => part.leftOut).flatMap(listManifests)

/** The files anywhere in the project that have an object of this kind and name, in whichever namespace. */
export function findSpareFilesWith({ kind, name }: ObjectRef, root: string, draft: Draft): readonly string[] {
  const hasObject = (file: string) => objectsIn([file]).some(each => each.kind === kind && each.metadata.name === name)
  return selectAddable([...listLeftOut(draft), ...listManifests(root)].filter(hasObject), draft)
}

/** For each workload that no Service selects, the first file that is left out and has one. */
export function findOnlyServices(draft: Draft) {
  const findService = (workload: AnyObject, among: readonly AnyObject[]) =>
    among.find(object => object.kind === 'Service' && selects(object, workload))
  const unserved = draft.parts
    .flatMap(({ name, objects }) => objects.filter(podSpecOf).map(workload => ({ app: name, workload })))
    .filter(({ workload }) => !findService(workload, draft.objects))
  const files = unserved.length > 0 ? selectAddable(listLeftOut(draft), draft) : []
  const found = unserved.flatMap(({ app, workload }) =>
    files
      .flatMap(file => {
        const service = findService(workload, objectsIn([file]))
        return service ? { file, app, service: showRef(refOf(service)), workload: showRef(refOf(workload)) } : []
      })
      .slice(0, 1),
  )
  return [...new Map(found.map(each => [each.file, each])).values()]
}
