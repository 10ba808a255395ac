import { withSizeLimit } from '../resource/host-query.ts'
import { type Eventual, known, Late } from '../resource/late.ts'
import { present, type Ref, type Resource } from '../resource/resource.ts'
import { compare } from './content.ts'

export interface AssertionOptions {
  /** The condition: `containerd and its configuration agree`. */
  readonly id: string
  /** Read-only fragment that prints the current state; exits 0 even if that is not the expected one. */
  readonly script: string
  readonly expect: Eventual<string>
  /** Advice to show if the assertion fails. */
  readonly next: string
  /** Resources that may make the condition true. If none of them changes, check mode fails as the real run would. */
  readonly after?: readonly Ref[]
}

/** A condition that holds, or stops the host with a clear error. Never changes anything. */
export function assertion({ id, script, expect, next, after = [] }: AssertionOptions): Resource<string> {
  return {
    kind: 'assertion',
    id,
    after,
    probe: { of: 'host', keys: [], script: () => script, parse: output => present(output) },
    probeFor: () => ({ of: 'host', keys: [], script: () => withSizeLimit(script), parse: present }),
    diff(current) {
      const holds = known(expect) === (current.is === 'present' ? current.state : null)
      return compare({ holds: expect instanceof Late ? expect.map(() => true) : true }, { holds })
    },
    refuse(current, will) {
      const expected = known(expect)
      if (expected === undefined || after.some(other => will.change(other))) return undefined
      return {
        code: 'assertion-failed',
        message: `Assertion failed: ${id}`,
        cause: `found ${JSON.stringify(current.is === 'present' ? current.state : null)}, expected ${JSON.stringify(expected)}`,
        next,
      }
    },
    apply: neverApplied,
    adviseOn: () => next,
  }
}

/** The `apply` of a resource that fails on any difference instead of changing the host. */
export const neverApplied = async (): Promise<never> => {
  throw new Error('an assertion is never applied')
}
