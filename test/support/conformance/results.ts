/** The results of a run are the JSON reports of Ginkgo, one for each part, in one folder. */
import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'

/** The fields of Ginkgo's SpecReport that are read here. */
interface SpecReport {
  readonly ContainerHierarchyTexts: readonly string[] | null
  readonly LeafNodeType: string
  readonly LeafNodeText: string
  readonly State: string
  readonly Failure?: { readonly Message: string }
}

export interface Attempt {
  readonly name: string
  /** `cut off`: by the end of its part, so it has no verdict yet. */
  readonly outcome: 'passed' | 'failed' | 'cut off'
  readonly message: string
}

export const reportSuffix = '.report.json'

/** Attempts in a report. Includes failures of the suite's own setup, under names such as `SynchronizedBeforeSuite`. */
export async function readReport(file: string): Promise<readonly Attempt[]> {
  const suites: readonly { SpecReports: readonly SpecReport[] | null }[] = JSON.parse(await readFile(file, 'utf8'))
  return suites
    .flatMap(({ SpecReports }) => SpecReports ?? [])
    .flatMap(spec => {
      const outcome = outcomeOf(spec)
      const texts = [...(spec.ContainerHierarchyTexts ?? []), spec.LeafNodeText].filter(text => text !== '')
      const isTest = spec.LeafNodeType === 'It'
      if (outcome === undefined || (!isTest && outcome !== 'failed')) return []
      return { name: isTest ? texts.join(' ') : spec.LeafNodeType, outcome, message: spec.Failure?.Message ?? '' }
    })
}

/** Undefined for a test that was not started. One that skips itself has a message, and has failed: none may skip. */
function outcomeOf({ State, Failure }: SpecReport): Attempt['outcome'] | undefined {
  if (State === 'passed') return 'passed'
  if ((State === 'skipped' && !Failure?.Message) || State === 'pending') return undefined
  const isOutOfTime = State === 'timedout' && /^A (suite|grace period) timeout/.test(Failure?.Message ?? '')
  return State === 'interrupted' || isOutOfTime ? 'cut off' : 'failed'
}

/** All attempts of a run, oldest first: the names of reports begin with their time. */
export async function readAttempts(folder: string): Promise<readonly Attempt[]> {
  const attempts: Attempt[] = []
  for (const file of (await readdir(folder)).filter(name => name.endsWith(reportSuffix)).sort())
    attempts.push(...(await readReport(join(folder, file))))
  return attempts
}

export interface Results {
  readonly passed: readonly string[]
  /** Those of `passed` that failed in an earlier attempt. */
  readonly passedOnRetry: readonly string[]
  readonly failed: readonly Attempt[]
  readonly notRun: readonly string[]
  /** Those of `notRun` that were started. */
  readonly cutOff: readonly string[]
}

/** The last verdict of each test counts. */
export function summarize(names: readonly string[], attempts: readonly Attempt[]): Results {
  const verdicts = new Map(attempts.filter(({ outcome }) => outcome !== 'cut off').map(one => [one.name, one]))
  const once = (outcome: Attempt['outcome']) => (name: string) =>
    attempts.some(one => one.name === name && one.outcome === outcome)
  const passed = names.filter(name => verdicts.get(name)?.outcome === 'passed')
  const notRun = names.filter(name => !verdicts.has(name))
  return {
    passed,
    passedOnRetry: passed.filter(once('failed')),
    failed: names.flatMap(name => verdicts.get(name) ?? []).filter(({ outcome }) => outcome === 'failed'),
    notRun,
    cutOff: notRun.filter(once('cut off')),
  }
}
