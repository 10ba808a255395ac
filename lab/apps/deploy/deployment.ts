// The steps that surround the plays which build and apply apps. A playbook lists its steps before the apps are read,
// because the inventory is checked against those steps. So it lists these by name, and they are filled in afterwards.
import { exitCode } from '../../../engine/errors.ts'
import { RunStopped } from '../../../engine/play/ending/stop.ts'
import type { Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { forgetImages } from '../../../kube/systems/images.ts'
import { systemsOf } from '../../../kube/systems/system.ts'

export interface AppSteps {
  /** Reports the plan's findings, and runs the apps' `prebuild`. */
  readonly prepare: readonly Step[]
  /** Returns the play that applies the manifests, with what comes before and after it. */
  surround(apply: Step): readonly Step[]
}

export class Deployment {
  steps: AppSteps = { prepare: [], surround: apply => [apply] }
  readonly #prepared = new WeakMap<Run, Promise<void>>()
  readonly #building = new WeakSet<Run>()

  /** Best listed first: a failure then leaves the lab as it is. */
  prepare(): Step {
    const listPlays = () => this.steps.prepare.flatMap(({ plays = [] }) => plays)
    return {
      title: 'Check and prebuild the apps',
      roles: [],
      groups: [],
      get plays() {
        return listPlays()
      },
      perform: run => this.#prepareOnce(run),
    }
  }

  /** For a step that builds the apps' images. It prepares them, if no earlier step has. */
  building(step: Step): Step {
    const perform = async (run: Run): Promise<void> => {
      await this.#prepareOnce(run)
      this.#building.add(run)
      await step.perform(run)
    }
    return { ...step, perform }
  }

  /** For a step that may write the apps' files, which were hashed before it. Once the build has begun, its tags stay. */
  changingSources(step: Step): Step {
    const perform = async (run: Run): Promise<void> => {
      await step.perform(run)
      if (run.options.check || this.#building.has(run)) return
      for (const { system } of systemsOf(run.view(sharedTarget))) forgetImages(system, { isPending: false })
    }
    return { ...step, perform }
  }

  /** For a step that applies the apps' manifests. */
  applying(step: Step): Step {
    return this.building({ ...step, perform: run => performAll(this.steps.surround(step), run) })
  }

  #prepareOnce(run: Run): Promise<void> {
    return this.#prepared.getOrInsertComputed(run, () => performAll(this.steps.prepare, run))
  }
}

async function performAll(steps: readonly Step[], run: Run): Promise<void> {
  for (const step of steps) {
    if (run.signal.aborted) throw new RunStopped(exitCode.interrupted)
    await step.perform(run)
  }
}
