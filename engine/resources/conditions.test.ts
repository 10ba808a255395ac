import { expect, test } from 'vitest'
import { Late } from '../resource/late.ts'
import { absent, present } from '../resource/resource.ts'
import { assertion } from './assertion.ts'
import { command } from './command.ts'
import { file, fileAbsent } from './file.ts'
import { assertResourceContract, probeState } from './testing/contract.ts'
import { usePrivateRoot } from './testing/private-root.ts'
import { failureOf, runList } from './testing/run-list.ts'
import { waitFor } from './wait-for.ts'

const root = usePrivateRoot()
const nothing = { change: () => false }

test('a command that creates a path obeys the laws', async () => {
  const wish = command({ id: 'unpack it', run: 'echo once >/srv/unpacked', creates: '/srv/unpacked' })
  await assertResourceContract(root(), { wish, undo: fileAbsent('/srv/unpacked') })
  await wish.apply(root().writer, absent)
  expect(await root().sh('cat /srv/unpacked')).toBe('once')
})

test('a command returns what it has printed, in order and as a terminal shows it', async () => {
  const run = 'echo one; echo two >&2; printf "10 %%\\r100 %%\\r\\n"; : >/srv/printed'
  const text = 'one\ntwo\n100 %'
  expect(await command({ id: 'print', run, creates: '/srv/printed' }).apply(root().writer, absent)).toBe(text)
  const list = file({ path: '/srv/list', content: 'one' })
  await list.apply(root().writer, absent)
  expect(await command({ id: 'print', run, freshAfter: [list] }).apply(root().writer, absent)).toBe(text)
  await runList(root(), [command({ id: 'recorded', run, freshAfter: [] })])
  expect(await root().sh('find /var/lib/andamio/ran -perm /077')).toBe('')
  const failing = command({ id: 'fail', run: 'echo why; exit 3', creates: '/srv/never' }).apply(root().writer, absent)
  await expect(failing).rejects.toMatchObject({ failure: { stderr: ['why'] } })
})

test('a fragment may decide whether a command has run; its other failures are unknown', async () => {
  const reason = 'it changes one line among many'
  const wish = (done: string) => command({ id: 'do it', run: ': >/srv/done', done, reason })
  await assertResourceContract(root(), { wish: wish('[ -e /srv/done ]'), undo: fileAbsent('/srv/done') }).catch(error =>
    expect(String(error)).toContain('absent does not undo present'),
  )
  await expect(probeState(root(), wish('exit 3'))).rejects.toThrow('status 2')
})

test('a command that reads files runs again when one of them has changed, and only then', async () => {
  const list = file({ path: '/srv/aliases', content: 'one' })
  const wish = command({ id: 'index it', run: 'cat /srv/aliases >>/srv/index', freshAfter: [list] })
  const run = async () => {
    const is = await probeState(root(), wish)
    if (wish.diff(is, nothing).length > 0) await wish.apply(root().writer, is)
    return await root().sh('cat /srv/index')
  }
  await list.apply(root().writer, absent)
  expect(await run()).toBe('one')
  expect(await run()).toBe('one')
  const is = await probeState(root(), wish)
  expect(wish.diff(is, { change: ({ id }) => id === '/srv/aliases' })).toEqual([
    { attribute: 'done', before: false, after: true },
  ])
  await root().sh('printf two >/srv/aliases')
  expect(await run()).toBe('onetwo')
  const failing = command({ id: 'fail', run: 'false', freshAfter: [list] })
  await expect(failing.apply(root().writer, absent)).rejects.toThrow('fail failed on')
  expect((await probeState(root(), failing)).is).toBe('absent')
})

test('an assertion that holds has no changes; one that does not reports what it found, and changes nothing', async () => {
  const wish = (expected: string) =>
    assertion({ id: 'the two agree', script: 'echo v2', expect: expected, next: 'Install v2.' })
  expect(wish('v2').diff(await probeState(root(), wish('v2')), nothing)).toEqual([])
  const is = await probeState(root(), wish('v3'))
  expect(wish('v3').diff(is, nothing)).toEqual([{ attribute: 'holds', before: false, after: true }])
  expect(wish('v3').refuse?.(is, nothing)).toMatchObject({
    code: 'assertion-failed',
    cause: 'found "v2", expected "v3"',
    next: 'Install v2.',
  })
})

test('an assertion is not refused while an earlier resource may still make it hold', () => {
  const program = { kind: 'file', id: '/usr/bin/program' }
  const wish = assertion({ id: 'it is v2', script: ':', expect: 'v2', next: '', after: [program] })
  expect(wish.refuse?.(present('v1'), { change: ({ id }) => id === program.id })).toBeUndefined()
  expect(wish.refuse?.(present('v1'), nothing)).toMatchObject({ code: 'assertion-failed' })
})

test('what an assertion expects may be late', () => {
  const late = assertion({ id: 'x', script: ':', expect: new Late<string>('version', () => undefined), next: '' })
  expect(late.diff(present('v2'), nothing)).toEqual([{ attribute: 'holds', before: false, after: { late: 'version' } }])
  expect(late.refuse?.(present('v2'), nothing)).toBeUndefined()
})

test('waiting ends when the condition holds, and reports the current state meanwhile', async () => {
  const script = 'echo "not there"; [ -e /srv/arrived ]'
  const wish = waitFor({ id: 'it to arrive', script, limitSeconds: 30, everySeconds: 0.1, next: '' })
  const is = await probeState(root(), wish)
  expect(wish.diff(is, nothing)).toEqual([{ attribute: 'met', before: false, after: true }])
  const waiting = wish.apply(root().writer, is)
  await expect.poll(() => root().waits).toContain('it to arrive: not there')
  await root().sh(': >/srv/arrived')
  await waiting
  expect(wish.diff(await probeState(root(), wish), nothing)).toEqual([])
})

test('waiting has a limit, and only a missing program is not a "not yet"', async () => {
  const wish = (script: string) =>
    waitFor({ id: 'nothing', script, limitSeconds: 0.2, everySeconds: 0.1, next: 'Look.' })
  const never = wish('echo still not >&2; exit 7')
  await expect(never.apply(root().writer, await probeState(root(), never))).rejects.toMatchObject({
    failure: { code: 'wait-timed-out', cause: 'still not', next: 'Look.' },
  })
  await expect(probeState(root(), wish('no-such-program'))).rejects.toThrow('no-such-program')
})

test.each([
  assertion({ id: 'health', script: 'cat /srv/health', expect: 'up', next: 'Roll back.' }),
  waitFor({ id: 'health', script: 'grep -qx up /srv/health', limitSeconds: 1, next: 'Roll back.' }),
])('a $kind that holds at first and is broken by a file gives its own advice', async health => {
  await root().sh('echo up >/srv/health')
  const list = [health, file({ path: '/srv/health', content: 'down' })]
  expect(await failureOf(root(), list)).toMatchObject({ next: 'Roll back.' })
})
