/** The progress and the figures of end-to-end tests and benchmarks. */

export function say(text: string): void {
  const seconds = Math.round(process.uptime())
  const clock = `${String(Math.floor(seconds / 60)).padStart(3)}:${String(seconds % 60).padStart(2, '0')}`
  process.stdout.write(`${clock}  ${text}\n`)
}

export type Goal = { readonly atMost: number } | { readonly atLeast: number }

/** setup.ts fails the test that has added one. */
export const missedFigures: string[] = []

/** Times and memory depend on the machine and its load, so they say nothing about whether the code is right. */
const isPerformance = (name: string, unit: string): boolean =>
  /^(ms|s|min|s of processor|times that)$/.test(unit) || (/memory/.test(name) && /^[MG]i?B$/.test(unit))

/**
 * Prints a measured value and its goal. A missed goal fails the test or the benchmark, but does not end it. A time or an
 * amount of memory fails a test only with `STRICT_FIGURES=1`.
 */
export function figure(name: string, value: number, goal: Goal, unit: string): void {
  const isMet = 'atMost' in goal ? value <= goal.atMost : value >= goal.atLeast
  const wanted = 'atMost' in goal ? `at most ${goal.atMost}` : `at least ${goal.atLeast}`
  const withUnit = (text: string | number): string => `${text} ${unit}`.trimEnd()
  const line = `${name}: ${withUnit(Number.isInteger(value) ? value : value.toFixed(2))} (goal: ${withUnit(wanted)})`
  say(`figure: ${line}${isMet ? '' : '  MISSED'}`)
  if (isMet || (process.env.VITEST && !process.env.STRICT_FIGURES && isPerformance(name, unit))) return
  missedFigures.push(line)
  process.exitCode = 1
}
