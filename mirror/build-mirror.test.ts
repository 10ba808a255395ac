import { join } from 'node:path'
import { expect, test } from 'vitest'
import { AndamioError } from '../engine/errors.ts'
import { retryWhileLocked } from '../engine/process/apt-lock.ts'
import { suiteNeeds } from '../engine/testing/needs.ts'
import { useEmptyFolder } from '../engine/testing/scratch.ts'
import {
  buildSteps,
  findMissingWithDependencies,
  installPackages,
  missingPackages,
  stepsToBuild,
} from './build-mirror.ts'
import { runCommand } from './command.ts'
import type { MirrorStep } from './step.ts'
import { buildOptions, stepOf } from './testing/fixtures.ts'

suiteNeeds('linux')

const cache = useEmptyFolder()

/** Steps that log their order: `c` needs `b`, which needs `a`; `slow` is independent. */
function sample(order: string[], broken?: string): readonly MirrorStep[] {
  const step = (name: string, needs: readonly MirrorStep[], coldSeconds: number) =>
    stepOf({
      name,
      needs,
      coldSeconds,
      build: async work => {
        await work.run('sh', ['-c', name === broken ? 'exit 1' : broken && name === 'slow' ? 'sleep 60' : 'sleep 0.05'])
        order.push(name)
      },
    })
  const a = step('a', [], 1)
  const b = step('b', [a], 5)
  return [a, b, step('c', [b], 9), step('slow', [], 100)]
}

test('builds each step after its needs, and nothing the second time', async () => {
  const order: string[] = []
  const steps = sample(order)
  await buildSteps([...steps].reverse(), buildOptions(cache))
  expect([...order].sort()).toEqual(['a', 'b', 'c', 'slow'])
  expect(order.filter(name => name !== 'slow')).toEqual(['a', 'b', 'c'])
  expect(await stepsToBuild(cache, steps)).toEqual([])
})

test('a step that is asked for alone brings its missing needs', async () => {
  const steps = sample([])
  expect(await findMissingWithDependencies(cache, steps.slice(2, 3))).toEqual(steps.slice(0, 3))
  await buildSteps(steps.slice(0, 1), buildOptions(cache))
  expect(await findMissingWithDependencies(cache, steps.slice(2, 3))).toEqual(steps.slice(1, 3))
})

test('a failure stops running steps, starts no dependent ones, and keeps what is built', async () => {
  const order: string[] = []
  const steps = sample(order, 'b')
  await expect(buildSteps(steps, buildOptions(cache))).rejects.toMatchObject({
    failure: { message: expect.stringContaining("mirror's b failed") },
  })
  expect(order).not.toContain('c')
  expect((await stepsToBuild(cache, steps)).map(step => step.name)).toEqual(expect.arrayContaining(['b', 'c']))
  expect((await stepsToBuild(cache, steps)).map(step => step.name)).not.toContain('a')
})

test('cancelling stops the run', async () => {
  const stop = new AbortController()
  const steps = [stepOf({ build: async work => void (await work.run('sleep', ['60'])) })]
  const running = buildSteps(steps, { ...buildOptions(cache), signal: stop.signal })
  stop.abort()
  await expect(running).rejects.toThrow('aborted')
})

test('steps that have not started are not reported as failed', async () => {
  const stop = new AbortController()
  const steps = ['one', 'two', 'waits'].map(name => stepOf({ name, build: async () => stop.abort() }))
  const options = buildOptions(cache)
  await expect(buildSteps(steps, { ...options, signal: stop.signal })).rejects.toThrow('aborted')
  expect(new Set(options.events.map(({ task }) => task))).toEqual(new Set(['one', 'two']))
})

const folder = useEmptyFolder()

test('asks the real dpkg which packages are missing', async () => {
  const place = { step: 'test', logFile: join(folder, 'log'), signal: new AbortController().signal }
  const run = (program: string, args: readonly string[]) => runCommand(program, args, place)
  // libc6 is printed as libc6:amd64.
  const wanted = ['libc6', 'no-such-package', 'coreutils', 'no-such-package', 'another-missing-one']
  expect(await missingPackages(wanted, run)).toEqual(['another-missing-one', 'no-such-package'])
  expect(await missingPackages(['dpkg'], run)).toEqual([])
})

test('waits for the lock on the package lists, and retries after no other error', async () => {
  const failing = (stderr: string) =>
    new AndamioError({ code: 'mirror-step-failed', message: 'failed', stderr: [stderr] })
  const answers = [failing('E: Could not get lock /var/lib/apt/lists/lock. It is held by process 7 (apt-get)'), 'done']
  const next = async () => {
    const answer = answers.shift()
    if (answer instanceof Error) throw answer
    return answer
  }
  expect(await retryWhileLocked(next, 0.01)).toBe('done')
  answers.push(failing('E: Unable to locate package kmod'), 'done')
  await expect(retryWhileLocked(next, 0.01)).rejects.toThrow('failed')
  expect(answers).toEqual(['done'])
})

test('installs packages if another repository cannot be read, and removes none', async () => {
  const calls: (readonly string[])[] = []
  // Output of apt 2.6 if a repository of the user has an unknown key.
  const unsigned = new AndamioError({ code: 'mirror-step-failed', message: 'E: The repository is not signed.' })
  const gone = new AndamioError({ code: 'mirror-step-failed', message: 'E: Unable to locate package kmod' })
  let found = true
  const run = async (_: string, args: readonly string[]) => {
    calls.push(args)
    if (args.includes('update')) throw unsigned
    if (args.includes('install') && !found) throw gone
    return ''
  }
  await installPackages(['kmod'], run)
  expect(calls.at(-1)).toContain('--no-remove')
  found = false
  await expect(installPackages(['kmod'], run)).rejects.toBe(unsigned)
})
