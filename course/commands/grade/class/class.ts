// `grade --submissions`: grades every project of a class on a lab of its own, and keeps the marks in one folder.

import { appendFileSync, existsSync, mkdirSync, realpathSync, rmSync } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import { AndamioError, usageError } from '../../../../engine/errors.ts'
import { lockLab } from '../../../../engine/play/locks/lab-lock.ts'
import type { Failure } from '../../../../engine/report/events.ts'
import { counted, duration, truncateList } from '../../../../engine/report/text.ts'
import { readJsonIfIntact } from '../../../../engine/state/atomic.ts'
import { hashOf } from '../../../../engine/state/hash.ts'
import { sandboxAdvice } from '../../../../kube/images/store.ts'
import { indexBy } from '../../../../kube/manifest/catalog.ts'
import { showPath } from '../../../../kube/manifest/read/parsed.ts'
import { whyNoSandbox } from '../../../../kube/manifest/read/submission.ts'
import { type Collection, type CollectOptions, tabulateResults } from '../collect.ts'
import { type Mark, needsDisturb } from '../marks.ts'
import { createResult, type Result, showTotal, writeResultFiles } from '../result.ts'
import { cleanText, type Submission } from '../submissions.ts'
import { openMarksFolder, tableName, writeTable } from './folder.ts'
import { Grader, type GraderOptions, isWithheld, markAll } from './grader.ts'
import { openLabInventory } from './inventory.ts'
import { listProjects, type Project, readProject } from './projects.ts'

export interface ClassOptions extends CollectOptions, Omit<GraderOptions, 'inventory' | 'scratch'> {
  /** A folder or a ZIP. */
  readonly submissions: string
  readonly inventory: string
  /** The output folder for the marks. */
  readonly out: string
}

export interface ClassMarks {
  /** A line for every submission, and what is left to do. */
  readonly summary: string
  readonly isComplete: boolean
}

/** After an interruption it returns what has been graded. */
export async function gradeClass(options: ClassOptions): Promise<ClassMarks> {
  const task = `the rubric ${options.rubric.name} for ${basename(resolve(options.submissions))}`
  const out = openMarksFolder(options.out, task)
  const lock = await lockLab(out, 'grade')
  const work = join(out, '.work')
  try {
    rmSync(work, { recursive: true, force: true })
    const inventory = await openLabInventory(options.inventory, out)
    const ownFiles = (options.ownFiles ?? []).filter(existsSync).map(file => realpathSync(file))
    if (ownFiles.includes(join(out, tableName)))
      throw usageError({ message: '--out would overwrite the roster', next: 'Keep the roster in another folder.' })
    const projects = listProjects(options.submissions, join(work, 'export'), ownFiles)
    await warnWithoutSandbox(options)
    const scratch = join(work, 'submission')
    return await gradeProjects(projects, { ...options, out, task, inventory, scratch })
  } finally {
    rmSync(work, { recursive: true, force: true })
    await lock.release()
  }
}

async function warnWithoutSandbox({ progress }: ClassOptions): Promise<void> {
  const why = await whyNoSandbox()
  if (why !== undefined)
    progress(
      `warning: the sandbox does not work on this machine (${why}). Submissions that need Helm, kustomize, Compose or a build on this machine are not graded. ${process.platform === 'linux' ? sandboxAdvice : 'Grade those on Linux.'}`,
    )
}

type ClassSetup = GraderOptions & CollectOptions & { readonly out: string; readonly task: string }
type Results = Map<Project, Result | undefined>

const listUngradedReasons = (result: Result): readonly string[] =>
  result.checks.flatMap(({ outcome, saw }) => (outcome === 'not-graded' ? saw : []))

const isWorthRetrying = (mark: Mark): boolean =>
  mark.outcome === 'not-graded' && mark.saw !== needsDisturb && !isWithheld(mark)

/** Lists the projects still to grade. Those that failed before may fail again, so they come last. */
const listPending = (results: Results): readonly Project[] =>
  [...results]
    .filter(([, result]) => !result || result.checks.some(isWorthRetrying))
    .sort(([, one], [, other]) => Number(one !== undefined) - Number(other !== undefined))
    .map(([project]) => project)

async function gradeProjects(projects: readonly Project[], setup: ClassSetup): Promise<ClassMarks> {
  const { rubric, out, task, signal, progress } = setup
  const results: Results = new Map(projects.map(project => [project, readEarlierResult(project, setup)]))
  const pending = listPending(results)
  const alreadyGradedCount = projects.length - pending.length
  const names = truncateList(projects.map(labelOf), 8).join(', ')
  progress(
    `${counted(projects.length, 'submission')}${alreadyGradedCount > 0 ? `, ${alreadyGradedCount} graded before` : ''}: ${names}`,
  )
  const setupGrader = new Grader(setup, join(out, 'class.log'))
  await setupGrader.removeLab()
  if (pending.length > 0) await setupGrader.checkInventory().finally(setup.inventory.remove)

  const movedTableWarnings: string[] = []
  function tabulate(): Collection {
    const submissions = [...results].map(([project, result]) => toSubmission(project, result, setup))
    const collection = tabulateResults(submissions, { rubric, checks: rubric.checks }, { ...setup, total: 'points' })
    movedTableWarnings.push(...writeTable(out, task, collection.csv))
    return { ...collection, warnings: [...collection.warnings, ...movedTableWarnings] }
  }
  tabulate()
  let previous: Failure | undefined
  for (const [index, project] of pending.entries()) {
    if (signal.aborted) break
    const began = performance.now()
    const progressPrefix = `[${alreadyGradedCount + index + 1}/${projects.length}] ${labelOf(project)}`
    const show = (text: string) =>
      progress(`${progressPrefix}  ${duration((performance.now() - began) / 1000)}  ${text}`)
    const failure = await gradeProject(project, results, { ...setup, progress: show }).finally(tabulate)
    show(summarize(results.get(project)))
    if (failure && failure.code === previous?.code)
      throw new AndamioError({ ...failure, message: `Two labs in a row have failed: ${failure.message}` })
    previous = failure
  }
  return summarizeClass(results, tabulate(), setup)
}

function summarizeClass(results: Results, table: Collection, { out, signal }: ClassSetup): ClassMarks {
  const graded = [...results].filter(([, result]) => result && listUngradedReasons(result).length === 0)
  const needReview = graded
    .filter(([, result]) => result?.submission?.note && result.total.earned < result.total.possible)
    .map(([project]) => labelOf(project))
  const unmatched = signal.aborted ? [] : [...table.leftOut, ...table.unmarked]
  const lines = [
    ...[...results].map(([project, result]) => `${labelOf(project)}: ${summarize(result)}`),
    ...[...unmatched, ...table.warnings, ...listCheckWarnings(results)].map(line => `  ${line}`),
    `${graded.length} of ${counted(results.size, 'submission')} graded: ${showPath(join(out, tableName))}`,
    needReview.length > 0 && `Before you publish, read the note and log.txt of: ${needReview.join(', ')}`,
    graded.length < results.size && 'For the rest, remove the cause and run the same command, or mark them by hand.',
    ...table.importWarnings,
  ]
  return {
    summary: lines.filter(Boolean).join('\n'),
    isComplete: graded.length === results.size && unmatched.length === 0,
  }
}

/** Each warning of a check once, with the students who have it. */
function listCheckWarnings(results: Results): readonly string[] {
  const students = indexBy([...results], ([, result]) =>
    (result?.checks ?? []).flatMap(({ id, warnings = [] }) => warnings.map(warning => `${id}: ${warning}`)),
  )
  return [...students].map(([warning, group]) => {
    const labels = group.map(([project]) => labelOf(project))
    return `warning for ${truncateList(labels, 3).join(', ')}: ${warning}`
  })
}

/** Returns the failure of a lab that could not be built. The result is kept even if its lab cannot be removed. */
async function gradeProject(project: Project, results: Results, setup: ClassSetup): Promise<Failure | undefined> {
  const { rubric, inventory, out } = setup
  const began = performance.now()
  const folder = join(out, folderOf(project))
  const log = join(folder, 'log.txt')
  mkdirSync(folder, { recursive: true })
  appendFileSync(log, `==> ${cleanText(project.path)}, ${new Date().toISOString()}\n`)
  const grader = new Grader(setup, log)
  let hash: string | undefined
  let marks: readonly Mark[]
  try {
    const { tree, notes } = readProject(project)
    hash = hashInputs(tree.hash(), setup)
    marks = await grader.grade(tree, notes)
  } catch (error) {
    marks = markAll(rubric, 'not-graded', cleanText((error as Error).message))
  }
  try {
    await grader.removeLab()
  } finally {
    const graded = await createResult(rubric, { target: inventory.title, marks }, project.name)
    const seconds = { ...grader.seconds, all: Math.round(performance.now() - began) / 1000 }
    const reasons = [...new Set([...listUngradedReasons(graded), ...grader.notes])].join('; ')
    const note = [reasons, ...grader.replacements].map(cleanText).filter(Boolean).join('; ')
    const result: Result = { ...graded, selfReported: false, submission: { hash, note, seconds } }
    appendFileSync(log, `\n${summarize(result)}\n\n`)
    // An earlier attempt on the same files may have graded more.
    if (result.total.notGraded <= (results.get(project)?.total.notGraded ?? result.total.possible)) {
      await replaceResult(folder, result)
      results.set(project, result)
    }
  }
  return grader.labFailure
}

async function replaceResult(folder: string, result: Result): Promise<void> {
  const files = { out: join(folder, 'result.json'), html: join(folder, 'result.html') }
  for (const file of Object.values(files)) rmSync(file, { force: true })
  await writeResultFiles(files, result)
}

const hashInputs = (files: string, { rubric, inventory, gradeArgs: [, ...flags] }: GraderOptions): string =>
  hashOf([files, rubric.scoring, inventory.hash, ...flags])

/** Undefined if the files, the checks or the inventory have changed since the earlier result. */
function readEarlierResult(project: Project, setup: ClassSetup): Result | undefined {
  try {
    const result = readJsonIfIntact<Result>(join(setup.out, folderOf(project), 'result.json'))
    return result && result.submission?.hash === hashInputs(readProject(project).tree.hash(), setup)
      ? result
      : undefined
  } catch {
    // Grading the project will report why it cannot be read.
    return undefined
  }
}

/** Adds a hash and strips punctuation: names may be duplicated and contain any character. */
function folderOf({ name, sender, path }: Project): string {
  const plain = name.normalize().match(/[\p{L}\p{N}]+/gu) ?? ['student']
  return `${plain.join('-').slice(0, 50)}-${hashOf([sender ? JSON.stringify(sender) : path]).slice(0, 6)}`
}

const labelOf = ({ name, sender }: Project): string => cleanText(sender ? `${name} (${sender.id})` : name)

const waiting = 'not graded yet'

function summarize(result: Result | undefined): string {
  if (result === undefined) return waiting
  const isGraded = result.checks.some(({ outcome }) => outcome !== 'not-graded')
  return [isGraded ? showTotal(result.total) : 'not graded', result.submission?.note].filter(Boolean).join('; ')
}

function toSubmission(project: Project, result: Result | undefined, { roster }: CollectOptions): Submission {
  if (result === undefined) return { ...project, results: [], problems: [{ file: project.path, why: waiting }] }
  const file = join(folderOf(project), 'result.html')
  // In a roster, the platform's id might be mistaken for another student's id.
  const student = roster ? cleanText(project.name) : labelOf(project)
  const handedIn = { ...result, checks: [...result.checks], student, file }
  return { ...project, results: [handedIn], problems: [] }
}
