/**
 * The reference platform of inventory/site.yaml: up, all checks including the disruptive ones, a worker that comes and goes,
 * faults that checks must notice, down. Needs root and about 80 minutes; the goal for `up` assumes cached images.
 * npm run e2e -- site [checks] [worker] [faults]
 */
import { expectChecksToFail, faults } from '../support/broken-checks.ts'
import { equal, figure, proof, selectSteps } from '../support/proof.ts'
import { systemsLab } from '../support/systems-lab.ts'

const lab = await systemsLab('site')

async function build(): Promise<void> {
  figure('up', await lab.converge('site'), { atMost: 15 }, 'min')
}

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
  await lab.describe({ hosts: { worker4: { groups: ['workers'], memory: '2G', cpus: 1 } } })
  equal((await lab.run('up')).exit, 0, 'exit status of the up that adds it')
  await lab.verify('--id', 'S3-05,S3-20')
  await lab.describe({})
  equal((await lab.run('up', '--yes')).exit, 0, 'exit status of the up that removes it')
}

const steps = {
  checks: ['verify checks its capabilities', verifyCapabilities],
  worker: ['S3-06: a new worker gets storage clients and DaemonSets, and is removed again', addAndRemoveWorker],
  faults: ['checks fail when their subject is broken', () => expectChecksToFail(lab, faults.site)],
} as const

const selected = selectSteps(steps, process.argv.slice(2), ['up builds the platform', build])
await proof('the reference platform', selected, lab.remove)
