import type { HostLoss, RunEnd } from './events.ts'
import type { Tally } from './tally.ts'
import { joinHosts } from './text.ts'

export const lossText = ({ what, detail }: HostLoss): string => (detail ? `${what}, ${detail}` : what)

/** A run that ends early has consent for its data losses, but may not have caused them. */
export function lossVerb({ risk }: HostLoss, { check }: Tally, end: RunEnd | undefined): string {
  if (risk) return 'may be lost'
  if (check) return 'would destroy'
  return end?.exit === 0 ? 'destroyed' : 'may be lost'
}

/** For the heading of a report: `2 losses of data`, `newest backup: 9 days ago`. */
export function lossSummary({ losses: { length }, newestBackup }: Tally): readonly string[] {
  if (length === 0) return []
  const count = `${length} ${length === 1 ? 'loss' : 'losses'} of data`
  return newestBackup ? [count, `newest backup: ${newestBackup.summary}`] : [count]
}

export const groupLosses = (losses: readonly HostLoss[]): readonly HostLoss[] =>
  joinHosts(losses, loss => `${loss.risk}\0${lossText(loss)}`)

/** One text for each host, or for hosts that lose the same. */
export function listLossesByHost(losses: readonly HostLoss[]): readonly { host: string; text: string }[] {
  const groups = groupLosses(losses)
  const textOf = (name: string): string => groups.flatMap(loss => (loss.host === name ? lossText(loss) : [])).join('; ')
  return [...new Set(groups.map(({ host }) => host))].map(host => ({ host, text: textOf(host) }))
}
