/**
 * The reference platform of inventory/site.yaml: up, all checks including the disruptive ones, a worker that comes and goes,
 * faults that checks must notice, down. Needs root and about 80 minutes.
 */
import { existsSync } from 'node:fs'
import { beforeAll, expect } from 'vitest'
import { defineFaultSteps, faults } from '../support/broken-checks.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { figure } from '../support/log.ts'
import { minutes, step } from '../support/step.ts'

const lab = useNewLab({ name: 'site', from: 'site' })

beforeAll(
  () => (existsSync(lab.stateFolder) ? lab.succeed('up', '--yes') : lab.converge('site', { exact: true })),
  firstUp,
)

async function verifyCapabilities(): Promise<void> {
  const passed = await lab.verify('--disturb')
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

step('checks: verify checks its capabilities', verifyCapabilities, minutes(60))
step('worker: S3-06: a new worker gets storage clients and DaemonSets, and is removed again', addAndRemoveWorker)
defineFaultSteps(lab, faults.site)
