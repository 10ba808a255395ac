import { PassThrough } from 'node:stream'
import { expect, it, vi } from 'vitest'
import { AndamioError } from '../../errors.ts'
import type { Provider } from '../../provider/provider.ts'
import type { Step } from '../plays/step.ts'
import type { Run } from '../run/run.ts'
import { labOf, strictProvider } from '../testing/lab.ts'
import { createRun } from '../testing/runs.ts'
import { askToSpend, confirmName, confirmSpending, offerSetup } from './confirm.ts'
import { hosts } from './hosts.ts'

interface Asked {
  readonly typed?: string
  readonly terminal?: boolean
  readonly check?: boolean
  readonly yes?: boolean
  readonly provider?: Partial<Provider>
}

/** Performs a step with a simulated terminal; returns the questions and how the step ended. */
async function runStep(step: Step, { typed, terminal = true, check = false, yes = false, provider }: Asked) {
  const stdin = Object.assign(new PassThrough(), { isTTY: terminal })
  let prompt = ''
  vi.spyOn(process, 'stdin', 'get').mockReturnValue(stdin as never)
  vi.spyOn(process.stderr, 'write').mockImplementation(chunk => {
    if (prompt === '' && typed !== undefined) setImmediate(() => stdin.write(`${typed}\n`))
    prompt += chunk
    return true
  })
  const run = createRun({
    options: { check, forks: 1, yes },
    lab: labOf(['a', 'b']),
    provider: { ...strictProvider({ a: { is: 'stopped' }, b: { is: 'absent' } }), ...provider },
  })
  await run.hosts.find()
  const ended = await step.perform(run).then(
    () => 'goes on',
    error => error.failure?.code ?? error,
  )
  vi.restoreAllMocks()
  return { prompt, ended }
}

const newCosts = {
  what: 'make 1 instance (b) in account 1, for about 0.10 USD an hour',
  isWithinLimit: false,
  howToLimit: 'set a limit',
}
const costs = { preflight: async () => undefined, describeNewCosts: async () => newCosts }
const limitedCosts = { ...costs, describeNewCosts: async () => ({ ...newCosts, isWithinLimit: true }) }

it.each([costs, limitedCosts])('asks before money is spent, and accepts a no', async provider => {
  const question = `This will ${newCosts.what}.\nContinue? (yes/no) `
  const yes = await runStep(askToSpend(), { typed: 'yes', provider })
  const no = await runStep(askToSpend(), { typed: '', provider })
  expect([yes.prompt.includes(question), yes.ended, no.ended]).toEqual([true, 'goes on', 'not-confirmed'])
})

it.each([
  ['--yes', { yes: true, provider: costs }],
  ['--check', { check: true, provider: costs }],
  ['a limit on the price, in a script', { terminal: false, provider: limitedCosts }],
  ['no costs', { provider: { describeNewCosts: async () => undefined } }],
  ['a provider without costs', {}],
] satisfies [string, Asked][])('does not ask with %s', async (_, more) => {
  expect(await runStep(askToSpend(), more)).toEqual({ prompt: '', ended: 'goes on' })
})

it.each([askToSpend(), hosts()])('a script spends nothing without consent: $title', async step => {
  expect(await runStep(step, { terminal: false, provider: costs })).toEqual({ prompt: '', ended: 'cannot-ask' })
})

it('asks about money once in a run', async () => {
  const twice = { ...askToSpend(), perform: (run: Run) => confirmSpending(run).then(() => confirmSpending(run)) }
  const { prompt, ended } = await runStep(twice, { typed: 'yes', provider: costs })
  expect([prompt.match(/This will/g)?.length, ended]).toEqual([1, 'goes on'])
})

it.each([{ yes: true }, { check: true }, { terminal: false }])('offers no sudo with %o', async asked => {
  const findSetup = vi.fn()
  expect(await runStep(offerSetup(), { ...asked, provider: { findSetup } })).toEqual({ prompt: '', ended: 'goes on' })
  expect(findSetup).not.toHaveBeenCalled()
})

it('does not ask if the hosts cannot be created', async () => {
  const preflight = () => Promise.reject(new AndamioError({ code: 'no-room', message: 'no room' }))
  expect(await runStep(askToSpend(), { provider: { ...costs, preflight } })).toEqual({ prompt: '', ended: 'no-room' })
})

it('names what will be removed, and where it is', async () => {
  const place = async () => 'account 123456789012 at AWS, eu-west-1'
  const { prompt, ended } = await runStep(confirmName('All goes.'), { typed: 'test', provider: { place } })
  expect(prompt).toContain('All goes.\nHosts: a, in account 123456789012 at AWS, eu-west-1.\nType the lab')
  expect(ended).toBe('goes on')
})
