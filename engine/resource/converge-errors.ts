/** The errors that `converge` itself throws. */
import { lastLines } from '../connection/failures.ts'
import { AndamioError, exitCode } from '../errors.ts'
import type { Change, Failure } from '../report/events.ts'
import type { AnyResource } from './resource.ts'

/** Names the failed resource, because the error may be thrown after the whole list has been applied. */
export class NotConverged extends AndamioError {
  readonly resource: AnyResource

  constructor(resource: AnyResource, failure: Failure) {
    super(failure)
    this.resource = resource
  }
}

/**
 * Only a failure of the resource itself can be rescued: not a lost host or lease, an outdated plan, a question to the
 * user or a bug.
 */
export const isRescuable = (error: unknown): error is AndamioError =>
  error instanceof AndamioError &&
  error.exit === exitCode.failed &&
  !['plan-outdated', 'command-in-doubt'].includes(error.failure.code)

export function notConverged(resource: AnyResource, remaining: readonly Change[], output?: string): AndamioError {
  const differences = remaining.map(
    ({ attribute, before, after }) => `${attribute} is ${JSON.stringify(before)}, not ${JSON.stringify(after)}`,
  )
  return new NotConverged(resource, {
    code: 'not-converged',
    message: `${resource.kind} ${resource.id} still differs after it was applied`,
    cause: differences.join('; '),
    ...(output && { stderr: lastLines(output) }),
    next:
      resource.adviseOn?.(remaining) ??
      'Another program may be changing it, or this is a bug in the resource: check it on the host, then run again.',
  })
}

export function stateUnknown(resource: AnyResource, why: string): AndamioError {
  return new AndamioError({
    code: 'state-unknown',
    message: `The state of ${resource.kind} ${resource.id} is not known, so it was not changed`,
    cause: why,
    next: "Run again, with --verbose to see the host's answer.",
  })
}
