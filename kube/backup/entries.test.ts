import { Header, Pax } from 'tar'
import { expect, test } from 'vitest'
import { tar } from '../../engine/archive/tar.ts'
import { readEntries } from './entries.ts'

const last = tar([{ path: 'backup.json', mode: 0o600, content: '{}' }], new Date(5000))
const read = async (input: AsyncIterable<Buffer>) => Array.fromAsync(readEntries(input, path => path === 'backup.json'))

function header(data: ConstructorParameters<typeof Header>[0]) {
  const block = Buffer.alloc(512)
  new Header(data).encode(block)
  return block
}

test('reads on after a sparse file with more than 8 GiB of data', async () => {
  const stored = 9 * 2 ** 30
  // Written by hand, in GNU tar's sparse format 1.0.
  const records =
    '22 GNU.sparse.major=1\n22 GNU.sparse.minor=0\n24 GNU.sparse.name=disk\n35 GNU.sparse.realsize=21474836480\n' +
    `${new Pax({ size: stored }).encodeBody()}30 mtime=1700000000.000000001\n`
  async function* input() {
    yield header({ type: 'ExtendedHeader', path: 'PaxHeaders/disk', size: records.length })
    yield Buffer.from(records.padEnd(512, '\0'))
    yield header({ type: 'File', path: 'GNUSparseFile.1/disk', size: 0 })
    const data = Buffer.alloc(2 ** 24, last.subarray(0, 512))
    for (let sent = 0; sent < stored; sent += data.length) yield data
    yield last
  }
  expect(await read(input())).toMatchObject([
    { path: 'disk', size: 20 * 2 ** 30, mtime: '1700000000.000000001', content: undefined },
    { path: 'backup.json', size: 2, mtime: '5', content: Buffer.from('{}') },
  ])
})

test('takes chunks of any size, and reads its input to the end', async () => {
  const path = `${'ñ'.repeat(120)}\n7 a=b`
  async function* input() {
    for (const byte of tar([{ path, mode: 0o600, content: 'x' }]).subarray(0, -1024)) yield Buffer.of(byte)
    yield last
  }
  expect((await read(input())).map(entry => entry.path)).toEqual([path, 'backup.json'])
  async function* altered() {
    yield last
    throw new Error('altered at the end')
  }
  await expect(read(altered())).rejects.toThrow('altered at the end')
})
