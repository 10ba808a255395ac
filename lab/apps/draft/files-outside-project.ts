/** A project may come from someone else, so files outside of it reach the lab only if the user adds them. */
import { existsSync, lstatSync, realpathSync } from 'node:fs'
import { homedir } from 'node:os'
import { dirname, isAbsolute, join, resolve } from 'node:path'
import { usageError } from '../../../engine/errors.ts'
import type { AppEntry, ImageEntry } from '../../../engine/inventory/app-entry.ts'
import { truncateList } from '../../../engine/report/text.ts'
import { isFolder } from '../../../kube/images/context.ts'
import { findBases, folderType, manifestFilesIn } from '../../../kube/manifest/read/files.ts'
import { findSubcharts } from '../../../kube/manifest/read/helm.ts'
import { showPath } from '../../../kube/manifest/read/parsed.ts'
import type { Deployment } from '../read/manifest-search.ts'
import { isInside, listProjectFiles } from '../read/project.ts'
import { listSuppliedFiles } from '../read/secrets-and-configmaps.ts'

/** With absolute paths. */
interface Sources {
  readonly deployments?: readonly Deployment[]
  readonly valuesFiles?: readonly string[]
  readonly dataSources?: readonly Pick<AppEntry, 'secrets' | 'configMaps'>[]
  readonly images?: readonly ImageEntry[]
}

/** The real paths of those sources that are not in `folder`. */
function listOutside(folder: string, { deployments = [], valuesFiles = [], dataSources = [], images = [] }: Sources) {
  const paths = [
    ...deployments.flatMap(listRenderInputs),
    ...valuesFiles,
    ...dataSources.flatMap(entry => listSuppliedFiles(entry, path => path)),
    // A build copies the links in its context as links.
    ...images.flatMap(({ context, dockerfile = 'Dockerfile' }) => [context, resolve(context, dockerfile)]),
  ]
  const real = new Set(paths.map(path => (existsSync(path) ? realpathSync.native(path) : path)))
  const outside = [...real].filter(
    path => isAbsolute(path) && ![folder, realpathSync(folder)].some(own => isInside(path, own)),
  )
  return outside.filter(path => !outside.some(other => other !== path && isInside(path, other)))
}

/** A project may be a subfolder of its Git repository. A repository of the home folder is not the project's. */
function findRepository(root: string, folder: string = root): string {
  if (isInside(homedir(), folder) || folder === dirname(folder)) return root
  return existsSync(join(folder, '.git')) ? folder : findRepository(root, dirname(folder))
}

const show = (paths: readonly string[]): string => truncateList(paths.map(showPath), 5).join(', ')

/** Turns the lines that name these sources into comments, if one is outside of the project's repository. */
export type Confine = (lines: readonly string[], sources: Sources) => readonly string[]

export const confineTo =
  (root: string, warnings: string[]): Confine =>
  (lines, sources) => {
    const outside = listOutside(findRepository(root), sources)
    if (outside.length === 0) return lines
    warnings.push(
      `the app asks for ${show(outside)}, outside of the project. If its pods may read that, uncomment it in the inventory`,
    )
    return lines.map(line => `# ${line}`)
  }

/** A chart can put any of its files into an object, and no field of the entry could leave one out. */
export function assertNoLinkOutside(root: string, deployments: readonly Deployment[]): void {
  const files = deployments.flatMap(each => ('chart' in each ? listRenderInputs(each) : []))
  const repository = realpathSync(findRepository(root))
  const link = files.find(
    file =>
      lstatSync(file, { throwIfNoEntry: false })?.isSymbolicLink() &&
      existsSync(file) &&
      !isInside(realpathSync(file), repository),
  )
  if (link)
    throw usageError({
      code: 'app-invalid',
      message: `The chart has a link to ${showPath(realpathSync(link))}, outside of the project`,
      place: showPath(link),
      next: "If the app's pods may read that, replace the link by a copy. Otherwise remove it. Nothing was written.",
    })
}

/** For manifests, bases and subcharts, of which only Kubernetes objects reach the lab. */
export function warnOfOutsideManifests(root: string, deployments: readonly Deployment[]): readonly string[] {
  const outside = listOutside(findRepository(root), { deployments })
  return outside.length > 0 ? [`the app deploys ${show(outside)}, outside of the project`] : []
}

/** The files and folders that rendering reads. Helm follows every link in a chart; kustomize refuses links to files. */
function listRenderInputs(deployment: Deployment): readonly string[] {
  if ('chart' in deployment)
    return [deployment.chart, ...findSubcharts(deployment.chart)].flatMap(chart => [chart, ...listProjectFiles(chart)])
  return deployment.manifests.flatMap(path => {
    if (!isFolder(path)) return [path]
    return folderType(path) === 'plain' ? manifestFilesIn(path) : findBases(path)
  })
}
