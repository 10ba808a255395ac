import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { writePrivateFile } from '../../../engine/pki/authority.ts'
import { protectionFile } from '../../../engine/play/consent/loss-gate.ts'
import { stopIfFailed } from '../../../engine/play/ending/stop.ts'
import { playList } from '../../../engine/play/plays/play-roles.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { absent, onOperator, present, type Resource } from '../../../engine/resource/resource.ts'

const title = "Store the lab's protection"

/** Stores `protect:` with the lab. An inventory without the key changes nothing: it may be the wrong one. */
export const storeProtection = (): Step =>
  defineStep({
    title,
    async perform(run: Run): Promise<void> {
      const { name, protect } = run.lab
      run.gate.storesProtection = true
      if (protect === undefined) return
      const file = protectionFile(run.stateFolder)
      const resource: Resource<true, undefined> = {
        kind: 'protection',
        id: name,
        probe: onOperator(async () => (existsSync(file) ? present(true) : absent)),
        diff: ({ is }) =>
          (is === 'present') === protect ? [] : [{ attribute: 'protect', before: !protect, after: protect }],
        apply: () => (protect ? writePrivateFile(file, '') : rm(file)),
      }
      await playList(run, title, sharedTarget, false, async () => [{ resource, role: '' }])
      stopIfFailed(run)
    },
  })
