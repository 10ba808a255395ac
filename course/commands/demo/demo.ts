import { type AndamioError, exitCode, usageError } from '../../../engine/errors.ts'
import { requireConsent } from '../../../engine/play/consent/consent.ts'
import { hasTerminal, promptUser } from '../../../engine/play/consent/prompt.ts'
import { RunStopped } from '../../../engine/play/ending/stop.ts'
import { defineStep, type Step, withPlay } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { type Check, runChecks } from '../../../engine/play/steps/checks.ts'
import { chosenSystems, withCheckContext, withDefaultIds } from '../../../lab/inventory/lab-systems.ts'
import { findPodData, podDataWarning } from '../../../lab/steps/storage/pod-data.ts'

interface Show {
  /** Waits for Enter before each scene but the first. */
  readonly pause: boolean
  /** Name of the only system to show; default: all systems. */
  readonly system?: string | undefined
}

/** Refuses if there is nothing to show, and asks for confirmation. */
export const confirmDemo = ({ pause, system }: Show): Step =>
  defineStep({
    title: 'Ask before the demo begins',
    asks: true,
    async perform(run: Run): Promise<void> {
      const warnings = chosenSystems(run, system).flatMap(({ use: { shows } }) => shows ?? [])
      if (warnings.length === 0) throw nothingToShow(run, system)
      if (pause && !hasTerminal()) throw noTerminal()
      await requireConsent(
        run,
        { about: 'loss', text: [...warnings, podDataWarning].join('\n') },
        { message: 'Nothing was done', next: 'Run again, or give --yes.' },
      )
      run.gate.isConfirmed = true
    },
  })

const nothingToShow = ({ lab: { name, file } }: Run, system: string | undefined): AndamioError =>
  usageError({
    code: 'nothing-to-show',
    message: `${system ?? name} has no demo`,
    place: file,
    next: 'Enable a system with a demo in the inventory, such as vars: { raft: { replicas: 3 } }, then run up.',
  })

const noTerminal = (): AndamioError =>
  usageError({
    code: 'cannot-ask',
    message: '--pause needs a terminal',
    next: 'Run it without --pause.',
  })

/** Demonstrates the lab's systems: each command with its output. `keep` leaves the demo's files in place. */
export function demo({ keep, pause, system: name }: Show & { readonly keep: boolean }): Step {
  return defineStep({
    title: 'Show the systems of the lab',
    async perform(run: Run): Promise<void> {
      const shown = chosenSystems(run, name).filter(({ use }) => use.shows !== undefined)
      const folders = shown.flatMap(({ system, use }) => use.manifests ?? [system.name])
      await run.gate.consent(await findPodData(run, folders))
      await withCheckContext(run, keep, async labFor => {
        for (const { system } of shown)
          if (system.demo) await runScenes(run, withDefaultIds(system, await system.demo(labFor(system))), pause)
      })
    },
  })
}

/** Runs every scene under its own heading, also after a failure; the run fails if any of them did. */
export async function runScenes(run: Run, scenes: readonly Check[], pause: boolean): Promise<void> {
  let failed = 0
  for (const [number, scene] of scenes.filter(({ skip }) => skip === undefined).entries()) {
    if (pause && number > 0) await promptUser('Press Enter for the next scene ', run.signal)
    failed += await withPlay(run, scene.title, [], () => runChecks(run, [scene]))
  }
  if (failed > 0) throw new RunStopped(exitCode.failed)
}
