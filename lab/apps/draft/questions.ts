/**
 * Checks a draft as the plan would, and asks about each blocker that a choice of `init` has caused. Without a terminal,
 * it only adds a file that cures one: an omitted object or a pulled image would hide a part of the user's work.
 */
import { relative } from 'node:path'
import { isExample } from '../../../engine/archive/secret-files.ts'
import { isError } from '../../../engine/errors.ts'
import { type Choice, choose } from '../../../engine/play/consent/consent.ts'
import type { Failure } from '../../../engine/report/events.ts'
import { upperFirst } from '../../../engine/report/text.ts'
import { showRef } from '../../../kube/api/objects.ts'
import { isDownloadFailure } from '../../../kube/manifest/read/renderers.ts'
import { imageUsesIn, repositoryOf } from '../../../kube/systems/images.ts'
import type { Finding } from '../check/finding.ts'
import { isWellKnown } from '../read/dockerfile-matching.ts'
import { formatPath, formatPaths, formatScalar } from '../read/entry-yaml.ts'
import { forEnvironment, forLabs, isSetAside } from '../read/manifest-search.ts'
import type { Answer } from './answers.ts'
import type { Part } from './deployment-choice.ts'
import type { Draft, Drafter } from './draft.ts'
import { mayBePublished } from './entry-fields.ts'
import { readHelmCommand } from './helm-command.ts'
import { findOnlyServices, findSpareFilesWith } from './spare-manifests.ts'
import { describeFirst } from './wording.ts'

/** What the plan's checks say about a draft. */
export interface Review {
  readonly findings: readonly Finding[]
  /** Fields of the entries that have no effect. */
  readonly idle: readonly Failure[]
  /** Pulled images that look like the project's own. */
  readonly unbuilt: readonly string[]
}

interface Setting {
  /** The folder of the project. */
  readonly root: string
  /** The folder of the inventory. */
  readonly base: string
  readonly drafter: Drafter
  review(draft: Draft): Promise<Review>
}

interface Trial extends Review {
  readonly draft: Draft
  readonly answers: readonly Answer[]
}

interface Question extends Choice<readonly Answer[]> {
  /** Without a terminal: the answer to take, or the warning to give. */
  readonly unasked?: readonly Answer[] | string | undefined
}

/** Each trial renders the app again. */
const maxCandidates = 5

/** Returns the draft with all answers. */
export async function settleDraft(setting: Setting): Promise<{ draft: Draft; warnings: readonly string[] }> {
  const interview = new Interview(setting, await runTrial(setting, []))
  // Values decide which objects there are, and the objects decide which images.
  for (const ask of [
    askForValues,
    askForNamespace,
    askForOmissions,
    askForFiles,
    askForServices,
    askForBuilds,
    askForJobs,
  ])
    await ask(interview)
  const { draft, idle } = interview.current
  const refusals = idle.map(({ message, next }) => `the plan will refuse the entry: ${message}. ${next}`)
  return { draft, warnings: [...interview.warnings, ...refusals] }
}

async function runTrial({ drafter, review }: Setting, answers: readonly Answer[]): Promise<Trial> {
  const draft = await drafter(answers)
  // A converted Compose file is not written yet, and a file that cannot be read may have any object.
  const isReadable = draft.parts.length > 0 && draft.parts.every(({ mistakes }) => mistakes.length === 0)
  return { draft, answers, ...(isReadable ? await review(draft) : { findings: [], idle: [], unbuilt: [] }) }
}

class Interview {
  readonly setting: Setting
  readonly warnings: string[] = []
  current: Trial
  /** The trials that begin at the current one. */
  readonly #trials = new Map<string, Promise<Trial>>()

  constructor(setting: Setting, first: Trial) {
    this.setting = setting
    this.current = first
  }

  /** The draft as it would be with these answers too. */
  try(answers: readonly Answer[]): Promise<Trial> {
    return this.#trials.getOrInsertComputed(JSON.stringify(answers), () =>
      runTrial(this.setting, [...this.current.answers, ...answers]),
    )
  }

  async ask({ unasked = [], ...choice }: Question): Promise<void> {
    const interrupted = { message: 'A question was not answered', next: 'Nothing was written. Run init again.' }
    const answers = (await choose(choice, interrupted)) ?? unasked
    if (typeof answers === 'string') this.warnings.push(answers)
    else if (answers.length > 0) {
      this.current = await this.try(answers)
      this.#trials.clear()
    }
  }

  /** Yields the current findings that have a key, also those that an answer brings, and each key once. */
  *findingsBy(keyOf: (finding: Finding) => string | undefined): Generator<Finding> {
    const seen = new Set<string | undefined>([undefined])
    for (;;) {
      const finding = this.current.findings.find(each => !seen.has(keyOf(each)))
      if (!finding) return
      seen.add(keyOf(finding))
      yield finding
    }
  }

  show(path: string): string {
    return formatPath(path, this.setting.base)
  }
}

const appOf = ({ declared }: Finding): string => declared.bundle.name

function listBlockers({ draft, findings }: Trial, app: string): readonly string[] {
  const mistakes = draft.parts.find(({ name }) => name === app)?.mistakes ?? []
  if (mistakes.length > 0) return [`it has a mistake${describeFirst(mistakes)}`]
  return findings.filter(finding => appOf(finding) === app && isError(finding)).map(({ message }) => message)
}

/** Lower is better. A chart that cannot be rendered hides its other blockers. */
function rate(trial: Trial, app: string): number {
  const isUnreadable = trial.draft.parts.some(({ name, mistakes }) => name === app && mistakes.length > 0)
  return isUnreadable ? Number.MAX_SAFE_INTEGER : listBlockers(trial, app).length
}

/** An example has placeholders, a file for production may have its passwords and addresses, and an old one is obsolete. */
function isFitForLab(file: string, root: string): boolean {
  const path = relative(root, file)
  return !isExample(file) && !isSetAside(path) && (forLabs.test(path) || !forEnvironment.test(path))
}

/** Wrong values may pass every check, so the only chart of a project is asked about even without a blocker. */
async function askForValues(interview: Interview): Promise<void> {
  const { root, base } = interview.setting
  const { parts } = interview.current.draft
  for (const part of parts) {
    const { name, deployment, install, mistakes } = part
    if (!('chart' in deployment) || !install || install.isGiven || mistakes.some(isDownloadFailure)) continue
    const { chart } = deployment
    const [blocker] = listBlockers(interview.current, name)
    if (!blocker && parts.length > 1) continue
    const own = install.fields.valuesFiles ? [install.fields.valuesFiles] : []
    const others = install.alternatives
      .toSorted((one, other) => rankValues(one, root) - rankValues(other, root))
      .map(valuesFiles => {
        const alternatives = [...own, ...install.alternatives.filter(other => other !== valuesFiles)]
        const changed = { ...install, fields: { ...install.fields, valuesFiles }, alternatives }
        return {
          text: `with ${formatPaths(valuesFiles, base)}`,
          value: [{ is: 'install', chart, install: changed }] as const,
          valuesFiles,
        }
      })
    const kept = { text: describeInstall(part, base), value: [] }
    const cures = blocker ? await findCures(interview, others, trial => rate(trial, name)) : []
    const cure = cures.find(({ valuesFiles }) => valuesFiles.every(file => isFitForLab(file, root))) ?? cures[0]
    await interview.ask({
      text: `How do you install the chart ${interview.show(chart)}?${blocker ? ` ${upperFirst(kept.text)}, ${blocker}.` : ''}`,
      options: cure ? [cure, kept, ...others.filter(other => other !== cure)] : [kept, ...others],
      otherwise: {
        text: 'or paste your `helm install` command',
        parse: line => [{ is: 'install', ...readHelmCommand(line, root, [chart]) }],
      },
      unasked:
        cure && !cure.valuesFiles.every(file => isFitForLab(file, root))
          ? `${kept.text}, ${blocker}. To cure that, write under apps.${name}: \`valuesFiles: ${formatPaths(cure.valuesFiles, base)}\``
          : cure?.value,
    })
  }
}

const rankValues = (files: readonly string[], root: string): number =>
  files.some(file => forLabs.test(relative(root, file))) ? 0 : files.every(file => isFitForLab(file, root)) ? 1 : 2

function describeInstall({ install }: Part, base: string): string {
  const { release, namespace, valuesFiles } = install?.fields ?? {}
  const values = `with ${valuesFiles ? formatPaths(valuesFiles, base) : 'its default values'}`
  return [values, release ? `as ${release}` : [], namespace ? `in ${namespace}` : []].flat().join(' ')
}

/** The options that lower the rating, the best first. */
async function findCures<Option extends Question['options'][number]>(
  interview: Interview,
  options: readonly Option[],
  rateTrial: (trial: Trial) => number,
): Promise<readonly Option[]> {
  const rated = []
  for (const option of options.slice(0, maxCandidates))
    rated.push({ option, rating: rateTrial(await interview.try(option.value)) })
  return rated
    .filter(({ rating }) => rating < rateTrial(interview.current))
    .sort((one, other) => one.rating - other.rating)
    .map(({ option }) => option)
}

/** Authors leave `-n` to their commands, and name the namespace in only some objects. The plan names the line to write. */
async function askForNamespace(interview: Interview): Promise<void> {
  for (const { name: app, objects, install } of interview.current.draft.parts) {
    const lacking = interview.current.findings.find(
      one => appOf(one) === app && one.undeclared?.namespace === 'default',
    )
    if (!lacking || install?.fields.namespace) continue
    const named = new Set(objects.flatMap(({ metadata }) => metadata.namespace ?? []))
    const options = [...named].map(namespace => ({
      text: `put the objects that name no namespace into ${namespace}`,
      value: [{ is: 'namespace', app, namespace }] as const,
    }))
    const cures = await findCures(interview, options, trial => trial.findings.filter(one => one.undeclared).length)
    if (cures.length > 0)
      await interview.ask({
        text: `${lacking.message}.`,
        options: [...cures, { text: 'leave them in default', value: [] }],
      })
  }
}

async function askForOmissions(interview: Interview): Promise<void> {
  const keyOf = (finding: Finding) => finding.omit && `${appOf(finding)} ${finding.omit}`
  for (const finding of interview.findingsBy(keyOf)) {
    const { message, omit: patterns = [] } = finding
    const app = appOf(finding)
    const omit = { text: `leave out ${patterns.join(', ')}`, value: [{ is: 'omit', app, patterns }] as const }
    const keep = { text: 'keep all objects; the plan says what they need', value: [] }
    // Other objects may need what these would have made.
    const [cure] = await findCures(
      interview,
      [omit],
      trial => trial.findings.filter(one => isError(one) || one.omit).length,
    )
    await interview.ask({
      text: `${message}.`,
      options: cure ? [omit, keep] : [keep, omit],
      unasked: `${message}. To run the app without that, write under apps.${app}: \`omit: [${patterns.map(formatScalar).join(', ')}]\``,
    })
  }
}

async function askForFiles(interview: Interview): Promise<void> {
  const { root } = interview.setting
  const keyOf = ({ undeclared }: Finding) => undeclared && showRef(undeclared)
  for (const finding of interview.findingsBy(keyOf)) {
    const { undeclared, message } = finding
    const [app, has = ''] = [appOf(finding), keyOf(finding)]
    const files = undeclared ? findSpareFilesWith(undeclared, root, interview.current.draft) : []
    const options = files.map(file => ({
      text: `add ${interview.show(file)}`,
      value: [{ is: 'add', app, file, has }] as const,
      file,
      isFit: isFitForLab(file, root),
    }))
    const cures = await findCures(interview, options, trial => trial.findings.filter(one => keyOf(one) === has).length)
    if (cures.length === 0) continue
    const { fit = [], unfit = [] } = Object.groupBy(cures, ({ isFit }) => (isFit ? 'fit' : 'unfit'))
    const lack = message.replace('no file declares', "the app's manifests lack")
    const lines = cures.map(({ file }) => interview.show(file)).join(' or ')
    await interview.ask({
      text: `${lack}.`,
      options: [...fit, { text: 'add no file', value: [] }, ...unfit],
      unasked:
        fit.length === 1 ? fit[0]?.value : `${lack}. To supply it, add ${lines} to \`manifests\` under apps.${app}`,
    })
  }
}

/** Pods without a Service are no blocker, so such a file is never added unasked. */
async function askForServices(interview: Interview): Promise<void> {
  for (const [app, found] of Map.groupBy(findOnlyServices(interview.current.draft), ({ app }) => app)) {
    const files = found.map(({ file }) => interview.show(file)).join(', ')
    const text = `only a file that is left out has a Service for ${found.map(({ workload }) => workload).join(', ')}`
    await interview.ask({
      text: `${upperFirst(text)}.`,
      options: [
        { text: `add ${files}`, value: found.map(({ file, service }) => ({ is: 'add', app, file, has: service })) },
        { text: 'add no file', value: [] },
      ],
      unasked: `${text}. If that is part of the app, add ${files} to \`manifests\` under apps.${app}`,
    })
  }
}

/** Without a terminal, the draft's warnings and the plan name the lines to write. */
async function askForBuilds(interview: Interview): Promise<void> {
  const { draft, unbuilt } = interview.current
  const others = [...new Map(draft.objects.flatMap(imageUsesIn).map(use => [use.image, use])).values()].filter(
    ({ image }) => !isWellKnown(image),
  )
  const doubtful =
    !draft.hasBuilds && others.length <= 3 ? others : others.filter(({ image }) => unbuilt.includes(image))
  for (const use of doubtful) {
    const { image } = use
    const builds = interview.current.draft.unusedDockerfiles.map(dockerfile => ({
      text: `build it from ${interview.show(dockerfile)}`,
      value: [{ is: 'build', image, dockerfile }] as const,
    }))
    if (builds.length === 0) break
    const hasOtherTags = others.some(other => other !== use && repositoryOf(other.image) === repositoryOf(image))
    const pull = { text: 'pull it', value: [{ is: 'pull', key: hasOtherTags ? image : repositoryOf(image) }] as const }
    await interview.ask({
      text: `No Dockerfile has the name of the image ${image}.`,
      options: mayBePublished(use) ? [pull, ...builds] : [...builds, pull],
    })
  }
  for (const { key, context, cause, hasPrebuild } of interview.current.draft.failingBuilds) {
    const pull = {
      text: `pull it from its registry; your edits in ${interview.show(context)} will not run`,
      value: [{ is: 'pull', key }] as const,
    }
    const build = { text: 'build it, once you have fixed that', value: [] }
    await interview.ask({
      text: `The image ${key} cannot be built yet. ${cause}.`,
      options: hasPrebuild ? [build, pull] : [pull, build],
    })
  }
}

async function askForJobs(interview: Interview): Promise<void> {
  for (const { service, isNeeded } of interview.current.draft.possibleJobs ?? []) {
    const option = (text: string, runs: 'always' | 'once' | 'never') => ({
      text,
      value: [{ is: 'service', service, runs }] as const,
    })
    await interview.ask({
      text: `The service ${service} has no port, health check or \`restart: always\`. A Deployment fails if its program ends.`,
      options: [
        option('it keeps running', 'always'),
        option('it is a job that runs once', 'once'),
        ...(isNeeded ? [] : [option('leave it out', 'never')]),
      ],
    })
  }
}
