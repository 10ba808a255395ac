// A boot repairs some faults. That is fair if the student reboots, but a checkpoint's restart must leave the drill as
// it was. The drill's record notes these faults, so they go into the checkpoint and survive an interruption.
import type { Run } from '../../../engine/play/run/run.ts'
import { injectFaults, isAnyFaultActive } from '../../../kube/faults/faults.ts'
import {
  type DrillRecord,
  listFaultsEndingAtBoot,
  readDrillRecord,
  writeDrillRecord,
} from '../../state/drill-record.ts'

/** An unreadable record is part of the lab as it is. `drill` reports it. */
const readRecord = async (run: Run): Promise<DrillRecord | undefined> =>
  run.options.check ? undefined : readDrillRecord(run).catch(() => undefined)

/** Before these hosts shut down: notes their faults that are still there. A host that does not answer has its fault. */
export async function suspendDrill(run: Run, hosts: readonly string[]): Promise<void> {
  const record = await readRecord(run)
  if (!record || record.suspended?.length) return
  const present = listFaultsEndingAtBoot(record, hosts).map(async fault =>
    (await isAnyFaultActive(run, [fault]).catch(() => true)) ? [fault] : [],
  )
  await writeDrillRecord(run, { ...record, suspended: (await Promise.all(present)).flat() })
}

/** Injects the noted faults of running hosts again, once `awaitHosts` has returned. */
export async function resumeDrill(run: Run, awaitHosts?: (hosts: readonly string[]) => Promise<void>): Promise<void> {
  const record = await readRecord(run)
  const { suspended = [] } = record ?? {}
  const faults = suspended.filter(({ host }) => run.hosts.found.get(host)?.is === 'running')
  if (!record || faults.length === 0) return
  await awaitHosts?.(faults.map(({ host }) => host))
  await injectFaults(run, faults)
  await writeDrillRecord(run, { ...record, suspended: suspended.filter(fault => !faults.includes(fault)) })
}
