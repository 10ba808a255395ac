import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdir, readdir, readFile, readlink, stat, symlink, truncate, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeEach, expect, test } from 'vitest'
import { serve } from '../../engine/connection/testing/http.ts'
import { createCaCertificate, createServerCertificate } from '../../engine/pki/x509.ts'
import { write } from '../../engine/testing/files.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { ImageCache } from '../../kube/images/image-cache.ts'
import { PublicImageCache } from '../../kube/images/public-cache.ts'
import { Hub } from '../../kube/registry/testing/hub.ts'
import { kernelChoiceFile } from '../kernel-source.ts'
import { folderOf } from '../step-key.ts'
import { buildOptions, stepOf } from '../testing/fixtures.ts'
import { writeArchive } from './export.ts'
import { importArchive } from './import.ts'

suiteNeeds('linux')

const folder = useEmptyFolder()
const at = (...parts: string[]) => join(folder, ...parts)
const disk = stepOf({ name: 'disk' })
const steps = [stepOf({ name: 'programs' }), disk]
const importInto = (known = steps) =>
  importArchive(
    at('class.tar'),
    { steps: known, images: new ImageCache(at('student/images')) },
    buildOptions(at('student')),
  )

beforeEach(async () => {
  for (const step of steps) {
    const built = await folderOf(at('teacher'), step)
    await mkdir(built, { recursive: true })
    await writeFile(join(built, 'a "file"'), step.name, { mode: 0o755 })
    await truncate(join(built, 'a "file"'), 2 ** 26)
    await symlink('/usr/bin/env', join(built, 'link'))
  }
  await writeArchive(at('class.tar'), { steps, addImages: async () => [] }, buildOptions(at('teacher')))
})

async function expectRefusal(code: string, cause: string, known = steps): Promise<void> {
  await expect(importInto(known)).rejects.toMatchObject({ failure: { code, cause: expect.stringContaining(cause) } })
  const left = await readdir(at('student/mirror')).catch(() => [])
  expect(left.filter(name => !name.endsWith('.lock'))).toEqual([])
}

/** Unpacks the archive, lets a script change its members, and packs it again. */
const repack = (script: string, members = 'programs.tar.gz disk.tar.gz images.tar.gz') =>
  execFileSync('sh', ['-euc', `tar -xf class.tar\n${script}\ntar -Pcf class.tar mirror.json ${members}`], {
    cwd: folder,
  })

test('an import restores modes, links and holes, and a second one adds nothing', async () => {
  expect(await importInto()).toMatchObject({ steps: 2, images: 0 })
  const imported = await folderOf(at('student'), disk)
  const { size, blocks, mode } = await stat(join(imported, 'a "file"'))
  expect([size, blocks < 1000, mode & 0o100]).toEqual([2 ** 26, true, 0o100])
  expect(await readlink(join(imported, 'link'))).toBe('/usr/bin/env')
  expect(await importInto()).toMatchObject({ steps: 0, images: 0 })
})

test('an archive has the public images that it is given, and no others of the cache', async () => {
  const [hub, { signal }] = [new Hub(), new AbortController()]
  const authority = await createCaCertificate('hub', 2)
  const pair = await createServerCertificate(authority, ['127.0.0.1'], 2)
  const settings = { mirror: await serve(hub.respond, pair), ca: authority.certificate }
  const pull = (name: string) =>
    new PublicImageCache(at('teacher'), signal, { freeBytes: 0 }).pull({
      name: `docker.io/${name}`,
      platform: 'linux/amd64',
      digest: hub.push(name).digest,
      settings,
    })
  const [image] = [await pull('ana/web:1'), await pull('ana/other:1')]
  const publicImages = image ? [image] : []
  await writeArchive(at('class.tar'), { steps, addImages: async () => [], publicImages }, buildOptions(at('teacher')))
  expect([(await importInto()).images, (await importInto()).images]).toEqual([1, 0])
  const student = new PublicImageCache(at('student'), signal)
  expect(['web', 'other'].map(name => student.find(`docker.io/ana/${name}:1`, 'linux/amd64'))).toEqual([
    image,
    undefined,
  ])
})

test("an archive names the kernel's source, but no path of the exporter", async () => {
  write(kernelChoiceFile(at('teacher')), JSON.stringify({ version: '7.3', archive: at('teacher/linux.deb') }))
  await writeArchive(at('class.tar'), { steps, addImages: async () => [] }, buildOptions(at('teacher')))
  const manifest = execFileSync('tar', ['-xOf', at('class.tar'), 'mirror.json'], { encoding: 'utf8' })
  expect(JSON.parse(manifest).kernelChoice).toEqual({ version: '7.3', archive: '' })
})

test('a truncated archive is refused wherever it was cut, and the complete one is imported afterwards', async () => {
  const whole = await readFile(at('class.tar'))
  for (
    let length = whole.findLastIndex(byte => byte !== 0);
    length >= 0;
    length = Math.ceil(length / 256) * 256 - 256
  ) {
    await truncate(at('class.tar'), length)
    await expectRefusal('mirror-archive-damaged', '')
  }
  await writeFile(at('class.tar'), whole)
  expect((await importInto()).steps).toBe(2)
})

test('a changed member is refused', async () => {
  repack('cp programs.tar.gz disk.tar.gz')
  await expectRefusal('mirror-archive-damaged', 'disk.tar.gz has the wrong checksum')
})

test('an archive of another release is refused if no part fits', async () => {
  await expectRefusal('mirror-archive-other-release', 'programs, disk', [{ ...disk, inputs: async () => ['2'] }])
  repack(`echo '{ "format": 2 }' >mirror.json`)
  await expectRefusal('mirror-archive-other-release', 'format 2')
})

test.each([
  ['a parent folder', './../../../../escaped'],
  ['an absolute path', '$PWD/escaped'],
  ['a link', './link/escaped'],
])('a member that leaves its folder through %s is refused, even with the right checksum', async (_, path) => {
  repack(`before=$(sha256sum <disk.tar.gz | cut -c1-64)
ln -s "$PWD" link; touch file
tar -Pczf disk.tar.gz --transform "s|^file|${path}|" ./link file
sed -i "s/$before/$(sha256sum <disk.tar.gz | cut -c1-64)/" mirror.json`)
  await expectRefusal('mirror-archive-unsafe', 'escaped')
  expect(existsSync(at('escaped'))).toBe(false)
})

test('so is such a path beside the members', async () => {
  repack('touch file', '"$PWD/file"')
  await expectRefusal('mirror-archive-unsafe', at('file'))
})
