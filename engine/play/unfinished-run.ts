// A file in the state folder exists from the first change of a run that builds the lab until its success.
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { writeFileAtomically } from '../state/atomic.ts'

const fileIn = (stateFolder: string): string => join(stateFolder, 'unfinished-run')

/** The command line of that run. */
export const readUnfinishedRun = (stateFolder: string): string | undefined =>
  existsSync(fileIn(stateFolder)) ? readFileSync(fileIn(stateFolder), 'utf8').trim() : undefined

/** An earlier unfinished run stays on record: it may have been for more of the lab. */
export function recordUnfinishedRun(stateFolder: string, command: string): void {
  try {
    if (readUnfinishedRun(stateFolder) === undefined) writeFileAtomically(fileIn(stateFolder), `${command}\n`)
  } catch {
    // The record is only a hint, and a full disk is reported by what needs the space.
  }
}

/** A run for a part of the lab completes only an earlier attempt of itself. */
export function recordFinishedRun(stateFolder: string, command: string, isWhole: boolean): void {
  if (isWhole || readUnfinishedRun(stateFolder) === command) rmSync(fileIn(stateFolder), { force: true })
}
