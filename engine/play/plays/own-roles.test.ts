import { beforeEach, describe, expect, it, vi } from 'vitest'
import type { Event } from '../../report/events.ts'
import type { ResourceList } from '../../resource/resource.ts'
import { resources } from '../../resources/catalogue.ts'
import { usePrivateRoot } from '../../resources/testing/private-root.ts'
import { Secret } from '../../shell/secret.ts'
import { useStateHome } from '../../testing/scratch.ts'
import type { RunOptions } from '../context.ts'
import { defineRole } from '../roles/role.ts'
import { type Declare, runRole } from '../testing/run-role.ts'
import { performSteps } from '../testing/runs.ts'
import { play } from './play.ts'

const { attempt, command, directory, file, fileAbsent, folder, read, symlink, text } = resources
const root = usePrivateRoot()
useStateHome()
beforeEach(() => root().sh('rm -rf /etc/t /var/lib/andamio; mkdir -m 1777 /etc/t'))

const run = (declare: Declare, options?: Partial<RunOptions>, plays?: string[]) =>
  runRole(root().connection, declare, options, plays)

/** Outcomes of a check, a run and a second run. */
const cycle = async (declare: Declare) => [
  (await run(declare, { check: true })).outcomes,
  (await run(declare)).outcomes,
  (await run(declare)).outcomes,
]
const cat = (name: string) => root().sh(`cat /etc/t/${name}`)
const write = (content: Parameters<typeof file>[0]['content'], name = 'f') => file({ path: `/etc/t/${name}`, content })
const fail = () => command({ id: 'fail', run: 'false', creates: '/etc/t/never' })

describe('an answer that an earlier command may change', () => {
  it('is unknown in check mode and read again in the run', async () => {
    await run(() => [write('same')])
    const declare = () => [
      command({ id: 'install', run: 'touch /etc/t/done /etc/t/default', creates: '/etc/t/done' }),
      write('same'),
      fileAbsent('/etc/t/default'),
    ]
    expect(await cycle(declare)).toEqual(['would-change ok unknown', 'changed ok changed', 'ok ok ok'])
  })

  it('includes what the command declares that it alters', async () => {
    await run(() => [write('mine')])
    const declare = () => [
      command({ id: 'c', run: 'echo >/etc/t/f', freshAfter: [], alters: [write('mine')] }),
      write('mine'),
    ]
    expect(await cycle(declare)).toEqual(['would-change unknown', 'changed changed', 'ok ok'])
  })
})

describe('placeholder text', () => {
  const secret = new Secret('hunter22')

  it.each<[string, Declare]>([
    ['a secret was converted', () => [write(`pw=${secret}`)]],
    ['a secret was converted', () => [write(JSON.stringify({ secret }))]],
    ['a secret was converted', (_, { lab }) => [write(lab.addressOf('a').map(address => `${secret}@${address}`))]],
    ['a secret was converted', () => [command({ id: 'c', run: `echo ${secret} >/etc/t/f`, freshAfter: [] })]],
    ['a late value (address of a)', (_, { lab }) => [write(`to ${lab.addressOf('a')}`)]],
    ['no variable listenPort', vars => [write(`listen ${vars.listenPort}`)]],
    ['no variable tls.prot', vars => [write(`listen ${vars.tls.prot} ${vars.tls.optional ?? ''}`)]],
    ['"undefined"', vars => [read({ id: 'r', script: 'true' }, () => [write(`${vars.tls.prot}`)])]],
  ])('never reaches the host: %s (%#)', async (message, declare) => {
    expect((await run(declare)).failure?.message).toContain(message)
    expect(await root().sh('ls /etc/t')).toBe('')
  })

  it('is not confused with an optional variable beside the word undefined, or with a banner', async () => {
    expect(await run(vars => [write(`/********/ x === undefined ? ${vars.tls.other ?? 1} : 2`)])).toMatchObject({
      exit: 0,
    })
  })

  it('is avoided by the tag text', async () => {
    const { events, roundTrips } = await run(
      (_, { lab, facts }) => [write(text`${secret}@${lab.addressOf('a')}\n${facts.map(({ machine }) => machine)}`)],
      { diff: true },
    )
    expect(await cat('f')).toBe(`hunter22@127.0.0.1\n${await root().sh('uname -m')}`)
    expect(JSON.stringify(events)).not.toContain('hunter22')
    expect(roundTrips).toBe(4)
  })
})

describe('a command', () => {
  const log = (word: string) => () => [command({ id: 'log', run: `echo ${word} >>/etc/t/log`, freshAfter: [] })]

  it('needs a guard', () => {
    expect(() => command({ id: 'c', run: 'true' } as never)).toThrow('needs creates, done or freshAfter')
  })

  it('runs again when its text changes', async () => {
    await run(log('one'))
    expect(await cycle(log('two'))).toEqual(['would-change', 'changed', 'ok'])
    expect(await cat('log')).toBe('one\ntwo')
  })

  it('runs as another user, with secrets that are in no command line', async () => {
    const exec = vi.spyOn(root().connection, 'exec')
    const env = { PASSWORD: new Secret("it's\n$ecret"), NAME: 'out' }
    const options = { id: 'c', user: 'nobody', cwd: '/etc/t', env, stdin: 'input', done: 'test -O "$NAME"', reason: '' }
    const declare = () => [command({ ...options, run: 'echo "$(id -un) $PASSWORD $(cat)" >"$NAME"' })]
    expect(await cycle(declare)).toEqual(['would-change', 'changed', 'ok'])
    expect(await cat('out')).toBe("nobody it's\n$ecret input")
    expect(exec.mock.calls.map(([line]) => line).join()).not.toContain('$ecret')
  })

  it('names its line in the role when it fails', async () => {
    expect((await run(() => [fail()])).failure?.place).toMatch(/own-roles\.test\.ts:\d+:\d+$/)
  })
})

describe('freshAfter', () => {
  const handler = (watched: ResourceList) =>
    command({ id: 'handler', run: 'echo ran >>/etc/t/log', freshAfter: watched as [] })

  it.each<[string, (version: string) => ResourceList]>([
    ['a directory', version => [directory({ path: '/etc/t/d', mode: `075${version}` })]],
    [
      'a folder',
      version => [folder({ path: '/etc/t/d', from: new URL('../testing', import.meta.url), mode: `075${version}` })],
    ],
    ['a link', version => [symlink({ path: '/etc/t/current', target: version })]],
    ['a command', version => [command({ id: 'c', run: `: ${version}`, freshAfter: [] })]],
  ])('follows %s, also after a failure between the two', async (_, watched) => {
    const declare =
      (version: string, fails = false) =>
      () => [watched(version), fails && fail(), handler(watched(version))]
    await run(declare('0'))
    await run(declare('1'))
    expect((await run(declare('5', true))).exit).toBe(70)
    expect((await cycle(declare('5'))).map(outcomes => outcomes.split(' ').at(-1))).toEqual([
      'would-change',
      'changed',
      'ok',
    ])
    expect(await cat('log')).toBe('ran\nran\nran')
  })

  const counting = () => {
    const input = file({ path: '/etc/t/f', content: 'a', mode: '0644' })
    return [input, command({ id: 'count', run: 'printf x >>/etc/t/runs', freshAfter: [input] })]
  }

  it.each(['echo edited >/etc/t/f', 'chmod 0600 /etc/t/f'])('acts as predicted when a run undoes %s', async edit => {
    await run(counting)
    await root().sh(edit)
    expect(await cycle(counting)).toEqual(['would-change would-change', 'changed changed', 'ok ok'])
    expect(await cat('runs')).toBe('xx')
  })

  it('acts once on a change if two plays have the role', async () => {
    expect((await run(counting, {}, ['First', 'Second'])).outcomes).toBe('changed changed ok ok')
    expect(await cat('runs')).toBe('x')
  })

  it('refuses a resource that is not listed before', async () => {
    expect((await run(() => [handler([fail()])])).failure?.message).toContain('names command fail')
  })
})

describe('read', () => {
  const declare = () => [
    write('15', 'version'),
    read({ id: 'version', script: 'cat /etc/t/version' }, version => [version === '15' && write('x', `v${version}`)]),
  ]

  it('is unknown before its cause, and takes one more round trip once converged', async () => {
    await root().sh('echo 14 >/etc/t/version')
    expect(await cycle(declare)).toEqual(['would-change unknown', 'changed ok changed', 'ok ok ok'])
    expect((await run(declare)).roundTrips).toBe(2)
    await root().sh('rm /etc/t/v15')
    expect((await run(declare, { check: true })).outcomes).toBe('ok ok would-change')
  })

  it('stands for its resources in a plan', async () => {
    const permitting = (...ids: string[]): Partial<RunOptions> => ({
      permits: (_, { id }) => expect(ids).toContain(id),
    })
    expect((await run(declare, permitting('/etc/t/version'))).exit).toBe(70)
    expect((await run(declare, permitting('version'))).exit).toBe(0)
  })
})

describe('attempt', () => {
  it('skips its rest after a failure, applies the rescue and continues', async () => {
    const declare = () => [attempt([fail(), write('skipped')], { rescue: [write('rescued')] }), write('', 'later')]
    expect(await cycle(declare)).toEqual([
      'would-change would-change unknown would-change',
      'ok changed changed',
      'ok ok ok',
    ])
    expect(await cat('f')).toBe('rescued')
    expect((await run(declare)).events).toContainEqual(expect.objectContaining({ level: 'warning' }))
  })

  it('leaves the rescue out after a success', async () => {
    const declare = () => [attempt([write('x')], { rescue: [write('', 'rescued')] })]
    expect(await cycle(declare)).toEqual(['would-change unknown', 'changed', 'ok'])
    expect(await root().sh('ls /etc/t')).toBe('f')
  })
})

it('prints the output of a long command while it runs, with --verbose', async () => {
  const token = new Secret('printed-while-running')
  const script = 'echo "first $TOKEN"; until [ -e /etc/t/seen ]; do sleep 0.1; done; echo last >&2'
  const lines: string[] = []
  function on(event: Event): void {
    if (event.type !== 'notice' || !event.shown) return
    lines.push(event.text.replace(/^\S+, /, ''))
    // The command ends only after its first line was shown.
    if (lines.length === 1) void root().sh('touch /etc/t/seen')
  }
  const role = defineRole({
    name: 'own',
    resources: () => [command({ id: 'build', run: script, env: { TOKEN: token }, always: true })],
  })
  const { exit } = await performSteps([play('Build', { on: 'all', roles: [role] })], {
    options: { verbose: true },
    connect: () => async () => root().connection,
    reporters: [{ on, close: () => undefined }],
  })
  expect([exit, lines]).toEqual([0, ['build: first ***', 'build: last']])
})
