import type { Change } from '../report/events.ts'
import { type AnyResource, absent } from './resource.ts'

/** The attributes that a resource is to have, for a plan that cannot read its state. */
export function listDesired(resource: AnyResource): readonly Change[] {
  try {
    const changes: readonly Change[] = resource.diff(absent, { change: () => false })
    return changes.flatMap(({ attribute, after }) => (after === null ? [] : { attribute, before: null, after }))
  } catch {
    // A user's resource whose probe never answers `absent` need not handle it.
    return []
  }
}
