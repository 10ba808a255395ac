import { expectChecksToFail, faults } from '../support/broken-checks.ts'
import { equal, holds, proof, prove } from '../support/proof.ts'
import { changedIds } from '../support/run-playbook.ts'
import { systemsLab } from '../support/systems-lab.ts'

/**
 * The lab of inventory/raft.yaml: up, up again, the checks of its store including the disruptive ones, demo, restart, a
 * store of five replicas, down (S2-B11). Needs root; `npm run e2e -- raft-lab`.
 */
const { run, ssh, describe, converge, verify, remove } = await systemsLab('raft')

async function steps(): Promise<void> {
  await prove('up makes the predicted changes, and no others', async () => {
    await converge('raft')
  })

  await prove('verify passes, including the disruptive checks', async () => {
    const ids = await verify('--disturb')
    for (let number = 1; number <= 10; number++) holds(ids.includes(`S2-B${number}`), `S2-B${number} passes`)
    holds(ids.includes('S2-node'), 'S2-node passes')
  })

  await prove('checks fail when their subject is broken', () => expectChecksToFail({ run, ssh }, faults.raft))

  await prove('pods run again although a power failure has emptied the records of their networks', async () => {
    const workers = ['worker1', 'worker2', 'worker3', 'worker4']
    for (const worker of workers)
      await ssh(
        worker,
        `sudo sh -c 'cp -a /var/lib/cni/flannel /run/records && truncate -cs0 /var/lib/cni/flannel/* && sync'`,
      )
    // Restarts one of the workers, and waits for its pods. The others get their records back.
    await verify('--disturb', '--id', 'S2-node')
    for (const worker of workers)
      await ssh(worker, '[ ! -d /run/records ] || sudo cp -aT /run/records /var/lib/cni/flannel')
  })

  await prove('the demo shows a lost leader and a lost majority', async () => {
    equal((await run('demo', '--yes')).exit, 0, 'exit status')
  })

  await prove('restart replaces the pods, and the next up changes nothing', async () => {
    equal((await run('restart', 'raft')).exit, 0, 'exit status')
    equal(changedIds(await run('up')), [], 'changes of the next up')
    holds((await verify()).includes('S2-B6'), 'all replicas have the same data')
  })

  await prove('the store grows to five replicas and shrinks to three', async () => {
    for (const replicas of [5, 3]) {
      await describe({ vars: { raft: { replicas } } })
      equal((await run('up')).exit, 0, `exit status of up with ${replicas}`)
      holds((await verify()).includes('S2-B6'), `${replicas} replicas have the same data`)
    }
  })
}

await proof('a Raft store on five nodes', steps, remove)
