import { existsSync, readdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, test, vi } from 'vitest'
import { AndamioError } from '../../errors.ts'
import type { ResourceEnd } from '../../report/events.ts'
import { operator } from '../../resource/resource.ts'
import { resources } from '../../resources/catalogue.ts'
import { Secret } from '../../shell/secret.ts'
import { writeFiles } from '../../testing/files.ts'
import { useEmptyFolder } from '../../testing/scratch.ts'
import type { RunOptions } from '../context.ts'
import { play } from '../plays/play.ts'
import type { Step } from '../plays/step.ts'
import { defineRole } from '../roles/role.ts'
import { performSteps } from '../testing/runs.ts'
import { local } from './local.ts'

const cwd = useEmptyFolder()
beforeEach(() => {
  vi.stubEnv('XDG_CACHE_HOME', join(cwd, 'cache'))
  writeFiles(cwd, { 'src/a/page': 'one' })
})

async function run(steps: readonly Step[], options: Partial<RunOptions> = {}) {
  const { exit, events } = await performSteps(steps, { options })
  const ends = events.filter((event): event is ResourceEnd => event.type === 'resource.end')
  return { exit, ends, outcomes: ends.map(({ outcome }) => outcome).join(' ') }
}

const build = () => local('Build', { cwd, sources: ['src'], creates: 'dist' }, $ => $`cp src/a/page dist`)
const upload = () => {
  const copy = () => [resources.operatorFile(join(cwd, 'copy'), readFileSync(join(cwd, 'dist')))]
  return play('Upload', { on: operator, roles: [defineRole({ name: 'site', summary: '', resources: copy })] })
}

test('a check runs nothing, and calls the roles after it unknown', async () => {
  expect(await run([build(), upload()], { check: true })).toMatchObject({ exit: 3, outcomes: 'would-change unknown' })
  expect(readdirSync(cwd)).toEqual(['src'])
})

test('a pipe fails if one of its programs does, unless head has cut that off', async () => {
  const exitOf = async (work: Parameters<typeof local>[2]) => (await run([local('Pipe', { always: true }, work)])).exit
  expect(await exitOf($ => $`yes | head -1`)).toBe(0)
  expect(await exitOf($ => $`false | sort`)).not.toBe(0)
})

test('runs again only after its sources have changed, or its result is gone', async () => {
  const outcomes = async (check = false) => (await run([build(), upload()], { check })).outcomes
  expect([await outcomes(), await outcomes(), await outcomes(true)]).toEqual(['changed changed', 'ok ok', 'ok ok'])
  writeFiles(cwd, { 'src/a/page': 'two' })
  expect([await outcomes(true), await outcomes()]).toEqual(['would-change ok unknown', 'changed changed'])
  rmSync(join(cwd, 'dist'))
  expect(await outcomes()).toBe('changed ok')
})

test('a plan with such an unknown role permits its resources', async () => {
  const permits: RunOptions['permits'] = (_, { kind }) => {
    if (kind !== 'local' && kind !== 'role') throw new AndamioError({ code: 'plan-outdated', message: kind })
  }
  expect((await run([build(), upload()], { permits })).outcomes).toBe('changed changed')
})

test('done decides, and --verbose has the output', async () => {
  const step = local('Tag', { cwd, done: async $ => (await $`test -e tag`.nothrow()).ok }, $ => $`echo v1 | tee tag`)
  expect((await run([step], { verbose: true })).ends).toMatchObject([{ outcome: 'changed', output: 'v1' }])
  expect((await run([step])).outcomes).toBe('ok')
})

test('a failure shows its output without secrets, and stops the run', async () => {
  const env = { TOKEN: new Secret('hunter22') }
  const step = local('Publish', { cwd, env, creates: 'never' }, $ => $`echo "bad token $TOKEN" >&2; exit 3`)
  const { exit, ends } = await run([step, build()])
  expect([exit, existsSync(join(cwd, 'dist'))]).toEqual([70, false])
  expect(ends[0]?.failure).toMatchObject({ cause: 'a command ended with status 3', stderr: ['bad token ***'] })
})

test('what a failed step has left does not count as its result', async () => {
  const step = local('Build', { cwd, creates: 'dist' }, $ => $`mkdir -p dist; cp page dist`)
  const outcomes = async () => (await run([step])).outcomes
  expect([await outcomes(), await outcomes()]).toEqual(['failed', 'failed'])
  writeFiles(cwd, { page: '' })
  expect([await outcomes(), await outcomes()]).toEqual(['changed', 'ok'])
})

test('a result that was made by hand after a failure stays', async () => {
  const step = local('Make a key', { cwd, creates: 'key' }, $ => $`false`)
  await run([step])
  writeFiles(cwd, { key: '' })
  expect((await run([step])).outcomes).toBe('ok')
})

test('builds again if something else has changed its result, but not after a later step has', async () => {
  const steps = [build(), local('Sign', { cwd, creates: 'signed' }, $ => $`echo signed | tee signed >>dist`)]
  expect([(await run(steps)).outcomes, (await run(steps)).outcomes]).toEqual(['changed changed', 'ok ok'])
  writeFiles(cwd, { dist: 'onesigned\n' })
  expect((await run(steps)).outcomes).toBe('ok ok')
  writeFiles(cwd, { dist: 'debug' })
  expect((await run(steps)).outcomes).toBe('changed ok')
})

test('what a step after the deployment builds is not deployed by the next run', async () => {
  const steps = [build(), upload(), local('Test', { cwd, always: true }, $ => $`echo debug >dist`)]
  await run(steps)
  expect((await run(steps)).outcomes).toBe('changed ok changed')
})

test('its planned change depends on its sources, and not on a secret', async () => {
  const plan = async (token: string) => {
    const step = local('Build', { cwd, sources: ['src'], env: { TOKEN: new Secret(token) } }, $ => $`true`)
    return (await run([step], { check: true })).ends[0]?.changes
  }
  const first = await plan('hunter22')
  expect(await plan('hunter33')).toEqual(first)
  writeFiles(cwd, { 'src/a/page': 'two' })
  expect(await plan('hunter22')).not.toEqual(first)
})

test('a failed step whose done is true stops the run', async () => {
  const step = local('Tag', { cwd, done: () => existsSync(join(cwd, 'tag')) }, $ => $`touch tag; false`)
  await run([step])
  expect((await run([step])).ends[0]?.failure?.code).toBe('command-in-doubt')
})

test('always runs every time', async () => {
  const steps = [local('Test', { cwd, always: true }, $ => $`printf x >>dist`), upload()]
  expect([(await run(steps)).exit, (await run(steps)).exit, readFileSync(join(cwd, 'copy'), 'utf8')]).toEqual([
    0,
    0,
    'xx',
  ])
})

test('its result may lie within its sources', async () => {
  const step = local('Build', { cwd, sources: ['src'], creates: 'src/out' }, $ => $`cp src/a/page src/out`)
  expect([(await run([step])).outcomes, (await run([step])).outcomes]).toEqual(['changed', 'ok'])
})

test('follows links among its sources, also broken and circular ones', async () => {
  writeFiles(cwd, { 'shared/style': 'one' })
  for (const [name, to] of Object.entries({ shared: '../shared', broken: 'nowhere', circle: '.' }))
    symlinkSync(to, join(cwd, 'src', name))
  await run([build()])
  writeFiles(cwd, { 'shared/style': 'two' })
  expect([(await run([build()])).outcomes, (await run([build()])).outcomes]).toEqual(['changed', 'ok'])
})

test('a pattern among its sources is explained', async () => {
  const { ends } = await run([local('Build', { cwd, sources: ['src/*.c'], creates: 'dist' }, $ => $`touch dist`)])
  expect(ends[0]?.failure?.cause).toContain('not patterns')
})

test('a command that is not awaited is no success', async () => {
  const { ends } = await run([local('Build', { cwd, sources: ['src'] }, $ => void $`sleep 1`)])
  expect(ends[0]?.failure?.cause).toContain('await each command')
})

test('a secret within a command is refused, and not passed as stars', async () => {
  const step = local('Log in', { cwd, creates: 'out' }, $ => $`echo ${new Secret('hunter22')} >out`)
  expect((await run([step])).ends[0]?.failure?.cause).toContain('a secret was converted')
  expect(existsSync(join(cwd, 'out'))).toBe(false)
})

test.each([
  [{}, 'needs creates, sources or done'],
  [{ source: ['src'] }, 'did you mean sources?'],
  [{ done: 'test -e dist' }, 'done a function'],
])('refuses the options %j', (options, message) => {
  expect(() => local('Build', options as never, () => undefined)).toThrow(message)
})
