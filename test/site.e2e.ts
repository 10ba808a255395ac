/**
 * The reference platform of inventory/site.yaml: up, all checks including the disruptive ones, a worker that comes and goes,
 * down. Needs root; `npm run e2e -- site`. The time of `up` meets its goal once the images are in the cache.
 */
import { equal, figure, proof, prove } from './e2e/proof.ts'
import { systemsLab } from './e2e/systems-lab.ts'

const lab = await systemsLab('site')

async function steps(): Promise<void> {
  await prove('up builds the platform', async () => {
    figure('up', await lab.converge('site'), { atMost: 15 }, 'min')
  })

  await prove('verify checks its capabilities', async () => {
    const passed = await lab.verify('--disturb')
    const count = (pattern: RegExp) => passed.filter(id => pattern.test(id)).length
    figure('of S3-01 to S3-34 pass', count(/^S3-\d\d$/), { atLeast: 30 }, '')
    // The other four belong to the system rollouts: `npm run e2e -- stacks`.
    figure('of S5-01 to S5-20 pass', count(/^S5-\d\d$/), { atLeast: 16 }, '')
  })

  await prove('S3-06: a new worker gets storage clients and DaemonSets, and is removed again', async () => {
    await lab.describe({ hosts: { worker4: { groups: ['workers'], memory: '2G', cpus: 1 } } })
    equal((await lab.run('up')).exit, 0, 'exit status of the up that adds it')
    await lab.verify('--id', 'S3-05,S3-20')
    await lab.describe({})
    equal((await lab.run('up', '--yes')).exit, 0, 'exit status of the up that removes it')
  })
}

await proof('the reference platform', steps, lab.remove)
