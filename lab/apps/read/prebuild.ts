/** The commands of an app's `prebuild`, and advice for a project whose own scripts have such commands. */

import { existsSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import type { AppEntry, ImageEntry, PrebuildEntry } from '../../../engine/inventory/app-entry.ts'
import { type AppImage, type ImageBuild, isFolder, listInputs } from '../../../kube/images/context.ts'
import { isWithin, withoutPattern } from '../../../kube/images/dockerfile.ts'
import { areBuildsUntrusted } from '../../../kube/images/store.ts'
import { showPath } from '../../../kube/manifest/read/parsed.ts'
import { submissionFolder } from '../../../kube/manifest/read/submission.ts'
import {
  findCopiedBuilds,
  findScriptBuilds,
  isSharedOutput,
  listCopiedPaths,
  ownFileAdvice,
  type ScriptBuild,
  warnOfSharedOutputs,
} from './compile-commands.ts'
import { formatPath, formatPaths, formatScalar, formatSection } from './entry-yaml.ts'
import { type Findings, listProjectFiles } from './project.ts'

/** With absolute paths. */
export interface Prebuild extends PrebuildEntry {
  readonly cwd: string
  /** Its location in the inventory. */
  readonly place: string
}

/** A command is not confined as a build is, so only the user's own project may have one. */
export const isSubmission = (): boolean => areBuildsUntrusted() || submissionFolder() !== undefined

export function readPrebuild(
  { prebuild = [], folder = '.' }: AppEntry,
  absolute: (path: string) => string,
  { place, warnings }: Findings,
): readonly Prebuild[] {
  if (prebuild.length > 0 && isSubmission()) {
    warnings.push('`prebuild` does not run for a submission, because its commands are not confined')
    return []
  }
  return prebuild.map(({ run, cwd = folder, sources, creates }, index) => ({
    run,
    cwd: absolute(cwd),
    sources: sources.map(absolute),
    creates: creates.map(absolute),
    place: `${place}.prebuild[${index}]`,
  }))
}

/** Adds the mistakes that show without running a command. `entry` has absolute paths. */
export function checkPrebuild(commands: readonly Prebuild[], entry: AppEntry, { mistakes }: Findings): void {
  const archives = Object.values(entry.images ?? {}).flatMap(image => ('archive' in image ? image.archive : []))
  const readFirst = [entry.manifests ?? [], entry.chart ?? [], entry.valuesFiles ?? [], archives].flat()
  for (const [index, { cwd, sources, creates, place }] of commands.entries()) {
    const refuse = (message: string, next: string) => mistakes.push({ code: 'app-invalid', message, place, next })
    const earlier = commands.slice(0, index).flatMap(command => command.creates)
    const isCreated = (path: string) => earlier.some(output => isWithin(path, output) || isWithin(output, path))
    const isOutput = (path: string) => creates.some(output => isWithin(path, output))
    if (!isFolder(cwd) && !isCreated(cwd))
      refuse(`There is no folder ${showPath(cwd)}`, 'Correct `cwd`. It is relative to the inventory.')
    for (const source of sources)
      if (isOutput(source))
        refuse(
          `The source ${showPath(source)} lies in \`creates\`, so its changes would not be noticed`,
          'Name only what the command writes under `creates`.',
        )
      else if (!existsSync(source) && !isCreated(source))
        refuse(
          `The source ${showPath(source)} does not exist`,
          'List files and folders under `sources`, not patterns. They are relative to the inventory.',
        )
    for (const path of readFirst.filter(isOutput))
      refuse(
        `${showPath(path)} lies in \`creates\`, but it is read before any command runs`,
        'Create it before `up`. `prebuild` is for the files that a Dockerfile copies.',
      )
  }
}

const toImages = (builds: readonly AppImage[]): readonly ImageEntry[] =>
  builds.flatMap(build => ('archive' in build ? [] : { ...build, context: build.folder }))

/** Refuses two commands that create one file for several images: all commands run before the first build. */
export function checkSharedOutputs(
  commands: readonly Prebuild[],
  builds: readonly AppImage[],
  { mistakes }: Findings,
): void {
  const countImages = (path: string) =>
    toImages(builds).filter(image => listCopiedPaths(image).some(source => isWithin(path, resolve(source)))).length
  // Commands may write their own files into one folder, which need not exist yet.
  const named = commands.flatMap(({ run, cwd }) => run.split(/[\s"'=]+/).map(word => resolve(cwd, word)))
  const isSharedFolder = (path: string) =>
    isFolder(path) || named.some(other => other !== path && isWithin(other, path))
  for (const [index, { creates, place }] of commands.entries())
    for (const path of creates) {
      const first = commands.findIndex(command => command.creates.includes(path))
      if (first < index && countImages(path) > 1 && !isSharedFolder(path))
        mistakes.push({
          code: 'app-invalid',
          message: `prebuild[${first}] also creates ${showPath(path)}, so the images that copy it would all get the last program`,
          place,
          next: `${ownFileAdvice}. If both commands make one program, join them with &&.`,
        })
    }
}

const listFilesIn = (path: string): readonly string[] => (isFolder(path) ? listProjectFiles(path) : [path])

/** For `--watch`: the commands' sources and the app's other files, without those that the commands create. */
export function listPrebuildFiles(commands: readonly Prebuild[], others: readonly string[]): readonly string[] {
  const outputs = commands.flatMap(({ creates }) => creates)
  return [...others, ...commands.flatMap(({ sources }) => sources).flatMap(listFilesIn)].filter(
    file => !outputs.some(output => isWithin(file, output)),
  )
}

interface AppSource {
  /** With absolute paths. */
  readonly entry: AppEntry
  /** The folder of the inventory. */
  readonly base: string
  readonly prebuild: readonly Prebuild[]
}

function formatPrebuild({ run, cwd, sources, creates }: ScriptBuild, { base }: AppSource): string {
  const lines = formatSection('prebuild', [
    `- run: ${formatScalar(run)}`,
    `  cwd: ${formatPath(cwd, base)}`,
    `  sources: ${formatPaths(sources, base)}`,
    `  creates: ${formatPaths(creates, base)}`,
  ])
  return lines.join('\n')
}

/** For a missing source of a `COPY`: quotes the line of a script that creates it. */
export function adviseOnScriptBuild(app: AppSource, build: ImageBuild, source: string): string | undefined {
  const path = join(build.folder, withoutPattern(source))
  const script = (app.entry.folder ? findScriptBuilds(app.entry.folder) : []).find(({ creates }) =>
    creates.some(output => isWithin(path, output) || isWithin(output, path)),
  )
  if (!script) return undefined
  const origin = `${script.place} creates it with \`${script.run}\``
  if (script.overwrittenAt && !isSubmission())
    return `${origin}, and ${script.overwrittenAt} overwrites it. If they are for different images, give each its own file. Then name the commands under \`prebuild:\`.`
  return isSubmission()
    ? `${origin}, which does not run for a submission.`
    : `${origin}. To let \`up\` run that, add to the app's entry, or uncomment there:\n${formatPrebuild(script, app)}`
}

/** Files that often lie among a program's sources, and do not go into it. */
const notCompiled = /\.(ya?ml|md|sh|txt|pdf|log)$|Dockerfile[^/]*$/

/** A checkout writes a committed program and its sources in no particular order. */
const checkoutMs = 5000

/** Warns of programs that an image copies, and that are older than the sources from which a script builds them. */
export function findOutdatedPrograms(app: AppSource, builds: readonly AppImage[]): readonly string[] {
  if (!app.entry.folder || builds.length === 0 || isSubmission()) return []
  const all = findScriptBuilds(app.entry.folder)
  if (all.length === 0) return []
  const images = toImages(builds)
  const scripts = findCopiedBuilds(all, images).filter(script => !isSharedOutput(script, images))
  const outputs = all.flatMap(({ creates }) => creates)
  const covered = app.prebuild.flatMap(({ creates }) => creates)
  const copied = builds.flatMap(listInputs).filter(file => !covered.some(output => isWithin(file, output)))
  const timeOf = (file: string) => statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? 0
  const outdated = scripts.flatMap((script): string | [] => {
    const [program] = copied
      .filter(file => script.creates.some(output => isWithin(file, output)))
      .sort((one, other) => timeOf(other) - timeOf(one))
    if (!program) return []
    const builtAt = timeOf(program) + checkoutMs
    const newer = script.sources
      .flatMap(listFilesIn)
      .filter(file => !notCompiled.test(file) && !outputs.some(output => isWithin(file, output)))
      .find(file => timeOf(file) > builtAt)
    if (!newer) return []
    const { run, place } = script
    const fix = formatPrebuild(script, app)
    return `${showPath(newer)} is newer than ${showPath(program)}, so the image has the old program. Run \`${run}\` as ${place} does, or add to the app's entry, or uncomment there:\n${fix}`
  })
  return [...(app.prebuild.length > 0 ? [] : warnOfSharedOutputs(all, images)), ...outdated]
}
