/** Turns the entries of an inventory's `apps` into systems. */
import { existsSync } from 'node:fs'
import { basename, dirname, resolve } from 'node:path'
import { usageError } from '../../../engine/errors.ts'
import type { AppEntry } from '../../../engine/inventory/app-entry.ts'
import type { LabHosts } from '../../../engine/inventory/lab.ts'
import { counted } from '../../../engine/report/text.ts'
import { expandHome } from '../../../engine/state/home.ts'
import { nodePortsOf } from '../../../kube/api/errors.ts'
import { type AnyObject, refOf } from '../../../kube/api/objects.ts'
import { type AppImage, isFolder, listInputs } from '../../../kube/images/context.ts'
import { isUrl } from '../../../kube/manifest/read/download.ts'
import { findBases, folderType } from '../../../kube/manifest/read/files.ts'
import { type ChartSource, readChart } from '../../../kube/manifest/read/helm.ts'
import {
  mergeParsed,
  type ParsedManifests,
  type ParsedObject,
  showPath,
  toParseFailure,
} from '../../../kube/manifest/read/parsed.ts'
import type { Progress } from '../../../kube/manifest/read/renderers.ts'
import { readManifests, showSource } from '../../../kube/manifest/read/sources.ts'
import type { AppSystem } from '../../../kube/systems/app-ports.ts'
import { nfsServer } from '../../../roles/nfs-server/role.ts'
import { planBuilds } from './builds.ts'
import { isDockerfile } from './dockerfile-matching.ts'
import { formatDeployment, formatPath } from './entry-yaml.ts'
import { listSyncedFiles, planFilledClaims } from './filled-claims.ts'
import { adaptGateways, needsLabGateway } from './gateway-adaptation.ts'
import { withImageSettings } from './image-settings.ts'
import { type Deployment, findDeployments } from './manifest-search.ts'
import { listMisnamedFiles } from './misnamed-files.ts'
import { adaptToPlatform, bindVolumes } from './platform.ts'
import {
  checkPrebuild,
  checkSharedOutputs,
  findOutdatedPrograms,
  listPrebuildFiles,
  type Prebuild,
  readPrebuild,
} from './prebuild.ts'
import { createFindings, type Findings, listProjectFiles } from './project.ts'
import { listPublications } from './publish.ts'
import { addRemarks } from './remarks.ts'
import { planReplacements, withPlainTexts } from './replace.ts'
import { addSecretsAndConfigMaps, listSuppliedFiles, omitObjects } from './secrets-and-configmaps.ts'

export interface App extends Findings {
  /** If the app has errors, these objects are incomplete and must be neither applied nor pruned. */
  readonly system: AppSystem
  /** With absolute paths. */
  readonly entry: AppEntry
  /** Its objects, in which `replace` has not yet put the lab's addresses. */
  readonly documents: readonly ParsedObject[]
  /** The objects that `omit` leaves out. */
  readonly omitted: readonly AnyObject[]
  /** The keys of `replace` that change nothing. */
  readonly unmatchedKeys: readonly string[]
  /** The names of its brokers' Services. */
  readonly brokers: readonly string[]
  /** Keyed by the image names in the manifests. Unlike the builds of `system`, also set if the app has errors. */
  readonly builds: Readonly<Record<string, AppImage>>
  /** The commands that run before its images are built. */
  readonly prebuild: readonly Prebuild[]
  /** Changes when an object is added, removed, renamed or moved to another namespace. */
  readonly objectNames: string
  /** The app was adapted to the lab's Gateway API, although the inventory did not request that. */
  readonly assumesGatewayApi: boolean
  /** Lists the app's current source files. */
  listFiles(): readonly string[]
  /** Lists those that its objects, its builds' instructions or its `prebuild` come from. */
  listDefiningFiles(): readonly string[]
}

type AppsOfLab = Pick<LabHosts, 'apps' | 'file' | 'groups'> &
  Pick<ChartSource, 'kubernetesVersion'> & {
    /** The value of `vars.ingress.gatewayApi`. */
    readonly gatewayApi?: string
    /** The folder that the storage host exports. */
    readonly exportPath?: string
  }

/** Reads and renders all apps. Bad input does not throw: it is reported in `mistakes`. */
export async function readApps(
  { apps = {}, file, groups, kubernetesVersion, gatewayApi, exportPath = nfsServer.vars.path }: AppsOfLab,
  progress?: Progress,
): Promise<readonly App[]> {
  const read = []
  for (const [name, entry] of Object.entries(apps))
    read.push(await readApp(name, { ...entry, kubernetesVersion }, file, progress))
  const parsedApps = read
    .map(app => ({ ...app, ...planFilledClaims(app, groups.get('workers')?.[0]) }))
    .map((app, _, all) => ({ ...app, ...planReplacements(app, { groups, exportPath, apps: all }) }))
  const objectsOf = (documents: readonly ParsedObject[]) => documents.map(({ object }) => object)
  const objects = parsedApps.flatMap(({ documents }) => objectsOf(documents))
  const needsGatewayApi = gatewayApi !== 'never' && needsLabGateway(objects)
  const assumesGatewayApi = needsGatewayApi && gatewayApi !== 'always'
  const lab = {
    objects,
    needsGatewayApi,
    boundClaims: bindVolumes(parsedApps.map(({ documents }) => objectsOf(documents))),
    hasNfs: (groups.get('storage') ?? []).length > 0,
  }
  return parsedApps.map(app => {
    const { name, entry, documents: written, replacements, folders, builds, prebuild, findings } = app
    const adapted = needsGatewayApi ? adaptGateways(written, objects, findings) : written
    const documents = adapted.map(parsed => withImageSettings(parsed, builds))
    const { namespace, ingress, requires = [] } = entry
    const publications = listPublications(entry, documents, Object.keys(builds), findings)
    const use = {
      documents,
      builds: findings.mistakes.length > 0 ? {} : builds,
      ...(namespace && { namespace }),
      ...(needsGatewayApi && { data: { needsGatewayApi } }),
    }
    const platform = { ...lab, ingress, built: Object.keys(builds) }
    const system = {
      name,
      summary: `An app of ${file}.`,
      vars: {},
      requires: [...new Set([...adaptToPlatform(objectsOf(documents), platform, findings), ...requires])],
      use: () => use,
      replacements,
      publications,
      knownTexts: Object.keys(entry.replace ?? {}),
      nfsFolders: folders,
      filledFolders: app.filledFolders,
      nodePorts: objectsOf(documents).flatMap(object => (object.kind === 'Service' ? nodePortsOf(object) : [])),
    }
    const objectNames = JSON.stringify([namespace, objectsOf(documents).map(refOf)])
    const listWith = (sources: readonly string[]) => [
      ...listPrebuildFiles(prebuild, sources),
      ...listSuppliedFiles(entry, resolverIn(dirname(file))),
    ]
    return {
      ...findings,
      system,
      entry,
      documents,
      omitted: app.omitted,
      unmatchedKeys: app.unmatchedKeys,
      brokers: app.brokers,
      builds,
      prebuild,
      objectNames,
      assumesGatewayApi,
      listFiles: () =>
        listWith([
          ...listManifestFiles(entry),
          ...Object.values(builds).flatMap(listInputs),
          ...listSyncedFiles(app.filledFolders),
        ]),
      listDefiningFiles: () =>
        listWith([
          ...listManifestFiles({ ...entry, folder: undefined }),
          ...Object.values(builds).map(build => ('archive' in build ? build.archive : build.dockerfile)),
        ]),
    }
  })
}

async function readApp(
  name: string,
  written: AppEntry & Pick<ChartSource, 'kubernetesVersion'>,
  inventory: string,
  progress?: Progress,
) {
  const base = resolve(dirname(inventory))
  const findings = createFindings(`${inventory}: apps.${name}`)
  let entry = resolvePaths(written, base)
  const prebuild = readPrebuild(entry, resolverIn(base), findings)
  try {
    checkPrebuild(prebuild, entry, findings)
    const { folder, manifests, chart } = entry
    if (folder !== undefined && !isFolder(folder)) throw missingFolderError(folder, findings)
    if (folder !== undefined && !manifests && !chart) entry = { ...entry, ...chooseDeployment(folder, base, findings) }
    const { objects: all, mistakes, notes } = await readObjects(name, entry, progress)
    const from = [entry.chart ?? [], entry.manifests ?? []]
      .flat()
      .map(path => (existsSync(path) || isUrl(path) ? showSource(path) : path))
    findings.mistakes.push(...mistakes)
    findings.notes.unshift(`${counted(all.length, 'object')} from ${from.join(', ')}`)
    for (const { place, message, severity } of notes)
      if (severity === 'warning') findings.warnings.push(`${place}: ${message}`)
      else findings.notes.push(`${place}: ${message}`)
    const { kept, omitted } = omitObjects(all, entry, findings)
    addRemarks(kept, findings)
    const supplied = await addSecretsAndConfigMaps(kept, entry, resolverIn(base), findings)
    const objects = withPlainTexts(supplied, entry.replace)
    const builds = await planBuilds({ name, entry, base, prebuild }, objects, findings, progress)
    checkSharedOutputs(prebuild, Object.values(builds), findings)
    findings.warnings.push(...findOutdatedPrograms({ entry, base, prebuild }, Object.values(builds)))
    return { name, entry, findings, documents: objects, written: supplied, omitted, builds, prebuild }
  } catch (error) {
    findings.mistakes.push(...toParseFailure(error).mistakes)
    return { name, entry, findings, documents: [], written: [], omitted: [], builds: {}, prebuild }
  }
}

/** Reads the chart and the manifests of an entry with absolute paths. */
export async function readObjects(name: string, entry: AppEntry, progress?: Progress): Promise<ParsedManifests> {
  const { chart, release = name, manifests = [] } = entry
  const rendered = chart === undefined ? {} : await readChart({ ...entry, chart, release }, progress)
  return mergeParsed([rendered, await readManifests(manifests, progress, entry.loadRestrictor)])
}

const resolverIn = (base: string) => (path: string) => resolve(base, expandHome(path))

function resolvePaths(entry: AppEntry, base: string): AppEntry {
  const { folder, manifests, chart, repository, valuesFiles, images = {} } = entry
  const absolute = resolverIn(base)
  return {
    ...entry,
    folder: folder && absolute(folder),
    manifests: manifests?.map(source => (isUrl(source) ? source : absolute(source))),
    chart: chart && (repository || chart.includes('://') ? chart : absolute(chart)),
    valuesFiles: valuesFiles?.map(absolute),
    images: Object.fromEntries(
      Object.entries(images).map(([key, image]) => [
        key,
        'archive' in image ? { archive: absolute(image.archive) } : { ...image, context: absolute(image.context) },
      ]),
    ),
  }
}

const missingFolderError = (folder: string, { place }: Findings) =>
  usageError({
    code: 'app-invalid',
    message: `There is no folder ${showPath(folder)}`,
    place,
    next: 'Paths are relative to the inventory, and a file goes under `manifests:`. To remove the app, delete its entry.',
  })

export function noManifestsError(folder: string) {
  const misnamed = listMisnamedFiles(folder).filter(({ path }) => !/ignore/i.test(basename(path)))
  return usageError({
    code: 'app-invalid',
    message: 'The folder has no manifests, kustomization or chart',
    place: showPath(folder),
    cause:
      misnamed.map(({ message }) => message).join('\n') ||
      'Hidden folders, node_modules and vendor are not searched. `init` converts a Compose file.',
    next: misnamed[0]?.next ?? 'Choose another folder, or add a Deployment and a Service as in docs/guides/apps.md.',
  })
}

function chooseDeployment(folder: string, base: string, { place, notes }: Findings): Deployment {
  const { choices, skipped } = findDeployments(folder)
  const [first, second] = choices
  if (!first) throw noManifestsError(folder)
  if (second)
    throw usageError({
      code: 'app-ambiguous',
      message: `${showPath(folder)} can be deployed in ${choices.length} ways`,
      place,
      cause: choices
        .map(choice => `{ folder: ${formatPath(folder, base)}, ${formatDeployment(choice, base)} }`)
        .join('\n'),
      next: "Write one of these as the app's entry.",
    })
  if (skipped.length > 0)
    notes.push(`leaves out ${skipped.map(showPath).join(', ')}; add them to \`manifests:\` if needed`)
  return first
}

function listManifestFiles({ folder, manifests = [], chart, valuesFiles = [] }: AppEntry): readonly string[] {
  const sources = [
    ...manifests.filter(source => !isUrl(source)),
    ...valuesFiles,
    ...[folder, chart].filter(path => path !== undefined),
  ]
  const listSourceFiles = (path: string): readonly string[] => {
    if (!isFolder(path)) return [path]
    if (folderType(path) !== 'plain') return [path, ...findBases(path)].flatMap(listProjectFiles)
    return listProjectFiles(path).filter(file => /\.(ya?ml|json)$/.test(file) || isDockerfile(file))
  }
  return sources.flatMap(listSourceFiles)
}
