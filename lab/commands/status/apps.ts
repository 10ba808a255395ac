// The verdicts on the apps, as causes of `status`.
import { AndamioError, isError } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { showRef } from '../../../kube/api/objects.ts'
import { showProblem } from '../../../kube/manifest/judge/problem.ts'
import { servicesOf } from '../../../kube/manifest/judge/snapshot.ts'
import { ownerLabelOf, ownerOf } from '../../../kube/manifest/ownership.ts'
import { type Judged, listApps, readVerdicts } from '../../apps/observe/await-verdicts.ts'
import type { Cause, ClusterObjects } from './causes.ts'

export interface Apps {
  readonly judged: readonly Judged[]
  /** Why there are no verdicts. */
  readonly unknown?: Cause
}

export async function readApps(run: Run): Promise<Apps> {
  try {
    return { judged: await readVerdicts(run) }
  } catch (error) {
    if (!(error instanceof AndamioError)) throw error
    const message = `It is unknown whether the apps work: ${error.failure.message}`
    return { judged: [], unknown: { part: 'apps', message, next: error.failure.next ?? commandFor(run.lab, 'status') } }
  }
}

/** The pods of an app count only through the verdict on it. */
export function withoutAppPods(run: Run, failing: ClusterObjects['failing']): ClusterObjects['failing'] {
  const owners: readonly unknown[] = (failing.size > 0 ? listApps(run) : []).map(app => ownerOf(run.lab.name, app))
  return new Map([...failing].filter(([pod, workload]) => !owners.includes(ownerLabelOf(workload ?? pod))))
}

const isAboutObject = ({ part }: Cause): boolean => /^[A-Z]\w+ \S+\/\S+$/.test(part)

/**
 * Adds the apps' problems to the lab's causes, in place of those about the same objects. `repairs` are the causes that
 * know of an edit or a deletion, and so have the better advice.
 */
export function addAppCauses(
  causes: readonly Cause[],
  repairs: readonly Cause[],
  { judged, unknown }: Apps,
): readonly Cause[] {
  const kept = repairs.filter(isError)
  // A fault of a host, a node or the network explains the apps' problems.
  const isExplained = causes.some(cause => isError(cause) && !isAboutObject(cause))
  const ofApps = (isExplained ? [] : judged).flatMap(({ verdict: { app, problems } }) =>
    problems
      .filter(({ object }) => !kept.some(({ part }) => part === object))
      .map((problem): Cause => {
        const { object: part, stderr = [], next, severity = 'error' } = problem
        return { app, part, message: [showProblem(problem), ...stderr].join('\n'), next, severity }
      }),
  )
  const replaced = [
    ...ofApps.map(({ part }) => part),
    ...judged.flatMap(({ snapshot }) => servicesOf(snapshot).map(({ declared }) => showRef(declared.ref))),
  ]
  const others = causes.filter(
    cause =>
      kept.includes(cause) ||
      !replaced.includes(cause.part) ||
      (isError(cause) && !ofApps.some(({ part }) => part === cause.part)),
  )
  return [...others, ...ofApps, ...(unknown ? [unknown] : [])]
}
