/** Drafts the entries of `apps` for a project. It writes no file. */

import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { usageError } from '../../../engine/errors.ts'
import type { ImageEntry } from '../../../engine/inventory/app-entry.ts'
import { findMisnamed } from '../../../engine/inventory/near-names.ts'
import type { Failure } from '../../../engine/report/events.ts'
import { counted, oneLine, printable } from '../../../engine/report/text.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { isFolder } from '../../../kube/images/context.ts'
import { ignoredFolders, manifestFilesIn } from '../../../kube/manifest/read/files.ts'
import { findSubcharts } from '../../../kube/manifest/read/helm.ts'
import { showPath, toParseFailure } from '../../../kube/manifest/read/parsed.ts'
import { isDownloadFailure } from '../../../kube/manifest/read/renderers.ts'
import { podSpecOf } from '../../../kube/manifest/references.ts'
import { selects } from '../../../kube/manifest/selectors.ts'
import { imageUsesIn, keyFor } from '../../../kube/systems/images.ts'
import { noManifestsError } from '../read/app.ts'
import { groupByKey, type Proposal, proposeBuilds } from '../read/build-candidates.ts'
import { checkBuild } from '../read/builds.ts'
import {
  findCopiedBuilds,
  findScriptBuilds,
  isSharedOutput,
  type ScriptBuild,
  warnOfSharedOutputs,
} from '../read/compile-commands.ts'
import { findApplied } from '../read/declared-builds.ts'
import { toBuild } from '../read/dockerfile.ts'
import { isPairGuessed } from '../read/dockerfile-matching.ts'
import {
  formatData,
  formatDeployment,
  formatImage,
  formatPath,
  formatPaths,
  formatScalar,
  formatSection,
  isComment,
} from '../read/entry-yaml.ts'
import { findDeployments, objectsIn } from '../read/manifest-search.ts'
import { composeNames } from '../read/misnamed-files.ts'
import { wantsNginx } from '../read/platform.ts'
import { isInside, listProjectFiles } from '../read/project.ts'
import { draftTest } from '../read/test-field.ts'
import { findComposeFiles, readCompose } from './compose/config.ts'
import { convertCompose, isConverted } from './compose/convert.ts'
import {
  type Candidate,
  chooseParts,
  findOverlappingFolders,
  findUnrelatedFolders,
  type Part,
  type Project,
  refinePart,
} from './deployment-choice.ts'
import { assertNoLinkOutside, type Confine, confineTo, warnOfOutsideManifests } from './files-outside-project.ts'
import { formatReplacements, type LabAddresses, warnOfStaleSelectors } from './replace-field.ts'
import { findDataSources } from './secret-sources.ts'
import { formatSync } from './sync-field.ts'
import type { ReportGuess } from './wording.ts'

export interface Draft {
  /** The YAML below `apps:`. It may add to `warnings`. */
  formatLines(lab: LabAddresses): readonly string[]
  readonly objects: readonly AnyObject[]
  readonly hasBuilds: boolean
  readonly warnings: readonly string[]
  /** Files to write, by their absolute paths. */
  readonly files?: ReadonlyMap<string, string>
  /** Arguments of `forward` that give the app the local ports that it has under Compose. */
  readonly forwards?: readonly string[]
}

/** `base` is the folder of the inventory. Of several candidates the likeliest is chosen, and the others are comments. */
export async function draftEntries(project: Project, base: string, fromCompose = false): Promise<Draft> {
  const { root, guess } = project
  const applied = findApplied(root)
  const { choices, skipped, examples } = findDeployments(root, { isNew: true, applied: applied.paths })
  const dockerfiles = project.dockerfiles.filter(({ path }) => !examples.some(folder => isInside(path, folder)))
  const composeFiles =
    fromCompose || choices.length === 0 || isConverted(join(root, 'k8s')) ? findComposeFiles(root) : []
  if (composeFiles.length > 0) return draftFromCompose(project, composeFiles, base)
  const misnamedCompose = findMisnamed(root, composeNames)
  if (fromCompose)
    throw usageError({
      message: `${showPath(root)} has no Compose file`,
      ...(misnamedCompose && { cause: misnamedCompose.message }),
      next: 'Leave out --compose, or set COMPOSE_FILE.',
    })
  const { parts: chosen, unreadable } = await chooseParts({ ...project, dockerfiles }, choices)
  if (chosen.length === 0) throw noManifestsError(root)
  const parts: Part[] = []
  for (const candidate of chosen) parts.push(await refinePart({ ...project, dockerfiles }, candidate, applied))
  const objectsOfParts = parts.map(part => part.objects)
  const objects = objectsOfParts.flat()
  const inUse = dockerfiles.filter(({ path }) => !parts.some(part => part.leftOut.some(other => isInside(path, other))))
  const proposals = proposeBuilds(root, objects.flatMap(imageUsesIn), dockerfiles)
  const warnings = parts.flatMap(part => describeMistakes(part, base, guess))
  const used = [...proposals.values()].flat().map(({ dockerfile }) => dockerfile)
  // Files that could not be read may name any image.
  const unused = warnings.length > 0 ? [] : inUse.filter(({ path }) => !used.includes(path))
  warnings.push(...parts.flatMap(part => part.warnings))
  if (proposals.size === 0 && unused.some(({ declared }) => declared.some(({ service }) => service)))
    warnings.push(
      "these manifests run none of the project's images. To use the Compose file, delete the inventory and run init --compose",
    )
  for (const { deployment, mistakes } of unreadable)
    warnings.push(
      guess({
        kind: 'unreadable-alternative',
        subject: formatDeployment(deployment, base),
        detail: describeFirst(mistakes),
      }),
    )
  for (const use of new Map(objects.flatMap(imageUsesIn).map(each => [each.image, each])).values()) {
    const file = dockerfiles.find(({ path }) => path === proposals.get(use.image)?.[0]?.dockerfile)
    if (file && isPairGuessed(use, file))
      warnings.push(guess({ kind: 'leftover-dockerfile', subject: use.image, detail: formatPath(file.path, base) }))
  }
  const charts = listCharts(parts)
  const leftOut = [...skipped.filter(path => !charts.has(path)), ...parts.flatMap(part => part.leftOut)]
  warnings.push(
    ...parts.flatMap(part => [...describeVariants(part, base, guess), ...warnOfStaleSelectors(part, proposals, base)]),
  )
  for (const path of leftOut.filter(path => hasOnlyServiceOf(path, objects)))
    warnings.push(
      `${formatPath(path, base)} is left out, although it has the only Service for some of these pods. If it is part of the app, add it to manifests`,
    )
  for (const paths of parts
    .map(part => findOverlappingFolders(root, part.deployment).filter(path => !part.leftOut.includes(path)))
    .filter(({ length }) => length > 1))
    warnings.push(guess({ kind: 'joined-folders', subject: paths.map(path => formatPath(path, base)).join(' and ') }))
  for (const folder of parts.flatMap(part =>
    findUnrelatedFolders(root, part, image => proposals.has(image), applied.paths),
  ))
    warnings.push(
      `${formatPath(folder, base)} runs none of the project's images, and no other manifest refers to it. If it is another exercise, remove it from manifests`,
    )
  const dataSources = parts.map((_, index) => findDataSources(root, objectsOfParts, index))
  const deployments = parts.map(({ written }) => written)
  assertNoLinkOutside(root, deployments)
  warnings.push(...warnOfOutsideManifests(root, deployments))
  const confine = confineTo(root, warnings)
  const alternatives = [
    ...choices
      .filter(
        choice => !parts.some(part => part.deployment === choice) && !('chart' in choice && charts.has(choice.chart)),
      )
      .map(other => guess({ kind: 'alternative', subject: formatDeployment(other, base) })),
    ...leftOut.map(path => guess({ kind: 'left-out', subject: formatPath(path, base) })),
  ]
  const allScriptBuilds = proposals.size > 0 ? findScriptBuilds(root) : []
  const chosenImages = [...groupByKey(proposals, objects.flatMap(imageUsesIn)).values()].flatMap(
    ([first]) => first ?? [],
  )
  warnings.push(...warnOfSharedOutputs(allScriptBuilds, chosenImages))
  const scriptBuilds = allScriptBuilds.filter(build => !isSharedOutput(build, chosenImages))
  const entries = parts.map((part, index) => {
    const uses = part.objects.flatMap(imageUsesIn)
    const own = new Map([...proposals].filter(([image]) => uses.some(use => use.image === image)))
    const images = groupByKey(own, uses)
    const pulled = new Set(uses.flatMap(({ image }) => (own.has(image) ? [] : image.replace(/\s/g, ''))))
    const fields = [
      // With `folder`, each part would also match the Dockerfiles of the other parts.
      ...(parts.length === 1 || part.mistakes.length > 0 ? [`folder: ${formatPath(root, base)}`] : []),
      ...formatManifests(part, base, guess),
      ...(index === 0 ? alternatives : []),
      ...formatInstall(part, own.size > 0, base, guess, confine),
      ...formatDataSources(dataSources[index] ?? {}, base, confine),
      ...(wantsNginx(part.objects) ? ['ingress: nginx'] : []),
      ...formatImages(images, scriptBuilds, base, warnings, guess, confine),
      ...formatSync(
        new Map([...images].flatMap(([key, [first]]) => (first ? [[key, first]] : []))),
        part.objects,
        base,
      ),
      ...formatPrebuild(scriptBuilds, [...own.values()].flat(), base),
      ...formatTest(part.objects),
      ...(pulled.size > 0 ? [`# pulled: ${[...pulled].join(', ')}`] : []),
    ]
    return (lab: LabAddresses) =>
      formatSection(part.name, [...fields, ...formatReplacements(part, parts, proposals, lab, guess, warnings)])
  })
  return {
    objects,
    hasBuilds: proposals.size > 0,
    warnings,
    formatLines: lab => [
      ...entries.flatMap(format => format(lab)),
      ...unused.map(({ path }) => `  ${guess({ kind: 'unused-dockerfile', subject: formatPath(path, base) })}`),
    ],
  }
}

/** The folders of the chosen charts, and of all that they include. */
function listCharts(parts: readonly Candidate[]): ReadonlySet<string> {
  const charts = new Set(parts.flatMap(({ deployment }) => ('chart' in deployment ? deployment.chart : [])))
  for (const chart of charts) for (const subchart of findSubcharts(chart)) charts.add(subchart)
  return charts
}

/** With variants, each path has a line, and those of the other variants are comments. */
function formatManifests({ written, variants }: Part, base: string, guess: ReportGuess): readonly string[] {
  if (!variants) return [formatDeployment(written, base)]
  const { manifests, groups, omit } = variants
  const listOthers = (path: string) =>
    groups
      .filter(({ chosen }) => isInside(chosen.file, path))
      .flatMap(({ others }) => others.map(({ file }) => file).filter(file => !manifests.includes(file)))
  const lines = manifests.flatMap(path => [
    `- ${formatPath(path, base)}`,
    ...[...new Set(listOthers(path))].map(file => guess({ kind: 'alternative', subject: formatPath(file, base) })),
  ])
  return [
    ...formatSection('manifests', lines),
    ...(omit.length > 0 ? [`omit: [${omit.map(formatScalar).join(', ')}]`] : []),
  ]
}

function describeVariants({ variants }: Part, base: string, guess: ReportGuess): readonly string[] {
  const warnings = (variants?.groups ?? []).map(({ chosen, others }) => {
    const files = [...new Set(others.map(({ file }) => formatPath(file, base)))].join(' and ')
    return guess({
      kind: chosen.storage === 'nfs' ? 'nfs-variant' : 'variant',
      subject: formatPath(chosen.file, base),
      detail: files,
    })
  })
  return [...new Set(warnings)]
}

function formatInstall(
  { install, mistakes }: Candidate,
  hasBuilds: boolean,
  base: string,
  guess: ReportGuess,
  confine: Confine,
): readonly string[] {
  if (!install) return []
  const { fields, alternatives } = install
  // `up` sets the images that it builds.
  const setsImages = mistakes.length === 0 && hasBuilds
  const leftOut = install.leftOut.filter(flag => !(setsImages && /^--set .*image/i.test(flag)))
  return [
    ...(fields.release ? [guess({ kind: 'release', subject: formatScalar(fields.release) })] : []),
    ...(fields.namespace ? [guess({ kind: 'namespace', subject: formatScalar(fields.namespace) })] : []),
    ...(fields.valuesFiles
      ? confine([`valuesFiles: ${formatPaths(fields.valuesFiles, base)}`], { valuesFiles: fields.valuesFiles })
      : []),
    ...alternatives.map(paths => guess({ kind: 'alternative', subject: `valuesFiles: ${formatPaths(paths, base)}` })),
    ...(leftOut.length > 0 ? [guess({ kind: 'left-out', subject: oneLine(leftOut.join(', ')) })] : []),
    ...(leftOut.some(flag => flag.startsWith('--set')) ? ['# in place of --set, write values: { KEY: VALUE }'] : []),
  ]
}

/** Whether `path` has a Service for a workload that no Service in `objects` selects. */
function hasOnlyServiceOf(path: string, objects: readonly AnyObject[]): boolean {
  const others = objectsIn(isFolder(path) ? manifestFilesIn(path, ignoredFolders) : [path])
  const isServed = (workload: AnyObject, among: readonly AnyObject[]) =>
    among.some(object => object.kind === 'Service' && selects(object, workload))
  return objects.filter(podSpecOf).some(workload => isServed(workload, others) && !isServed(workload, objects))
}

function describeMistakes(
  { deployment, install, mistakes }: Candidate,
  base: string,
  guess: ReportGuess,
): readonly string[] {
  const download = mistakes.find(isDownloadFailure)
  const what = formatDeployment(deployment, base)
  if (download) return [guess({ kind: 'failed-download', subject: what, detail: download.message })]
  const [values] = install?.alternatives ?? []
  const advice = values ? `. It may need valuesFiles: ${formatPaths(values, base)}` : ''
  return mistakes.length > 0
    ? [`${what} has ${counted(mistakes.length, 'mistake')}, which the plan lists${describeFirst(mistakes)}${advice}`]
    : []
}

/** ` (k8s/web.yaml:3: what is wrong)`. Helm and kustomize print the cause last on stderr. */
function describeFirst([first]: readonly Failure[]): string {
  const cause = first?.stderr?.at(-1)?.split(': ').slice(-2).join(': ') ?? first?.message
  return first ? ` (${first.place}: ${cause})` : ''
}

const formatDataSources = (
  dataSources: ReturnType<typeof findDataSources>,
  base: string,
  confine: Confine,
): readonly string[] =>
  (['secrets', 'configMaps'] as const).flatMap(field =>
    formatSection(
      field,
      Object.entries(dataSources[field] ?? {}).flatMap(([name, entry]) =>
        confine(formatData(name, entry, base), { dataSources: [{ [field]: { [name]: entry } }] }),
      ),
    ),
  )

/** A build that cannot succeed yet stays in the entry: with a pulled image, the user's edits would never run. */
function formatImages(
  images: ReadonlyMap<string, readonly Proposal[]>,
  scriptBuilds: readonly ScriptBuild[],
  base: string,
  warnings: string[],
  guess: ReportGuess,
  confine: Confine,
): readonly string[] {
  const lines = [...images].flatMap(([key, candidates]) => {
    const checked = candidates
      .map(image => ({ image, obstacles: findBuildErrors(key, image, findCopiedBuilds(scriptBuilds, [image])) }))
      .sort((one, other) => one.obstacles.length - other.obstacles.length)
    const [first, second] = checked
    warnings.push(...(first?.obstacles ?? []))
    if (
      first &&
      second?.obstacles.length === first.obstacles.length &&
      second.image.isVariant === first.image.isVariant
    ) {
      const isSameFile = first.image.dockerfile === second.image.dockerfile
      warnings.push(guess({ kind: isSameFile ? 'build-options' : 'several-dockerfiles', subject: key }))
    }
    // A script that puts a program into the context confirms it.
    const isGuessed = first?.image.hasGuessedContext && findCopiedBuilds(scriptBuilds, [first.image]).length === 0
    return [
      ...checked.flatMap(({ image }, index) => {
        const subject = formatImage(key, image, base)
        return index === 0 ? confine([subject], { images: [image] }) : guess({ kind: 'alternative', subject })
      }),
      ...(isGuessed ? [guess({ kind: 'context', subject: formatPath(first.image.context, base) })] : []),
    ]
  })
  return formatSection('images', lines)
}

/** A comment, because `up` runs no command of a project unless its user has named it. */
function formatPrebuild(all: readonly ScriptBuild[], images: readonly ImageEntry[], base: string): readonly string[] {
  const builds = findCopiedBuilds(all, images)
  const items = builds.flatMap(({ run, cwd, sources, creates }) => [
    `- run: ${JSON.stringify(run)}`,
    `  cwd: ${formatPath(cwd, base)}`,
    `  sources: ${formatPaths(sources, base)}`,
    `  creates: ${formatPaths(creates, base)}`,
  ])
  if (items.length === 0) return []
  const places = oneLine(printable(builds.map(({ place }) => place).join(', ')))
  return [
    `The images copy what is built at ${places}. For \`up\` to run that, uncomment the next lines.`,
    ...formatSection('prebuild', items),
  ].map(line => `# ${line}`)
}

/** A comment, because only the author knows what the app should answer. */
function formatTest(objects: readonly AnyObject[]): readonly string[] {
  const line = draftTest(objects)
  return line === undefined ? [] : [`# ${line}`]
}

function findBuildErrors(key: string, image: ImageEntry, offered: readonly ScriptBuild[] = []): readonly string[] {
  function advise(source: string): string | undefined {
    const script = offered.find(({ creates }) => creates.some(path => isInside(join(image.context, source), path)))
    return script && `Uncomment \`prebuild\` in the inventory, or run the command of ${script.place} yourself.`
  }
  try {
    checkBuild(key, toBuild(key, image), advise)
    return []
  } catch (error) {
    return toParseFailure(error).mistakes.map(
      ({ place, message, cause, next }) => `${place}: ${cause ?? message}. ${next}`,
    )
  }
}

/** Manifests of an earlier conversion are kept, and only their inventory entry is drafted again. */
async function draftFromCompose(
  { root, name, guess }: Project,
  composeFiles: readonly string[],
  base: string,
): Promise<Draft> {
  const folder = join(root, 'k8s')
  const isKept = isConverted(folder)
  if (!isKept && listProjectFiles(folder).length > 0)
    throw usageError({
      code: 'app-invalid',
      message: 'The folder for the manifests of the Compose file has other files',
      mayWorkElsewhere: true,
      place: showPath(folder),
      next: 'Rename it, and run the command again. Nothing was written.',
    })
  const conversion = convertCompose(await readCompose(composeFiles), root)
  const { objects, forwards } = conversion
  // Kept manifests may have been edited, and do not use a Dockerfile that only this conversion would write.
  const uses = (isKept ? objectsIn(manifestFilesIn(folder)) : objects).flatMap(imageUsesIn)
  const isUsed = (key: string) => uses.some(({ image }) => keyFor(image, [key]))
  const pull = conversion.pull.filter(isUsed)
  const images = [...conversion.images].filter(
    ([key, { dockerfile = '' }]) =>
      !isKept || (isUsed(key) && (dirname(dockerfile) !== folder || existsSync(dockerfile))),
  )
  const warnings = isKept
    ? [`${showPath(folder)} is kept as it is; to convert the Compose file again, delete it and the inventory`]
    : conversion.warnings.map(text =>
        conversion.dropped.includes(text) ? guess({ kind: 'dropped-setting', subject: text }) : text,
      )
  const files = new Map(isKept ? [] : [...conversion.files].map(([file, text]) => [join(folder, file), text]))
  for (const [key, image] of images)
    if (!files.has(image.dockerfile ?? '')) warnings.push(...findBuildErrors(key, image))
  const confine = confineTo(root, warnings)
  const imageLines = images.map(([key, image]) => confine([formatImage(key, image, base)], { images: [image] }))
  const built = images.filter((_, index) => !isComment(imageLines[index]?.[0] ?? ''))
  const lines = formatSection(name, [
    `folder: ${formatPath(root, base)}`,
    `manifests: ${formatPath(folder, base)}`,
    ...formatDataSources(conversion, base, confine),
    ...formatSection('images', imageLines.flat()),
    ...formatSync(new Map(built), objects, base),
    ...(pull.length > 0 || images.length === 0 ? [`pull: [${pull.map(formatScalar).join(', ')}]`] : []),
    ...formatTest(objects),
  ])
  return { formatLines: () => lines, objects, hasBuilds: images.length > 0, warnings, files, forwards }
}
