import { chmod, readdir, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeEach, describe, expect, it, vi } from 'vitest'
import { unreachable } from '../connection/failures.ts'
import { connectLocal } from '../connection/testing/local.ts'
import { AndamioError } from '../errors.ts'
import type { Found } from '../provider/provider.ts'
import type { Event, RunEnd } from '../report/events.ts'
import { type Answer, absent, present, type Resource } from '../resource/resource.ts'
import { command } from '../resources/command.ts'
import { file } from '../resources/file.ts'
import { Secret } from '../shell/secret.ts'
import { sh } from '../shell/sh.ts'
import { suiteNeeds } from '../testing/needs.ts'
import { useEmptyFolder } from '../testing/scratch.ts'
import { inOrder, parallel, play } from './plays/play.ts'
import type { Step } from './plays/step.ts'
import { defineRole } from './roles/role.ts'
import { labOf, runningOnLocalhost, strictProvider } from './testing/lab.ts'
import { performSteps } from './testing/runs.ts'

suiteNeeds('root')

const folder = useEmptyFolder()
beforeEach(() => void vi.stubEnv('XDG_STATE_HOME', join(folder, 'state')))

/** A resource for a file, created by a real shell. */
function made(name: string, script?: string): Resource<boolean> {
  const path = join(folder, name)
  return {
    kind: 'made',
    id: name,
    probe: {
      of: 'host',
      keys: [path],
      script: () => script ?? sh`if [ -e ${path} ]; then echo yes; else echo no; fi`,
      parse: output => (output === 'yes' ? present(true) : absent),
    },
    diff: current => (current.is === 'present' ? [] : [{ attribute: 'made', before: false, after: true }]),
    apply: async on => {
      await on.run(sh`echo made >> ${path}`, { what: `make ${name}` })
    },
  }
}

const role = (name: string, ...resources: readonly Resource<boolean>[]) =>
  defineRole({ name, summary: '', vars: {}, resources: () => resources })

/** A role whose file differs by host. */
const ownFile = defineRole({ name: 'own', summary: '', vars: {}, resources: (_, { host }) => [made(host)] })

interface World {
  readonly hosts?: Readonly<Record<string, Found['is']>>
  readonly check?: boolean
  readonly diff?: boolean
  readonly verbose?: boolean
  readonly onlyRoles?: readonly string[]
  readonly lost?: readonly string[]
  readonly pristine?: Answer<boolean>
}

async function run(
  steps: readonly Step[],
  {
    hosts = { a: 'running' },
    check = false,
    diff = false,
    verbose = false,
    lost = [],
    pristine,
    onlyRoles,
  }: World = {},
) {
  const found = (is: Found['is']): Found =>
    is === 'running' ? runningOnLocalhost : is === 'unknown' ? { is, why: 'no answer' } : { is }
  const foundHosts = Object.fromEntries(Object.entries(hosts).map(([name, is]) => [name, found(is)]))
  const { exit, events } = await performSteps(steps, {
    exclusive: true,
    lab: labOf(Object.keys(hosts)),
    options: {
      playbook: 'test',
      check,
      diff,
      verbose,
      yes: true,
      takeOver: [],
      pruneData: false,
      ...(onlyRoles && { onlyRoles }),
    },
    provider: async () => strictProvider(foundHosts, () => pristine),
    connect: () => async host => {
      if (lost.includes(host)) throw unreachable(host, 'it is silent')
      return connectLocal(host)
    },
  })
  const end = events.at(-1) as RunEnd
  expect(end).toMatchObject({ type: 'run.end', exit })
  return { exit, end, events, made: (await readdir(folder)).filter(name => name !== 'state').sort() }
}

describe('exit status', () => {
  it('0 when it is done, and 0 with nothing changed when it is done again', async () => {
    const first = await run([play('p', { on: 'all', roles: [ownFile] })])
    const second = await run([play('p', { on: 'all', roles: [ownFile] })])
    expect([first.exit, first.end.hosts.a?.changed, first.made]).toEqual([0, 1, ['a']])
    expect([second.exit, second.end.hosts.a, second.end.roundTrips]).toEqual([
      0,
      { ok: 1, changed: 0, unknown: 0, failed: 0, unreachable: 0 },
      1,
    ])
  })

  it('2 when check finds changes, 0 when it finds none, and nothing is changed', async () => {
    const steps = [play('p', { on: 'all', roles: [ownFile] })]
    expect(await run(steps, { check: true })).toMatchObject({ exit: 2, made: [] })
    await run(steps)
    expect(await run(steps, { check: true })).toMatchObject({ exit: 0 })
  })

  it('2 for a missing host whose image is recorded, 3 if it is not recorded', async () => {
    const steps = [play('p', { on: 'all', roles: [ownFile] })]
    expect(await run(steps, { check: true, hosts: { a: 'absent' }, pristine: absent })).toMatchObject({ exit: 2 })
    expect(await run(steps, { check: true, hosts: { a: 'absent' } })).toMatchObject({ exit: 3 })
    expect(await run(steps, { check: true, hosts: { a: 'stopped' }, pristine: absent })).toMatchObject({ exit: 3 })
  })

  it('reports the expected answers of a missing host as assumed, not as ok', async () => {
    const steps = [play('p', { on: 'all', roles: [ownFile] })]
    const { exit, end } = await run(steps, { check: true, hosts: { a: 'absent' }, pristine: present(true) })
    expect([exit, end.hosts.a]).toMatchObject([0, { ok: 0, assumed: 1 }])
  })

  it('69 for a host that does not answer; the others finish the play, and the next play does not start', async () => {
    const steps = [
      play('p', { on: 'all', roles: [ownFile] }),
      play('q', { on: 'all', roles: [role('late', made('late'))] }),
    ]
    const { exit, end, made: files } = await run(steps, { hosts: { a: 'running', b: 'running' }, lost: ['a'] })
    expect([exit, files, end.hosts.a?.unreachable, end.resume]).toEqual([69, ['b'], 1, 'the same again'])
  })

  it('70 for a failed command, with the end of its stderr; later resources on that host are not started', async () => {
    const failing: Resource<boolean> = {
      ...made('never'),
      apply: async on => {
        await on.run('echo why >&2; exit 9', { what: 'try' })
      },
    }
    const {
      exit,
      events,
      made: files,
    } = await run([play('p', { on: 'all', roles: [role('r', failing, made('after'))] })])
    const failed = events.find(event => event.type === 'resource.end' && event.outcome === 'failed')
    expect([exit, files]).toEqual([70, []])
    expect(failed).toMatchObject({
      id: 'never',
      failure: { code: 'command-failed', cause: 'it ended with status 9', stderr: ['why'] },
    })
  })

  it('70 for a state that cannot be determined, and nothing is changed', async () => {
    const { exit, made: files } = await run([play('p', { on: 'all', roles: [role('r', made('x', 'exit 5'))] })])
    expect([exit, files]).toEqual([70, []])
  })
})

it('reads a text again and shows its differences only with --diff', async () => {
  await chmod(folder, 0o755) // a diff hides what others may not read
  await writeFile(join(folder, 'text'), 'old\n')
  const text = file({ path: join(folder, 'text'), content: 'new\n', mode: '0644' })
  const steps = [play('p', { on: 'all', roles: [role('r', text as Resource<never>)] })]
  const shown = (events: readonly Event[]) =>
    events.flatMap(event => (event.type === 'resource.end' ? event.changes.map(({ text }) => text) : []))
  const [plain, checked, real] = [
    await run(steps, { check: true }),
    await run(steps, { check: true, diff: true }),
    await run(steps, { diff: true }),
  ]
  expect([plain.end.roundTrips, checked.end.roundTrips]).toEqual([1, 2])
  expect(shown(plain.events)).toEqual([undefined])
  expect(shown(checked.events)).toEqual([expect.stringContaining('-old\n+new\n')])
  expect(shown(real.events)).toEqual(shown(checked.events))
})

it("reports the output of a user's command only with --verbose, and no secret in it", async () => {
  const path = join(folder, 'token')
  const token = new Secret('printed-by-a-command-7')
  const printing = command({ id: 'print it', run: sh`echo token ${token.reveal()}; : >${path}`, creates: path })
  const steps = [play('p', { on: 'all', roles: [role('r', printing as Resource<never>)] })]
  const printed = async (verbose: boolean) => {
    await rm(path, { force: true })
    return (await run(steps, { verbose })).events.flatMap(event => (event.type === 'resource.end' ? event.output : []))
  }
  expect([await printed(true), await printed(false)]).toEqual([['token ***'], [undefined]])
})

it('reports the output of a command that did not reach its goal', async () => {
  const vain = command({ id: 'try', run: 'echo nothing to do', creates: join(folder, 'never') })
  const { exit, events } = await run([play('p', { on: 'all', roles: [role('r', vain as Resource<never>)] })])
  const failure = { code: 'not-converged', stderr: ['nothing to do'] }
  expect([exit, events.find(event => event.type === 'resource.end')]).toMatchObject([70, { failure }])
})

it('plays only the selected roles, and skips plays without them', async () => {
  const one = play('p', { on: 'all', roles: [role('r', made('x')), role('s', made('y'))] })
  const other = play('q', { on: 'all', roles: [role('t', made('z'))] })
  const { events, made: files } = await run([one, other], { onlyRoles: ['s'] })
  expect(files).toEqual(['y'])
  expect(events.flatMap(event => (event.type === 'play.start' ? event.play : []))).toEqual(['p'])
})

it('refuses two different resources with one name, because a plan could not tell them apart', async () => {
  const { exit, events } = await run([play('p', { on: 'all', roles: [role('r', made('x'), made('x', 'echo no'))] })])
  expect(exit).toBe(70)
  expect(JSON.stringify(events)).toContain('The role r wants made x in two ways')
})

it('plays in parallel, but a host that is in both plays in turn', async () => {
  const both = parallel(
    play('one', {
      on: 'all',
      roles: [role('r', made('x', sh`sleep 0.3; if [ -e ${join(folder, 'x')} ]; then echo yes; else echo no; fi`))],
    }),
    play('other', { on: 'all', roles: [role('s', made('y'))] }),
  )
  const { events } = await run([both])
  const order = events.flatMap(event =>
    event.type === 'resource.start' || event.type === 'resource.end' ? [`${event.type} ${event.id}`] : [],
  )
  expect(order).toEqual(['resource.start x', 'resource.end x', 'resource.start y', 'resource.end y'])
})

it('leaves a host out of a parallel play once it has failed', async () => {
  const failing = play('one', { on: 'all', roles: [role('r', made('x', 'exit 1'))] })
  const { exit } = await run([parallel(failing, play('other', { on: 'all', roles: [role('s', made('y'))] }))])
  expect(exit).toBe(70)
  expect(await readdir(folder)).not.toContain('y')
})

it('plays in order beside another play, and begins no further play after a failure there', async () => {
  const vain = command({ id: 'try', run: 'echo nothing to do', creates: join(folder, 'never') }) as Resource<never>
  const untilFailed: Step = {
    title: 'wait',
    roles: [],
    groups: [],
    perform: run => vi.waitFor(() => expect(run.results.failures.size).toBeGreaterThan(0), { timeout: 30_000 }),
  }
  const branches = parallel(
    inOrder(
      play('one', { on: 'all', roles: [role('r', made('x'))] }),
      untilFailed,
      play('two', { on: 'all', roles: [role('s', made('y'))] }),
    ),
    play('other', { on: 'all', roles: [role('t', vain)] }),
  )
  const { exit, events } = await run([branches])
  const played = events.flatMap(event => (event.type === 'play.start' ? event.play : []))
  expect([exit, played]).toEqual([70, ['one', 'other']])
})

it('takes lists of steps, as the phases are, in parallel and inOrder', async () => {
  const playOf = (name: string) => play(name, { on: 'all', roles: [role(name, made(name))] })
  const { exit, events } = await run([parallel([playOf('a'), inOrder([playOf('b')], playOf('c'))])])
  const played = events.flatMap(event => (event.type === 'play.start' || event.type === 'play.end' ? event.play : []))
  expect([exit, played.join('')]).toEqual([0, 'aabbcc'])
})

describe('the next step', () => {
  const refusal = new AndamioError({ code: 'usage', message: 'refused', next: 'Do something else first.' })
  const refusing = (before: () => void = () => undefined): Step => ({
    title: 'refusing',
    roles: [],
    groups: [],
    perform: async () => {
      before()
      throw refusal
    },
  })

  it('is to resume only if something was begun', async () => {
    const { exit, end } = await run([refusing()])
    expect([exit, end.failure, end.resume]).toEqual([70, refusal.failure, undefined])
    const second = await run([play('p', { on: 'all', roles: [ownFile] }), refusing()])
    expect([second.exit, second.end.resume]).toEqual([70, 'the same again'])
    const third = await run([play('p', { on: 'all', roles: [ownFile] }), refusing()])
    expect([third.end.hosts.a?.changed, third.end.resume]).toEqual([0, undefined])
  })

  it('is to resume after an interrupt, in any case', async () => {
    const { exit, end } = await run([refusing(() => process.emit('SIGINT'))])
    expect([exit, end.resume]).toEqual([130, 'the same again'])
    const looked = await run([refusing(() => process.emit('SIGINT'))], { check: true })
    expect([looked.exit, looked.end.resume]).toEqual([130, undefined])
  })

  it('is not to resume if the same command would be refused', async () => {
    const last: Step = {
      ...refusing(),
      async perform(run) {
        run.ending.isRepeatable = false
        throw refusal
      },
    }
    const { exit, end } = await run([play('p', { on: 'all', roles: [ownFile] }), last])
    expect([exit, end.hosts.a?.changed, end.resume]).toEqual([70, 1, undefined])
  })
})

it('is one at a time on a lab, and the second is refused', async () => {
  const inner: Step = {
    title: 'inner',
    roles: [],
    groups: [],
    perform: async () => {
      const { exit, end } = await run([])
      expect([exit, end.failure?.code, end.resume]).toEqual([75, 'lab-locked', undefined])
    },
  }
  expect(await run([inner])).toMatchObject({ exit: 0 })
})
