/**
 * An end-to-end test is a list of steps that build on each other. It ends at the first failed step, and prints its
 * figures.
 */

interface Figure {
  readonly name: string
  readonly value: string
  readonly goal: string
  readonly met: boolean
}

const figures: Figure[] = []
const began = performance.now()
let passed = 0
let failed = 0

const clock = (): string => {
  const seconds = Math.round((performance.now() - began) / 1000)
  return `${String(Math.floor(seconds / 60)).padStart(3)}:${String(seconds % 60).padStart(2, '0')}`
}

export const say = (text: string): void => {
  process.stdout.write(`${clock()}  ${text}\n`)
}

/** Runs one step. A failure is thrown again, because the next steps depend on it. */
export async function prove(title: string, step: () => Promise<void>): Promise<void> {
  say(`=== ${title}`)
  try {
    await step()
    passed++
    say(`passed: ${title}`)
  } catch (error) {
    failed++
    say(`FAILED: ${title}\n${error instanceof Error ? error.stack : String(error)}`)
    throw new ProofFailed(title)
  }
}

type Step = readonly [title: string, run: () => Promise<void>]

/**
 * Returns a function that proves `setUp` and then the steps with these names, or all if there are none. An unknown name
 * fails before any step runs.
 */
export function selectSteps(
  steps: Readonly<Record<string, Step>>,
  names: readonly string[],
  setUp?: Step,
): () => Promise<void> {
  return async () => {
    const selected = (names.length > 0 ? names : Object.keys(steps)).map(name => {
      const step = steps[name]
      holds(step !== undefined, `${name} is one of ${Object.keys(steps).join(', ')}`)
      return step
    })
    if (setUp) await prove(...setUp)
    for (const step of selected) await prove(...step)
  }
}

export class ProofFailed extends Error {}

/** The limit of a figure. */
export type Goal = { readonly atMost: number } | { readonly atLeast: number }

/** Records a measured value and its goal. A missed goal fails the test at its end. */
export function figure(name: string, value: number, goal: Goal, unit: string): void {
  const met = 'atMost' in goal ? value <= goal.atMost : value >= goal.atLeast
  const wanted = 'atMost' in goal ? `at most ${goal.atMost}` : `at least ${goal.atLeast}`
  const withUnit = (text: string): string => `${text} ${unit}`.trimEnd()
  const shown = withUnit(Number.isInteger(value) ? String(value) : value.toFixed(2))
  figures.push({ name, value: shown, goal: withUnit(wanted), met })
  say(`figure: ${name}: ${shown} (goal: ${withUnit(wanted)})${met ? '' : '  MISSED'}`)
}

export function equal(actual: unknown, wanted: unknown, what: string): void {
  const [is, should] = [JSON.stringify(actual), JSON.stringify(wanted)]
  if (is !== should) throw new Error(`${what}: got ${is}, expected ${should}`)
}

export function holds(condition: boolean, what: string): asserts condition {
  if (!condition) throw new Error(`expected that ${what}`)
}

/** Runs all steps, cleans up in any case, prints the figures and the counts, and sets the exit status. */
export async function proof(name: string, steps: () => Promise<void>, cleanUp: () => Promise<void>): Promise<void> {
  say(`proof: ${name}`)
  try {
    await steps()
  } catch (error) {
    if (!(error instanceof ProofFailed)) {
      failed++
      say(`FAILED outside a step: ${error instanceof Error ? error.stack : String(error)}`)
    }
  }
  try {
    await cleanUp()
  } catch (error) {
    failed++
    say(`FAILED: cleaning up: ${error instanceof Error ? error.stack : String(error)}`)
  }
  for (const { name, value, goal, met } of figures) {
    if (!met) failed++
    process.stdout.write(`${met ? 'met   ' : 'MISSED'}  ${name}: ${value} (${goal})\n`)
  }
  process.stdout.write(`${passed} passed, ${failed} failed\n`)
  process.exitCode = failed === 0 && passed > 0 ? 0 : 1
}
