import { existsSync, readFileSync } from 'node:fs'
import { mkdir, open, readdir, readFile, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeEach, describe, expect, it, vi } from 'vitest'
import { Late } from '../../engine/resource/late.ts'
import { absent, present } from '../../engine/resource/resource.ts'
import { sh } from '../../engine/shell/sh.ts'
import { labLayout } from '../../engine/state/layout.ts'
import { needs, suiteNeeds } from '../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { runLocalScript } from './command.ts'
import { hostDisk, noHostDisk } from './disk.ts'

suiteNeeds('linux')

const folder = useEmptyFolder()
const image = join(folder, "an image's copy")
const layout = labLayout(folder).host('cp')

beforeEach(async () => {
  const file = await open(image, 'w')
  await file.write('begin')
  await file.truncate(8 * 2 ** 20)
  await file.close()
})

it('copies the image, private, whole and with its holes', async () => {
  await hostDisk({ host: 'cp', layout, image: new Late('image', () => image) }).apply(undefined, absent)
  const { size, blocks, mode } = await stat(layout.disk)
  expect(size).toBe(8 * 2 ** 20)
  expect(blocks * 512).toBeLessThan(2 ** 20)
  expect((mode & 0o777).toString(8)).toBe('600')
  expect((await readFile(layout.disk)).toString('latin1', 0, 5)).toBe('begin')
})

it.each([
  ['16M', 16],
  ['1M', 8],
])('grows the copy to the size asked for, and never shrinks it: %s', async (size, mebibytes) => {
  await hostDisk({ host: 'cp', layout, image, size }).apply(undefined, absent)
  expect((await stat(layout.disk)).size).toBe(mebibytes * 2 ** 20)
})

it('grows the disk of a stopped host with its content, but neither that of a running one nor to a smaller size', async () => {
  await hostDisk({ host: 'cp', layout, image }).apply(undefined, absent)
  const stopped = present({ bytes: 8 * 2 ** 20, isInUse: false })
  const running = present({ ...stopped.state, isInUse: true })
  const larger = hostDisk({ host: 'cp', layout, image, size: '16M' })
  const smaller = hostDisk({ host: 'cp', layout, image, size: '1M' })
  const still = { change: () => false }
  expect([larger.diff(running, still), smaller.diff(stopped, still)]).toEqual([[], []])
  expect(larger.diff(stopped, still)).toEqual([{ attribute: 'bytes', before: 8 * 2 ** 20, after: 16 * 2 ** 20 }])
  await larger.apply(undefined, stopped)
  const content = await readFile(layout.disk)
  expect([content.length, content.toString('latin1', 0, 5)]).toEqual([16 * 2 ** 20, 'begin'])
})

it('starts an interrupted copy again', async () => {
  await mkdir(layout.folder, { recursive: true })
  await writeFile(`${layout.disk}.new`, 'x'.repeat(9 * 2 ** 20))
  await hostDisk({ host: 'cp', layout, image }).apply(undefined, absent)
  expect((await stat(layout.disk)).size).toBe(8 * 2 ** 20)
})

it('uses the finished copy of a killed run, never half of one, and never replaces it', async () => {
  // A fake cp that copies one half, reports that, and waits for permission to continue.
  const slow = join(folder, 'cp')
  const script = `#!/bin/sh
while [ $# -gt 2 ]; do shift; done
head -c 4194304 "$1" >"$2"; touch ${join(folder, 'half')}
until [ -e ${join(folder, 'go')} ]; do sleep 0.02; done
tail -c +4194305 "$1" >>"$2"\n`
  await writeFile(slow, script, { mode: 0o755 })
  vi.stubEnv('PATH', `${folder}:${process.env.PATH}`)
  const orphan = hostDisk({ host: 'cp', layout, image }).apply(undefined, absent)
  await vi.waitUntil(() => existsSync(join(folder, 'half')), { timeout: 30_000 })
  vi.unstubAllEnvs()

  let settled = false
  const next = hostDisk({ host: 'cp', layout, image }).apply(undefined, absent)
  next.catch(() => undefined).finally(() => (settled = true))
  const { ino } = await stat(layout.folder)
  const waits = () => readFileSync('/proc/locks', 'utf8').match(new RegExp(`-> FLOCK .*:${ino} `)) !== null
  await vi.waitUntil(() => settled || waits(), { timeout: 30_000 })
  const before = settled ? await stat(layout.disk) : undefined
  await writeFile(join(folder, 'go'), '')
  await Promise.all([orphan, next])
  expect(before, 'the disk of a host that may run already').toBeUndefined()
  expect(await readdir(layout.folder)).toEqual(['disk.img'])
  expect(Buffer.compare(await readFile(layout.disk), await readFile(image))).toBe(0)
})

it('removes a disk and an incomplete copy', async () => {
  await hostDisk({ host: 'cp', layout, image }).apply(undefined, absent)
  await writeFile(`${layout.disk}.new`, 'x')
  await noHostDisk('cp', layout).apply(undefined, absent)
  expect(await readdir(layout.folder)).toEqual([])
})

describe.runIf(needs('/sbin/debugfs'))('with additions', () => {
  async function create(commands: string): Promise<void> {
    const file = join(folder, 'commands')
    await Promise.all([writeFile(file, commands), writeFile(join(folder, 'layer'), 'unpacked')])
    await runLocalScript('mkfs', sh`mkfs.ext4 -q ${image}`)
    await hostDisk({ host: 'cp', layout, image, findAdditions: async () => file }).apply(undefined, absent)
  }
  const read = (disk: string) => runLocalScript('debugfs', sh`debugfs -R 'cat added' ${disk}`)

  it('writes them to the copy, and not to the image', async () => {
    await create('write layer added\n')
    expect([await read(layout.disk), await read(image)]).toEqual(['unpacked', ''])
  })

  it('leaves no disk if one of them fails', async () => {
    await expect(create('write missing added\nwrite layer other\n')).rejects.toMatchObject({
      failure: { stderr: expect.arrayContaining([expect.stringContaining('No such file')]) },
    })
    expect(await readdir(layout.folder)).toEqual([])
  })
})
