import { expect, it, vi } from 'vitest'
import type { Provider } from '../../provider/provider.ts'
import type { Event } from '../../report/events.ts'
import { absent, onOperator, present, type Resource } from '../../resource/resource.ts'
import { useStateHome } from '../../testing/scratch.ts'
import { strictProvider } from '../testing/lab.ts'
import { performSteps } from '../testing/runs.ts'
import { hosts } from './hosts.ts'

useStateHome()

const left = { text: 'One machine runs, for 1 USD an hour.', data: { machines: ['m-1'] } }

/** Creates a machine that costs money from then on, and waits for its answer: `answers` decides how that ends. */
async function up(answers: () => Promise<void>, check = false): Promise<readonly Event[]> {
  const there = { machine: false, answer: false }
  const part = (kind: keyof typeof there, apply: () => Promise<void>): Resource<true, undefined> => ({
    kind,
    id: 'a',
    probe: onOperator(async () => (there[kind] ? present(true) : absent)),
    diff: current => (current.is === 'present' ? [] : [{ attribute: kind, before: false, after: true }]),
    async apply() {
      await apply()
      there[kind] = true
    },
  })
  const provider: Provider = {
    ...strictProvider({ a: { is: 'absent' } }),
    preflight: async () => undefined,
    create: () => ({
      shared: [],
      hosts: new Map([['a', [part('machine', async () => undefined), part('answer', answers)]]]),
    }),
    billableLeftovers: () => (there.machine ? left : undefined),
  }
  const { events } = await performSteps([hosts()], {
    exclusive: true,
    options: { check, yes: true },
    command: 'up',
    provider: async () => provider,
  })
  return events
}

const reportsIn = (events: readonly Event[]) =>
  events.filter(event => event.type === 'notice' && event.text === left.text)

it.each([
  ['fails', 70, async () => Promise.reject(new Error('it is silent'))],
  [
    'is interrupted',
    130,
    async () => {
      process.emit('SIGINT')
      throw new Error('it stopped waiting')
    },
  ],
] as const)('a run that %s reports and counts what it leaves', async (_, exit, answers) => {
  const events = await up(answers)
  expect(events.slice(-2)).toMatchObject([
    { type: 'notice', level: 'warning', ...left },
    { type: 'run.end', exit, hosts: { a: { changed: 1 } } },
  ])
  expect(reportsIn(events)).toHaveLength(1)
})

it('so does a run that exits at once, before its first await', async () => {
  const ending = new Promise(resolve => {
    vi.spyOn(process, 'exit').mockImplementation(resolve as () => never)
  })
  const events = await up(async () => {
    for (const signal of ['SIGINT', 'SIGINT'] as const) process.emit(signal)
  })
  expect(await ending).toBe(130)
  expect(events.slice(-2)).toMatchObject([{ ...left }, { type: 'run.end', exit: 130 }])
})

it('a completed run does not, nor does one that only reads', async () => {
  const done = await up(async () => undefined)
  expect(done.at(-1)).toMatchObject({ exit: 0, hosts: { a: { changed: 2 } } })
  expect([reportsIn(done), reportsIn(await up(async () => undefined, true))]).toEqual([[], []])
})
