import { beforeAll, describe, expect, test } from 'vitest'
import { Late } from '../resource/late.ts'
import { type AnyResource, present } from '../resource/resource.ts'
import { Secret } from '../shell/secret.ts'
import { resources as r, scriptOptions } from './catalogue.ts'
import { usePrivateRoot } from './testing/private-root.ts'
import { listOptions } from './testing/reference.ts'
import { asRole, failureOf, runAsPredicted } from './testing/run-list.ts'

const root = usePrivateRoot()

let count = 0
const fresh = (): string => `/srv/script-${++count}`

async function succeeds(...list: readonly AnyResource[]): Promise<boolean> {
  return (await failureOf(root(), asRole(...list))) === undefined
}

/** Runs the line of a job as cron does, apart from its `%`. */
const runJob = (name: string): Promise<string> => root().sh(`sh -c "$(cut -d ' ' -f 3- /etc/cron.d/${name})"`)

/** For each option that is a script: whether a role goes on after this one, which prints `y`. */
const trials: Readonly<Record<string, (script: string) => Promise<boolean>>> = {
  'assertion.script': script => succeeds(r.assertion({ id: 'a', script, expect: 'y', next: '' })),
  'command.run': run => succeeds(r.command({ id: 'a', run, always: true })),
  'command.done': done => succeeds(r.command({ id: fresh(), run: 'false', done, reason: '' })),
  'command.get': get => succeeds(r.command({ id: fresh(), run: ':', get, want: 'y' })),
  async 'cronJob.run'(run) {
    await runAsPredicted(root(), r.cronJob({ name: 'trial', schedule: '@daily', run }))
    return runJob('trial').then(Boolean, () => false)
  },
  'editFile.validate': validate =>
    succeeds(r.editFile({ path: fresh(), create: true, edits: [{ line: 'a' }], validate })),
  'file.validate': validate => succeeds(r.file({ path: fresh(), content: '', validate })),
  'read.script': script => succeeds(r.read({ id: 'a', script }, () => [])),
  async 'readFrom.script'(script) {
    const { probe } = r.readFrom('other', { id: 'a', script }, () => [])
    const read = async (value: { script: string }) => present(await root().sh(`set +eu\n${value.script}`))
    const answer = probe.of === 'api' && probe.read({ values: { read, pendingOn: () => [] } })
    return Promise.resolve(answer).then(Boolean, () => false)
  },
  async 'systemdUnit.validate'(validate) {
    // Only the script up to the start of the unit runs, so no systemd is needed.
    const run = (script: string) => root().sh(`systemctl() { [ "$1" != start ] || exit 0; }\n${script}`)
    const applied = r.systemdUnit({ name: 'a', running: true, validate }).apply({ run } as never, { is: 'absent' })
    return applied.then(
      () => true,
      () => false,
    )
  },
  'waitFor.script': script => succeeds(r.waitFor({ id: 'a', script, limitSeconds: 0, next: '' })),
}

beforeAll(() => root().sh('mkdir -p /etc/cron.d; [ -e /usr/sbin/cron ] || ln -s /bin/true /usr/sbin/cron'))

test('every option that the reference calls a script has a purpose and a trial', () => {
  const documented = listOptions()
    .filter(({ comment }) => /POSIX sh|Read-only fragment/.test(comment))
    .map(({ of, name }) => `${of}.${name}`)
  const declared = Object.entries(scriptOptions).flatMap(([of, options]) =>
    Object.keys(options).map(name => `${of}.${name}`),
  )
  expect(declared.sort()).toEqual(documented.sort())
  expect(Object.keys(trials).sort()).toEqual(documented)
})

describe.each(Object.entries(trials))('%s', (_, trial) => {
  test('fails when a program in its pipe fails', async () => {
    expect(await trial('(echo y; exit 2) | sort')).toBe(false)
  })

  test('may be cut off by head', async () => {
    expect(await trial('yes | head -1')).toBe(true)
  })
})

test('a late or secret script keeps the rule', async () => {
  const script = new Late('a script', () => new Secret('false hunter2 | cat', { mixed: true }))
  expect(await succeeds(r.waitFor({ id: 'a', script, limitSeconds: 0, next: '' }))).toBe(false)
})

test('a failed pipe in a read leaves the file, and names the program', async () => {
  await root().sh('echo 192.0.2.7 >/srv/allowed')
  const read = r.read({ id: 'peers', user: 'nobody', script: 'cat /srv/peers | sort' }, content => [
    r.file({ path: '/srv/allowed', content }),
  ])
  expect(JSON.stringify(await failureOf(root(), [read]))).toContain('In a pipe, cat ended with status 1.')
  expect(await root().sh('cat /srv/allowed')).toBe('192.0.2.7')
})

test('the script of a cron job follows its command, and goes with its pipe or with the job', async () => {
  const job = (run: string) => r.cronJob({ name: 'dump', schedule: '@daily', run })
  const listScripts = () => root().sh('find /usr/local/lib -maxdepth 1 -name "*cron-dump*"')
  for (const word of ['100%', 'a\\b']) {
    await runAsPredicted(root(), job(`printf %s '${word}' | cat`))
    expect(await runJob('dump')).toBe(word)
  }
  for (const next of [job('date'), r.cronJobAbsent('dump')]) {
    await runAsPredicted(root(), job('date | cat'))
    await runAsPredicted(root(), next)
    expect(await listScripts()).toBe('')
  }
})

test('a value that is too long for a response is refused with its limit', async () => {
  const get = 'head -c 17M /dev/zero | tr -c x x'
  const failure = await failureOf(root(), asRole(r.command({ id: 'long', run: ':', get, want: '' })))
  expect(JSON.stringify(failure)).toContain('longer than 15 MiB')
})
