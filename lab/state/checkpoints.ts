// What other commands need to know of a lab's checkpoints.
import { existsSync } from 'node:fs'
import { AndamioError, exitCode } from '../../engine/errors.ts'
import { commandFor } from '../../engine/inventory/command-for.ts'
import { sharedTarget } from '../../engine/play/hosts.ts'
import type { Run } from '../../engine/play/run.ts'
import { defineStep, type Step } from '../../engine/play/step.ts'
import type { HostLoss } from '../../engine/report/events.ts'
import { checkpointsFolder } from '../../engine/state/layout.ts'

export const checkpointLoss = (name: string): HostLoss => ({
  host: sharedTarget,
  what: `the checkpoint ${name}`,
  consent: 'yes',
})

/** Comes first in every playbook: until a killed revert is completed, the keys may not belong to the disks. */
export const recoverCheckpoints = (holdsLock: boolean): Step =>
  defineStep({
    title: 'Complete an interrupted revert',
    offline: true,
    async perform({ lab, stateFolder, heldBy, emit }: Run): Promise<void> {
      if (heldBy || !existsSync(checkpointsFolder(stateFolder))) return
      const { CheckpointStore } = await import('./checkpoint-store/store.ts')
      const store = new CheckpointStore(stateFolder)
      if (store.hasUnfinishedRevert && !holdsLock)
        throw new AndamioError(
          {
            code: 'revert-unfinished',
            message: `A revert of the lab ${lab.name} was interrupted`,
            place: stateFolder,
            next: `Run that revert again. Or complete it and apply the inventory: ${commandFor(lab, 'up')}`,
          },
          exitCode.unreachable,
        )
      if (store.hasUnfinishedRevert) emit({ type: 'notice', level: 'info', text: 'Completing an interrupted revert.' })
      if (holdsLock) await store.recover()
    },
  })
