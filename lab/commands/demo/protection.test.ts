import { expect, test } from 'vitest'
import { protectionFile } from '../../../engine/play/consent/loss-gate.ts'
import { write } from '../../../engine/testing/files.ts'
import { ownerLabel, ownerOf } from '../../../kube/manifest/ownership.ts'
import { defineSystem } from '../../../kube/systems/system.ts'
import { findPodData } from '../../steps/storage/pod-data.ts'
import { FakeLab } from '../../testing/fake-lab.ts'
import { drill } from '../drill/command.ts'
import { verifyLab } from '../verify/verify.ts'
import { demo } from './demo.ts'

function runWithUploads() {
  const lab = new FakeLab()
  lab.systems = [
    defineSystem({ name: 'web', summary: 'A site.', vars: {}, use: () => ({ shows: 'It deletes a pod.' }) }),
  ]
  lab.edit('Deployment', 'web', {
    metadata: {
      labels: { [ownerLabel]: ownerOf('test', 'web') },
      annotations: { 'andamio.dev/data-volumes': 'uploads' },
    },
    spec: { template: { spec: { volumes: [{ name: 'uploads', emptyDir: {} }] } } },
  })
  return lab.run()
}

test.each([
  ['demo', demo({ keep: false, pause: false })],
  ['verify --disturb', verifyLab({ disturb: true })],
  ['drill', drill('cordon')],
])('a protected lab refuses %s if a pod has data', async (_, step) => {
  const run = runWithUploads()
  write(protectionFile(run.stateFolder))
  await expect(step.perform(run)).rejects.toMatchObject({
    failure: { code: 'lab-protected', cause: expect.stringContaining('"uploads" of Deployment default/web') },
  })
})

test("a demo does not risk another system's pods", async () => {
  expect(await findPodData(runWithUploads(), 'none', ['raft'])).toEqual([])
})
