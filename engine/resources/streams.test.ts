import { randomBytes } from 'node:crypto'
import { PassThrough, Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { expect, it } from 'vitest'
import { usePrivateRoot } from './testing/private-root.ts'

const root = usePrivateRoot()

it('a writer streams input and output that are binary and of many chunks', async () => {
  const sent = randomBytes(2_000_000)
  const stdout = new PassThrough()
  const received = buffer(stdout)
  expect(await root().writer.run('cat', { what: 'copy', stdin: () => Readable.from([sent]), stdout })).toBe('')
  stdout.end()
  expect((await received).equals(sent)).toBe(true)
})

it('a command fails if its input does, even if it succeeds with the part that it got', async () => {
  async function* stdin() {
    yield Buffer.from('the first half')
    throw new Error('the disk is gone')
  }
  await expect(root().writer.run('cat', { what: 'copy', stdin })).rejects.toThrow('the disk is gone')
})
