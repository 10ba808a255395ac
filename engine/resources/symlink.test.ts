import { expect, test } from 'vitest'
import { symlink } from './directory.ts'
import { fileAbsent } from './file.ts'
import { assertResourceContract, probeState } from './testing/contract.ts'
import { usePrivateRoot } from './testing/private-root.ts'

const root = usePrivateRoot()

test('a link obeys the laws, also without a target', async () => {
  await assertResourceContract(root(), {
    wish: symlink({ path: '/etc/a link', target: '../no where' }),
    undo: fileAbsent('/etc/a link'),
  })
})

test('a link to a directory is replaced, not followed', async () => {
  await root().sh('mkdir /srv/old /srv/new; ln -s /srv/old /srv/current')
  const wish = symlink({ path: '/srv/current', target: '/srv/new' })
  const changes = wish.diff(await probeState(root(), wish), { change: () => false })
  expect(changes).toEqual([{ attribute: 'target', before: '/srv/old', after: '/srv/new' }])
  await assertResourceContract(root(), { wish })
  expect(await root().sh('ls -A /srv/old /srv/new')).toBe('/srv/new:\n\n/srv/old:')
})

test('a directory at its path is kept', async () => {
  await root().sh('mkdir /srv/real; echo kept >/srv/real/data')
  const wish = symlink({ path: '/srv/real', target: '/srv' })
  await expect(wish.apply(root().writer, await probeState(root(), wish))).rejects.toMatchObject({
    failure: { code: 'command-failed' },
  })
  expect(await root().sh('ls -A /srv/real; ls -A /srv | grep -c tmp || :')).toBe('data\n0')
})
