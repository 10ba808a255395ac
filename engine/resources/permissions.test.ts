import { expect, test } from 'vitest'
import { user } from './accounts.ts'
import { file, fileAbsent } from './file.ts'
import { type PermissionsOptions, permissions } from './permissions.ts'
import { assertResourceContract } from './testing/contract.ts'
import { usePrivateRoot } from './testing/private-root.ts'
import { refusalOf, runAsPredicted, runList } from './testing/run-list.ts'

const root = usePrivateRoot()

test('a tree obeys the laws, and links are not followed (ansible#74918)', async () => {
  await root().sh('cd /srv; mkdir -p tree/a out; touch tree/a/f out/f; chmod g+s tree/a; ln -s ../out ../out/f tree')
  const wish = permissions({ path: '/srv/tree', recursive: true, owner: 'daemon', mode: '0750', fileMode: '0640' })
  await assertResourceContract(root(), { wish })
  expect(await root().sh('cd /srv; stat -c "%a %U" tree/a tree/a/f out out/f')).toBe(
    '750 daemon\n640 daemon\n755 root\n644 root',
  )
})

test('the owner alone, who is created earlier (pyinfra#394)', async () => {
  await root().sh('install -m 0604 /dev/null /srv/data')
  const owned = permissions({ path: '/srv/data', owner: 'late' })
  expect(await refusalOf(root(), owned)).toBe('prerequisite-missing')
  expect((await runAsPredicted(root(), user({ name: 'late' }), owned))[1]).toMatchObject({ before: 'root:root' })
  expect(await runAsPredicted(root(), permissions({ path: '/srv/data', mode: '0600' }))).toMatchObject([
    { before: '0604' },
  ])
  expect(await refusalOf(root(), permissions({ path: '/srv/none', mode: '0600' }))).toBe('prerequisite-missing')
})

test('a tree into which the run writes is unknown in check mode, and is read again', async () => {
  await root().sh('install -d -o daemon -g daemon /srv/app')
  const list = [
    file({ path: '/srv/app/log', content: '', once: true }),
    fileAbsent('/srv/none'),
    permissions({ path: '/srv/app', recursive: true, owner: 'daemon' }),
  ]
  expect((await runList(root(), list, true)).outcomes[2]).toBe('permissions /srv/app: unknown')
  expect((await runList(root(), list)).outcomes[2]).toBe('permissions /srv/app: changed')
})

test('a new owner warns of the setuid and setgid bits that chown clears, unless the mode is declared', async () => {
  await root().sh(
    'mkdir /srv/bin; cd /srv/bin; chmod 2755 .; touch plain; for m in 4755 2755; do install -m $m plain $m; done',
  )
  const warningsOf = async (options: PermissionsOptions) =>
    (await runList(root(), [permissions(options)], true)).warnings
  const tree = { path: '/srv/bin', owner: 'daemon', recursive: true }
  expect(await warningsOf(tree)).toEqual([expect.stringContaining('bits of 2 files in /srv/bin')])
  const kept = { path: '/srv/bin/4755', owner: 'daemon', mode: '4755' }
  expect(await warningsOf(kept)).toEqual([])
  await runAsPredicted(root(), permissions(kept))
  await runAsPredicted(root(), permissions(tree))
  expect(await root().sh('cd /srv/bin; stat -c %a . 2755 4755')).toBe('2755\n755\n4755')
})
