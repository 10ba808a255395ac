import { beforeEach, expect, test } from 'vitest'
import { AndamioError } from '../../errors.ts'
import type { Ref } from '../../resource/resource.ts'
import { resources } from '../../resources/catalogue.ts'
import { usePrivateRoot } from '../../resources/testing/private-root.ts'
import { Secret } from '../../shell/secret.ts'
import { useStateHome } from '../../testing/scratch.ts'
import type { RunOptions } from '../context.ts'
import { type Declare, runRole } from '../testing/run-role.ts'

const { assertion, attempt, command, file, waitFor } = resources
const root = usePrivateRoot()
useStateHome()
beforeEach(() => root().sh('rm -rf /etc/t /var/lib/andamio; mkdir /etc/t'))

const run = (declare: Declare, options?: Partial<RunOptions>) => runRole(root().connection, declare, options)
const release = (content: string) => file({ path: '/etc/t/release', content })
const other = () => file({ path: '/etc/t/other', content: '' })
const next = 'Read its log.'
const wait = (script: string, limitSeconds = 0) =>
  waitFor({ id: 'health', script, limitSeconds, everySeconds: 0.01, next })
const isGood = () => assertion({ id: 'health', script: 'cat /etc/t/release', expect: 'good', next })

function permitsFiles(_: string, { kind }: Ref): void {
  if (kind !== 'file') throw new AndamioError({ code: 'plan-outdated', message: kind })
}

test('a wait for a service that restarts is no change, and needs no place in a plan', async () => {
  // Like a service that is starting, it fails the first three times after a new release.
  const script = 'grep -q 1 /etc/t/release || { echo >>/etc/t/polls; [ $(wc -l </etc/t/polls) -gt 3 ]; }'
  const deploy = (version: string) => () => [release(version), wait(script, 60)]
  await run(deploy('1'))
  expect((await run(deploy('2'), { check: true })).outcomes).toBe('would-change ok')
  expect(await run(deploy('2'), { permits: permitsFiles })).toMatchObject({ exit: 0, outcomes: 'changed ok' })
})

test('an assertion that fails under a plan says so, and does not blame the plan', async () => {
  await run(() => [release('good')])
  const { failure } = await run(() => [release('bad'), isGood()], { permits: permitsFiles })
  expect(failure?.code).toBe('assertion-failed')
})

test.each([
  ['wait', () => wait('grep -q good /etc/t/release')],
  ['assertion', isGood],
  ['command', () => command({ id: 'c', run: 'false', done: 'grep -q good /etc/t/release', reason: '' })],
])('the script of a %s runs again after any earlier file has changed, so the rescue follows', async (_, health) => {
  const deploy = (content: string) => () => [
    attempt([release(content), other(), health()], { rescue: [release('good')] }),
  ]
  await run(deploy('good'))
  expect((await run(deploy('bad'))).exit).toBe(0)
  expect(await root().sh('cat /etc/t/release')).toBe('good')
})

test('a rescued health check does not hold back the next good release', async () => {
  const health = () => command({ id: 'c', run: 'false', done: 'grep -q good /etc/t/release', reason: '' })
  for (const content of ['bad', 'good again'])
    await run(() => [attempt([release(content), health()], { rescue: [release('good')] })])
  expect(await root().sh('cat /etc/t/release')).toBe('good again')
})

test('guards and waits get secrets, also as another user, and no event shows one', async () => {
  const env = { PW: new Secret("hunter'22") }
  const [common, isSet] = [{ env, user: 'nobody', run: 'false' }, '[ $(printf %s "$PW" | wc -c) = 9 ]']
  const declare = () => [
    command({ ...common, id: 'done', done: isSet, reason: '' }),
    waitFor({ id: 'wait', env, script: isSet, limitSeconds: 0, next }),
    command({ ...common, id: 'get', get: 'echo "it is $PW"', want: 1 }),
  ]
  const { outcomes, events } = await run(declare, { check: true })
  expect(outcomes).toBe('ok ok would-change')
  expect(JSON.stringify(events)).toContain('it is ***')
  expect(JSON.stringify(events)).not.toContain('hunter')
})
