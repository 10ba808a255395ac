/**
 * The reference platform of inventory/site.yaml: up, all checks including the disruptive ones, a worker that comes and goes,
 * faults that checks must notice, down. Needs root and about 80 minutes.
 */
import { existsSync } from 'node:fs'
import { beforeAll, expect } from 'vitest'
import { loadInventory } from '../../engine/inventory/load.ts'
import { inventoryView } from '../../engine/play/roles/role.ts'
import { systemsFact, systemsOf } from '../../kube/systems/system.ts'
import { systems } from '../../lab/inventory/lab-systems.ts'
import * as roles from '../../lab/inventory/roles.ts'
import { defineFaultSteps, faults } from '../support/broken-checks.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { figure, say } from '../support/log.ts'
import { changedIds } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

const lab = useNewLab({ name: 'site', from: 'site' })

beforeAll(async () => {
  if (!existsSync(lab.stateFolder)) {
    await lab.converge('site', { exact: true })
    return
  }
  say('the lab was kept, so the prediction of its first up is not tested')
  await lab.succeed('up', '--yes')
  expect(changedIds(await lab.succeed('up')), 'changes of a second up').toEqual([])
}, firstUp)

const roleVars = Object.fromEntries([...Object.values(roles), ...systems].map(({ name, vars }) => [name, vars]))
const inventory = await loadInventory(lab.inventory, { cwd: lab.folder, builtinFolder: lab.folder, roleVars })
// A lab that does not recover from a disruption would fail all later checks.
const checked = systemsOf(inventoryView(inventory, 'lab', { [systemsFact]: systems }))
  .filter(({ system }) => system.checks)
  .map(({ system, use }) => (use.disturbs ? [system.name, '--disturb'] : [system.name]))
  .sort((a, b) => a.length - b.length)
const passed: string[] = []

async function countCapabilities(): Promise<void> {
  const ids = (prefix: string, length: number) =>
    Array.from({ length }, (_, index) => `${prefix}-${String(index + 1).padStart(2, '0')}`)
  // S3-06 is the next step. The others belong to the system rollouts: `npm run e2e -- stacks`.
  const elsewhere = ['S3-06', 'S5-07', 'S5-09', 'S5-10', 'S5-12']
  const missing = [...ids('S3', 34), ...ids('S5', 20)].filter(id => !passed.includes(id) && !elsewhere.includes(id))
  figure(`capabilities without a passed check ${missing.join(' ')}`.trim(), missing.length, { atMost: 0 }, '')
}

async function addAndRemoveWorker(): Promise<void> {
  await lab.extend({ hosts: { worker4: { groups: ['workers'], memory: '2G', cpus: 1 } } })
  expect((await lab.run('up')).exit, 'exit status of the up that adds it').toBe(0)
  await lab.verify('--id', 'S3-05,S3-20')
  await lab.extend({})
  expect((await lab.run('up', '--yes')).exit, 'exit status of the up that removes it').toBe(0)
}

for (const args of [['--id', 'S1-A1,S1-A8'], ...checked])
  step(`checks: verify ${args.join(' ')}`, async () => passed.push(...(await lab.verify(...args))))
step('checks: every capability has passed one', countCapabilities)
step('worker: S3-06: a new worker gets storage clients and DaemonSets, and is removed again', addAndRemoveWorker)
defineFaultSteps(lab, faults.site)
