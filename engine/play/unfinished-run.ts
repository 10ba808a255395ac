// A file in the state folder exists from the first change of a run that builds the lab until its success.
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { writeFileAtomically } from '../state/atomic.ts'

/** A run that builds the lab. */
export interface Build {
  /** Completes it days later, so it has no flag that consents to a loss. */
  readonly advice: string
  /** Tells it from other runs: its command line. */
  readonly command: string
  /** False if it is for one app, or skips roles. */
  readonly isWhole: boolean
}

const fileIn = (stateFolder: string): string => join(stateFolder, 'unfinished-run')

export function readUnfinishedRun(stateFolder: string): Omit<Build, 'isWhole'> | undefined {
  if (!existsSync(fileIn(stateFolder))) return undefined
  const [advice = '', ...command] = readFileSync(fileIn(stateFolder), 'utf8').trim().split('\n')
  return { advice, command: command.join('\n') }
}

/** An earlier unfinished run stays on record: it may have been for more of the lab. */
export function recordUnfinishedRun(stateFolder: string, { advice, command }: Build): void {
  try {
    if (!existsSync(fileIn(stateFolder))) writeFileAtomically(fileIn(stateFolder), `${advice}\n${command}\n`)
  } catch {
    // The record is only a hint, and a full disk is reported by what needs the space.
  }
}

/** A run for a part of the lab completes only an earlier attempt of itself. */
export function recordFinishedRun(stateFolder: string, { command, isWhole }: Build): void {
  if (isWhole || readUnfinishedRun(stateFolder)?.command === command) rmSync(fileIn(stateFolder), { force: true })
}
