import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { fingerprints } from '../engine/resources/openpgp.ts'
import { writeFolder } from '../engine/testing/scratch.ts'
import { readDebianKeys, withDebianKeyring } from './debian-keys.ts'

test('the keyring has the six pinned keys, and is removed after its use', async () => {
  const pinned = fingerprints(await readDebianKeys())
  expect(pinned).toHaveLength(6)
  const { path, found } = await withDebianKeyring(async path => ({ path, found: fingerprints(readFileSync(path)) }))
  expect(found.slice(-6)).toEqual(pinned)
  expect(existsSync(path)).toBe(false)
})

test.each<[string, (keys: Buffer) => Buffer]>([
  ['is not pinned', keys => keys.fill(0, 20, 24)],
  ['truncated', keys => keys.subarray(0, 100)],
])('refuses an altered key: %s', async (cause, alter) => {
  const body = alter(Buffer.from(await readDebianKeys())).toString('base64')
  const keys = `-----BEGIN PGP PUBLIC KEY BLOCK-----\n\n${body}\n-----END PGP PUBLIC KEY BLOCK-----\n`
  await expect(readDebianKeys(join(writeFolder({ keys }), 'keys'))).rejects.toMatchObject({
    failure: { code: 'package-altered', cause: expect.stringContaining(cause) },
  })
})
