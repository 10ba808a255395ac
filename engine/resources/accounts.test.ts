import { expect, onTestFinished, test } from 'vitest'
import { absent } from '../resource/resource.ts'
import { group, groupAbsent, user, userAbsent } from './accounts.ts'
import { authorizedKeys } from './authorized-keys.ts'
import { command } from './command.ts'
import { assertResourceContract, probeState } from './testing/contract.ts'
import { usePrivateRoot } from './testing/private-root.ts'
import { failureOf, refusalOf, runAsPredicted, runList } from './testing/run-list.ts'

const root = usePrivateRoot()
const nothing = { change: () => false }

test('a group obeys the laws, with a given number or any', async () => {
  await assertResourceContract(root(), { wish: group({ name: 'share', gid: 10001 }), undo: groupAbsent('share') })
  await assertResourceContract(root(), { wish: group({ name: 'daemons', system: true }), undo: groupAbsent('daemons') })
})

test('a user obeys the laws, and can log in by key only', async () => {
  const wish = user({ name: 'lab-admin', uid: 10002, groups: ['daemon', 'adm'], shell: '/bin/bash' })
  await assertResourceContract(root(), { wish, undo: userAbsent('lab-admin') })
  await wish.apply(root().writer, absent)
  expect(await root().sh('getent shadow lab-admin | cut -d: -f2; id -nG lab-admin')).toBe('!\nlab-admin daemon adm')
})

test('only declared attributes are changed', async () => {
  await root().sh('useradd --uid 10003 --shell /bin/bash --groups adm present; groupadd more')
  const wish = user({ name: 'present', home: '/srv/present', groups: ['more'] })
  expect(wish.diff(await probeState(root(), wish), nothing)).toEqual([
    { attribute: 'home', before: '/home/present', after: '/srv/present' },
    { attribute: 'groups', before: ['adm'], after: ['adm', 'more'] },
  ])
  await assertResourceContract(root(), { wish })
  expect(await root().sh('getent passwd present')).toMatch(/^present:x:10003:\d+::\/srv\/present:\/bin\/bash$/)
})

const key = `ssh-ed25519 AAAA${'b'.repeat(64)} laptop`
const warningsOf = async (...list: Parameters<typeof runList>[1]) => (await runList(root(), list, true)).warnings

test('a changed home is created with the keys, and the other files stay', async () => {
  await runAsPredicted(root(), user({ name: 'ana' }), authorizedKeys({ user: 'ana', keys: [key] }))
  await root().sh('touch /home/ana/thesis; chmod 750 /home/ana')
  const moved = user({ name: 'ana', home: '/srv/homes/ana', uid: 10010 })
  expect(await warningsOf(moved)).toEqual([
    expect.stringMatching(/those elsewhere keep the uid \d+/),
    expect.stringContaining('stay in /home/ana'),
  ])
  await runAsPredicted(root(), moved, authorizedKeys({ user: 'ana', keys: [key] }))
  expect(await root().sh('ls /home/ana; cd /srv/homes; stat -c "%a %U" . ana ana/.ssh ana/.ssh/*')).toBe(
    'thesis\n755 root\n750 ana\n700 ana\n600 ana',
  )
  expect(await warningsOf(moved)).toEqual([])
})

test('a system user gets no home, and keys without a home are refused by the check too', async () => {
  await root().sh('useradd --system service')
  const changed = user({ name: 'service', home: '/srv/service' })
  expect(await warningsOf(changed)).toEqual([expect.stringContaining('it is not created')])
  await runAsPredicted(root(), changed)
  expect(await refusalOf(root(), authorizedKeys({ user: 'service', keys: [key] }))).toBe('prerequisite-missing')
})

test('a user with a process keeps its uid and home, unless something stops the process first', async () => {
  await root().sh('useradd --uid 10020 busy')
  const pid = await root().sh(`mkfifo -m 666 /srv/started
setpriv --reuid 10020 sh -c 'echo >/srv/started; exec sleep 600' >/dev/null 2>&1 &
read -r _ </srv/started; echo $!`)
  onTestFinished(() => void root().sh(`kill ${pid} 2>/dev/null || :`))
  for (const change of [userAbsent('busy'), user({ name: 'busy', uid: 10021 }), user({ name: 'busy', home: '/srv/b' })])
    expect(await refusalOf(root(), change)).toBe('account-conflict')
  expect((await failureOf(root(), [userAbsent('busy')]))?.cause).toBe(`process ${pid} (sleep) runs as busy`)
  await runAsPredicted(root(), user({ name: 'busy', uid: 10020, shell: '/bin/bash' }))
  const run = `kill ${pid}; while [ -e /proc/${pid} ]; do sleep 0.02; done`
  await runAsPredicted(root(), command({ id: 'stop', run, freshAfter: [] }), userAbsent('busy'))
})

test('another gid comes with a warning about the files of the group', async () => {
  await root().sh('groupadd --gid 10030 team')
  expect(await warningsOf(group({ name: 'team', gid: 10031 }))).toEqual([expect.stringContaining('keep the gid 10030')])
})

test.each(['root; id', '1000', '-x', '', 'a'.repeat(33)])('account %j is refused', name => {
  expect(() => user({ name })).toThrow(TypeError)
})
