/** The fields that an entry has whatever its objects come from: Secrets, images, `prebuild` and `test`. */
import { join } from 'node:path'
import type { ImageEntry } from '../../../engine/inventory/app-entry.ts'
import type { Failure } from '../../../engine/report/events.ts'
import { oneLine, printable } from '../../../engine/report/text.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { normalizeImageName } from '../../../kube/images/dockerfile.ts'
import { toParseFailure } from '../../../kube/manifest/read/parsed.ts'
import type { Container } from '../../../kube/systems/images.ts'
import type { Proposal } from '../read/build-candidates.ts'
import { checkBuild } from '../read/builds.ts'
import { findCopiedBuilds, type ScriptBuild } from '../read/compile-commands.ts'
import { toBuild } from '../read/dockerfile.ts'
import { isWellKnown } from '../read/dockerfile-matching.ts'
import { formatData, formatImage, formatPath, formatPaths, formatSection } from '../read/entry-yaml.ts'
import { isInside } from '../read/project.ts'
import { draftTest } from '../read/test-field.ts'
import type { FailingBuild } from './draft.ts'
import type { Confine } from './files-outside-project.ts'
import type { findDataSources } from './secret-sources.ts'
import type { ReportGuess } from './wording.ts'

export const formatDataSources = (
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

/** The candidates for an image, each with what keeps it from being built. The first is the one to write. */
export type CheckedBuilds = readonly { readonly image: Proposal; readonly obstacles: readonly Failure[] }[]

export const checkCandidates = (
  key: string,
  candidates: readonly Proposal[],
  scriptBuilds: readonly ScriptBuild[],
): CheckedBuilds =>
  candidates
    .map(image => ({ image, obstacles: findBuildErrors(key, image, findCopiedBuilds(scriptBuilds, [image])) }))
    .sort((one, other) => one.obstacles.length - other.obstacles.length)

/** A build that cannot succeed yet stays in the entry: with a pulled image, the user's edits would never run. */
export function formatImages(
  images: ReadonlyMap<string, CheckedBuilds>,
  scriptBuilds: readonly ScriptBuild[],
  base: string,
  warnings: string[],
  guess: ReportGuess,
  confine: Confine,
): readonly string[] {
  const lines = [...images].flatMap(([key, checked]) => {
    const [first, second] = checked
    warnings.push(...(first?.obstacles ?? []).map(describeObstacle))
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
export function formatPrebuild(
  all: readonly ScriptBuild[],
  images: readonly ImageEntry[],
  base: string,
): readonly string[] {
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
export function formatTest(objects: readonly AnyObject[]): readonly string[] {
  const line = draftTest(objects)
  return line === undefined ? [] : [`# ${line}`]
}

export function findBuildErrors(
  key: string,
  image: ImageEntry,
  offered: readonly ScriptBuild[] = [],
): readonly Failure[] {
  function advise(source: string): string | undefined {
    const script = offered.find(({ creates }) => creates.some(path => isInside(join(image.context, source), path)))
    return script && `Uncomment \`prebuild\` in the inventory, or run the command of ${script.place} yourself.`
  }
  try {
    checkBuild(key, toBuild(key, image), advise)
    return []
  } catch (error) {
    return toParseFailure(error).mistakes
  }
}

const describeCause = ({ place, message, cause }: Failure): string => `${place}: ${cause ?? message}`

export const describeObstacle = (obstacle: Failure): string => `${describeCause(obstacle)}. ${obstacle.next}`

export const toFailingBuilds = (
  key: string,
  { context }: ImageEntry,
  obstacles: readonly Failure[],
  hasPrebuild = false,
): readonly FailingBuild[] =>
  obstacles.slice(0, 1).map(obstacle => ({ key, context, cause: describeCause(obstacle), hasPrebuild }))

/** Whether a registry outside this machine may have the image. */
export const mayBePublished = ({ image, imagePullPolicy }: Container): boolean =>
  imagePullPolicy !== 'Never' &&
  normalizeImageName(image) !== undefined &&
  (isWellKnown(image) || /^(?!localhost\b|127\.)[^/]+\//.test(image))
