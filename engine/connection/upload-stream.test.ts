import { mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { beforeEach, expect, test } from 'vitest'
import { writeProgram } from '../testing/files.ts'
import { suiteNeeds } from '../testing/needs.ts'
import { useSharedFolder } from '../testing/scratch.ts'
import type { Connection } from './connection.ts'
import { connectLocal } from './testing/local.ts'
import { pieceBytes, upload } from './upload.ts'

suiteNeeds('root')

const top = useSharedFolder()
const folder = join(top, "it's a folder")
const path = join(folder, 'file')
const local = connectLocal('here')

beforeEach(() => {
  rmSync(folder, { recursive: true, force: true })
  mkdirSync(folder)
})

const put = (connection: Connection, content: Uint8Array) =>
  upload(connection, { path, content, mode: '0600', owner: '0:0' })

/** Passes the sent data through `change`. */
const between = (change: (sent: Buffer) => Buffer): Connection => ({
  host: 'here',
  roundTrips: 0,
  close: async () => undefined,
  forward: local.forward,
  exec: async (command, options) => {
    if (!(options.stdin instanceof Readable)) throw new Error('a large file must be a stream')
    return local.exec(command, { ...options, stdin: change(Buffer.concat(await options.stdin.toArray())) })
  },
})

test.each([1, pieceBytes - 1, pieceBytes, pieceBytes + 1])(
  '%i bytes above the limit of small files arrive completely',
  async more => {
    const content = Buffer.alloc(1024 * 1024 + more, 'content\0\n')
    await put(local, content)
    expect(readFileSync(path).equals(content)).toBe(true)
    expect(readdirSync(folder)).toEqual(['file'])
  },
)

test('works without openssl, too', async () => {
  const programs = join(top, 'programs')
  mkdirSync(programs)
  for (const name of readdirSync('/usr/bin').filter(name => name !== 'openssl'))
    symlinkSync(join('/usr/bin', name), join(programs, name))
  const bare = connectLocal('here', { env: { PATH: programs } })
  expect((await bare.exec('command -v openssl', { timeoutSeconds: 5 })).code).not.toBe(0)
  const content = Buffer.alloc(3_000_001, 'x')
  await put(bare, content)
  expect(readFileSync(path).equals(content)).toBe(true)
})

const corrupted = (sent: Buffer): Buffer => {
  const copy = Buffer.from(sent)
  copy[1_500_000] = 0xff
  return copy
}

test.each<[string, (sent: Buffer) => Buffer]>([
  ['corrupted', corrupted],
  ['cut in the content', sent => sent.subarray(0, 1_500_000)],
  ['cut before the sum', sent => sent.subarray(0, 3_000_000)],
  ['cut within the sum', sent => sent.subarray(0, 3_000_030)],
])('%s, the old content stays and no temporary file is left', async (_, change) => {
  writeFileSync(path, 'old')
  await expect(put(between(change), Buffer.alloc(3_000_000, 'new'))).rejects.toMatchObject({
    failure: { code: 'upload-failed' },
  })
  expect(readFileSync(path, 'utf8')).toBe('old')
  expect(readdirSync(folder)).toEqual(['file'])
})

// Linux reports a write error once: a later sync succeeds.
test('a disk error during the transfer is reported at its end', async () => {
  const shims = join(top, 'shims')
  mkdirSync(shims)
  const failing = `[ -e ${top}/told ] || { : >${top}/told; echo "sync: error syncing: Input/output error" >&2; exit 1; }`
  writeProgram(shims, 'sync', `${failing}\nexec /bin/sync "$@"`)
  writeFileSync(path, 'old')
  const worn = connectLocal('here', { env: { PATH: `${shims}:/usr/bin:/bin` } })
  await expect(put(worn, Buffer.alloc(3_000_000, 'new'))).rejects.toMatchObject({
    failure: { code: 'upload-failed', cause: 'sync: error syncing: Input/output error' },
  })
  expect(readFileSync(path, 'utf8')).toBe('old')
  expect(readdirSync(folder)).toEqual(['file'])
})

test('reports a full disk', async () => {
  const mounted = 'mount -t tmpfs -o size=4m none "$0" && exec "$@"'
  const full = connectLocal('here', { wrapper: ['unshare', '-m', 'sh', '-c', mounted, folder] })
  await expect(put(full, Buffer.alloc(8_000_000))).rejects.toMatchObject({
    failure: { code: 'upload-failed', cause: 'No space left on device' },
  })
})
