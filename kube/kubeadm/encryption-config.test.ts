import { execFileSync } from 'node:child_process'
import { readFileSync, statSync } from 'node:fs'
import { expect, test } from 'vitest'
import { Secret } from '../../engine/shell/secret.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { nodePaths } from './config.ts'
import {
  createEncryptionScript,
  encryptionConfig,
  identityProvider,
  keyNameLine,
  parseKeyNames,
  parseKeys,
} from './encryption-config.ts'

const root = useEmptyFolder()
const text = encryptionConfig([{ name: 'key2', secret: new Secret('c2Vjb25kLWtleQ==') }, { name: identityProvider }])

function create(name: string): string {
  const paths = nodePaths(root)
  execFileSync('sh', ['-euc', createEncryptionScript(paths, name)])
  return readFileSync(paths.encryption, 'utf8')
}

test('a host generates a private key of 32 bytes once, and never replaces it', () => {
  const created = create('key1')
  const keys = parseKeys(created)?.map(({ name, secret }) => [
    name,
    Buffer.from(secret?.reveal() ?? '', 'base64').length,
  ])
  expect(keys).toEqual([['key1', 32]])
  expect(statSync(nodePaths(root).encryption).mode & 0o777).toBe(0o600)
  expect(['key1', 'key2', identityProvider].map(create)).toEqual([created, created, created])
})

test('the file of an existing lab starts without a key', () => {
  expect(parseKeys(create(identityProvider))).toEqual([{ name: identityProvider }])
})

test('the lines that a probe reads have the names in order, and no secret', () => {
  const lines = execFileSync('grep', ['-E', keyNameLine], { input: text, encoding: 'utf8' })
  expect(parseKeyNames(lines)).toEqual(['key2', identityProvider])
  expect(lines).not.toContain('c2Vjb25kLWtleQ')
})

test.each([
  ['another provider', 'secretbox', 'aescbc'],
  ['a further resource', '- secrets', '- secrets\n      - configmaps'],
  ['a further key', /( +)- name: key2\n.*\n/, '$&$1- { name: mine, secret: bWluZQ== }\n'],
])('a file with %s is not ours to rewrite', (_, from, to) => {
  expect(parseKeys(text)).toHaveLength(2)
  expect(parseKeys(text.replace(from, to))).toBeUndefined()
})
