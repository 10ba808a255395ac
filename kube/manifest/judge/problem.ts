/** What the rules find. */
import { isError, type Problem } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { type AnyObject, type Pod, showRef } from '../../api/objects.ts'
import type { Declared } from '../catalog.ts'
import type { FieldPath } from '../read/parsed.ts'
import type { Cause } from './pod-failures/evidence.ts'
import { type Snapshot, servicesOf } from './snapshot.ts'

/** Its message begins with its object. */
export interface AppProblem extends Problem {
  /** `Service default/web`. */
  readonly object: string
  readonly declared?: Declared
  /** The field that is at fault. */
  readonly path?: FieldPath
  /** The pod whose log may explain it. */
  readonly pod?: Pod | undefined
  /** The NetworkPolicies that cause it. */
  readonly policies?: readonly AnyObject[]
  /** Waiting may still solve it. */
  readonly isPending?: boolean
  /** It could not be found out whether the object works. */
  readonly isUnknown?: true
  /** It is a warning that may explain a failure. */
  readonly isHint?: boolean
  /** It is only advice if the app's own test passes. */
  readonly yieldsToTest?: boolean
  /** The app needs its object, so a test excuses it only with a check that has run. */
  readonly isNeeded?: boolean
}

/** Its message follows the name of its object. */
export type UnlocatedProblem = Omit<AppProblem, 'object'>

export function locate(finding: UnlocatedProblem, declared: Declared): AppProblem {
  const object = showRef(declared.ref)
  return { ...finding, object, declared, place: declared.place, message: `${object} ${finding.message}` }
}

export const isFailure = (problem: AppProblem): boolean => isError(problem) && !problem.isPending && !problem.isUnknown

export const showProblem = ({ message, cause }: Problem): string => (cause ? `${message}: ${cause}` : message)

/** The advice of a pod's cause; for a wrong name, with those under which the pod finds the app's Services. */
export function adviseOn({ next, isAboutAddress }: Cause, { metadata }: Pod, snapshot: Snapshot): string {
  const names = (isAboutAddress ? servicesOf(snapshot) : []).map(({ declared: { ref } }) =>
    ref.namespace === metadata.namespace ? ref.name : `${ref.name}.${ref.namespace}`,
  )
  return names.length > 0 ? `${next} The app's Services: ${names.join(', ')}.` : next
}

export const logsCommand = ({ lab, app }: Snapshot): string => commandFor(lab, 'logs', app)
