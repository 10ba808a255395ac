import { expect, test } from 'vitest'
import { protectionFile } from '../../../engine/play/consent/loss-gate.ts'
import { typeAnswers } from '../../../engine/play/testing/terminal.ts'
import { write } from '../../../engine/testing/files.ts'
import { ownerLabel, ownerOf } from '../../../kube/manifest/ownership.ts'
import { defineSystem } from '../../../kube/systems/system.ts'
import { confirmDisturbing, verifyLab } from '../../../lab/commands/verify/verify.ts'
import { findPodData } from '../../../lab/steps/storage/pod-data.ts'
import { FakeLab } from '../../../lab/testing/fake-lab.ts'
import { drill } from '../drill/drill.ts'
import { confirmDemo, demo } from './demo.ts'

function labWithUploads(): FakeLab {
  const lab = new FakeLab()
  lab.systems = [
    defineSystem({
      name: 'web',
      summary: 'A site.',
      vars: {},
      use: () => ({ shows: 'It deletes a pod.', disturbs: 'It stops a worker.' }),
    }),
  ]
  lab.edit('Deployment', 'web', {
    metadata: {
      labels: { [ownerLabel]: ownerOf('test', 'web') },
      annotations: { 'andamio.dev/data-volumes': 'uploads' },
    },
    spec: { template: { spec: { volumes: [{ name: 'uploads', emptyDir: {} }] } } },
  })
  return lab
}

const commands = [
  ['demo', demo({ keep: false, pause: false })],
  ['verify --disturb', verifyLab({ disturb: true })],
  ['drill', drill('cordon')],
] as const

test.each(commands)('a protected lab refuses %s if a pod has data', async (_, step) => {
  const run = labWithUploads().run()
  write(protectionFile(run.stateFolder))
  await expect(step.perform(run)).rejects.toMatchObject({
    failure: { code: 'lab-protected', cause: expect.stringContaining('"uploads" of Deployment default/web') },
  })
})

test.each(commands)('a declined %s sends no change to the cluster', async (_, step) => {
  const lab = labWithUploads()
  const questions = typeAnswers('no')
  await expect(step.perform(lab.run({ yes: false }))).rejects.toMatchObject({ failure: { code: 'not-confirmed' } })
  expect(questions).toEqual([expect.stringContaining('"uploads" of Deployment default/web')])
  expect(lab.requests.filter(request => !/^(get|list) /.test(request))).toEqual([])
})

test.each([
  ['demo', confirmDemo({ pause: false }), 'yes'],
  ['verify --disturb', confirmDisturbing(), 'test'],
])('the first question of %s names the loss of emptyDir volumes, and is the only one', async (_, step, answer) => {
  const run = labWithUploads().run({ yes: false })
  const questions = typeAnswers(answer, 'no')
  await step.perform(run)
  await run.gate.consent(await findPodData(run))
  expect(questions).toEqual([expect.stringContaining('emptyDir')])
})

test("a demo does not risk another system's pods", async () => {
  expect(await findPodData(labWithUploads().run(), ['raft'])).toEqual([])
})
