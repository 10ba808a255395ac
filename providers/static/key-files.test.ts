import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeAll, expect, it } from 'vitest'
import { parseInventory } from '../../engine/inventory/parse.ts'
import { catchInventoryError } from '../../engine/inventory/testing/problems.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { refuseMissingKeys } from './static.ts'

const folder = useSharedFolder()
beforeAll(async () => {
  await writeFile(join(folder, 'mine'), 'a key', { mode: 0o600 })
  await writeFile(join(folder, 'open'), 'a key', { mode: 0o640 })
  await writeFile(join(folder, 'mine.pub'), 'ssh-ed25519 AAAAC3Nza me@here\n', { mode: 0o600 })
  await mkdir(join(folder, 'folder'))
})

function messages(text: string): readonly string[] {
  const file = join(folder, 'lab.yaml')
  const error = catchInventoryError(() => parseInventory(file, text, { roleVars: {}, needs: refuseMissingKeys }))
  if (!error) return []
  expect(error.exit).toBe(64)
  return error.problems.map(({ place, path, message }) => `${place.replace(`${file}:`, '')} ${path}: ${message}`)
}

const lab = (settings: string, key: string) =>
  `lab: own\nprovider: static\n${settings}hosts:\n  a: { address: 192.0.2.1 }\n  b: { address: 192.0.2.2, key: ${key} }\n`

it('accepts keys relative to the inventory, and none', () => {
  expect(messages(lab('static: { key: mine }\n', './mine'))).toEqual([])
  expect(messages(lab('', join(folder, 'mine')))).toEqual([])
})

it('refuses each missing key once, at its place in the inventory', () => {
  expect(messages(lab('static: { key: ~/none/such }\n', 'gone'))).toEqual([
    '3:16 static.key: the key file ~/none/such does not exist',
    '6:33 hosts.b.key: the key file gone does not exist',
  ])
  const three = lab('static: { key: gone }\n', 'mine').replace(
    '  a: { address: 192.0.2.1 }',
    '  a: { address: 192.0.2.1 }\n  c: { address: 192.0.2.3 }',
  )
  expect(messages(three)).toEqual(['3:16 static.key: the key file gone does not exist'])
})

it('refuses a path that is not a file', () => {
  expect(messages(lab('', 'folder'))).toEqual(['5:33 hosts.b.key: the key file folder is not a file'])
})

it('refuses keys that ssh would not accept: a public key, and one that others may read', () => {
  expect(messages(lab('', 'mine.pub'))).toEqual(['5:33 hosts.b.key: the key file mine.pub is a public key'])
  expect(messages(lab('', 'open'))).toEqual(['5:33 hosts.b.key: the key file open is open to others (mode 640)'])
})
