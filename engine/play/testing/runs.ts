/** Runs for tests. A test overrides only what it needs; by default nothing is confirmed and no host can be reached. */

import type { ExitCode } from '../../errors.ts'
import type { Event } from '../../report/events.ts'
import type { RunDependencies, RunOptions } from '../context.ts'
import type { Build } from '../ending/unfinished-run.ts'
import { type PlaybookContext, perform } from '../playbook.ts'
import type { Step } from '../plays/step.ts'
import { Run } from '../run/run.ts'
import { labOf, runningOnLocalhost, strictProvider } from './lab.ts'

type Overrides<Parts> = Partial<Omit<Parts, 'options'>> & { readonly options?: Partial<RunOptions> }

const defaultOptions: RunOptions = { playbook: 'up', traits: { buildsLab: true }, check: false, forks: 5, yes: false }
const refuseConnection = (): Promise<never> => Promise.reject(new Error('unexpected connection'))

/** A run to pass to a single step. By default its lab has no hosts. */
export function createRun({ options, ...parts }: Overrides<RunDependencies>): Run {
  return new Run({
    options: { ...defaultOptions, ...options },
    lab: labOf([]),
    provider: strictProvider({}),
    stateFolder: '/nowhere',
    emit: () => undefined,
    signal: new AbortController().signal,
    connect: refuseConnection,
    ...parts,
  })
}

/** Performs a whole playbook, by default on the running host `a`. With `exclusive`, it takes the lab's lock. */
export async function performSteps(
  steps: readonly Step[],
  overrides: Overrides<PlaybookContext> & { readonly exclusive?: boolean; readonly build?: Build | undefined },
): Promise<{ readonly exit: ExitCode; readonly events: readonly Event[] }> {
  const { exclusive = false, build, reporters = [], ...context } = overrides
  const options = { ...defaultOptions, ...overrides.options }
  const events: Event[] = []
  const exit = await perform(
    { name: options.playbook, steps, exclusive, build },
    {
      lab: labOf(['a']),
      warnings: [],
      command: 'the same again',
      provider: async () => strictProvider({ a: runningOnLocalhost }),
      connect: () => refuseConnection,
      ...context,
      options,
      reporters: [{ on: event => events.push(event), close: () => undefined }, ...reporters],
    },
  )
  return { exit, events }
}
