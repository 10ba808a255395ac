import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { describe, expect, it, vi } from 'vitest'
import { unreachable } from '../../connection/failures.ts'
import { connectLocal } from '../../connection/testing/local.ts'
import { AndamioError } from '../../errors.ts'
import type { Serial } from '../../inventory/lab.ts'
import type { ResourceEnd } from '../../report/events.ts'
import type { ResourceList } from '../../resource/resource.ts'
import { resources } from '../../resources/catalogue.ts'
import { Secret } from '../../shell/secret.ts'
import { suiteNeeds } from '../../testing/needs.ts'
import { useEmptyFolder } from '../../testing/scratch.ts'
import type { RunOptions } from '../context.ts'
import { defineRole, type RoleView } from '../roles/role.ts'
import { labOf, runningOnLocalhost, strictProvider } from '../testing/lab.ts'
import { performSteps } from '../testing/runs.ts'
import { inOrder, play, readingAhead } from './play.ts'
import { playAssigned } from './role-entries.ts'
import type { Step } from './step.ts'

suiteNeeds('root')

const { around, assertion, attempt, command, fetchFile, file, read, readFrom, sh, text } = resources
const folder = useEmptyFolder()
/** All hosts are this machine, so each has files of its own name. */
const at = (name: string) => join(folder, name)
const cat = (name: string) => readFileSync(at(name), 'utf8')
const role = (name: string, declare: (view: RoleView) => ResourceList) =>
  defineRole({ name, summary: '', resources: (_, view) => declare(view) })
const on = (group: string, declare: (view: RoleView) => ResourceList, serial?: Serial) =>
  play('Play', { on: group, roles: [role('own', declare)], ...(serial && { serial }) })

interface World extends Partial<RunOptions> {
  readonly names?: readonly string[]
  readonly limit?: readonly string[]
  readonly lost?: string
}

async function run(step: Step, { names = ['lb', 'a', 'b'], limit = names, lost, ...options }: World = {}) {
  const { exit, events } = await performSteps([step], {
    lab: { ...labOf(names, { web: names.slice(1) }), selected: limit },
    options,
    provider: async () => strictProvider(Object.fromEntries(names.map(name => [name, runningOnLocalhost]))),
    connect: () => async host => (host === lost ? Promise.reject(unreachable(host, 'silent')) : connectLocal(host)),
  })
  const ends = events.filter((event): event is ResourceEnd => event.type === 'resource.end')
  const having = (...outcomes: readonly string[]) =>
    ends.flatMap(({ host, id, outcome }) =>
      outcomes.includes(outcome) ? `${host} ${id.replace(`${folder}/`, '')}` : [],
    )
  return {
    exit,
    ends,
    all: JSON.stringify(events),
    changed: having('changed', 'would-change'),
    unknown: having('unknown').sort(),
    failure: ends.find(({ failure }) => failure)?.failure,
    notices: events.flatMap(event => (event.type === 'notice' ? event.text : [])),
  }
}

describe('readFrom', () => {
  const copying = (options: { script: string; secret?: boolean }) =>
    on('a', () => [
      readFrom('lb', { id: 'token', ...options }, token => [file({ path: at('copy'), content: text`${token}` })]),
    ])

  it('in check mode, a later play may need what an unknown value leads to', async () => {
    const fetch = on('a', () => [fetchFile({ from: at('copy'), into: at('fetched') })])
    const { exit, failure } = await run(inOrder(copying({ script: 'false' }), fetch), { check: true })
    expect([exit, failure]).toEqual([3, undefined])
  })

  const joining = (token: string) => {
    const create = role('create', () => [file({ path: at('token'), content: token })])
    const use = role('use', ({ host }) => [
      readFrom('lb', { id: 'token', script: sh`cat ${at('token')}` }, content => [file({ path: at(host), content })]),
    ])
    const entry = { stage: 'after-cluster', place: '' } as const
    return playAssigned('Apply', [
      { ...entry, index: 0, role: create, on: ['lb'] },
      { ...entry, index: 1, role: use, on: ['web'], after: ['create'] },
    ])
  }
  const users = ['a token of lb', 'b token of lb']

  it('is unknown until the value exists, exact then, and unknown again if the value will change', async () => {
    expect(await run(joining('one'), { check: true })).toMatchObject({ exit: 3, unknown: users })
    expect([(await run(joining('one'))).exit, cat('a'), cat('b')]).toEqual([0, 'one', 'one'])
    expect(await run(joining('one'), { check: true })).toMatchObject({ exit: 0 })
    expect(await run(joining('two'), { check: true })).toMatchObject({ changed: ['lb token'], unknown: users })
  })

  it('reads a host outside --limit, and does not change it', async () => {
    writeFileSync(at('token'), 'old\n')
    expect([(await run(joining('new'), { limit: ['a'] })).changed, cat('a')]).toEqual([['a a'], 'old'])
  })

  it('reads the value of each of 50 hosts once', async () => {
    const names = Array.from({ length: 50 }, (_, i) => `h${i}`)
    const seen = new Set<number>()
    const mesh = on('all', () => [
      readFrom(names, { id: 'key', script: sh`echo >>${at('reads')}; echo key` }, keys => {
        seen.add(Object.values(keys).filter(key => key === 'key').length)
        return []
      }),
    ])
    expect([(await run(mesh, { names })).exit, cat('reads').length, [...seen]]).toEqual([0, 50, [50]])
  })

  it.each([
    ['echo', {}, 'prints nothing'],
    ['echo half; exit 3', {}, 'ended with status 3'],
    ['head -c 100000000 /dev/zero | tr "\\0" x', {}, 'more than 1 MiB'],
    ["printf '\\377'", {}, 'not UTF-8'],
    ['echo token', { lost: 'lb' }, 'lb cannot be reached: silent'],
  ])('changes nothing that depends on %s %j', async (script, world, cause) => {
    const { exit, failure } = await run(copying({ script }), world)
    expect([exit, failure?.cause, existsSync(at('copy'))]).toEqual([70, expect.stringContaining(cause), false])
  })

  it('fails, and does not wait, for two values that need each other', async () => {
    const mutual = on('web', ({ host }) => {
      const other = host === 'a' ? 'b' : 'a'
      return [
        readFrom(other, { id: 'value', script: sh`cat ${at(other)}` }, content => [file({ path: at(host), content })]),
      ]
    })
    expect(await run(mutual)).toMatchObject({
      exit: 70,
      changed: [],
      failure: { next: expect.stringContaining('earlier play') },
    })
  })

  const peers = (hosts: (view: RoleView) => readonly string[], options = {}) =>
    on('a', view => [
      readFrom(hosts(view), { id: 'key', script: 'echo key', ...options }, keys => [
        file({ path: at('peers'), content: Object.keys(keys).join() }),
      ]),
    ])

  it('keeps the peers if their group is misspelled, unless no host is allowed', async () => {
    writeFileSync(at('peers'), 'b')
    const { exit, failure } = await run(peers(({ lab }) => lab.hostsOf('webs')))
    expect([exit, failure?.message, cat('peers')]).toEqual([70, expect.stringContaining('no host'), 'b'])
    expect([(await run(peers(() => [], { allowEmpty: true }))).exit, cat('peers')]).toEqual([0, ''])
  })

  it.each([true, false])('refuses a group in place of a host (check: %s)', async check => {
    const { failure } = await run(
      peers(() => ['web']),
      { check },
    )
    expect(failure?.next).toContain("lab.hostsOf('web')")
  })

  it.each([
    ['returns nothing', () => undefined as never],
    ['[object Object]', (keys: object) => [file({ path: at('peers'), content: `key=${keys}` })]],
  ])('refuses a function with this slip: %s', async (message, then) => {
    const { failure } = await run(on('a', () => [readFrom(['b'], { id: 'key', script: 'echo key' }, then)]))
    expect([failure?.message, readdirSync(folder)]).toEqual([expect.stringContaining(message), []])
  })

  it('says that a value has changed in the play that read it', async () => {
    writeFileSync(at('token'), 'old')
    const rotate = (content: string, mode: string) =>
      on(
        'web',
        ({ host }) => [
          host === 'a'
            ? readFrom('b', { id: 'token', script: sh`cat ${at('token')}` }, () => [])
            : file({ path: at('token'), content, mode }),
        ],
        1,
      )
    expect((await run(rotate('old', '0640'))).notices).toEqual([])
    expect((await run(rotate('new', '0640'))).notices).toEqual([expect.stringMatching(/^token of b changed after/)])
  })

  it('is unknown after a change, also if the plays read ahead', async () => {
    writeFileSync(at('token'), 'old')
    const rotate = play('Rotate', {
      on: 'lb',
      roles: [role('rotate', () => [file({ path: at('token'), content: 'new' })])],
    })
    const steps = readingAhead(rotate, copying({ script: sh`cat ${at('token')}` }))
    const connect = play('Connect', { on: 'all', roles: [role('none', () => [])] })
    expect((await run(inOrder(connect, steps), { check: true })).unknown).toEqual(['a token of lb'])
  })

  it('keeps a secret out of diffs and errors', async () => {
    const print = 'echo aHVudGVyMjI= | base64 -d'
    const failed = await run(copying({ script: `${print} >&2; ${print}; false`, secret: true }))
    const copied = await run(copying({ script: print, secret: true }), { diff: true, verbose: true })
    expect([failed.exit, cat('copy')]).toEqual([70, 'hunter22'])
    expect(failed.all + copied.all).not.toMatch(/hunter22|"sha256:/)
  })
})

describe('around', () => {
  const state = (host: string, want: string) =>
    command({
      id: `${want} ${host}`,
      get: sh`cat ${at(`${host}.state`)} 2>/dev/null || echo ready`,
      want,
      run: sh`echo ${want} >${at(`${host}.state`)}`,
    })
  const drained = (host: string, list: ResourceList, lb: string | readonly string[] = 'lb') =>
    around(list, { on: lb, before: [state(host, 'drain')], afterwards: [state(host, 'ready')] })
  const release = (host: string, content: string) => file({ path: at(host), content })
  const health = (host: string) =>
    assertion({
      id: 'health',
      script: sh`grep -c bad ${at(host)}; :`,
      expect: '0',
      next: '',
      after: [release(host, '')],
    })
  const rollout = (content: string) => on('web', ({ host }) => drained(host, [release(host, content), health(host)]), 1)
  const stepsOf = (host: string) => [`lb drain ${host}`, `${host} ${host}`, `lb ready ${host}`]
  const installed = (a: string, b = a) => {
    writeFileSync(at('a'), a)
    writeFileSync(at('b'), b)
  }

  it('drains one host after the other, as the check has said, and only those that change', async () => {
    installed('1')
    const { changed } = await run(rollout('2'), { check: true })
    expect([changed.toSorted(), readdirSync(folder)]).toEqual([[...stepsOf('a'), ...stepsOf('b')].sort(), ['a', 'b']])
    expect((await run(rollout('2'))).changed).toEqual([...stepsOf('a'), ...stepsOf('b')])
    installed('2', '1')
    expect((await run(rollout('2'), { limit: ['a', 'b'] })).changed).toEqual(stepsOf('b'))
    expect(await run(rollout('2'), { check: true })).toMatchObject({ exit: 0 })
  })

  it('leaves a failed host drained, says so, and enables it in the next run that succeeds', async () => {
    installed('1')
    const { exit, notices } = await run(rollout('bad'))
    expect([exit, cat('a.state'), cat('b')]).toEqual([70, 'drain\n', '1'])
    expect(notices).toContainEqual(expect.stringMatching(/^a did not finish, so lb may be left with command "drain a"/))
    installed('1')
    expect((await run(rollout('1'))).changed).toEqual(['lb ready a'])
  })

  it('plays a drained host first, and touches no other if it fails again', async () => {
    installed('2', 'bad')
    writeFileSync(at('b.state'), 'drain')
    const { changed, notices } = await run(rollout('bad again'))
    expect(changed).toEqual(['b b'])
    expect(notices).toContainEqual(expect.stringContaining('left 1 host untouched: a'))
    const { changed: repaired } = await run(rollout('1'))
    expect(repaired.filter(change => change !== 'b health')).toEqual(['b b', 'lb ready b', ...stepsOf('a')])
  })

  it('finds a drained host whose around is within a read', async () => {
    writeFileSync(at('b.state'), 'drain')
    const deploy = on(
      'web',
      ({ host }) => [read({ id: 'v', script: 'echo 1' }, v => drained(host, [release(host, v)]))],
      1,
    )
    expect((await run(deploy)).changed).toEqual(['b b', 'lb ready b', ...stepsOf('a')])
  })

  it('tells a drained host from one whose afterwards only notes the version', async () => {
    for (const [name, content] of Object.entries({ 'a.v': '2', 'b.v': '1', 'b.state': 'drain' }))
      writeFileSync(at(name), content)
    const declare = ({ host }: RoleView) =>
      around([release(host, '1')], {
        on: 'lb',
        before: [state(host, 'drain')],
        afterwards: [state(host, 'ready'), release(`${host}.v`, '1')],
      })
    expect((await run(on('web', declare, 1))).changed[0]).toBe('b b')
  })

  it('keeps the order if no host is in service yet', async () => {
    for (const host of ['a', 'b']) writeFileSync(at(`${host}.state`), 'drain')
    expect((await run(rollout('1'))).changed[0]).toBe('a a')
  })

  it('counts a drained host outside --limit against the batch, and warns if that leaves no room', async () => {
    writeFileSync(at('c.state'), 'drain')
    const deploy = (serial: number) => on('web', ({ host }) => drained(host, [release(host, `${serial}`)]), serial)
    const world = { names: ['lb', 'a', 'b', 'c'], limit: ['a', 'b'], lost: 'c' }
    const { changed } = await run(deploy(2), world)
    expect([changed.slice(0, 3), changed.slice(3)].sort()).toEqual([stepsOf('a'), stepsOf('b')])
    expect((await run(deploy(1), world)).notices).toContainEqual(expect.stringContaining('outside --limit: c'))
  })

  it('changes nothing if the other host is lost, also within an attempt', async () => {
    const deploy = on('a', ({ host }) =>
      drained(host, [attempt([release(host, '1')], { rescue: [release(host, '0')] })]),
    )
    expect([(await run(deploy, { lost: 'lb' })).exit, readdirSync(folder)]).toEqual([69, []])
  })

  it('does not write a file early, together with one before it', async () => {
    const deploy = on('a', ({ host }) => [release('other', ''), drained(host, [release(host, '1')])])
    expect((await run(deploy)).changed).toEqual(['a other', ...stepsOf('a')])
  })

  it('is unknown around an unknown read, and then needs no place in the plan', async () => {
    const deploy = on('a', ({ host }) => [
      release('version', '2'),
      drained(host, [read({ id: 'v', script: sh`cat ${at('version')}; :` }, version => [release(host, version)])]),
    ])
    expect((await run(deploy, { check: true })).unknown).toEqual(['a v', 'lb drain a', 'lb ready a'])
    const permits: RunOptions['permits'] = (_, { id }) => {
      if (id !== 'v' && id !== at('version')) throw new AndamioError({ code: 'plan-outdated', message: id })
    }
    expect((await run(deploy, { permits })).changed).toEqual(['a version', ...stepsOf('a')])
  })

  it('does not count a wait on the other host as a change', async () => {
    const idle = resources.waitFor({
      id: 'idle',
      script: sh`grep -qs drain ${at('a.state')} || exit 1`,
      limitSeconds: 60,
      next: '',
    })
    const deploy = on('a', ({ host }) =>
      around([release(host, '1')], {
        on: 'lb',
        before: [state(host, 'drain'), idle],
        afterwards: [state(host, 'ready')],
      }),
    )
    for (const check of [true, false]) expect((await run(deploy, { check })).changed).toEqual(stepsOf('a'))
  })

  it('may be nested, and on the host itself', async () => {
    const deploy = on('a', ({ host }) => drained('alerts', drained(host, [release(host, '1')]), host))
    expect((await run(deploy)).changed).toEqual(['a drain alerts', ...stepsOf('a'), 'a ready alerts'])
  })

  it('changes nothing without a host to drain at', async () => {
    const deploy = on('a', ({ host, lab }) => drained(host, [release(host, '1')], lab.hostsOf('balancers')))
    expect([(await run(deploy)).failure?.message, readdirSync(folder)]).toEqual([
      expect.stringContaining('no host'),
      [],
    ])
  })

  it('drains all hosts at once only if serial says so', async () => {
    const declare = ({ host }: RoleView) => drained(host, [release(host, '1')])
    const entry = { stage: 'after-cluster', place: '', index: 0, role: role('own', declare), on: ['web'] } as const
    for (const step of [on('web', declare), playAssigned('Apply', [entry])])
      for (const check of [true, false]) expect((await run(step, { check })).failure?.next).toContain('serial: 1')
    expect(readdirSync(folder)).toEqual([])
    expect((await run(on('web', declare, '100%'))).changed).toHaveLength(6)
  })

  it('refuses a command that would enable the host only after its first update', () => {
    const page = release('a', '1')
    for (const freshAfter of [[], [page]]) {
      const afterwards = [command({ id: 'enable', run: 'true', freshAfter })]
      expect(() => around([page], { on: 'lb', before: [], afterwards })).toThrow('would run only once')
    }
  })

  it('refuses a group for its host, and an attempt around it', async () => {
    const { failure } = await run(on('a', ({ host }) => drained(host, [release(host, '1')], 'web')))
    expect([failure?.next, readdirSync(folder)]).toEqual([expect.stringContaining("lab.hostsOf('web')"), []])
    expect(() => attempt(drained('a', [release('a', '1')]))).toThrow('put attempt inside around')
  })
})

describe('a command with get and want', () => {
  const setting = (want: string | Secret) =>
    on('a', () => [command({ id: 'set', get: sh`cat ${at('zone')}`, want, stdin: want, run: sh`cat >${at('zone')}` })])

  it('shows both values, and runs only while they differ', async () => {
    writeFileSync(at('zone'), 'CET\n')
    const changes = [{ attribute: 'value', before: 'CET', after: 'UTC' }]
    for (const check of [true, false]) expect((await run(setting('UTC'), { check })).ends).toMatchObject([{ changes }])
    expect((await run(setting('UTC'))).changed).toEqual([])
  })

  it('shows neither value of a secret', async () => {
    writeFileSync(at('zone'), 'old-password')
    const { all } = await run(setting(new Secret('new-password')))
    expect([cat('zone'), /-password/.test(all)]).toEqual(['new-password', false])
  })
})

describe('fetchFile', () => {
  const dump = Buffer.concat([gzipSync('dump'), Buffer.from('\n\n')])
  const fetching = (group: string) => on(group, () => [fetchFile({ from: at('dump.gz'), into: at('got') })])

  it('copies the bytes to a private file, once, and not in a check', async () => {
    writeFileSync(at('dump.gz'), dump)
    expect([(await run(fetching('a'), { check: true })).exit, existsSync(at('got'))]).toEqual([2, false])
    await run(fetching('a'))
    expect([readFileSync(at('got/dump.gz')), statSync(at('got/dump.gz')).mode & 0o777]).toEqual([dump, 0o600])
    expect([(await run(fetching('a'))).changed, readdirSync(at('got'))]).toEqual([[], ['dump.gz']])
  })

  it('refuses a missing file, and one destination for two hosts', async () => {
    expect((await run(fetching('a'))).failure?.code).toBe('prerequisite-missing')
    writeFileSync(at('dump.gz'), dump)
    expect((await run(fetching('web'))).failure?.message).toMatch(/is fetched from both [ab]:\S+ and [ab]:/)
  })

  it.each(['../x', '/etc/x', 'a/../..', '', '../got-2/x'])('refuses the name %j', name => {
    expect(() => fetchFile({ from: '/etc/x', into: at('got'), name })).toThrow('points outside')
  })

  it('takes ~ for the home folder', () => {
    vi.stubEnv('HOME', folder)
    expect(fetchFile({ from: '/etc/x', into: '~/got' }).id).toBe(at('got/x'))
  })

  it('is what a read of bytes advises', async () => {
    const { notices } = await run(on('a', () => [read({ id: 'dump', script: "printf '\\377'" }, () => [])]))
    expect(notices).toEqual([expect.stringContaining('Use fetchFile for binary data')])
  })
})

it('firstSelected is the first host of a group within --limit', async () => {
  const once = on('web', ({ host, lab }) => [
    host === lab.firstSelected('web') && file({ path: at(host), content: '' }),
  ])
  expect([(await run(once, { limit: ['b'] })).changed, (await run(once)).changed]).toEqual([['b b'], ['a a']])
})

it('firstSelected refuses a misspelled group, where nothing would run', async () => {
  const once = on('a', ({ host, lab }) => [host === lab.firstSelected('webs') && file({ path: at(host), content: '' })])
  expect((await run(once)).failure?.next).toBe('Did you mean web?')
})

it('refuses a firewall that would replace the one of other roles', () => {
  const before = [resources.firewall({ allow: [{ port: 22 }] })]
  expect(() => resources.around([], { on: 'a', before, afterwards: [] })).toThrow("would replace other roles' rules")
})
