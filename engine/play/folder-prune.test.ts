import { join } from 'node:path'
import { beforeEach, expect, test } from 'vitest'
import { resources } from '../resources/catalogue.ts'
import { usePrivateRoot } from '../resources/testing/private-root.ts'
import { writeFiles } from '../testing/files.ts'
import { useEmptyFolder } from '../testing/scratch.ts'
import { runRole } from './testing/run-role.ts'

const { command, directory, file, folder, read } = resources
const root = usePrivateRoot()
const from = useEmptyFolder()
beforeEach(() => writeFiles(from, { 'a/página': '' }))

test('prune removes what its check names, and nothing that is kept, declared, mounted or behind a link', async () => {
  await root().sh(String.raw`mkdir -p /srv/app /srv/data; cd /srv/app; mkdir -p a old var/uploads disk
touch /srv/data/x a/página a/gone old/-rf var/uploads/photo var/cache a/x.log .env "$(printf 'odd\n\377')"
ln -s /srv/data link; mount --bind /srv/data disk`)
  const declare = () => [
    folder({ path: '/srv/app', from, prune: true, keep: ['var/uploads/', '*.log'] }),
    file({ path: '/srv/app/.env', content: 'mine', once: true }),
  ]
  const { events } = await runRole(root().connection, declare, { check: true })
  const named = events
    .flatMap(event => (event.type === 'resource.end' ? event.changes : []))
    .map(change => change.attribute)
  expect(named.sort()).toEqual(['a/gone', 'link', 'odd\n\uFFFD', 'old', 'old/-rf', 'var/cache'])
  expect((await runRole(root().connection, declare)).exit).toBe(0)
  expect(await root().sh('cd /srv/app; find . ! -type d | LC_ALL=C sort | xargs')).toBe(
    './.env ./a/página ./a/x.log ./disk/x ./var/uploads/photo',
  )
})

test('prune leaves the path of creates, and the content of a declared directory that the source has too', async () => {
  await root().sh('mkdir -p /srv/shop/a; touch /srv/shop/a/photo /srv/shop/db')
  const { exit } = await runRole(root().connection, () => [
    folder({ path: '/srv/shop', from, prune: true }),
    directory({ path: '/srv/shop/a' }),
    command({ id: 'db', run: 'false', creates: '/srv/shop/db' }),
  ])
  expect([exit, await root().sh('ls /srv/shop/a/photo')]).toEqual([0, '/srv/shop/a/photo'])
})

test('a path within a read needs keep', async () => {
  const declare = (keep: readonly string[]) => () => [
    folder({ path: '/srv/blog', from, prune: true, keep }),
    read({ id: 'name', script: 'echo data.db' }, name => [file({ path: `/srv/blog/${name}`, content: '' })]),
  ]
  expect((await runRole(root().connection, declare([]))).failure?.message).toContain('within a read')
  expect((await runRole(root().connection, declare(['*.db']))).exit).toBe(0)
})

test.each([
  [{ from: 'empty' }, 'has no files'],
  [{ from: 'missing' }, 'ENOENT'],
  [{ from: 'a', path: '/etc' }, 'top-level'],
  [{ from: 'a', keep: ['/srv/app/uploads'] }, 'within the folder'],
])('prune refuses %j', (options, message) => {
  writeFiles(from, { 'empty/assets/.gitkeep': '' })
  expect(() => folder({ path: '/srv/app', prune: true, ...options, from: join(from, options.from) })).toThrow(message)
})
