import { expect, test } from 'vitest'
import { usageError } from '../../errors.ts'
import type { Provider } from '../../provider/provider.ts'
import type { Event } from '../../report/events.ts'
import { absent, onOperator, present, type Resource } from '../../resource/resource.ts'
import { labLayout } from '../../state/layout.ts'
import { write } from '../../testing/files.ts'
import { writeFolder } from '../../testing/scratch.ts'
import { labOf, strictProvider } from '../testing/lab.ts'
import { createRun, performSteps } from '../testing/runs.ts'
import { hosts, noHosts, refuseUnapplied } from './hosts.ts'

test('removing a lab can be interrupted anywhere: all hosts stop first, and the disk of the first host goes last', async () => {
  const done: string[] = []
  const going = (kind: string, host: string): Resource<string, undefined> => {
    let there = true
    return {
      kind,
      id: host,
      probe: onOperator(async () => (there ? present('there') : absent)),
      diff: current => (current.is === 'absent' ? [] : [{ attribute: 'there', before: true, after: null }]),
      async apply() {
        done.push(`${kind} ${host}`)
        there = false
      },
    }
  }
  const names = ['cp', 'worker', 'nfs']
  const provider: Provider = {
    name: 'local',
    preflight: async () => undefined,
    find: async () => new Map(),
    create: () => ({ shared: [], hosts: new Map() }),
    destroy: () => ({
      shared: [going('network', 'lab')],
      hosts: new Map(names.map(name => [name, [going('end', name), going('disk', name)]])),
      last: ['cp'],
    }),
    operatorAddress: () => undefined,
    pristine: () => undefined,
  }
  const run = createRun({
    options: { playbook: 'down', yes: true },
    lab: { ...labOf(names), provider: 'local', source: 'mirror' },
    provider,
  })
  await noHosts().perform(run)
  expect(done.slice(0, 2).sort()).toEqual(['end nfs', 'end worker'])
  expect(done[2]).toBe('end cp')
  expect(done.slice(3)).toEqual(['disk nfs', 'disk worker', 'disk cp', 'network lab'])
})

test('drift counts a setting that does not hold, and a restore only warns of it', () => {
  const [drift, restore] = [createRun({}), createRun({})]
  drift.playbook = { steps: [], report: 'drift' }
  restore.gate.isRestoring = true
  for (const run of [drift, restore]) refuseUnapplied(run, ['a is too small'])
  expect([drift.results.counts.get('lab')?.changed, restore.ending.reminders]).toEqual([1, ['a is too small']])
})

test('check mode reports predicted errors of the hosts beside its plan, and every run refuses a setting that would not hold', async () => {
  const look = async (more: Partial<Provider>, check = true): Promise<readonly Event[]> => {
    const provider: Provider = {
      ...strictProvider({ a: { is: 'absent' } }),
      create: () => ({ shared: [], hosts: new Map() }),
      ...more,
    }
    const { events } = await performSteps([hosts()], { options: { check }, provider: async () => provider })
    return events
  }
  const create = () => expect.unreachable('nothing may be created')
  for (const check of [true, false]) {
    const refused = await look(
      { unappliedDifferences: async () => ['a is too small'], preflight: async () => undefined, create },
      check,
    )
    const failure = { code: 'setting-not-applied', next: expect.stringContaining('a is too small') }
    expect(refused.at(-1)).toMatchObject({ exit: 64, failure })
  }
  const mistaken = await look({ findBlockers: () => Promise.reject(usageError({ message: 'no such file' })) })
  expect(mistaken.at(-1)).toMatchObject({ type: 'run.end', exit: 64, failure: { message: 'no such file' } })
  const full = {
    findBlockers: async () => [{ code: 'no-room', message: 'no room', cause: 'all is full', next: 'Free some.' }],
  }
  expect((await look(full)).filter(({ type }) => type === 'notice' || type === 'run.end')).toMatchObject([
    {
      type: 'notice',
      closing: true,
      text: 'Without --check the run would fail immediately. no room: all is full. Free some.',
    },
    { type: 'run.end', exit: 0 },
  ])
  expect((await look({ ...full, preflight: async () => undefined }, false)).at(-1)).toMatchObject({
    type: 'run.end',
    exit: 70,
    failure: { code: 'no-room' },
  })
})

test('a host that has vanished beside others is not answered with a full restore', async () => {
  const stateFolder = writeFolder()
  write(labLayout(stateFolder).host('worker').knownHosts)
  const provider: Provider = {
    ...strictProvider({ cp: { is: 'stopped' }, worker: { is: 'absent' } }),
    create: () => ({ shared: [], hosts: new Map([['worker', []]]) }),
  }
  const run = createRun({ options: { check: true }, lab: labOf(['cp', 'worker']), provider, stateFolder })
  await run.hosts.find()
  await hosts().perform(run)
  expect(run.ending.reminders).toEqual([expect.stringMatching(/worker.*also replaces the newer data.* --check$/)])
})
