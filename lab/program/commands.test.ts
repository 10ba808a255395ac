import { join } from 'node:path'
import { expect, test } from 'vitest'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { buildOf } from '../identity/locate.ts'
import { runInProcess } from '../testing/in-process.ts'
import type { Traits } from './about.ts'
import { describeCommand } from './commands.mjs'
import type { Steps } from './steps.ts'

test.each<[string, boolean, Traits]>([
  ['site', true, { buildsLab: true }],
  ['site', false, { buildsLab: false }],
  ['drift', true, { buildsLab: false }],
  ['up', false, { buildsLab: true }],
  ['down', false, { buildsLab: false, removesLab: true }],
])('a playbook named %s, with hosts(): %s, has the traits %j', async (name, createsHosts, expected) => {
  const folder = writeFolder({
    'lab.yaml': 'lab: traits\nprovider: static\nhosts: { cp: { groups: [control-plane], address: 127.0.0.1 } }',
  })
  let traits: Traits | undefined
  // This step has the title of hosts(), and contacts no host.
  const steps: Steps = ({ hosts }) => [
    {
      ...hosts(),
      ...(!createsHosts && { plays: [] }),
      offline: true,
      async perform(run) {
        traits = run.options.traits
      },
    },
  ]
  await runInProcess(name, ['-i', join(folder, 'lab.yaml')], { XDG_STATE_HOME: folder }, steps)
  expect(traits).toMatchObject(expected)
})

test("the command that finishes a user's playbook keeps its --source", () => {
  const call = { playbook: 'site', buildsLab: true, steps: [], command: '', skipsRoles: false }
  const { advice } = buildOf({ ...call, asked: { inventory: 'my.yaml', source: 'upstream' } }) ?? {}
  expect(advice).toMatch(/ --inventory my\.yaml --source upstream$/)
})

test.each([
  ['down', undefined, 'Remove the lab.'],
  ['down', 'Backups are kept.', 'Remove the lab. Backups are kept.'],
  ['a-renamed-copy', 'Backups are kept.', 'Backups are kept.'],
])('the help of %s with the details %j begins with %j', (name, details, text) => {
  expect(describeCommand(name, details)).toBe(text)
})
