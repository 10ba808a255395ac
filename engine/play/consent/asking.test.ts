import { readdir } from 'node:fs/promises'
import { expect, it } from 'vitest'
import { usageError } from '../../errors.ts'
import { useStateHome } from '../../testing/scratch.ts'
import type { Step } from '../plays/step.ts'
import { labOf, strictProvider } from '../testing/lab.ts'
import { performSteps } from '../testing/runs.ts'

const state = useStateHome()

const run = (steps: readonly Step[], check = false) =>
  performSteps(steps, {
    exclusive: true,
    lab: labOf([]),
    options: { playbook: 'test', check, yes: true },
    provider: async () => strictProvider({}),
  }).then(({ exit }) => exit)

const step = (perform: Step['perform'], asks?: true): Step => ({
  title: 'a step',
  roles: [],
  groups: [],
  perform,
  ...(asks ? { asks } : {}),
})

/** Performs the step as part of a run and returns how the run ended. */
const meets = (ends: number[], asks?: true, others: readonly Step[] = []): Step =>
  step(async () => void ends.push(await run(others)), asks)

it('asks once, before the lab is locked', async () => {
  const ends: number[] = []
  const steps = [meets(ends), meets(ends, true)]
  expect([await run(steps), ends]).toEqual([0, [0, 75]])
})

it('asks in order if the lab is not locked', async () => {
  const order: string[] = []
  const steps = [step(async () => void order.push('first')), step(async () => void order.push('asks'), true)]
  expect([await run(steps, true), order]).toEqual([0, ['first', 'asks']])
})

it('does not ask if the lab is locked by another run', async () => {
  const ends: number[] = []
  let prompted = false
  const prompting = step(async () => {
    prompted = true
  }, true)
  expect([await run([meets(ends, undefined, [prompting])]), ends, prompted]).toEqual([0, [75], false])
})

it('ends the run after a no, with nothing changed and no files left', async () => {
  let done = false
  const no = step(() => Promise.reject(usageError({ code: 'not-confirmed', message: 'no' })), true)
  const acting = step(async () => {
    done = true
  })
  expect([await run([acting, no]), done, await readdir(state)]).toEqual([64, false, []])
})
