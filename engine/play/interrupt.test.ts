import { existsSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it, vi } from 'vitest'
import { connectLocal } from '../connection/testing/local.ts'
import type { Event } from '../report/events.ts'
import { absent, type Resource } from '../resource/resource.ts'
import { sh } from '../shell/sh.ts'
import { suiteNeeds } from '../testing/needs.ts'
import { useStateHome } from '../testing/scratch.ts'
import { parallel, play } from './plays/play.ts'
import type { Step } from './plays/step.ts'
import { defineRole } from './roles/role.ts'
import { performSteps } from './testing/runs.ts'

suiteNeeds('root')

const folder = useStateHome()

/** Performs one step on the host `a`, which is this machine, and returns the events. */
function performing(step: Partial<Step> & Pick<Step, 'perform'>, stdoutClosed?: AbortSignal) {
  const events: Event[] = []
  const run = performSteps([{ title: 'it', roles: [], groups: [], ...step }], {
    exclusive: true,
    options: { forks: 1, yes: true },
    reporters: [
      { on: event => void events.push(event), close: async () => void events.push({ type: 'closed' } as never) },
      { on: () => undefined, close: () => undefined },
    ],
    ...(stdoutClosed ? { stdoutClosed } : {}),
    connect: () => async host => connectLocal(host),
  })
  return { events, run: run.then(({ exit }) => exit) }
}

/** Called in place of the end of this process, with the events so far. */
function ending(events: readonly Event[]): Promise<readonly unknown[]> {
  return new Promise(resolve => {
    vi.spyOn(process, 'exit').mockImplementation((code): never => {
      resolve([...events.map(({ type }) => type), `exit ${code}`])
      return undefined as never
    })
  })
}

/** A resource whose command begins with `before` and runs until `folder`/go exists. */
const slow: Resource<true> = {
  kind: 'slow',
  id: 'thing',
  probe: { of: 'host', keys: [], script: () => 'echo no', parse: () => absent },
  diff: current => (current.is === 'present' ? [] : [{ attribute: 'made', before: false, after: true }]),
  apply: async on => {
    const script = sh`: >${join(folder, 'begun')}; until [ -e ${join(folder, 'go')} ] || [ ! -d ${folder} ]; do sleep 0.05; done`
    await on.run(script, { what: 'make the thing' })
  },
}
const makes = play('Make', {
  on: 'all',
  roles: [defineRole({ name: 'maker', summary: '', vars: {}, resources: () => [slow] })],
})

it('reports commands still under way, and how to resume, before it exits at the second interrupt', async () => {
  const { events, run } = performing(makes)
  const left = ending(events)
  await expect.poll(() => existsSync(join(folder, 'begun'))).toBe(true)
  process.emit('SIGINT')
  const before = events.length
  process.emit('SIGINT')
  // No await happened before: the report is complete even if the process is killed now.
  expect(events.slice(before, before + 2)).toMatchObject([
    {
      type: 'notice',
      level: 'warning',
      text: expect.stringMatching(
        /^Still under way on a: make the thing, for \d+ s so far\. .* the next run waits for it/,
      ),
    },
    { type: 'run.end', exit: 130, resume: 'the same again', roundTrips: 1, hosts: {} },
  ])
  expect((await left).slice(-3)).toEqual(['run.end', 'closed', 'exit 130'])
  await writeFile(join(folder, 'go'), '')
  expect(await run).toBe(130)
  // Later events are dropped.
  expect(events.filter(({ type }) => type === 'run.end')).toHaveLength(1)
})

it('names a resource that was begun without a command, and nothing if nothing was begun', async () => {
  let finish = (): void => undefined
  const finished = new Promise<void>(resolve => {
    finish = resolve
  })
  const on = { host: 'lab', role: 'mirror', kind: 'mirror', id: 'kernel' }
  const busy = performing({
    async perform(run) {
      run.emit({ type: 'resource.start', play: 'Build', ...on })
      run.emit({ type: 'resource.start', play: 'Look', ...on })
      run.emit({ type: 'resource.end', play: 'Look', ...on, outcome: 'ok', seconds: 0, changes: [] })
      await finished
    },
  })
  const textsOf = (events: readonly Event[]) => events.flatMap(event => (event.type === 'notice' ? [event.text] : []))
  const left = ending(busy.events)
  await expect.poll(() => busy.events.some(({ type }) => type === 'resource.end')).toBe(true)
  process.emit('SIGTERM')
  process.emit('SIGTERM')
  await left
  expect(textsOf(busy.events).slice(1)).toEqual([
    'Left unfinished on lab: mirror: mirror kernel, for 0 s so far. The next run checks its state and finishes it.',
  ])
  finish()
  await busy.run
  const idle = performing({
    async perform() {
      for (const signal of ['SIGINT', 'SIGINT'] as const) process.emit(signal)
    },
  })
  await idle.run
  expect(textsOf(idle.events)).toHaveLength(1)
})

it('finishes what is under way, and ends, when stdout is closed', async () => {
  const stdoutClosed = new AbortController()
  const { events, run } = performing(parallel(makes, { ...makes, perform: async () => undefined }), stdoutClosed.signal)
  await expect.poll(() => existsSync(join(folder, 'begun'))).toBe(true)
  stdoutClosed.abort()
  await writeFile(join(folder, 'go'), '')
  expect(await run).toBe(130)
  expect(events).toContainEqual(expect.objectContaining({ text: expect.stringMatching(/^stdout was closed/) }))
  expect(events.slice(-2)).toMatchObject([{ type: 'run.end', exit: 130, resume: 'the same again' }, {}])
})
