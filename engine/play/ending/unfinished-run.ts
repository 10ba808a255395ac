// A marker file in the state folder: written at the first change of a build, and removed when the build succeeds.
import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { readStored, writeFileAtomically } from '../../state/atomic.ts'

/** A run that builds the lab. */
export interface Build {
  /** The command that completes the build. It may be run days later, so it has no flag that accepts data loss. */
  readonly advice: string
  /** The command line, which identifies the run. */
  readonly command: string
  /** False for a partial build, which deploys one app or skips roles. */
  readonly isWhole: boolean
}

const fileIn = (stateFolder: string): string => join(stateFolder, 'unfinished-run')

export function readUnfinishedRun(stateFolder: string): Omit<Build, 'isWhole'> | undefined {
  const text = readStored(fileIn(stateFolder))
  if (text === undefined) return undefined
  // A damaged record still shows that a run has not finished.
  const [, advice = 'Run up again.', command = ''] = /^([^\0\n]+)\n(.*?)\n?$/s.exec(text) ?? []
  return { advice, command }
}

/** Keeps the record of an earlier unfinished run, which may have covered more of the lab. */
export function recordUnfinishedRun(stateFolder: string, { advice, command }: Build): void {
  try {
    if (!existsSync(fileIn(stateFolder))) writeFileAtomically(fileIn(stateFolder), `${advice}\n${command}\n`)
  } catch {
    // The record is only a hint; a full disk is reported by the next write that matters.
  }
}

/** A partial run clears the record only if the same command wrote it. */
export function recordFinishedRun(stateFolder: string, { command, isWhole }: Build): void {
  if (isWhole || readUnfinishedRun(stateFolder)?.command === command) rmSync(fileIn(stateFolder), { force: true })
}
