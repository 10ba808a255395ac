import type { HostLoss, RunEnd } from './events.ts'
import type { Tally } from './tally.ts'

export const lossText = ({ what, detail }: HostLoss): string => (detail ? `${what}, ${detail}` : what)

/** A run that ends early has consent for its data losses, but may not have caused them. */
export function lossVerb({ risk }: HostLoss, { check }: Tally, end: RunEnd | undefined): string {
  if (risk) return 'may be lost'
  if (check) return 'would destroy'
  return end?.exit === 0 ? 'destroyed' : 'may be lost'
}

/** For the last line of a run: `2 losses of data`, `newest backup: 9 days ago`. */
export function lossSummary({ losses: { length }, newestBackup }: Tally): readonly string[] {
  if (length === 0) return []
  const count = `${length} ${length === 1 ? 'loss' : 'losses'} of data`
  return newestBackup ? [count, `newest backup: ${newestBackup.summary}`] : [count]
}
