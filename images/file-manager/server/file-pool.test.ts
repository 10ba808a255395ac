import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import { FileThread } from '../program/small-files.ts'
import { filePool } from './file-pool.ts'

test('a network volume gives the same records as a disk, without the content in them', async () => {
  const folder = writeFolder({ a: 'a'.repeat(5000), b: 'b' })
  const paths = ['a', 'missing', 'b'].map(name => join(folder, name))
  const thread = new FileThread()
  onTestFinished(() => thread.close())
  const [pooled, expected] = [await filePool.read(paths, 10_000, 10_000), await thread.read(paths, 10_000, 10_000)]
  expect(pooled.files).toEqual(expected.files)
  expect(Buffer.from(pooled.content)).toEqual(Buffer.from(expected.content))
})
