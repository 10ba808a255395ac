// The lab's side of `andamio env`.

import { statSync } from 'node:fs'
import { delimiter } from 'node:path'
import { AndamioError, usageError } from '../../../engine/errors.ts'
import { programsFolder } from '../../../engine/inventory/called-as.mjs'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { hasHosts } from '../../../engine/play/context.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { labelLab } from '../../../engine/report/text.ts'
import { unknown } from '../../../engine/resource/resource.ts'
import { KubectlSettings } from '../../../kube/kubectl-settings.ts'
import type { TerminalLayout } from '../../../kube/terminal.ts'
import { hasCluster } from '../../inventory/own-roles.ts'
import { portableName } from '../../inventory/selected-inventory.ts'
import { withOtherLabs } from '../../steps/access/other-labs.ts'
import { connectTerminal, createTerminal, locateTerminal } from '../../steps/access/terminals.ts'
import { adviseOnCluster } from '../../steps/cluster/manual-cluster.ts'

export interface Selection {
  /** `lab practice (local)` */
  readonly lab: string
  readonly inventory: string
  readonly terminal: TerminalLayout
  /** What keeps kubectl from working, and what to do about it. */
  readonly advice: readonly string[]
}

/** Also succeeds for a lab that is missing, stopped or broken: the terminal is needed to repair it. */
export async function selectLab(run: Run): Promise<Selection> {
  const { name, provider, file, asked } = run.lab
  if (!statSync(file).isFile() || /^\/dev\/(stdin|fd\/)/.test(file))
    throw usageError({ message: `Later commands cannot read ${file} again`, next: 'Save the inventory in a file.' })
  const terminal = await locateTerminal(run)
  refuseDelimiter(programsFolder, 'PATH', 'Move andamio to a folder without one.')
  refuseDelimiter(terminal.folder, 'KUBECONFIG', 'Use andamio with --inventory, and kubeconfig --merge for Helm.')
  await createTerminal(run, terminal)
  const settings = new KubectlSettings(name, run.stateFolder)
  const advice = [
    ...(hasCluster(run.lab) ? await connect(run, terminal) : [`The ${labelLab(name)} has no Kubernetes.`]),
    ...(await settings.adviseIfUnusable(asked)),
    ...(await settings.adviseIfForeign(asked)),
  ]
  return { lab: `${labelLab(name)} (${provider})`, inventory: portableName(file), terminal, advice }
}

function refuseDelimiter(place: string, variable: string, next: string): void {
  if (place.includes(delimiter))
    throw usageError({ message: `${variable} cannot hold a path with a colon`, place, next })
}

async function connect(run: Run, terminal: TerminalLayout): Promise<readonly string[]> {
  const {
    lab,
    hosts: { found },
  } = run
  const advice = await connectTerminal(run, terminal).catch((error: unknown) => {
    if (error instanceof AndamioError && !run.signal.aborted) return unknown(error.failure.message)
    throw error
  })
  if (advice.is === 'unknown')
    return [`The ${labelLab(lab.name)} does not answer: ${advice.why}. See: ${commandFor(lab, 'status')}`]
  if (advice.is === 'absent') {
    const isStopped = [...found.values()].some(({ is }) => is === 'stopped')
    const state = isStopped ? 'is stopped' : hasHosts(run.hosts) ? 'has no cluster' : 'does not exist'
    return [
      withOtherLabs(
        run,
        `The ${labelLab(lab.name)} ${state}. ${adviseOnCluster(run, isStopped ? 'Start it' : 'Build it')}`,
      ),
    ]
  }
  return advice.state
}
