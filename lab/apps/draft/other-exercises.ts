/** Finds the folders of other exercises, which a project's own `kubectl apply` commands pass over. */
import { dirname } from 'node:path'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { isFolder } from '../../../kube/images/context.ts'
import { podSpecOf, valuesAt } from '../../../kube/manifest/references.ts'
import { replaceTexts } from '../../../kube/manifest/replacements.ts'
import { selects } from '../../../kube/manifest/selectors.ts'
import { containersIn } from '../../../kube/systems/images.ts'
import { type Applied, readOrEmpty } from '../read/declared-builds.ts'
import { type FoundDockerfile, scoreMatch } from '../read/dockerfile-matching.ts'
import { arePlain, filesAt, objectsIn } from '../read/manifest-search.ts'
import { isInside, listProjectFiles } from '../read/project.ts'
import { listWithout } from './workload-variants.ts'

interface Selection {
  readonly manifests: readonly string[]
  readonly leftOut: readonly string[]
}

/** Leaves nothing out unless the commands are all understood, and deploy pods from `paths`. */
export function leaveOutOtherExercises(
  root: string,
  paths: readonly string[],
  applied: Applied,
  dockerfiles: readonly FoundDockerfile[],
): Selection {
  const whole = { manifests: paths, leftOut: [] }
  if (!applied.isComplete || applied.paths.length === 0 || !arePlain(paths)) return whole
  const isApplied = (file: string) => applied.paths.some(path => isInside(file, path))
  const files = paths.flatMap(filesAt).filter(file => objectsIn([file]).length > 0)
  if (!objectsIn(files.filter(isApplied)).some(podSpecOf)) return whole

  const leftOut = paths
    .filter(path => dirname(path) === root && isFolder(path) && !filesAt(path).some(isApplied))
    .filter(folder => standsApart(root, folder, files, dockerfiles))
  return leftOut.length > 0 ? { manifests: paths.flatMap(path => listWithout(path, leftOut, files)), leftOut } : whole
}

/** Whether a folder has pods, and nothing ties it to the other manifests: no build command, name, port or selector. */
function standsApart(
  root: string,
  folder: string,
  files: readonly string[],
  dockerfiles: readonly FoundDockerfile[],
): boolean {
  const own = objectsIn(filesAt(folder))
  const others = objectsIn(files.filter(file => !isInside(file, folder)))
  const isBuilt = containersIn(own).some(container =>
    dockerfiles.some(file => file.declared.length > 0 && scoreMatch(file, container) > 0),
  )
  if (isBuilt || !own.some(podSpecOf)) return false
  const isSelected = (services: readonly AnyObject[], workloads: readonly AnyObject[]) =>
    services.filter(isService).some(service => workloads.filter(podSpecOf).some(workload => selects(service, workload)))
  // A program's source may name a Service too.
  const sources = listProjectFiles(root).filter(file => !/\.(md|pdf|png|jpe?g)$/i.test(file))
  const mentions = (isOwn: boolean, words: readonly string[]) =>
    words.length > 0 &&
    sources
      .filter(file => isInside(file, folder) === isOwn)
      .map(readOrEmpty)
      .some(text => replaceTexts(text, words, () => '') !== text)
  return !(
    isSelected(own, others) ||
    isSelected(others, own) ||
    mentions(false, listHandles(own, others)) ||
    mentions(true, listHandles(others, own))
  )
}

const isService = ({ kind }: AnyObject): boolean => kind === 'Service'

/** The names and ports by which `users` could refer to `objects`, without those that their own objects have. */
function listHandles(objects: readonly AnyObject[], users: readonly AnyObject[]): readonly string[] {
  const list = (all: readonly AnyObject[]) =>
    all
      .filter(object => !podSpecOf(object) && object.kind !== 'Namespace')
      .flatMap(object => [
        object.metadata.name,
        ...['port', 'nodePort'].flatMap(field => valuesAt(object, `spec.ports.${field}`)),
      ])
      .map(String)
  const taken = list(users)
  return list(objects).filter(handle => !taken.includes(handle))
}
