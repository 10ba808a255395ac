/** The key `roles:` of an inventory: the user's own roles, and where they are played. */
import * as z from 'zod'
import { didYouMean } from '../suggest.ts'
import type { InventoryDocument } from './document.ts'
import type { RoleEntry } from './lab.ts'
import { listOf, oneOf, only } from './provider-fields.ts'

const source = 'a file, a folder or an npm package, such as ./roles/web'
const targets = listOf('groups or hosts', z.string({ error: 'a group or a host' })).min(1, {
  error: 'at least one group or host',
})
const entry = only(`${source}, or { role, on, stage }`, {
  role: z.string({ error: source }).min(1, { error: source }),
  on: z.preprocess(on => (typeof on === 'string' ? [on] : on), targets).default(['all']),
  stage: oneOf(['before-cluster', 'after-cluster']).default('after-cluster'),
})

export const rolesField = listOf(
  'roles',
  z.preprocess(role => (typeof role === 'string' ? { role } : role), entry),
).optional()

/** Returns the entries with their places. Without the key there are none; an invalid one was reported before. */
export function roleEntries(document: InventoryDocument): readonly RoleEntry[] | undefined {
  const { data, success } = rolesField.safeParse((document.value as { readonly roles?: unknown }).roles)
  return success ? data?.map((entry, index) => ({ ...entry, place: document.placeOf(['roles', index, 'role']) })) : []
}

/** A role for a misspelt group would run on no host, and succeed. */
export function checkRoleTargets(
  document: InventoryDocument,
  entries: readonly RoleEntry[],
  names: readonly string[],
): void {
  for (const [index, { on }] of entries.entries())
    for (const name of on.filter(name => !names.includes(name)))
      document.problem(
        ['roles', index, 'on'],
        `there is no group or host ${name}`,
        didYouMean(name, names, 'there are'),
      )
}
