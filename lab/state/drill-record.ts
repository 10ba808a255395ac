// A drill's record is a file in the lab's folder, kept from before its first change until repair or undo.
import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { AndamioError } from '../../engine/errors.ts'
import { commandFor } from '../../engine/inventory/command-for.ts'
import { writePrivateFile } from '../../engine/pki/authority.ts'
import type { Run } from '../../engine/play/run/run.ts'
import { readStored } from '../../engine/state/atomic.ts'
import { endsAtBoot, type Fault, type HostFault, isFault } from '../../kube/faults/faults.ts'

export interface DrillRecord {
  readonly name: string
  readonly startedAt: string
  readonly hintsShown: number
  readonly faults: readonly Fault[]
  /** The faults that a checkpoint's restart removes, until they are injected again. */
  readonly suspended?: readonly HostFault[]
}

type LabContext = Pick<Run, 'stateFolder' | 'lab'>

const fileOf = ({ stateFolder }: LabContext): string => join(stateFolder, 'drill.json')

export const writeDrillRecord = (run: LabContext, record: DrillRecord): Promise<void> =>
  writePrivateFile(fileOf(run), `${JSON.stringify(record)}\n`)

export const removeDrillRecord = (run: LabContext): Promise<void> => rm(fileOf(run), { force: true })

export const isDrillActive = (run: LabContext): boolean => existsSync(fileOf(run))

/** Undefined if no drill is active. Throws `drill-unreadable`. */
export async function readDrillRecord(run: LabContext): Promise<DrillRecord | undefined> {
  const text = readStored(fileOf(run))
  if (text === undefined) return undefined
  try {
    const record = JSON.parse(text) as DrillRecord
    if (record.faults.every(isFault)) return record
  } catch {
    // Reported below.
  }
  throw new AndamioError({
    code: 'drill-unreadable',
    message: 'The record of the active drill is damaged, or was written by a later release',
    place: fileOf(run),
    next: `Delete it, then repair the lab by hand: ${commandFor(run.lab, 'status')} shows what is broken.`,
  })
}

export const listFaultsEndingAtBoot = ({ faults }: DrillRecord, hosts: readonly string[]): readonly HostFault[] =>
  faults.filter(endsAtBoot).filter(({ host }) => hosts.includes(host))

export const endDrillHint = ({ lab }: LabContext): string =>
  `After your repair: ${commandFor(lab, 'drill', 'judge')}\nTo give up: ${commandFor(lab, 'drill', 'undo')}`
