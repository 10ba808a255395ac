/** A small lab whose hosts are in kubeadm's default Service range, as those of Multipass 1.17 on Linux are. Needs root. */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'vitest'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { changedIds } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

const lab = useNewLab({ name: 'subnet', inventory: { local: { subnet: '10.97.0.0/24' } } })
const archive = join(lab.folder, 'lab.tar.age')
const withCluster = { cluster: { installed: true } }

async function expectWorking(): Promise<void> {
  const address = await lab.kubectl('get service kubernetes --output jsonpath={.spec.clusterIP}')
  expect(address.trim()).toBe('10.245.0.1')
  expect(changedIds(await lab.succeed('up')), 'changes of the next up').toEqual([])
  await lab.verify('probe')
  expect(await lab.verify('cluster', '--id', 'S4-13,S4-20')).toHaveLength(2)
}

step(
  'a new lab takes a free range',
  async () => {
    await lab.extend({ vars: withCluster })
    await lab.succeed('up', '--yes')
    await expectWorking()
  },
  firstUp,
)

step('another range is refused, by up and by restore', async () => {
  await rm(archive, { force: true })
  await lab.succeed('backup', '--out', archive)
  await lab.extend({ vars: { ...withCluster, 'service-network': { subnet: '172.20.0.0/16' } } })
  for (const { events } of [await lab.up(), await lab.run('restore', archive, '--yes')])
    expect(events.find(event => event.type === 'run.end')?.failure?.code).toBe('service-subnet-differs')
})

step(
  "a restore in another network keeps the backup's range",
  async () => {
    await lab.succeed('down', '--yes')
    await lab.extend({ vars: withCluster, local: { subnet: '10.55.79.0/24' } })
    await lab.succeed('restore', archive, '--yes')
    await expectWorking()
  },
  firstUp,
)
