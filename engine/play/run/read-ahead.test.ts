import { beforeEach, expect, it } from 'vitest'
import type { ResourceList } from '../../resource/resource.ts'
import { file } from '../../resources/file.ts'
import { usePrivateRoot } from '../../resources/testing/private-root.ts'
import { useStateHome } from '../../testing/scratch.ts'
import { play, readingAhead } from '../plays/play.ts'
import type { Step } from '../plays/step.ts'
import { defineRole, type RoleView } from '../roles/role.ts'
import { performSteps } from '../testing/runs.ts'

const root = usePrivateRoot()
useStateHome()
const reset = () => root().sh('rm -rf /srv/*; umask 022; printf old >/srv/a; printf old >/srv/b')
beforeEach(async () => {
  await reset()
})

const step = (perform: Step['perform']): Step => ({ title: 'step', roles: [], groups: [], perform })
const playOf = (name: string, list: (view: RoleView) => ResourceList): Step =>
  play(name, { on: 'all', roles: [defineRole({ name, summary: '', vars: {}, resources: (_, view) => list(view) })] })
const writes = (name: string, path: string, content: string): Step => playOf(name, () => [file({ path, content })])
const login = step(async run => void (await (await run.hosts.session('a')).facts))
const awaitReads = step(run => run.ahead.settled)

async function run(steps: readonly Step[], { check = false } = {}) {
  const before = root().connection.roundTrips
  const { events } = await performSteps([login, ...steps], {
    exclusive: true,
    options: { check, yes: true },
    connect: () => async () => root().connection,
  })
  return {
    outcomes: events.flatMap(event => (event.type === 'resource.end' ? [event.outcome] : [])),
    roundTrips: root().connection.roundTrips - before,
  }
}

it.each([true, false])('reads all plays in one round trip after the login (check: %s)', async check => {
  const steps = readingAhead(writes('first', '/srv/a', 'old'), writes('second', '/srv/b', 'old'))
  expect(await run(steps, { check })).toEqual({ outcomes: ['ok', 'ok'], roundTrips: 2 })
})

it('gives each of two plays with one title its own resources', async () => {
  await run(readingAhead(writes('same', '/srv/a', 'new'), writes('same', '/srv/b', 'old')))
  expect(await root().sh('cat /srv/a /srv/b')).toBe('newold')
})

it.each([
  ['old', 'new'],
  ['new', 'old'],
  ['new', 'new'],
])('predicts and does the same as without it, if two plays want one file %s and %s', async (first, second) => {
  const plays = [writes('first', '/srv/a', first), writes('second', '/srv/a', second)]
  async function observe(steps: readonly Step[]) {
    await reset()
    return [(await run(steps, { check: true })).outcomes, (await run(steps)).outcomes, await root().sh('cat /srv/a')]
  }
  expect(await observe(readingAhead(...plays))).toEqual(await observe(plays))
})

it('predicts the change of a later play that follows from an earlier one', async () => {
  const config = file({ path: '/srv/a', content: 'new' })
  const copy = file({ path: '/srv/b', content: 'old' })
  const removesCopy: typeof config = {
    ...config,
    async apply(on, current) {
      await config.apply(on, current)
      await on.run('rm /srv/b', { what: 'rm' })
    },
  }
  const follows: typeof copy = {
    ...copy,
    diff: (current, will) => copy.diff(will.change(config) ? { is: 'absent' } : current, will),
  }
  const steps = readingAhead(
    playOf('first', () => [removesCopy]),
    playOf('second', () => [follows]),
  )
  expect((await run(steps, { check: true })).outcomes).toEqual(['would-change', 'would-change'])
  expect((await run(steps)).outcomes).toEqual(['changed', 'changed'])
  expect((await run(steps)).outcomes).toEqual(['ok', 'ok'])
})

it('reads again after a step has written without a resource', async () => {
  const removes = step(async run => void (await (await run.hosts.writer('a')).run('rm /srv/a', { what: 'rm' })))
  expect((await run(readingAhead(awaitReads, removes, writes('later', '/srv/a', 'old')))).outcomes).toEqual(['changed'])
})

it('evaluates the roles again after a step has provided a fact', async () => {
  const provides = step(async run => run.facts.set('content', 'new'))
  const later = playOf('later', ({ lab }) => [
    file({ path: '/srv/a', content: lab.fact<string>('content').value ?? 'old' }),
  ])
  expect((await run(readingAhead(awaitReads, provides, later), { check: true })).outcomes).toEqual(['would-change'])
})

it('leaves an error to the play that has it', async () => {
  const broken = playOf('broken', () => [file({ path: 'relative', content: '' })])
  expect((await run(readingAhead(writes('first', '/srv/a', 'old'), broken))).outcomes).toEqual(['ok', 'failed'])
})
