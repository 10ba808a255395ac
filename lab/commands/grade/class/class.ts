// `grade --submissions`: grades every project of a class on a lab of its own, and keeps the marks in one folder.
import { appendFileSync, existsSync, mkdirSync, readdirSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { usageError } from '../../../../engine/errors.ts'
import { lockLab } from '../../../../engine/play/lab-lock.ts'
import { writeReport } from '../../../../engine/report/file.ts'
import { duration } from '../../../../engine/report/text.ts'
import { readJson } from '../../../../engine/state/atomic.ts'
import { hashOf } from '../../../../engine/state/hash.ts'
import { type Collection, type CollectOptions, tabulateResults } from '../collect.ts'
import { createResult, type Result, showTotal, writeResultFiles } from '../result.ts'
import { cleanText, type Submission } from '../submissions.ts'
import { Grader, markAll, type Setup, type Verdict } from './grader.ts'
import { openLabInventory } from './inventory.ts'
import { listProjects, type Project, readProject } from './projects.ts'

export interface ClassOptions extends CollectOptions, Omit<Setup, 'inventory' | 'scratch'> {
  /** A folder or a ZIP. */
  readonly submissions: string
  readonly inventory: string
  /** The folder of the marks. */
  readonly out: string
}

export interface ClassMarks extends Collection {
  /** `STUDENT: POINTS; NOTE` of every submission. */
  readonly lines: readonly string[]
  /** The number of submissions with a check that was not graded. */
  readonly incomplete: number
}

export const tableName = 'class.csv'
/** It has the commands that are for no student, and tells a folder of marks from any other. */
const classLog = 'class.log'

/** After an interruption it returns what has been graded. */
export async function gradeClass(options: ClassOptions): Promise<ClassMarks> {
  const out = openFolder(options.out)
  const lock = await lockLab(out, 'grade')
  const work = join(out, '.work')
  try {
    rmSync(work, { recursive: true, force: true })
    const inventory = await openLabInventory(options.inventory, out)
    const ownFiles = [out, ...(options.ownFiles ?? [])].filter(existsSync).map(file => realpathSync(file))
    const projects = listProjects(options.submissions, join(work, 'export'), ownFiles)
    return await gradeProjects(projects, { ...options, out, inventory, scratch: join(work, 'submission') })
  } finally {
    rmSync(work, { recursive: true, force: true })
    await lock.release()
  }
}

function openFolder(out: string): string {
  if (existsSync(out) && !existsSync(join(out, classLog)) && !isEmptyFolder(out))
    throw usageError({
      code: 'file-unwritable',
      message: `${out} exists, and is not a folder of earlier marks`,
      next: 'Name a new folder with --out.',
    })
  mkdirSync(out, { recursive: true, mode: 0o700 })
  appendFileSync(join(out, classLog), '')
  return realpathSync(out)
}

const isEmptyFolder = (path: string): boolean => existsSync(`${path}/.`) && readdirSync(path).length === 0

type ClassSetup = Setup & CollectOptions & Pick<ClassOptions, 'out'>

async function gradeProjects(projects: readonly Project[], setup: ClassSetup): Promise<ClassMarks> {
  const { rubric, out, signal, progress } = setup
  const results = new Map(projects.map(project => [project, readEarlierResult(project, setup)]))
  async function writeTable(): Promise<Collection> {
    const submissions = [...results].map(([project, result]) => toSubmission(project, result, setup))
    const collection = tabulateResults(submissions, { rubric, checks: rubric.checks }, { ...setup, total: 'points' })
    await writeReport(join(out, tableName), collection.csv)
    return collection
  }
  // Those that could not be graded may fail again, so they wait for the others.
  const listOpen = () => [
    ...projects.filter(project => !results.get(project)),
    ...projects.filter(project => results.get(project)?.checks.some(({ outcome }) => outcome === 'not-graded')),
  ]
  const open = listOpen()
  await writeTable()
  const first = new Grader(setup, join(out, classLog))
  await first.removeLab()
  if (open.length > 0) await first.checkInventory().finally(setup.inventory.remove)
  for (const [index, project] of open.entries()) {
    if (signal.aborted) break
    const began = performance.now()
    const place = `[${projects.length - open.length + index + 1}/${projects.length}] ${labelOf(project)}`
    const show = (text: string) => progress(`${place}  ${duration((performance.now() - began) / 1000)}  ${text}`)
    await gradeProject(project, { ...setup, progress: show }, result => results.set(project, result)).finally(
      writeTable,
    )
    show(summarize(results.get(project)))
  }
  const lines = projects.map(project => `${labelOf(project)}: ${summarize(results.get(project))}`)
  return { ...(await writeTable()), lines, incomplete: listOpen().length }
}

/** The result is kept even if its lab cannot be removed. */
async function gradeProject(project: Project, setup: ClassSetup, report: (result: Result) => void): Promise<void> {
  const { rubric, inventory, out } = setup
  const began = performance.now()
  const folder = join(out, folderOf(project))
  const log = join(folder, 'log.txt')
  const files = { out: join(folder, 'result.json'), html: join(folder, 'result.html') }
  mkdirSync(folder, { recursive: true })
  for (const file of Object.values(files)) rmSync(file, { force: true })
  writeFileSync(log, `${cleanText(project.path)}\n`)
  const grader = new Grader(setup, log)
  let [hash, verdict]: [string?, Verdict?] = []
  try {
    const { tree, notes } = readProject(project)
    hash = hashInputs(tree.hash(), setup)
    const graded = await grader.grade(tree)
    verdict = { ...graded, notes: [...graded.notes, ...notes] }
  } catch (error) {
    verdict = markAll(rubric, 'not-graded', cleanText((error as Error).message))
  }
  const { marks, notes } = verdict
  try {
    await grader.removeLab()
  } finally {
    const seconds = { ...grader.seconds, all: Math.round(performance.now() - began) / 1000 }
    const reasons = marks.flatMap(({ outcome, saw }) => (outcome === 'not-graded' ? saw : []))
    const note = cleanText([...new Set([...notes, ...reasons])].join('; '))
    const result: Result = {
      ...(await createResult(rubric, { target: `lab ${inventory.lab}`, marks }, project.name)),
      selfReported: false,
      submission: { hash, note, seconds },
    }
    await writeResultFiles(files, result)
    appendFileSync(log, `\n${summarize(result)}\n`)
    report(result)
  }
}

const hashInputs = (files: string, { rubric }: Setup): string => hashOf([files, rubric.scoring, rubric.namespace ?? ''])

/** Undefined if the files or the checks have changed since. */
function readEarlierResult(project: Project, setup: ClassSetup): Result | undefined {
  try {
    const result = readJson<Result>(join(setup.out, folderOf(project), 'result.json'))
    return result && result.submission?.hash === hashInputs(readProject(project).tree.hash(), setup)
      ? result
      : undefined
  } catch {
    // Grading it tells why it cannot be read.
    return undefined
  }
}

/** Two students may have one name, and a name any character. */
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
  // In a roster, the platform's id might be taken for another student's own.
  const student = roster ? cleanText(project.name) : labelOf(project)
  const handedIn = { ...result, checks: [...result.checks], student, file }
  return { ...project, results: [handedIn], problems: [] }
}
