// What commands say about work that has begun and not ended. The table of entries decides which commands it concerns.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { AndamioError, exitCode } from '../../engine/errors.ts'
import { commandFor } from '../../engine/inventory/command-for.ts'
import { readUnfinishedRun } from '../../engine/play/ending/unfinished-run.ts'
import type { Run } from '../../engine/play/run/run.ts'
import { labelLab } from '../../engine/report/text.ts'
import { endDrillHint } from './drill-record.ts'
import { type Command, type EntryName, stateEntries } from './entries.ts'
import { readRestoreCommand, restoreMarker } from './restore-marker.ts'

type Lab = Pick<Run, 'lab' | 'stateFolder'>

interface Messages {
  readonly entry: EntryName
  refusal?(lab: Lab, command: Command): AndamioError
  warning?(lab: Lab): string | undefined
}

const adviseOnRestore = (lab: Lab): string => `Complete it: ${readRestoreCommand(lab)}`

const messages: readonly Messages[] = [
  {
    entry: 'checkpoints/.revert',
    refusal: ({ lab, stateFolder }) =>
      new AndamioError(
        {
          code: 'revert-unfinished',
          message: `A revert of the ${labelLab(lab.name)} was interrupted`,
          place: stateFolder,
          next: `Run that revert again. Or complete it and apply the inventory: ${commandFor(lab, 'up')}`,
        },
        exitCode.unreachable,
      ),
  },
  {
    entry: 'unfinished-restore',
    refusal: run =>
      new AndamioError({
        code: 'restore-unfinished',
        message: `A restore of the ${labelLab(run.lab.name)} has not finished; nothing was changed`,
        place: restoreMarker(run),
        next: `${adviseOnRestore(run)}\nTo abandon it and keep the lab as it is now, delete ${restoreMarker(run)}.`,
      }),
    warning: run => `The checkpoint has an unfinished restore. ${adviseOnRestore(run)}`,
  },
  {
    entry: 'drill.json',
    refusal: (run, command) =>
      new AndamioError({
        code: 'drill-active',
        message: `A drill is active on the ${labelLab(run.lab.name)}; nothing was changed`,
        cause: command === 'backup' ? 'A backup would include the injected fault.' : 'One drill runs at a time.',
        next: endDrillHint(run),
      }),
    warning: run => `A drill is active on this lab.\n${endDrillHint(run)}`,
  },
  {
    entry: 'unfinished-run',
    warning: run =>
      existsSync(restoreMarker(run))
        ? undefined
        : `The checkpoint has an unfinished run. Complete it, with --update if it was an update: ${readUnfinishedRun(run.stateFolder)?.advice}`,
  },
]

const findUnfinished = ({ stateFolder }: Lab, effect: 'stops' | 'warns', command: Command): readonly Messages[] =>
  messages.filter(({ entry }) => stateEntries[entry][effect]?.includes(command) && existsSync(join(stateFolder, entry)))

export const hasWarning = (lab: Lab, command: Command): boolean => findUnfinished(lab, 'warns', command).length > 0

export const isBlocked = (lab: Lab, command: Command): boolean => findUnfinished(lab, 'stops', command).length > 0

/** Throws `revert-unfinished`, `restore-unfinished` or `drill-active`. */
export function throwIfBlocked(lab: Lab, command: Command): void {
  for (const { refusal } of findUnfinished(lab, 'stops', command)) if (refusal) throw refusal(lab, command)
}

export function remindOfUnfinished(run: Run, command: Command): void {
  for (const text of findUnfinished(run, 'warns', command).flatMap(({ warning }) => warning?.(run) ?? []))
    run.ending.remind(text)
}
