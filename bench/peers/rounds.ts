import type { Sample } from '../results.ts'

/** Rotates a list, so that the contender that ran first in one round runs last in the next. */
export const rotate = <T>(list: readonly T[], by: number): readonly T[] => {
  const at = by % list.length
  return [...list.slice(at), ...list.slice(0, at)]
}

/** Returns a line of progress. */
export function describeSample(
  round: number,
  name: string,
  { seconds, cpuSeconds = 0, hostCpuSeconds = 0, othersCpuSeconds = 0 }: Sample,
): string {
  const cpuSummary = `CPU time: ${cpuSeconds.toFixed(2)} s here, ${hostCpuSeconds.toFixed(1)} s on the hosts`
  return `round ${round}: ${name.padEnd(22)} ${seconds.toFixed(2)} s (${cpuSummary}, ${othersCpuSeconds.toFixed(1)} s of other programs)`
}
