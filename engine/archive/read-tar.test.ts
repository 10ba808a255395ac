import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync, zstdCompressSync } from 'node:zlib'
import { extract, list } from 'tar'
import { expect, test, vi } from 'vitest'
import { write } from '../testing/files.ts'
import { useEmptyFolder } from '../testing/scratch.ts'
import { fromTarFile } from './read-tar.ts'
import { tar } from './tar.ts'

const folder = useEmptyFolder()
const file = join(folder, 'archive')
const content = randomBytes(2 ** 21)
const archive = tar(['a', 'b'].map(path => ({ path, mode: 0o644, content })))

test.each([
  ['plain', archive],
  ['gzipped', gzipSync(archive)],
  ['zstd', zstdCompressSync(archive)],
])('extracts an archive: %s', async (_, bytes) => {
  write(file, bytes)
  await extract({ ...fromTarFile(file), strict: true, cwd: folder })
  expect(readFileSync(join(folder, 'b')).equals(content)).toBe(true)
})

test.each([
  ['zeros', Buffer.alloc(2 ** 20)],
  ['other data', Buffer.alloc(2 ** 20, 'x')],
])('refuses gzipped %s after its first bytes', async (_, bytes) => {
  // A reader that went on for 1 MiB would report the damaged end instead.
  write(file, gzipSync(bytes).subarray(0, -20))
  await expect(list({ ...fromTarFile(file), strict: true })).rejects.toThrow('Unrecognized archive format')
})

test('reads a large file of zeros', async () => {
  write(file, zstdCompressSync(tar([{ path: 'zeros', mode: 0o644, content: Buffer.alloc(2 ** 24) }])))
  await extract({ ...fromTarFile(file), strict: true, cwd: folder })
  expect(readFileSync(join(folder, 'zeros')).length).toBe(2 ** 24)
})

test('an interrupt ends it inside a file', async () => {
  write(file, archive)
  const interrupt = new AbortController()
  const onEntry = vi.fn(() => interrupt.abort())
  await expect(list({ ...fromTarFile(file, interrupt.signal), onEntry })).rejects.toThrow('aborted')
  expect(onEntry).toHaveBeenCalledOnce()
})

test('a failed extraction is an error', async () => {
  write(file, archive)
  await expect(extract({ ...fromTarFile(file), strict: true, cwd: join(folder, 'missing') })).rejects.toThrow('missing')
})
