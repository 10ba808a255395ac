import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { needs, suiteNeeds } from '../../../engine/testing/needs.ts'
import { FolderSync } from './folder-sync.ts'

suiteNeeds('linux')

let folder = ''
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'file-manager-'))
})
afterEach(() => rmSync(folder, { recursive: true }))

test.each([1, 200])('syncs %i files', async count => {
  const sync = new FolderSync(folder)
  const syncFiles = await sync.begin()
  const paths = Array.from({ length: count }, (_, i) => join(folder, `f${i}`))
  for (const path of paths) writeFileSync(path, 'x')
  expect(await syncFiles(paths)).toEqual(paths.map(() => undefined))
  await sync.names()
  sync.close()
})

test('reports each file that cannot be synced, for any number of files', async () => {
  const sync = new FolderSync(join(folder, 'none'))
  const syncFiles = await sync.begin()
  const paths = Array.from({ length: 200 }, (_, i) => join(folder, `f${i}`))
  for (const path of paths.slice(0, 150)) writeFileSync(path, 'x')
  expect((await syncFiles(paths)).map(error => error === undefined)).toEqual(paths.map((_, i) => i < 150))
  await expect(sync.names()).rejects.toMatchObject({ code: 'ENOENT' })
  sync.close()
})

// A disk that loses written data: a file system in a file on a tmpfs that is too small for it.
const lossy = `
mount -t tmpfs -o size=3m none "$1"
truncate -s 64M "$1/disk"
mkfs.ext4 -q -F -O ^has_journal -E lazy_itable_init=1,nodiscard "$1/disk"
mkdir "$1/here"
mount -o loop "$1/disk" "$1/here"
shift
exec "$@"`

test.runIf(needs('root'))('reports a write error even if another process has called sync before', async () => {
  const program = join(folder, 'program.mts')
  const whole = fileURLToPath(new URL('folder-sync.ts', import.meta.url))
  const disk = join(folder, 'disk')
  mkdirSync(disk)
  writeFileSync(
    program,
    `import { execFileSync, spawnSync } from 'node:child_process'
    import { randomBytes } from 'node:crypto'
    import { writeFileSync } from 'node:fs'
    import { FolderSync } from ${JSON.stringify(whole)}
    const folder = ${JSON.stringify(join(disk, 'here'))}
    const sync = new FolderSync(folder)
    const [one, another] = [await sync.begin(), await sync.begin()]
    const paths = Array.from({ length: 64 }, (_, i) => folder + '/f' + i)
    for (const path of paths) writeFileSync(path, randomBytes(65536))
    const [other, again] = [0, 1].map(() => spawnSync('sync', ['-f', folder]).status)
    const lost = async (syncFiles, odd) =>
      (await syncFiles(paths.filter((_, i) => i % 2 === odd))).some(error => error !== undefined)
    console.log(JSON.stringify({ other, again, ours: await lost(one, 0), later: await lost(another, 1) }))
    sync.close()`,
  )
  const child = spawn('unshare', ['--mount', 'sh', '-ec', lossy, 'sh', disk, process.execPath, program])
  const [out, err] = [text(child.stdout), text(child.stderr)]
  await once(child, 'close')
  expect([await out, await err]).toEqual([`${JSON.stringify({ other: 1, again: 0, ours: true, later: true })}\n`, ''])
})
