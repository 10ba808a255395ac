// The output folder for a class's marks. It belongs to one assignment, and the teacher's edits in it are kept.
import { existsSync, mkdirSync, readdirSync, realpathSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { usageError } from '../../../../engine/errors.ts'
import { readJson, readStored, writeFileAtomically } from '../../../../engine/state/atomic.ts'
import { hashOf } from '../../../../engine/state/hash.ts'

export const tableName = 'class.csv'
const recordName = '.marks.json'

interface MarksRecord {
  /** The names of the rubric and of the submissions' folder, set when the table is first written. */
  readonly task?: string
  /** The hash of the table as it was written. */
  readonly table?: string
}

export const hasMarks = (folder: string): boolean => existsSync(join(folder, recordName))
const readRecord = (folder: string): MarksRecord => readJson(join(folder, recordName)) ?? {}
const isEmptyFolder = (path: string): boolean => existsSync(`${path}/.`) && readdirSync(path).length === 0

/** Returns the folder's real path. Throws `file-unwritable`. */
export function openMarksFolder(out: string, task: string): string {
  const refuse = (why: string) =>
    usageError({ code: 'file-unwritable', message: `${out} ${why}`, next: 'Choose a new folder with --out.' })
  if (!hasMarks(out)) {
    if (existsSync(out) && !isEmptyFolder(out)) throw refuse('exists, and is not a folder of earlier marks')
    mkdirSync(out, { recursive: true, mode: 0o700 })
    writeFileAtomically(join(out, recordName), '{}')
  }
  const { task: earlier = task } = readRecord(out)
  if (earlier !== task) throw refuse(`has the marks of ${earlier}`)
  return realpathSync(out)
}

/** Returns a warning if it has moved an edited table aside. */
export function writeTable(folder: string, task: string, csv: string): readonly string[] {
  const file = join(folder, tableName)
  const currentHash = existsSync(file) && hashOf([readStored(file) ?? ''])
  const editedCopyName =
    currentHash && currentHash !== readRecord(folder).table && `class-edited-${currentHash.slice(0, 6)}.csv`
  if (editedCopyName) renameSync(file, join(folder, editedCopyName))
  writeFileAtomically(file, csv)
  writeFileAtomically(join(folder, recordName), JSON.stringify({ task, table: hashOf([csv]) }))
  return editedCopyName ? [`Your edited ${tableName} is now ${editedCopyName}.`] : []
}
