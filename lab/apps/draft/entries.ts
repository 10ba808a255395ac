/** Drafts the entries of `apps` for a project. It writes no file. */

import { dirname, join } from 'node:path'
import { stringify } from 'yaml'
import { usageError } from '../../../engine/errors.ts'
import { findMisnamed } from '../../../engine/inventory/near-names.ts'
import { counted, oneLine } from '../../../engine/report/text.ts'
import { findSubcharts } from '../../../kube/manifest/read/helm.ts'
import { showPath } from '../../../kube/manifest/read/parsed.ts'
import { isDownloadFailure } from '../../../kube/manifest/read/renderers.ts'
import { imageUsesIn, keyFor } from '../../../kube/systems/images.ts'
import type { Guess } from '../guesses.ts'
import { noManifestsError } from '../read/app.ts'
import { groupByKey, proposeBuilds } from '../read/build-candidates.ts'
import { findCopiedBuilds, findScriptBuilds, isSharedOutput, warnOfSharedOutputs } from '../read/compile-commands.ts'
import { type Applied, findApplied } from '../read/declared-builds.ts'
import { type FoundDockerfile, isPairGuessed } from '../read/dockerfile-matching.ts'
import { formatDeployment, formatPath, formatPaths, formatScalar, formatSection } from '../read/entry-yaml.ts'
import { type Deployment, findDeployments } from '../read/manifest-search.ts'
import { composeNames } from '../read/misnamed-files.ts'
import { wantsNginx } from '../read/platform.ts'
import { isInside } from '../read/project.ts'
import { type Answer, answersOf } from './answers.ts'
import { findComposeFiles } from './compose/config.ts'
import { isConverted } from './compose/convert.ts'
import { createComposeDrafter } from './compose/entry.ts'
import {
  type Candidate,
  chooseParts,
  findOverlappingFolders,
  findUnrelatedFolders,
  type Part,
  type Project,
  refinePart,
  revisePart,
} from './deployment-choice.ts'
import type { Draft, Drafter, FailingBuild, LabAddresses } from './draft.ts'
import {
  checkCandidates,
  formatDataSources,
  formatImages,
  formatPrebuild,
  formatTest,
  mayBePublished,
  toFailingBuilds,
} from './entry-fields.ts'
import { assertNoLinkOutside, type Confine, confineTo, warnOfOutsideManifests } from './files-outside-project.ts'
import { readHelmCommand } from './helm-command.ts'
import { formatReplacements, warnOfStaleSelectors } from './replace-field.ts'
import { findDataSources } from './secret-sources.ts'
import { listManifests } from './spare-manifests.ts'
import { formatSync } from './sync-field.ts'
import { describeFirst, type ReportGuess, recordIn } from './wording.ts'

interface SearchOptions {
  /** Convert the Compose file, even if the project has manifests. */
  readonly compose: boolean
  /** The user's `helm install` command. */
  readonly helm: string | undefined
}

/** What the search of a project has found. */
interface Search extends Pick<Project, 'root' | 'dockerfiles'> {
  readonly choices: readonly Deployment[]
  readonly unreadable: readonly Candidate[]
  readonly applied: Applied
  /** What the parts leave out of their own folders. Its Dockerfiles are not the app's. */
  readonly exercises: readonly string[]
  /** The folder of the inventory. */
  readonly base: string
}

/** `base` is the folder of the inventory. Of several candidates the likeliest is chosen, and the others are comments. */
export async function searchProject(
  found: Omit<Project, 'installs'>,
  base: string,
  { compose, helm }: SearchOptions,
): Promise<Drafter> {
  const { root } = found
  const applied = findApplied(root)
  const { choices, skipped, examples, charts } = findDeployments(root, { isNew: true, applied: applied.paths })
  const given = helm === undefined ? undefined : readHelmCommand(helm, root, charts)
  const mayConvert = compose || choices.length === 0 || isConverted(join(root, 'k8s'))
  const composeFiles = mayConvert && !given ? findComposeFiles(root) : []
  if (composeFiles.length > 0) return createComposeDrafter(found, composeFiles, base)
  const misnamedCompose = findMisnamed(root, composeNames)
  if (compose)
    throw usageError({
      message: `${showPath(root)} has no Compose file`,
      ...(misnamedCompose && { cause: misnamedCompose.message }),
      next: 'Leave out --compose, or set COMPOSE_FILE.',
    })
  const dockerfiles = found.dockerfiles.filter(({ path }) => !examples.some(folder => isInside(path, folder)))
  const project = { ...found, dockerfiles, installs: new Map(given ? [[given.chart, given.install]] : []) }
  let choice = await chooseParts(project, given ? choices.filter(each => 'chart' in each) : choices)
  if (given && !listCharts(choice.parts).has(given.chart)) choice = await chooseParts(project, [{ chart: given.chart }])
  if (choice.parts.length === 0) throw noManifestsError(root)
  const others = skipped.filter(path => !listCharts(choice.parts).has(path))
  const refined: Part[] = []
  for (const candidate of choice.parts) refined.push(await refinePart(project, candidate, applied))
  const exercises = refined.flatMap(({ leftOut }) => leftOut)
  const parts = refined.map((part, index) => (index > 0 ? part : { ...part, leftOut: [...others, ...part.leftOut] }))
  const search = { root, dockerfiles, choices, unreadable: given ? [] : choice.unreadable, applied, exercises, base }
  return async answers => {
    const revised: Part[] = []
    for (const part of parts) revised.push(await revisePart(project, part, answers))
    return draftEntries(search, revised, answers)
  }
}

/** A build that the user has named counts as one that the project declares. */
function withNamedBuilds(file: FoundDockerfile, answers: readonly Answer[]): FoundDockerfile {
  const named = answersOf(answers, 'build')
    .filter(({ dockerfile }) => dockerfile === file.path)
    .map(({ image, dockerfile }) => ({
      image,
      dockerfile,
      context: dirname(dockerfile),
      file: dockerfile,
      target: undefined,
      args: {},
    }))
  return { ...file, declared: [...file.declared, ...named] }
}

function draftEntries(search: Search, parts: readonly Part[], answers: readonly Answer[]): Draft {
  const { root, choices, unreadable, applied, base } = search
  const dockerfiles = search.dockerfiles.map(file => withNamedBuilds(file, answers))
  const pull = answersOf(answers, 'pull').map(({ key }) => key)
  const guesses: Guess[] = []
  const guess = recordIn(guesses)
  const objectsOfParts = parts.map(part => part.objects)
  const objects = objectsOfParts.flat()
  const inUse = dockerfiles.filter(({ path }) => !search.exercises.some(folder => isInside(path, folder)))
  const matches = proposeBuilds(root, objects.flatMap(imageUsesIn), dockerfiles)
  const proposals = new Map([...matches].filter(([image]) => !keyFor(image, pull)))
  const warnings = parts.flatMap(part => describeMistakes(part, base, guess))
  const used = [...matches.values()].flat().map(({ dockerfile }) => dockerfile)
  // Files that could not be read may name any image.
  const unused = warnings.length > 0 ? [] : inUse.filter(({ path }) => !used.includes(path))
  warnings.push(...parts.flatMap(part => part.warnings))
  if (matches.size === 0 && unused.some(({ declared }) => declared.some(({ service }) => service)))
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
  const added = parts.flatMap(part => part.added ?? []).map(({ file }) => file)
  const isAdded = (path: string) =>
    added.some(file => isInside(file, path)) && listManifests(path).every(file => added.includes(file))
  const leftOut = parts.flatMap(part => part.leftOut).filter(path => !isAdded(path))
  warnings.push(
    ...parts.flatMap(part => [...describeVariants(part, base, guess), ...warnOfStaleSelectors(part, proposals, base)]),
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
  const deployments = [...parts.map(({ written }) => written), { manifests: added }]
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
  const failingBuilds: FailingBuild[] = []
  const entries = parts.map((part, index) => {
    const uses = part.objects.flatMap(imageUsesIn)
    const own = new Map([...proposals].filter(([image]) => uses.some(use => use.image === image)))
    const images = groupByKey(own, uses, pull)
    const checked = new Map([...images].map(([key, all]) => [key, checkCandidates(key, all, scriptBuilds)]))
    for (const [key, [first]] of checked)
      if (first && uses.every(use => !keyFor(use.image, [key]) || mayBePublished(use))) {
        const hasPrebuild = findCopiedBuilds(scriptBuilds, [first.image]).length > 0
        failingBuilds.push(...toFailingBuilds(key, first.image, first.obstacles, hasPrebuild))
      }
    const pulled = new Set(uses.flatMap(({ image }) => (own.has(image) ? [] : image.replace(/\s/g, ''))))
    const fields = [
      // With `folder`, each part would also match the Dockerfiles of the other parts.
      ...(parts.length === 1 || part.mistakes.length > 0 ? [`folder: ${formatPath(root, base)}`] : []),
      ...formatManifests(part, base, guess),
      ...formatList('omit', [...(part.variants?.omit ?? []), ...(part.omitted ?? [])]),
      ...(index === 0 ? alternatives : []),
      ...formatInstall(part, own.size > 0, base, warnings, guess, confine),
      ...formatDataSources(dataSources[index] ?? {}, base, confine),
      ...(wantsNginx(part.objects) ? ['ingress: nginx'] : []),
      ...formatImages(checked, scriptBuilds, base, warnings, guess, confine),
      ...formatList(
        'pull',
        pull.filter(key => uses.some(({ image }) => keyFor(image, [key]))),
      ),
      ...formatSync(
        new Map([...images].flatMap(([key, [first]]) => (first ? [[key, first]] : []))),
        part.objects,
        base,
      ),
      ...formatPrebuild(scriptBuilds, [...own.values()].flat(), base),
      ...formatTest(part.objects),
      ...(pulled.size > 0 ? [`# pulled: ${[...pulled].join(', ')}`] : []),
    ]
    return { part, fields }
  })
  function format(lab: LabAddresses) {
    const result = { warnings: [...warnings], guesses: [...guesses] }
    const guess = recordIn(result.guesses)
    const lines = [
      ...entries.flatMap(({ part, fields }) =>
        formatSection(part.name, [
          ...fields,
          ...formatReplacements(part, parts, proposals, lab, guess, result.warnings),
        ]),
      ),
      ...unused.map(({ path }) => `  ${guess({ kind: 'unused-dockerfile', subject: formatPath(path, base) })}`),
    ]
    return { ...result, lines }
  }
  const unusedDockerfiles = unused.map(({ path }) => path)
  return { format, objects, parts, hasBuilds: proposals.size > 0, failingBuilds, unusedDockerfiles }
}

const formatList = (field: string, items: readonly string[]): readonly string[] =>
  items.length > 0 ? [`${field}: [${items.map(formatScalar).join(', ')}]`] : []

/** The folders of the chosen charts, and of all that they include. */
function listCharts(parts: readonly Candidate[]): ReadonlySet<string> {
  const charts = new Set(parts.flatMap(({ deployment }) => ('chart' in deployment ? deployment.chart : [])))
  for (const chart of charts) for (const subchart of findSubcharts(chart)) charts.add(subchart)
  return charts
}

/** With variants, each path has a line, and those of the other variants are comments. */
function formatManifests({ written, variants, added = [] }: Part, base: string, guess: ReportGuess): readonly string[] {
  const files = added.map(({ file }) => file)
  const notes = added.map(({ file, has }) =>
    guess({ kind: 'added-file', subject: formatPath(file, base), detail: has }),
  )
  if (!variants) {
    const deployments =
      'chart' in written
        ? [written, ...(files.length > 0 ? [{ manifests: files }] : [])]
        : [{ manifests: [...written.manifests, ...files] }]
    return [...deployments.map(deployment => formatDeployment(deployment, base)), ...notes]
  }
  const { groups } = variants
  const manifests = [...variants.manifests, ...files]
  const listOthers = (path: string) =>
    groups
      .filter(({ chosen }) => isInside(chosen.file, path))
      .flatMap(({ others }) => others.map(({ file }) => file).filter(file => !manifests.includes(file)))
  const lines = manifests.flatMap(path => [
    `- ${formatPath(path, base)}`,
    ...[...new Set(listOthers(path))].map(file => guess({ kind: 'alternative', subject: formatPath(file, base) })),
  ])
  return [...formatSection('manifests', lines), ...notes]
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
  { install, mistakes, namespace }: Part,
  hasBuilds: boolean,
  base: string,
  warnings: string[],
  guess: ReportGuess,
  confine: Confine,
): readonly string[] {
  if (!install) return namespace ? [`namespace: ${formatScalar(namespace)}`] : []
  const { fields, alternatives, isGiven } = install
  // `up` sets the images that it builds.
  const setsImages = mistakes.length === 0 && hasBuilds
  const leftOut = install.leftOut.filter(flag => !(setsImages && /^--set\S* .*image(\.(?!pull)|$)/i.test(flag)))
  if (isGiven && leftOut.length > 0)
    warnings.push(
      `the entry lacks ${oneLine(leftOut.join(', '))}: init copies no password, variable or file into it. Add that yourself; keep passwords in a private file under \`valuesFiles\``,
    )
  const formatName = (kind: 'release' | 'namespace') => {
    const subject = fields[kind] && formatScalar(fields[kind])
    return subject ? [isGiven ? `${kind}: ${subject}` : guess({ kind, subject })] : []
  }
  const { valuesFiles = [], values } = fields
  const filesLines = valuesFiles.length > 0 ? [`valuesFiles: ${formatPaths(valuesFiles, base)}`] : []
  return [
    ...formatName('release'),
    ...formatName('namespace'),
    ...(isGiven ? filesLines : confine(filesLines, { valuesFiles })),
    ...(values ? stringify({ values }, { lineWidth: 0, blockQuote: false }).trimEnd().split('\n') : []),
    ...alternatives.map(paths => guess({ kind: 'alternative', subject: `valuesFiles: ${formatPaths(paths, base)}` })),
    ...(leftOut.length > 0 ? [guess({ kind: 'left-out', subject: oneLine(leftOut.join(', ')) })] : []),
    ...(leftOut.some(flag => flag.startsWith('--set')) ? ['# in place of --set, write values: { KEY: VALUE }'] : []),
    ...(isGiven || fields.release ? [] : ["# for your release, namespace and values: init --helm 'helm install ...'"]),
  ]
}

function describeMistakes(
  { deployment, install, mistakes }: Candidate,
  base: string,
  guess: ReportGuess,
): readonly string[] {
  const download = mistakes.find(isDownloadFailure)
  const what = formatDeployment(deployment, base)
  if (download) return [guess({ kind: 'failed-download', subject: what, detail: download.message })]
  const advice =
    install && !install.isGiven
      ? ". If it needs values, delete the inventory and run init --helm 'helm install ...'"
      : ''
  return mistakes.length > 0
    ? [`${what} has ${counted(mistakes.length, 'mistake')}, which the plan lists${describeFirst(mistakes)}${advice}`]
    : []
}
