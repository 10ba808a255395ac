// Turns the checks of a rubric into marks: passed, failed, or not graded.

import pLimit from 'p-limit'
import { failureOf, RunStopped } from '../../../engine/play/ending/stop.ts'
import { CheckFailed } from '../../../engine/play/steps/checks.ts'
import { clip, oneLine } from '../../../engine/report/text.ts'
import { sanitizeForLog } from '../../../engine/shell/redact.ts'
import { NotGraded, type Warn } from '../../../lab/checks/forms.ts'
import { ObjectFailed } from '../../../lab/checks/objects.ts'
import { NothingServes } from '../../../lab/checks/serving.ts'
import type { Rubric, RubricCheck } from './rubric.ts'

export const outcomes = ['passed', 'failed', 'not-graded'] as const

export interface Mark {
  readonly id: string
  readonly title?: string | undefined
  /** What the check is worth. */
  readonly points: number
  readonly outcome: (typeof outcomes)[number]
  /** What the check observed, or why it was not graded. */
  readonly saw: string
  /** What to do if it did not pass. */
  readonly hint?: string | undefined
  /** For the rubric's author: the check may not mean what it seems to. Warnings do not change the outcome. */
  readonly warnings?: readonly string[] | undefined
}

export interface Graded {
  /** `lab NAME`, or `context NAME` of a kubeconfig. */
  readonly target: string
  readonly marks: readonly Mark[]
}

export const needsDisturb = 'needs --disturb'

/** A lab, or the cluster of a kubeconfig. */
export interface GradingTarget {
  /** Runs a check and returns a summary. Only `CheckFailed` fails it; any other error leaves it not graded. */
  evaluateCheck(check: RubricCheck, warn: Warn): Promise<string>
  isDisruptive(check: RubricCheck): boolean
}

const concurrentReads = 8
const maxSummaryLength = 500

/** Read-only checks run first, in parallel. Disruptive ones run last, because the lab may not recover. */
export async function markChecks({ checks }: Rubric, target: GradingTarget): Promise<readonly Mark[]> {
  const reads = checks.filter(check => 'get' in check || 'as' in check)
  const others = checks.filter(check => !reads.some(read => read === check))
  const marks = await pLimit(concurrentReads).map(reads, check => markCheck(check, target))
  for (const check of others.toSorted((a, b) => Number(target.isDisruptive(a)) - Number(target.isDisruptive(b))))
    marks.push(await markCheck(check, target))
  return checks.flatMap(({ id }) => marks.filter(mark => mark.id === id))
}

async function markCheck(check: RubricCheck, target: GradingTarget): Promise<Mark> {
  const { id, title, points, hint } = check
  const warnings = new Set<string>()
  const clean = (text: string): string => clip(oneLine(sanitizeForLog(text)), maxSummaryLength)
  const mark = (outcome: Mark['outcome'], saw: string): Mark => {
    return { id, title, points, outcome, saw: clean(saw), ...(warnings.size > 0 && { warnings: [...warnings] }) }
  }
  try {
    return mark('passed', await target.evaluateCheck(check, warning => warnings.add(clean(warning))))
  } catch (error) {
    if (error instanceof RunStopped) throw error
    if (error instanceof CheckFailed) return { ...mark('failed', error.message), hint: chooseHint(hint, error) }
    if (error instanceof NotGraded) return mark('not-graded', error.message)
    const { message, cause, next } = failureOf(error)
    return { ...mark('not-graded', cause ? `${message}: ${cause}` : message), hint: next }
  }
}

function chooseHint(hint: string | undefined, error: CheckFailed): string | undefined {
  if (hint === undefined || error instanceof NothingServes) return error.next
  return hint.replaceAll('{name}', () => (error instanceof ObjectFailed ? error.objectName : 'NAME'))
}

export interface Total {
  readonly earned: number
  /** Includes the points that were not graded. */
  readonly possible: number
  readonly notGraded: number
}

export function sumPoints(marks: readonly Pick<Mark, 'points' | 'outcome'>[]): Total {
  // Rounded, because 0.1 + 0.2 is not 0.3.
  const sum = (...counted: readonly Mark['outcome'][]): number =>
    Number(marks.reduce((total, { points, outcome }) => total + (counted.includes(outcome) ? points : 0), 0).toFixed(6))
  return { earned: sum('passed'), possible: sum(...outcomes), notGraded: sum('not-graded') }
}
