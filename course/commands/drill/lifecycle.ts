// The steps of a drill that the command and the acceptance check share.

import { AndamioError, exitCode } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { stopIfFailed } from '../../../engine/play/ending/stop.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { CheckFailed, connectHosts } from '../../../engine/play/steps/checks.ts'
import { labelLab } from '../../../engine/report/text.ts'
import { until } from '../../../kube/checks/cluster-reader.ts'
import { type Fault, faultTargetOf, injectFaults, undoFaults, untilRecovered } from '../../../kube/faults/faults.ts'
import type { Cause } from '../../../lab/commands/status/causes.ts'
import {
  type LabState,
  listHealthProblems,
  type ObservedCluster,
  readState,
} from '../../../lab/commands/status/state.ts'
import { type DrillRecord, removeDrillRecord, writeDrillRecord } from '../../../lab/state/drill-record.ts'
import { throwIfBlocked } from '../../../lab/state/unfinished.ts'
import type { Drill } from './catalog.ts'

/** Returns the lab's objects. Throws `lab-not-ready`: a second fault could break quorum or confuse `drill judge`. */
export async function requireHealthyLab(run: Run): Promise<ObservedCluster> {
  throwIfBlocked(run, 'drill')
  const [state] = await Promise.all([readState(run), connectHosts(run)])
  stopIfFailed(run)
  const { unavailable, unready } = listHealthProblems(run, state)
  if ('nodes' in state.seen && unavailable.length + unready.length === 0) return state.seen
  throw new AndamioError(
    {
      code: 'lab-not-ready',
      message: `A drill needs a healthy lab, and ${run.lab.name} is not; nothing was changed`,
      cause: [...unavailable, ...unready].join('; '),
      next: `Find the cause: ${commandFor(run.lab, 'status')}`,
    },
    unavailable.length > 0 ? exitCode.unreachable : exitCode.failed,
  )
}

const causesOf = ({ causes }: LabState, faults: readonly Fault[]): readonly Cause[] =>
  causes.filter(({ part }) => faults.some(fault => faultTargetOf(fault) === part))

const effectLimitSeconds = 180

/** Injects the faults, waits until `status` finds a cause, and returns the causes without printing them. */
export async function startDrill(run: Run, { name }: Drill, faults: readonly Fault[]): Promise<readonly Cause[]> {
  await writeDrillRecord(run, { name, startedAt: new Date().toISOString(), hintsShown: 0, faults })
  await injectFaults(run, faults)
  let causes: readonly Cause[] = []
  await until(run, 'the fault to take effect', effectLimitSeconds, async () => {
    causes = causesOf(await readState(run), faults)
    return causes.length > 0 ? true : 'the fault has no effect yet'
  })
  return causes
}

/** Waits until the lab is healthy and `status` reports no cause for any target of the faults. */
export const waitForHealthyLab = (run: Run, faults: readonly Fault[], limitSeconds: number): Promise<number> =>
  until(run, 'the lab to recover', limitSeconds, async () => {
    const state = await readState(run)
    const { unavailable, unready } = listHealthProblems(run, state)
    const problems = [...unavailable, ...unready, ...causesOf(state, faults).map(({ message }) => message)]
    return [...new Set(problems)].join('; ') || true
  })

const recoveryLimitSeconds = 600

/** The record stays until the lab has recovered, so an interrupted undo can be repeated. */
export async function undoDrill(run: Run, { faults }: Pick<DrillRecord, 'faults'>): Promise<void> {
  await undoFaults(run, faults)
  try {
    await untilRecovered(run, faults, recoveryLimitSeconds)
    await waitForHealthyLab(run, faults, recoveryLimitSeconds)
  } catch (error) {
    if (!(error instanceof CheckFailed) || run.signal.aborted) throw error
    await removeDrillRecord(run)
    throw new AndamioError({
      code: 'lab-not-ready',
      message: `The drill is undone, but the ${labelLab(run.lab.name)} has not recovered`,
      cause: error.message,
      next: `Find the cause: ${commandFor(run.lab, 'status')}`,
    })
  }
  await removeDrillRecord(run)
}
