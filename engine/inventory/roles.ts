/** The key `roles:` of an inventory: the user's own roles, and the hosts that they run on. */
import * as z from 'zod'
import { didYouMean } from '../suggest.ts'
import type { InventoryDocument } from './document.ts'
import { percentage, type RoleEntry } from './lab.ts'
import { listOf, matching, oneOf, strictObject } from './provider-fields.ts'

const oneOrMore = <T extends z.ZodType>(list: T) =>
  z.preprocess(names => (typeof names === 'string' ? [names] : names), list)

const expectedRole = 'a file, a folder or an npm package, such as ./roles/web'
const expectedSerial =
  'the number of hosts in a batch, a whole number from 1, or a percentage, or a list such as [1, 25%]'
const batchSize = z.union([z.int().min(1, { error: expectedSerial }), matching(expectedSerial, percentage)], {
  error: expectedSerial,
})
const targets = listOf('groups or hosts', z.string({ error: 'a group or a host' })).min(1, {
  error: 'at least one group or host',
})
const entry = strictObject(`${expectedRole}, or { role, on, vars ... }`, {
  role: z.string({ error: expectedRole }).min(1, { error: expectedRole }),
  on: oneOrMore(targets).default(['all']),
  stage: oneOf(['before-cluster', 'after-cluster']).default('after-cluster'),
  serial: z
    .union([batchSize, z.array(batchSize).min(1, { error: expectedSerial })], { error: expectedSerial })
    .optional(),
  after: oneOrMore(listOf('earlier roles, such as [db]', z.string({ error: 'the name of a role' }))).optional(),
  vars: z.record(z.string(), z.json(), { error: 'variables of this role, `name: value`' }).optional(),
})

export const rolesField = listOf(
  'roles',
  z.preprocess(role => (typeof role === 'string' ? { role } : role), entry),
).optional()

/** Returns the entries with their positions: undefined without `roles:`, empty if it is invalid (already reported). */
export function roleEntries(document: InventoryDocument): readonly RoleEntry[] | undefined {
  const { data, success } = rolesField.safeParse((document.value as { readonly roles?: unknown }).roles)
  return success ? data?.map((entry, index) => ({ ...entry, place: document.placeOf(['roles', index, 'role']) })) : []
}

/** Reports unknown targets: otherwise a role for a misspelt group would run on no host, and succeed. */
export function checkRoleTargets(
  document: InventoryDocument,
  entries: readonly RoleEntry[],
  names: ReadonlySet<string>,
): void {
  for (const [index, { on }] of entries.entries())
    for (const name of on.filter(name => !names.has(name)))
      document.problem(
        ['roles', index, 'on'],
        `there is no group or host ${name}`,
        didYouMean(name, names, 'there are'),
      )
}

/** Checks that `after` names only earlier roles, which rules out cycles. `names` has the role of each entry. */
export function checkRoleOrder(
  document: InventoryDocument,
  entries: readonly RoleEntry[],
  names: readonly string[],
): void {
  const inOrder = [...entries.entries()].toSorted(
    ([, one], [, other]) => Number(one.stage === 'after-cluster') - Number(other.stage === 'after-cluster'),
  )
  const earlier = new Set<string | undefined>()
  for (const [index, { after = [] }] of inOrder) {
    for (const name of after.filter(name => !earlier.has(name))) {
      const at = ['roles', index, 'after']
      if (!names.includes(name))
        document.problem(at, `there is no role ${name}`, didYouMean(name, new Set(names), 'the roles are named'))
      else
        document.problem(
          at,
          `${names[index]} cannot wait for ${name}, which does not run before it`,
          '`after` may list only roles above this entry or in an earlier stage: change the order, or edit `after`',
        )
    }
    earlier.add(names[index])
  }
}
