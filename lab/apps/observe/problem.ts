/** What the rules of the verdict find. */
import type { Problem } from '../../../engine/errors.ts'
import { type Pod, showRef } from '../../../kube/api/objects.ts'
import type { Declared } from '../../../kube/manifest/catalog.ts'

/** Its message begins with its object. */
export interface AppProblem extends Problem {
  /** `Service default/web`. */
  readonly object: string
  /** The pod whose log may explain it. */
  readonly pod?: Pod | undefined
  /** Waiting may still solve it. */
  readonly isPending?: boolean
  /** It could not be found out whether the object works. */
  readonly isUnknown?: true
}

/** Its message follows the name of its object. */
export type UnlocatedProblem = Omit<AppProblem, 'object'>

export function locate(finding: UnlocatedProblem, { ref, place }: Declared): AppProblem {
  const object = showRef(ref)
  return { ...finding, object, place, message: `${object} ${finding.message}` }
}
