import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { readOptions } from '../../engine/play/arguments/read-options.mjs'
import type { RunTraits } from '../../engine/play/context.ts'
import { defineStep } from '../../engine/play/plays/step.ts'
import { Sink } from '../../engine/report/samples/sink.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { buildOf } from '../identity/locate.ts'
import { runInProcess } from '../testing/in-process.ts'
import { loadCommand } from './commands.mjs'
import { runOwnPlaybook } from './playbook.ts'
import type { Steps } from './steps.ts'

test.each<[string, boolean, RunTraits]>([
  ['site', true, { buildsLab: true }],
  ['site', false, { buildsLab: false }],
  ['drift', true, { buildsLab: false }],
  ['up', false, { buildsLab: true }],
  ['down', false, { buildsLab: false }],
])('the playbook or command %s, with hosts(): %s, has the traits %j', async (name, createsHosts, expected) => {
  const folder = writeFolder({
    'lab.yaml': 'lab: traits\nprovider: static\nhosts: { cp: { groups: [control-plane], address: 127.0.0.1 } }',
  })
  let traits: RunTraits | undefined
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

test("a user's playbook gets nothing from a command of its name", async () => {
  const folder = writeFolder({ 'lab.yaml': 'lab: named\nprovider: static\nhosts: { cp: { address: 127.0.0.1 } }' })
  vi.stubEnv('XDG_STATE_HOME', folder)
  const seen: unknown[] = []
  const look = defineStep({ title: 'Look', offline: true, perform: async run => void seen.push(run.options.traits) })
  const args = ['-i', join(folder, 'lab.yaml')]
  for (const name of ['site', 'up', 'doctor']) {
    const io = { argv: [], env: process.env, stdout: new Sink(), stderr: new Sink() }
    await runOwnPlaybook(name, { summary: '' }, readOptions(name, args, { summary: '' }), () => [look], io)
  }
  expect(seen).toEqual(Array(3).fill({ buildsLab: false, checksAll: false }))
})

test.each([
  [
    'drift',
    'List what differs from the inventory, for cron and CI. Changes nothing; exits 0 if nothing differs, else 2.',
  ],
  ['stop', 'Shut the hosts down and keep their data; up starts them again.'],
])('the help of %s begins with its summary', async (name, text) => {
  expect((await loadCommand(name)).summary).toBe(text)
})
