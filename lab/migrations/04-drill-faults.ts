// A checkpoint of 0.7.0 does not say which faults of a drill its restart has removed.
import type { Run } from '../../engine/play/run/run.ts'
import { listFaultsEndingAtBoot, readDrillRecord } from '../state/drill-record.ts'

/** The files that a revert puts in place of the checkpoint's. The drill gets the faults of all hosts that ran at the save. */
export async function migrateSavedDrill(
  checkpoint: Pick<Run, 'lab' | 'stateFolder'>,
  hosts: readonly string[],
): Promise<Readonly<Record<string, string>>> {
  const record = await readDrillRecord(checkpoint).catch(() => undefined)
  if (!record || record.suspended) return {}
  return { 'drill.json': `${JSON.stringify({ ...record, suspended: listFaultsEndingAtBoot(record, hosts) })}\n` }
}
