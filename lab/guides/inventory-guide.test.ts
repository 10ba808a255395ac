import { readFileSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { parseInventory } from '../../engine/inventory/parse.ts'
import type { RoleVars } from '../../engine/inventory/variables.ts'
import { play } from '../../engine/play/plays/play.ts'
import { AddressesOf } from '../../engine/play/roles/role.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { upstreamVars } from '../../kube/upstream.ts'
import { labValidator } from '../inventory/lab-validation.ts'
import { roles } from '../program/vocabulary.ts'
import { runInProcess } from '../testing/in-process.ts'

const guide = readFileSync(new URL('../../docs/reference/inventory.md', import.meta.url), 'utf8')
const declared: RoleVars = {
  ...Object.fromEntries(Object.values(roles).map(({ name, vars }) => [name, vars])),
  upstream: upstreamVars,
}

/** `role.variable` and its default, as written in the guide. */
const inGuide = new Map(
  [...guide.matchAll(/^\| `([\w-]+)` \| `(\w+)` \| (.+?) \| .+ \|$/gm)].map(
    ([, role, name, fallback = '']) => [`${role}.${name}`, fallback] as const,
  ),
)

it('lists every variable that an inventory may set, and no other', () => {
  const names = Object.entries(declared).flatMap(([role, vars]) => Object.keys(vars).map(name => `${role}.${name}`))
  expect([...inGuide.keys()].sort()).toEqual(names.sort())
})

it('has their defaults', () => {
  for (const [role, vars] of Object.entries(declared)) {
    for (const [name, fallback] of Object.entries(vars)) {
      // Keys and fingerprints are too long for a table, and change with their publishers.
      if (/^kubernetesKeyUrl$|Fingerprint$/.test(name)) continue
      const shown =
        fallback instanceof AddressesOf ? `addresses of \`${fallback.group}\`` : `\`${JSON.stringify(fallback)}\``
      expect([role, name, inGuide.get(`${role}.${name}`)]).toEqual([role, name, shown])
    }
  }
})

const [, example = ''] = guide.match(/```yaml\n([\s\S]*?)```/) ?? []

it('shows an inventory that `up` accepts', () => {
  const knownGroups = ['control-plane', 'workers', 'cluster', 'storage', 'registry']
  const needs = labValidator([play('All of it', { on: 'all', roles: Object.values(roles) })])
  const lab = parseInventory('guide.yaml', example, { roleVars: declared, knownGroups, needs })
  expect(lab.hosts.map(({ name }) => name)).toEqual(['cp', 'worker1', 'worker2', 'worker3', 'nfs'])
})

it('shows an inventory whose whole plan --check knows before any host exists', async () => {
  const folder = writeFolder()
  const inventory = join(folder, 'guide.yaml')
  // This machine may already have a lab with the guide's name.
  await writeFile(inventory, example.replace(/^lab: .*/m, `lab: guide-${process.pid}`))
  const env = { XDG_STATE_HOME: join(folder, 'state'), XDG_CACHE_HOME: join(folder, 'cache') }
  const { exit, stdout } = await runInProcess('up', ['--check', '--json', '--inventory', inventory], env)
  expect(exit).toBe(2)
  expect(stdout).toContain('"id":"/srv/share"')
})
