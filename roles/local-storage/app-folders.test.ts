import { execFileSync } from 'node:child_process'
import { symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { usePrivateRoot } from '../../engine/resources/testing/private-root.ts'
import { runAsPredicted } from '../../engine/resources/testing/run-list.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import type { AnyObject } from '../../kube/api/objects.ts'
import { deployment, documentsOf, objectOf } from '../../kube/manifest/testing/objects.ts'
import type { FilledFolder } from '../../kube/systems/app-ports.ts'
import { resourcesOf } from '../testing/role-fixture.ts'
import { localStorage } from './role.ts'

function foldersFor(objects: readonly AnyObject[], filledFolders: readonly FilledFolder[] = [], host = 'worker1') {
  const app = { name: 'shop', summary: '', vars: {}, use: () => ({ documents: documentsOf(objects) }), filledFolders }
  return resourcesOf(localStorage, { host, facts: { systems: [app] } })
}

const mounting = (hostPath: object, readOnly = false): AnyObject =>
  deployment('web', {
    pod: { volumes: [{ name: 'v', hostPath }] },
    container: { volumeMounts: [{ name: 'v', mountPath: '/v', readOnly }] },
  })

const volumeAt = (path: string): AnyObject => objectOf('v1', 'PersistentVolume', 'data', { spec: { local: { path } } })

test.each([
  [mounting({ path: '/srv/files/', type: 'Directory' }), ['/srv/files']],
  [mounting({ path: '/home/ubuntu/files' }), ['/home/ubuntu/files']],
  [volumeAt('/mnt/data'), ['/mnt/data']],
  [mounting({ path: '/srv/files', type: 'Directory' }, true), []],
  [mounting({ path: '/srv/app.conf' }), []],
  [mounting({ path: '/srv/notes', type: 'FileOrCreate' }), []],
  [mounting({ path: '/var/log/shop', type: 'Directory' }), []],
  [mounting({ path: '/Users/ana/site', type: 'Directory' }), []],
])('only a data folder that pods write to is created: %#', (object, paths) => {
  expect(foldersFor([object]).map(({ id }) => id)).toEqual(paths)
})

describe('on a host', () => {
  const root = usePrivateRoot()
  const run = (script: string) => root().writer.run(script, { what: 'a test' })

  test('any user can write to a new folder, and an existing one stays as it is', async () => {
    await run('mkdir -m 0700 /mnt/kept')
    await runAsPredicted(root(), ...foldersFor([mounting({ path: '/mnt/new/files' }), volumeAt('/mnt/kept')]))
    expect((await run('stat -c %a /mnt/new /mnt/new/files /mnt/kept')).split(/\s+/, 3)).toEqual(['755', '777', '700'])
  })

  test('a volume is filled on its own node', async () => {
    const [path, from] = ['/mnt/volumes/shop.files', writeFolder({ 'customers/list.csv': 'Ana' })]
    execFileSync('mkfifo', [join(from, 'left-by-a-program')])
    const filled = [{ host: 'worker1', path, from, isSynced: true }]
    expect(foldersFor([volumeAt(path)], filled, 'worker2')).toEqual([])
    await runAsPredicted(root(), ...foldersFor([volumeAt(path)], filled))
    const file = join(path, 'customers/list.csv')
    expect(await run(`cat ${file}; stat -c ' %a' ${file}`)).toMatch(/^Ana 666\b/)
    await run(`rm ${file}`)
    expect(await runAsPredicted(root(), ...foldersFor([volumeAt(path)], filled))).toEqual([])
  })

  test('a source that is a link gives the files behind it', async () => {
    const app = writeFolder({ 'seed-2027/list.csv': 'Ana' })
    symlinkSync('seed-2027', join(app, 'data'))
    const filled = [{ host: 'worker1', path: '/mnt/volumes/shop.linked', from: join(app, 'data'), isSynced: true }]
    await runAsPredicted(root(), ...foldersFor([], filled))
    expect(await run('cat /mnt/volumes/shop.linked/list.csv')).toBe('Ana')
  })

  test('a volume whose source is missing starts empty', async () => {
    const filled = [{ host: 'worker1', path: '/mnt/volumes/shop.none', from: '/nonexistent', isSynced: true }]
    await runAsPredicted(root(), ...foldersFor([], filled))
    expect(await run('ls -A /mnt/volumes/shop.none')).toBe('')
  })
})
