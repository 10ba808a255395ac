import { createWriteStream } from 'node:fs'
import { expect, test } from 'vitest'
import { suiteNeeds } from '../testing/needs.ts'
import { connectLocal } from './testing/local.ts'

suiteNeeds('root')

test('a command ends when the disk for its output is full', async () => {
  const ended = connectLocal('here').exec('yes', { timeoutSeconds: 20, stdout: createWriteStream('/dev/full') })
  await expect(ended).rejects.toMatchObject({ code: 'ENOSPC' })
})
