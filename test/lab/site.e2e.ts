/**
 * The reference platform of inventory/site.yaml: up, all checks including the disruptive ones, a worker that comes and goes,
 * faults that checks must notice, down. Needs root and about 80 minutes; the goal for `up` assumes cached images.
 */
import { beforeAll, expect, vi } from 'vitest'
import { expectChecksToFail, faults } from '../support/broken-checks.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { figure } from '../support/log.ts'
import { minutesAfterMirror } from '../support/run-playbook.ts'
import { minutes, step } from '../support/step.ts'

vi.setConfig({ testTimeout: minutes(60) })

const lab = useNewLab({ name: 'site', from: 'site' })

beforeAll(async () => {
  figure('up', minutesAfterMirror(await lab.converge('site', { exact: true })), { atMost: 15 }, 'min')
}, firstUp)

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

step('checks: verify checks its capabilities', verifyCapabilities)
step('worker: S3-06: a new worker gets storage clients and DaemonSets, and is removed again', addAndRemoveWorker)
step('faults: checks fail when their subject is broken', () => expectChecksToFail(lab, faults.site))
