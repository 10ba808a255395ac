import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { unreachable } from '../../connection/failures.ts'
import { connectLocal } from '../../connection/testing/local.ts'
import type { RunEnd } from '../../report/events.ts'
import type { AnyResource } from '../../resource/resource.ts'
import { resources } from '../../resources/catalogue.ts'
import { suiteNeeds } from '../../testing/needs.ts'
import { useEmptyFolder } from '../../testing/scratch.ts'
import type { RunOptions } from '../context.ts'
import { type AnyRole, defineRole } from '../roles/role.ts'
import { labOf, runningOnLocalhost, strictProvider } from '../testing/lab.ts'
import { performSteps } from '../testing/runs.ts'
import { play } from './play.ts'
import { type Assignment, playAssigned } from './role-entries.ts'
import type { Step } from './step.ts'

suiteNeeds('root')

const folder = useEmptyFolder()
const { assertion, file } = resources
const names = Array.from({ length: 10 }, (_, i) => `web${i + 1}`)

/** All hosts are this machine, so each has files of its own name. */
const writing = (name: string) =>
  defineRole({
    name,
    summary: '',
    vars: { to: name, text: 'new' },
    resources: ({ to, text }, { host }) => [file({ path: join(folder, `${to}-${host}`), content: text })],
  })
const [release, db] = [writing('release'), writing('db')]
const healthy = (broken?: string) =>
  defineRole({
    name: 'health',
    summary: '',
    vars: {},
    resources: (_, { host }) => [
      assertion({ id: 'health', script: `echo ${host === broken ? 'down' : 'up'}`, expect: 'up', next: 'Fix it.' }),
    ],
  })
const released = () => names.filter(host => readdirSync(folder).includes(`release-${host}`))

type Entry = Partial<Assignment> & { readonly role: AnyRole }
type World = Partial<RunOptions> & { readonly lost?: string }

async function run(given: Step | readonly Entry[], { lost, ...options }: World = {}) {
  const entries = ('perform' in given ? [] : given).map(
    (entry, index): Assignment => ({ on: ['all'], stage: 'after-cluster', place: '', index, ...entry }),
  )
  const stages = ['before-cluster', 'after-cluster'].map(stage => entries.filter(entry => entry.stage === stage))
  const steps = 'perform' in given ? [given] : stages.map(stage => playAssigned('Apply', stage, entries))
  const { exit, events } = await performSteps(steps, {
    lab: { ...labOf(names, { pair: ['web1', 'web2'] }), roles: entries.map(entry => ({ ...entry, role: '' })) },
    options,
    provider: async () => strictProvider(Object.fromEntries(names.map(name => [name, runningOnLocalhost]))),
    connect: () => async host => (host === lost ? Promise.reject(unreachable(host, 'silent')) : connectLocal(host)),
  })
  const counts = Object.entries((events.at(-1) as RunEnd).hosts)
  return {
    exit,
    events,
    contacted: events.flatMap(event => (event.type === 'host.ready' ? event.host : [])),
    changed: counts.flatMap(([host, { changed }]) => (changed > 0 ? host : [])),
    plays: events.flatMap(event => (event.type === 'play.start' ? event.play : [])),
    notices: events.flatMap(event => (event.type === 'notice' ? event.text : [])),
  }
}

describe('serial', () => {
  it('of ten hosts with a failure on the third, changes four and leaves six; after the fix it finishes', async () => {
    const entries = (broken?: string) => [release, healthy(broken)].map(role => ({ role, serial: 2 }))
    const failed = await run(entries('web3'))
    expect([failed.exit, failed.changed, released()]).toEqual([70, names.slice(0, 4), names.slice(0, 4)])
    expect(failed.contacted).toHaveLength(4)
    expect(failed.notices).toEqual(['The play "Apply" stopped, and left 6 hosts untouched: web5-10'])
    expect(failed.events).toContainEqual(
      expect.objectContaining({ data: { play: 'Apply', untouched: names.slice(4) } }),
    )
    expect(await run(entries('web3'))).toMatchObject({ exit: 70, changed: [] })
    expect(await run(entries())).toMatchObject({ exit: 0, changed: names.slice(4), notices: [] })
  })

  it('of a play stops too, also for a host that does not answer', async () => {
    const rollout = play('Deploy', { on: 'all', roles: [release], serial: 1 })
    expect(await run(rollout, { lost: 'web2' })).toMatchObject({ exit: 69, changed: ['web1'] })
  })

  it('does not stop a check, and --forks stops nothing', async () => {
    const roles = [release, healthy('web1')]
    const checked = await run(play('Deploy', { on: 'pair', roles, serial: 1 }), { check: true })
    expect([checked.changed, released()]).toEqual([['web1', 'web2'], []])
    expect((await run(play('Deploy', { on: 'pair', roles }), { forks: 1 })).changed).toEqual(['web1', 'web2'])
  })

  it.each([
    ['30%', 'web4', 6],
    ['1%', 'web1', 1],
    [[1, '40%'], 'web6', 9],
  ])('of %j, with a failure on %s, reaches %i hosts', async (serial, broken, reached) => {
    await run([release, healthy(broken)].map(role => ({ role, serial: structuredClone(serial) })))
    expect(released()).toEqual(names.slice(0, reached))
  })

  it.each([0, -1, 1.5, '2', '0%', '101%', [], [1, 0]].map(serial => ({ serial })))('is not $serial', ({ serial }) => {
    expect(() => play('Deploy', { on: 'all', roles: [], serial: serial as number })).toThrow('has serial:')
  })
})

describe('after', () => {
  const onDb = { role: db, on: ['web1'] }
  const onWeb = { role: release, on: ['web2'] }
  const waiting = { ...onWeb, after: ['db'] }

  it('starts an entry when the earlier one has ended on its hosts; without it, there is one play', async () => {
    const { events, plays } = await run([onDb, waiting])
    const order = events.flatMap(event => ('host' in event ? event.host : []))
    expect(plays).toEqual(['Apply: db', 'Apply: release'])
    expect(order.lastIndexOf('web1')).toBeLessThan(order.indexOf('web2'))
    expect((await run([onDb, onWeb])).plays).toEqual(['Apply'])
  })

  it.each([true, false])('warns before any change if it splits a rollout (check: %s)', async check => {
    const rollout = { on: ['pair'], serial: 1, place: 'lab.yaml:7:5' }
    const { events, notices } = await run(
      [
        { ...rollout, role: release },
        { ...rollout, role: healthy(), after: ['release'] },
      ],
      { check },
    )
    expect(notices).toEqual([
      expect.stringContaining('lab.yaml:7:5: because of "after", release runs on all its hosts before health'),
    ])
    expect(events[1]?.type).toBe('notice')
  })

  it('names what a failure has kept from starting', async () => {
    const { exit, notices } = await run([onDb, waiting], { lost: 'web1' })
    expect([exit, released(), notices]).toEqual([69, [], ['Not started: release on web2']])
  })

  it.each([
    ['--only', [onDb, waiting], { onlyRoles: ['release'] }],
    ['--skip', [{ ...onDb, isSkipped: true }, waiting], {}],
  ])('says so if %s leaves out the awaited entry', async (_, entries, options) => {
    const notices = ['release does not wait for db, which is left out']
    expect(await run(entries, options)).toMatchObject({ exit: 0, changed: ['web2'], notices })
  })
})

describe('a role that is used twice', () => {
  const use = (vars: Record<string, string>, more = {}) => ({ role: release, on: ['web1'], vars, ...more })

  it('gets the variables of each entry', async () => {
    await run([use({ to: 'a', text: 'one' }), use({ to: 'b' })])
    expect(['a', 'b'].map(name => readFileSync(join(folder, `${name}-web1`), 'utf8'))).toEqual(['one', 'new'])
  })

  const before = { stage: 'before-cluster' } as const

  it.each([{}, { serial: 1 }, { after: ['release'] }, before])(
    'must not declare a file in two ways, also with %j',
    async more => {
      for (const check of [true, false]) {
        const { exit, events } = await run([use({ text: 'one' }), use({ text: 'two' }, more)], { check })
        expect([exit, released()]).toEqual([70, []])
        expect(JSON.stringify(events)).toContain('in two ways')
      }
    },
  )

  it('may declare it in the same way in both stages', async () => {
    const entries = [use({ text: 'one' }, before), use({ text: 'one' })]
    expect(await run(entries)).toMatchObject({ exit: 0, changed: ['web1'], notices: [] })
  })

  it('must not contradict a role of the other stage', async () => {
    const other = { role: db, on: ['web1'], vars: { to: 'release', text: 'two' } }
    const { exit, events } = await run([use({ text: 'one' }, before), other])
    expect([exit, released(), JSON.stringify(events)]).toEqual([70, [], expect.stringContaining('in two ways')])
  })

  it('is played before the cluster though a role of the later stage cannot be evaluated yet', async () => {
    const resources = () => (released().length > 0 ? [] : expect.unreachable())
    const role = defineRole({ name: 'late', summary: '', vars: {}, resources })
    expect(await run([use({}, before), { role, on: ['web1'] }])).toMatchObject({ exit: 0, changed: ['web1'] })
  })
})

describe('a resource that joins across plays, as the firewall does', () => {
  const listing = (host: string, ports: readonly number[]): AnyResource & { ports: readonly number[] } => ({
    ...file({ path: join(folder, `ports-${host}`), content: ports.join(' ') }),
    ports,
    joinsAcrossPlays: resources.firewall({ allow: [] }).joinsAcrossPlays ?? expect.unreachable(),
    join: later => listing(host, [...ports, ...(later as ReturnType<typeof listing>).ports]),
  })
  const opening = (port: number) =>
    defineRole({ name: `port-${port}`, summary: '', vars: {}, resources: (_, { host }) => [listing(host, [port])] })

  it.each([{ serial: 1 }, { isSkipped: true }])('keeps the ports of an entry with %j', async second => {
    const entries = [{ role: opening(22) }, { role: opening(80), ...second }].map(entry => ({ ...entry, on: ['pair'] }))
    expect((await run(entries)).exit).toBe(0)
    expect(readFileSync(join(folder, 'ports-web1'), 'utf8')).toBe('22 80')
    expect((await run(entries)).changed).toEqual([])
  })
})
