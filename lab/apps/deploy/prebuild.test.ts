import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { defineStep } from '../../../engine/play/plays/step.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { labOf } from '../../../engine/play/testing/lab.ts'
import { performSteps } from '../../../engine/play/testing/runs.ts'
import type { Event } from '../../../engine/report/events.ts'
import { writeFiles } from '../../../engine/testing/files.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import { deployment, textOf } from '../../../kube/manifest/testing/objects.ts'
import { systemImages } from '../../../kube/systems/images.ts'
import { systemsOf } from '../../../kube/systems/system.ts'
import { images } from '../../../roles/images/role.ts'
import { manifests } from '../../../roles/manifests/role.ts'
import type { Steps } from '../../program/steps.ts'
import { writeLabProject } from '../../testing/plan-project.ts'
import { readApps } from '../read/app.ts'
import { prebuildSteps } from './prebuild.ts'

const files = {
  'src/main.c': 'one',
  'image/Dockerfile': 'FROM scratch\nCOPY tally /tally\n',
  'k8s/web.yaml': textOf([deployment('web', { container: { image: 'tally', command: ['/tally'] } })]),
}
const compile = { run: 'install main.c ../image/tally', cwd: 'src', sources: 'src', creates: 'image/tally' }
const entryWith = (...prebuild: readonly object[]) => ({ manifests: 'k8s', images: { tally: 'image' }, prebuild })

const outcomesOf = (events: readonly Event[]): string =>
  events.flatMap(event => (event.type === 'resource.end' && event.kind === 'local' ? event.outcome : [])).join(' ')

/** In place of a lab, a step notes the tag that the roles would deploy. */
function writeProject() {
  const { folder, up } = writeLabProject(files)
  async function deploy(commands: readonly object[] = [compile], args: readonly string[] = [], env = {}) {
    let tag: string | undefined
    const note = defineStep({
      title: 'Note the tag',
      roles: [images, manifests],
      async perform(run) {
        tag = systemImages(systemsOf(run.view(sharedTarget)), 'linux/amd64', 'shop')[0]?.context.tag
      },
    })
    const result = await up({
      entry: entryWith(...commands),
      args,
      env,
      steps: ({ phases }) => [phases.preflight()[0], note],
    })
    return { ...result, tag, outcomes: outcomesOf(result.events) }
  }
  return { folder, up, deploy, program: join(folder, 'image/tally') }
}

test('a plan runs nothing, misses no output, and does not know the tag', async () => {
  const { up, program } = writeProject()
  const { exit, events, fatal, advice } = await up({ entry: entryWith(compile) })
  expect([exit, outcomesOf(events), fatal, advice, existsSync(program)]).toEqual([2, 'would-change', [], [], false])
  expect(events).toContainEqual(
    expect.objectContaining({
      id: expect.stringMatching(/shop-tally$/),
      changes: [expect.objectContaining({ after: 'unknown' })],
    }),
  )
})

test("the files that a playbook's local step writes before the build are in the image's tag", async () => {
  const { folder, up } = writeLabProject({ ...files, 'image/tally': 'old' })
  const tags: unknown[] = []
  const note = defineStep({
    title: 'Note the tag',
    roles: [images, manifests],
    perform: async run =>
      void tags.push(systemImages(systemsOf(run.view(sharedTarget)), 'linux/amd64', 'shop')[0]?.context.tag),
  })
  const steps: Steps = ({ local }) => [
    note,
    local('Compile', { always: true, cwd: folder }, $ => $`echo new >image/tally`),
    note,
  ]
  const { exit } = await up({ entry: { manifests: 'k8s', images: { tally: 'image' } }, args: [], steps })
  expect([exit, new Set(tags).size]).toEqual([0, 2])
})

test('runs when its sources, its text or its output have changed, and that run deploys the new program', async () => {
  const { folder, deploy, program } = writeProject()
  const first = await deploy()
  expect(first).toMatchObject({ exit: 0, outcomes: 'changed' })
  expect(await deploy()).toMatchObject({ outcomes: 'ok', tag: first.tag })
  expect(await deploy([compile], ['--check'])).toMatchObject({ exit: 0, outcomes: 'ok', tag: first.tag })
  writeFiles(folder, { 'src/main.c': 'two' })
  expect(await deploy([compile], ['--check'])).toMatchObject({ exit: 2, tag: 'unknown' })
  const second = await deploy()
  expect([second.outcomes, second.tag === first.tag, readFileSync(program, 'utf8')]).toEqual(['changed', false, 'two'])
  rmSync(program)
  expect(await deploy()).toMatchObject({ outcomes: 'changed', tag: second.tag })
  expect((await deploy([{ ...compile, run: `${compile.run} -v` }])).outcomes).toBe('changed')
})

test('a command that leaves an existing program untouched gets a closing warning', async () => {
  const { folder, deploy } = writeProject()
  async function listWarnings(run: string): Promise<readonly Event[]> {
    const { exit, events } = await deploy([{ ...compile, run }])
    expect(exit).toBe(0)
    return events.filter(event => event.type === 'notice' && /did not write .*image\/tally/.test(event.text))
  }
  expect([await listWarnings(compile.run), await listWarnings(`${compile.run} -v`)]).toEqual([[], []])
  writeFiles(folder, { 'src/main.c': 'two' })
  expect(await listWarnings('install main.c ../tally')).toMatchObject([{ level: 'warning', closing: true }])
})

test.each(['GOOS', 'GOARCH', 'CGO_ENABLED'])('runs again when %s has changed', async name => {
  const { deploy } = writeProject()
  await deploy()
  const deployWithIt = async () => (await deploy([compile], [], { [name]: 'other' })).outcomes
  expect([await deployWithIt(), await deployWithIt()]).toEqual(['changed', 'ok'])
})

test('a saved plan deploys what the command creates', async () => {
  const { deploy } = writeProject()
  const plan = join(writeFolder(), 'plan.json')
  await deploy([compile], ['--check', '--out', plan])
  const applied = await deploy([compile], ['--plan', plan])
  expect(applied).toMatchObject({ exit: 0, outcomes: 'changed', tag: (await deploy()).tag })
})

test('commands with the same sources do not repeat each other', async () => {
  const { deploy } = writeProject()
  const commands = [
    { run: 'install src/main.c image/tally', sources: '.', creates: 'image/tally' },
    { run: 'touch client a.o', sources: '.', creates: ['client', 'a.o'] },
  ]
  expect([(await deploy(commands)).outcomes, (await deploy(commands)).outcomes]).toEqual(['changed changed', 'ok ok'])
})

test('a source that changes while the command runs is built by the next run', async () => {
  const { deploy, program } = writeProject()
  const commands = [{ ...compile, run: `${compile.run} && printf two >main.c` }]
  expect(await deploy(commands)).toMatchObject({ exit: 0, output: expect.stringContaining('the next run repeats it') })
  await deploy(commands)
  expect([readFileSync(program, 'utf8'), (await deploy(commands)).outcomes]).toEqual(['two', 'ok'])
})

test.each([
  ['echo "main.c:1: no such type" >&2; exit 2', /ended with status 2\. The lab is unchanged.*no such type/],
  ['false\ninstall main.c ../image/tally', /ended with status 1/],
  ['no-such-compiler main.c', /Install the missing program/],
  ['cat', /did not create .*image\/tally/],
])('`%s` stops the run before any other step', async (run, message) => {
  const { exit, output, tag } = await writeProject().deploy([{ ...compile, run }])
  expect([exit, tag]).toEqual([70, undefined])
  expect(output).toMatch(message)
  expect(output).toContain('apps.shop.prebuild[0]')
})

test('after a failure, the earlier program does not count as built', async () => {
  const { folder, deploy } = writeProject()
  const commands = [{ ...compile, run: `grep -q one main.c && ${compile.run}` }]
  await deploy(commands)
  writeFiles(folder, { 'src/main.c': 'two' })
  expect([(await deploy(commands)).exit, (await deploy(commands)).exit]).toEqual([70, 70])
})

test.each([
  [{ sources: 'src/*.c' }, 'not patterns'],
  [{ cwd: 'source' }, 'Correct `cwd`'],
  [{ creates: ['src', 'image/tally'] }, 'its changes would not be noticed'],
  [{ creates: ['k8s', 'image/tally'] }, 'read before any command runs'],
  [{ creates: undefined }, 'creates'],
])('refuses %j', async (fields, message) => {
  const { deploy, program } = writeProject()
  const { exit, output } = await deploy([{ ...compile, ...fields }])
  expect([exit, existsSync(program)]).toEqual([64, false])
  expect(output).toContain(message)
})

test.each(['ANDAMIO_UNTRUSTED_BUILDS', 'ANDAMIO_SUBMISSION'])('never runs for a submission: %s', async variable => {
  const { folder, deploy, program } = writeProject()
  const { exit, output } = await deploy([compile], [], { [variable]: folder })
  expect([exit, existsSync(program)]).toEqual([64, false])
  expect(output).toContain('does not run for a submission')
})

async function readApp(run: string) {
  const folder = writeFolder(files)
  const groups = new Map([['control-plane', ['a']]])
  const prebuild = [{ run, sources: ['src'], creates: ['image/tally'] }]
  const entries = { shop: { manifests: ['k8s'], images: { tally: { context: 'image' } }, prebuild } }
  const lab = { ...labOf(['a']), groups, apps: entries, file: join(folder, 'lab.yaml') }
  return { folder, lab, apps: await readApps(lab) }
}

test('--watch sees the sources, and not the program', async () => {
  const { folder, apps } = await readApp('true')
  writeFiles(folder, { 'image/tally': '' })
  expect([...new Set(apps[0]?.listFiles())].sort()).toEqual(
    Object.keys(files)
      .sort()
      .map(file => join(folder, file)),
  )
})

test('a playbook that builds no images runs no command', async () => {
  const { up, program } = writeProject()
  const restart = defineStep({ title: 'Restart', roles: [manifests], perform: async () => undefined })
  const { exit } = await up({
    entry: entryWith(compile),
    args: [],
    steps: ({ phases }) => [phases.preflight()[0], restart],
  })
  expect([exit, existsSync(program)]).toEqual([0, false])
})

test.each([
  ['its timeout', 1, 70],
  ['an interrupt', 600, 130],
])('a command that hangs is ended with its children by %s', async (_, timeoutSeconds, status) => {
  const { folder, lab, apps } = await readApp("(trap 'touch ended; exit' TERM; touch started; sleep 600 & wait) & wait")
  vi.stubEnv('XDG_CACHE_HOME', join(folder, 'cache'))
  const push = defineStep({ title: 'Push', roles: [images], perform: async () => expect.unreachable() })
  const interrupt = new AbortController()
  const running = performSteps([...prebuildSteps({ lab, apps, timeoutSeconds }), push], {
    stdoutClosed: interrupt.signal,
  })
  if (status === 130) {
    await expect.poll(() => existsSync(join(folder, 'started')), { timeout: 30_000 }).toBe(true)
    interrupt.abort()
  }
  const { exit, events } = await running
  expect([exit, JSON.stringify(events).includes('timed out after 1')]).toEqual([status, status === 70])
  expect(existsSync(join(folder, 'ended'))).toBe(existsSync(join(folder, 'started')))
})
