/** Drafts the entry for a Compose project, together with its manifests. */
import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { usageError } from '../../../../engine/errors.ts'
import { manifestFilesIn } from '../../../../kube/manifest/read/files.ts'
import { showPath } from '../../../../kube/manifest/read/parsed.ts'
import { imageUsesIn, keyFor } from '../../../../kube/systems/images.ts'
import type { Guess } from '../../guesses.ts'
import { formatImage, formatPath, formatScalar, formatSection, isComment } from '../../read/entry-yaml.ts'
import { objectsIn } from '../../read/manifest-search.ts'
import { listProjectFiles } from '../../read/project.ts'
import { type Answer, answersOf } from '../answers.ts'
import type { Project } from '../deployment-choice.ts'
import type { Draft, Drafter } from '../draft.ts'
import {
  describeObstacle,
  findBuildErrors,
  formatDataSources,
  formatTest,
  mayBePublished,
  toFailingBuilds,
} from '../entry-fields.ts'
import { confineTo } from '../files-outside-project.ts'
import { formatSync } from '../sync-field.ts'
import { recordIn } from '../wording.ts'
import { type ComposeProject, readCompose } from './config.ts'
import { convertCompose, isConverted } from './convert.ts'

export async function createComposeDrafter(
  project: Pick<Project, 'root' | 'name'>,
  composeFiles: readonly string[],
  base: string,
): Promise<Drafter> {
  const folder = join(project.root, 'k8s')
  if (!isConverted(folder) && listProjectFiles(folder).length > 0)
    throw usageError({
      code: 'app-invalid',
      message: 'The folder for the manifests of the Compose file has other files',
      mayWorkElsewhere: true,
      place: showPath(folder),
      next: 'Rename it, and run the command again. Nothing was written.',
    })
  const written = await readCompose(composeFiles)
  return async answers => draftEntry(project, withAnswers(written, answers), folder, base)
}

function withAnswers(project: ComposeProject, answers: readonly Answer[]): ComposeProject {
  const runs = new Map(answersOf(answers, 'service').map(answer => [answer.service, answer.runs]))
  const pulled = answersOf(answers, 'pull').map(({ key }) => key)
  const services = Object.entries(project.services)
    .filter(([key]) => runs.get(key) !== 'never')
    .map(([key, service]) => {
      const { build: _, ...withoutBuild } = service
      return [key, pulled.includes(service.image ?? '') ? withoutBuild : service]
    })
  return { ...project, runs, services: Object.fromEntries(services) }
}

/** Manifests of an earlier conversion are kept, and only their inventory entry is drafted again. */
function draftEntry(
  { root, name }: Pick<Project, 'root' | 'name'>,
  project: ComposeProject,
  folder: string,
  base: string,
): Draft {
  const isKept = isConverted(folder)
  const conversion = convertCompose(project, root)
  const { objects, forwards } = conversion
  // Kept manifests may have been edited, and do not use a Dockerfile that only this conversion would write.
  const uses = (isKept ? objectsIn(manifestFilesIn(folder)) : objects).flatMap(imageUsesIn)
  const isUsed = (key: string) => uses.some(({ image }) => keyFor(image, [key]))
  const pull = conversion.pull.filter(isUsed)
  const images = [...conversion.images].filter(
    ([key, { dockerfile = '' }]) =>
      !isKept || (isUsed(key) && (dirname(dockerfile) !== folder || existsSync(dockerfile))),
  )
  const guesses: Guess[] = []
  const warnings = isKept
    ? [`${showPath(folder)} is kept as it is; to convert the Compose file again, delete it and the inventory`]
    : conversion.warnings.map(text =>
        conversion.dropped.includes(text) ? recordIn(guesses)({ kind: 'dropped-setting', subject: text }) : text,
      )
  const files = new Map(isKept ? [] : [...conversion.files].map(([file, text]) => [join(folder, file), text]))
  const services = Object.values(project.services)
  const failingBuilds = images.flatMap(([key, entry]) => {
    const obstacles = files.has(entry.dockerfile ?? '') ? [] : findBuildErrors(key, entry)
    warnings.push(...obstacles.map(describeObstacle))
    const { image = '' } = services.find(({ build }) => build?.context === entry.context) ?? {}
    return !isKept && mayBePublished({ image }) ? toFailingBuilds(image, entry, obstacles) : []
  })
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
  const possibleJobs = (isKept ? [] : conversion.possibleJobs).map(service => ({
    service,
    isNeeded: services.length === 1 || services.some(({ depends_on = {} }) => service in depends_on),
  }))
  return {
    format: () => ({ lines, warnings, guesses }),
    objects,
    hasBuilds: images.length > 0,
    parts: [],
    failingBuilds,
    unusedDockerfiles: [],
    possibleJobs,
    files,
    forwards,
  }
}
