// Marks the resources that a report for people may show as one line. Events, counts and plans still have each of them.
import type { Fold } from '../../report/events.ts'
import type { AnyResource } from '../../resource/resource.ts'
import type { AnyRole } from './role.ts'

/** `role` is only a name if the list is not that of a play's roles, such as a provider's. */
export type FoldRule = (target: string, role: AnyRole | string, resource: AnyResource) => Omit<Fold, 'size'> | undefined

/** Applies the rule to the list of one target. */
export function assignFolds(
  rule: FoldRule | undefined,
  target: string,
  roleOf: ReadonlyMap<AnyResource, string>,
  roles: readonly AnyRole[],
): ReadonlyMap<AnyResource, Fold> {
  const byName = new Map<string, { name: string; summary: string; size: number }>()
  const folds = new Map<AnyResource, Fold>()
  for (const [resource, role] of roleOf) {
    const found = rule?.(target, roles.find(({ name }) => name === role) ?? role, resource)
    if (!found) continue
    const fold = byName.get(found.name) ?? { name: found.name, summary: found.summary, size: 0 }
    fold.size += 1
    byName.set(fold.name, fold)
    folds.set(resource, fold)
  }
  return folds
}
