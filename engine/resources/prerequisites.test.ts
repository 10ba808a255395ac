import { expect, test } from 'vitest'
import { type AnyResource, absent } from '../resource/resource.ts'
import { group, user } from './accounts.ts'
import { assertion } from './assertion.ts'
import { command } from './command.ts'
import { directory, symlink } from './directory.ts'
import { file } from './file.ts'
import { usePrivateRoot } from './testing/private-root.ts'
import { failureOf } from './testing/run-list.ts'
import { systemdUnit } from './unit.ts'

const root = usePrivateRoot()

/** Returns how a run of the list ends, and how check mode reports it. */
async function endsAs(check: boolean, list: readonly AnyResource[]): Promise<string> {
  const failure = await failureOf(root(), list, check)
  return failure ? `${failure.code}: ${failure.message}` : 'done'
}

const site = directory({ path: '/srv/site/pages' })
const page = file({ path: '/srv/site/page', content: 'x' })

test.each<[string, AnyResource, string]>([
  ['the folder of a file', page, '/srv/site/page needs the folder /srv/site'],
  [
    'that of a file that is validated',
    file({ path: '/srv/site/page', content: 'x', validate: 'true' }),
    '/srv/site/page needs the folder /srv/site',
  ],
  ['that of a link', symlink({ path: '/srv/site/page', target: 'x' }), '/srv/site/page needs the folder /srv/site'],
  ['the owner of a file', file({ path: '/srv/page', content: '', owner: 'web' }), '/srv/page needs the user web'],
  ['its group', file({ path: '/srv/page', content: '', owner: 'root:web' }), '/srv/page needs the group web'],
  ['the owner of a directory', directory({ path: '/srv/web', owner: 'web' }), '/srv/web needs the user web'],
  ['the group of a user', user({ name: 'ann', groups: ['web'] }), 'user ann needs the group web'],
])('check mode reports that %s is missing, and so does a run before it changes anything', async (_, wish, message) => {
  const written = await root().written()
  const missing = `prerequisite-missing: ${message}, which does not exist`
  expect([await endsAs(true, [wish]), await endsAs(false, [wish])]).toEqual([missing, missing])
  expect(await root().written()).toBe(written)
})

test('a unit that must run has to exist, or come with an earlier resource', () => {
  const wish = systemdUnit({ name: 'web', running: true })
  const after = (kind: string, id: string) =>
    wish.refuse?.(absent, { change: () => false, earlier: () => [{ kind, id }] })?.code
  expect(after('file', '/etc/web.conf')).toBe('prerequisite-missing')
  expect([after('file', '/etc/systemd/system/web.service'), after('apt-packages', 'web')]).toEqual([
    undefined,
    undefined,
  ])
  expect(systemdUnit({ name: 'web', running: false }).refuse?.(absent, { change: () => false })).toBeUndefined()
})

test('a prerequisite that an earlier resource provides is not missing', async () => {
  const members = [group({ name: 'web' }), user({ name: 'ann', group: 'web' })]
  const list = [site, page, ...members, file({ path: '/srv/site/pages/one', content: '', owner: 'ann:web' })]
  expect([await endsAs(true, list), await endsAs(false, list)]).toEqual(['done', 'done'])
  await root().sh('userdel ann; groupdel web 2>/dev/null || :; rm -r /srv/site')
  const unpack = command({ id: 'unpack it', run: 'mkdir /srv/site', creates: '/srv/site' })
  expect([await endsAs(true, [unpack, page]), await endsAs(false, [unpack, page])]).toEqual(['done', 'done'])
  await root().sh('rm -r /srv/site')
})

test('nor is one that an earlier resource with an unknown state may provide', async () => {
  const mystery = assertion({ id: 'no answer', script: 'exit 3', expect: '', next: '' })
  expect(await endsAs(true, [mystery, page])).toContain('prerequisite-missing')
  const unpack = command({ id: 'unpack it', run: 'mkdir /srv/site', done: 'exit 3', reason: 'a test' })
  expect(await endsAs(true, [unpack, page])).toBe('done')
})
