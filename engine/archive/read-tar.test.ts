import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { extract, list } from 'tar'
import { expect, test, vi } from 'vitest'
import { write } from '../testing/files.ts'
import { useEmptyFolder } from '../testing/scratch.ts'
import { readTar } from './read-tar.ts'
import { tar } from './tar.ts'

const folder = useEmptyFolder()
const file = join(folder, 'archive')
const content = randomBytes(2 ** 21)
const archive = tar(['a', 'b'].map(path => ({ path, mode: 0o644, content })))

test.each([
  ['plain', archive],
  ['gzipped', gzipSync(archive)],
])('extracts an archive: %s', async (_, bytes) => {
  write(file, bytes)
  await readTar(file, extract({ strict: true, cwd: folder }))
  expect(readFileSync(join(folder, 'b')).equals(content)).toBe(true)
})

test.each([
  ['zeros', Buffer.alloc(2 ** 23), 'Unrecognized archive format'],
  ['other data', Buffer.alloc(2 ** 23, 'x'), 'TAR_ENTRY_INVALID'],
])('refuses gzipped %s after its first bytes', async (_, bytes, message) => {
  write(file, gzipSync(bytes))
  const parser = list({ strict: true })
  const written = vi.spyOn(parser, 'write')
  await expect(readTar(file, parser)).rejects.toThrow(message)
  expect(written.mock.calls.reduce((sum, [chunk]) => sum + chunk.length, 0)).toBeLessThan(2 ** 20)
})

test('an interrupt ends it inside a file', async () => {
  write(file, archive)
  const interrupt = new AbortController()
  const onReadEntry = vi.fn(() => interrupt.abort())
  await expect(readTar(file, list({ onReadEntry }), interrupt.signal)).rejects.toThrow('aborted')
  expect(onReadEntry).toHaveBeenCalledOnce()
})

test('a failed extraction is an error', async () => {
  write(file, archive)
  await expect(readTar(file, extract({ strict: true, cwd: join(folder, 'missing') }))).rejects.toThrow('missing')
})
