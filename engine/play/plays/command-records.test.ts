import { beforeEach, describe, expect, it } from 'vitest'
import type { ResourceEnd } from '../../report/events.ts'
import type { AnyResource, ResourceList } from '../../resource/resource.ts'
import { resources } from '../../resources/catalogue.ts'
import { command as builtInCommand } from '../../resources/command.ts'
import { sha256 } from '../../resources/content.ts'
import { usePrivateRoot } from '../../resources/testing/private-root.ts'
import { defineRole } from '../roles/role.ts'
import { performSteps } from '../testing/runs.ts'
import { play } from './play.ts'

const { attempt, command, file } = resources
const root = usePrivateRoot()
beforeEach(() => root().sh('rm -rf /etc/t /var/lib/andamio; mkdir /etc/t; touch /etc/t/log'))

/** Plays each role in a play of its own. */
async function run(roles: Readonly<Record<string, AnyResource | ResourceList>>, check = false) {
  const steps = Object.entries(roles).map(([name, resource]) =>
    play(name, { on: 'all', roles: [defineRole({ name, resources: () => [resource] })] }),
  )
  const { exit, events } = await performSteps(steps, {
    options: { check },
    connect: () => async () => root().connection,
  })
  const last = events.findLast((event): event is ResourceEnd => event.type === 'resource.end')
  return { exit, changes: last?.changes, failure: last?.failure }
}

/** Expects the run to stop, and follows its advice. */
async function answer(word: 'done' | 'again', roles: Parameters<typeof run>[0]): Promise<void> {
  const { failure } = await run(roles)
  expect(failure?.code).toBe('command-in-doubt')
  await root().sh(new RegExp(`echo ${word} .*`).exec(failure?.next ?? '')?.[0].replace('sudo ', '') ?? 'false')
  expect([(await run(roles)).exit, (await run(roles, true)).exit]).toEqual([0, 0])
}

const log = () => root().sh('xargs </etc/t/log')
const scriptOf = (version: string) => `echo ${version} >>/etc/t/log; [ ${version} != bad ]; echo ${version} >/etc/t/app`
const once = (version: string) => command({ id: 'install', run: scriptOf(version), freshAfter: [] })
const byValue = (want: string) => command({ id: 'install', run: scriptOf(want), get: 'cat /etc/t/app; :', want })

it.each([{ always: true }, { freshAfter: [] }, { creates: '/etc/t/dump' }, { freshAfter: [], user: 'root' }] as const)(
  "a failure inside a pipe fails a user's command (%j)",
  async guard => {
    const { exit, failure } = await run({ app: command({ id: 'dump', run: 'false | gzip >/etc/t/dump', ...guard }) })
    expect([exit, failure?.stderr]).toEqual([70, ['In a pipe, false ended with status 1.']])
  },
)

it.each(['echo debug=on >', 'rm ', 'chmod 600 '])('a reload is not lost if a run undoes `%s` and fails', async edit => {
  const settings = file({ path: '/etc/t/settings', content: 'debug=off\n', mode: '0644' })
  const reload = command({ id: 'reload', run: 'echo reloaded >>/etc/t/log', freshAfter: [settings] })
  await run({ app: [settings, reload] })
  await root().sh(`${edit}/etc/t/settings`)
  expect((await run({ app: [settings, command({ id: 'fail', run: 'false', always: true }), reload] })).exit).toBe(70)
  for (const _ of [1, 2]) await run({ app: [settings, reload] })
  expect(await log()).toBe('reloaded reloaded')
})

it.each([once, byValue])('a rollback after a failure runs, as its check says (%#)', async install => {
  for (const version of ['1', 'bad']) await run({ app: install(version) })
  expect((await run({ app: install('1') }, true)).changes).toEqual([
    { attribute: 'done', before: 'unfinished', after: true },
  ])
  for (const version of ['1', '1']) await run({ app: install(version) })
  expect(await log()).toBe('1 bad 1')
})

describe('after a failure that satisfies the guard', () => {
  const half = { id: 'dump', run: 'echo ran >>/etc/t/log; touch /etc/t/dump; [ $(wc -l </etc/t/log) -gt 1 ]' }

  it.each([
    ['done', { creates: '/etc/t/dump' }, 'ran'],
    ['again', { done: 'test -e /etc/t/dump', reason: '' }, 'ran ran'],
  ] as const)('the user answers %s, also under a new name of the role', async (word, guard, expected) => {
    await run({ old: command({ ...half, ...guard }) })
    await answer(word, { new: command({ ...half, ...guard }) })
    expect([await log(), await root().sh('ls /var/lib/andamio/ran')]).toEqual([expected, ''])
  })

  it.each([
    ['replaces the path', { creates: '/etc/t/dump' }, '/etc/t/dump', [0, 0]],
    ['leaves the path', { creates: '/etc/t/dump' }, '/etc/t/alert', [0, 70]],
    ['fails', { done: 'test -e /etc/t/dump', reason: '' }, '/etc/t/no/folder', [70, 70]],
  ])('a rescue that %s does not overwrite a later repair', async (_, guard, path, exits) => {
    const roles = { app: attempt([command({ ...half, ...guard })], { rescue: [file({ path, content: 'default' })] }) }
    const first = await run(roles)
    await root().sh('echo repaired >/etc/t/dump')
    expect([first.exit, (await run(roles)).exit, await root().sh('cat /etc/t/dump')]).toEqual([...exits, 'repaired'])
  })

  it('a built-in role resumes', async () => {
    const roles = { base: builtInCommand({ ...half, creates: '/etc/t/dump' }) }
    expect([(await run(roles)).exit, (await run(roles)).exit]).toEqual([70, 0])
  })
})

it('a path that was made by hand counts, if the failure has left none', async () => {
  const roles = { app: command({ id: 'key', run: 'false', creates: '/etc/t/key' }) }
  await run(roles)
  await root().sh('touch /etc/t/key')
  expect((await run(roles)).exit).toBe(0)
})

describe('roles with one id', () => {
  it.each([
    ['two commands run once each, also after a rename', ['a=1 b=2', 'a=1', 'b=2', 'c=1 b=2'], '1 2'],
    ['a shared command runs once for each version', ['a=1 b=1', 'a=2 b=2', 'b=3', 'a=2 b=2'], '1 2 3 2'],
    ['a shared command may become two', ['a=1 b=1', 'a=2 b=1', 'a=2 b=1'], '1 2'],
    ['a renamed role rolls back', ['a=1', 'b=1', 'b=bad', 'b=1'], '1 bad 1'],
  ])('%s', async (_, runs, expected) => {
    for (const line of runs) {
      const { exit } = await run(Object.fromEntries(line.split(' ').map(word => [word[0], once(word.slice(2))])))
      expect(exit).toBe(line.includes('bad') ? 70 : 0)
    }
    expect(await log()).toBe(expected)
  })

  it('a failure under a name that the playbook lacks may have been a later version', async () => {
    for (const roles of [{ a: once('1') }, { b: once('bad') }]) await run(roles)
    await answer('again', { a: once('1') })
    expect(await log()).toBe('1 bad 1')
  })

  it('a record that another name has moved on from is in doubt', async () => {
    for (const roles of [{ a: once('1') }, { b: once('1') }, { b: once('2') }]) await run(roles)
    await answer('again', { a: once('1') })
    expect(await log()).toBe('1 2 1')
  })
})

describe('the record of an earlier release', () => {
  // As engine/resources/command.ts of 93d0bd80 writes it.
  const marker = `/var/lib/andamio/ran/${sha256('install').slice(7, 23)}`
  const definition = sha256(JSON.stringify([scriptOf('1'), null, null, [], [sha256('')]]))
  beforeEach(() =>
    root().sh(`mkdir -p /var/lib/andamio/ran; echo >${marker}; echo ${definition} >${marker}.definition`),
  )

  it.each([':', `rm ${marker}.definition`])('counts until another version has begun (%#)', async prepare => {
    await root().sh(prepare)
    for (const version of ['1', 'bad', '1']) await run({ app: once(version) })
    expect(await log()).toBe('bad 1')
  })

  it('does not hold back a new version', async () => {
    expect([(await run({ app: once('2') })).exit, await log()]).toEqual([0, '2'])
  })

  it.each([
    ['done', ''],
    ['again', '2'],
  ] as const)('may have replaced that of another role: %s', async (word, expected) => {
    await answer(word, { shop: once('2'), blog: once('1') })
    expect(await log()).toBe(expected)
  })
})

describe('several guards', () => {
  const table = file({ path: '/etc/t/table', content: 'a' })
  const [index, run1] = ['/etc/t/index', 'echo ran >>/etc/t/log; echo 1 >/etc/t/index']

  it.each([
    { creates: index, freshAfter: [table] },
    { done: `test -e ${index}`, reason: '', freshAfter: [table] },
    { creates: index, get: `cat ${index}`, want: 1, freshAfter: [table] },
    { creates: index, done: `grep -q 1 ${index}`, reason: '', get: `cat ${index}`, want: 1 },
  ])('run the command if any of them says so (%#)', async guards => {
    const roles = { mail: [table, command({ id: 'index', run: run1, ...guards })] }
    const second = 'freshAfter' in guards ? 'echo b >/etc/t/table' : `echo 11 >${index}`
    for (const drift of [':', `rm ${index}`, second]) {
      await root().sh(drift)
      expect((await run(roles, true)).changes).not.toEqual([])
      expect([(await run(roles)).exit, await run(roles, true)]).toMatchObject([0, { exit: 0, changes: [] }])
    }
    expect(await log()).toBe('ran ran ran')
  })
})
