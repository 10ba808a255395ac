import { expect, test } from 'vitest'
import { labOf } from '../../engine/play/testing/lab.ts'
import { labLayout } from '../../engine/state/layout.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { listBackedUp, listUndeclared, stateEntries } from './entries.ts'
import { hasWarning, throwIfBlocked } from './unfinished.ts'

const folderWith = (...paths: readonly string[]) => writeFolder(Object.fromEntries(paths.map(path => [path, ''])))

test("the providers' files and the remains of atomic writes are declared, and the user's are not", () => {
  const { hosts, host, ...shared } = labLayout('')
  const { folder, ...ofHost } = host('cp')
  const own = ['shop.json', 'shop.json.tmp-0a1b2c', 'parts.json.new', 'checkpoints/one/state/a', 'kubectl/config']
  const users = ['checkpoints/notes', 'hosts/cp/disk.img.bak', 'hosts/notes', 'notes.json', 'pki/ana.csr']
  const state = folderWith(...Object.values({ ...shared, ...ofHost }), ...own, ...users, 'tesis/a/b')
  expect(listUndeclared(state, ['shop'])).toEqual([...users, 'tesis'])
})

test('a backup takes certificates, keys and tokens, and nothing of the hosts', () => {
  const taken = ['pki/ca.crt', 'pki/ca.key', 'registry.json', 'shop.json']
  const state = folderWith(...taken, 'pki/ca.key.tmp-0a1b2c', 'id_ed25519', 'parts.json', 'hosts/cp/disk.img', 'a.json')
  expect(listBackedUp(state, ['shop'])).toEqual(taken)
})

const markers = Object.entries(stateEntries).filter(([, { stops, warns }]) => stops || warns)

test.each(markers)('%s has a message for each command that it concerns', (path, { stops = [], warns = [] }) => {
  const lab = { lab: labOf([]), stateFolder: folderWith(path) }
  for (const command of stops) expect(() => throwIfBlocked(lab, command)).toThrow('the lab')
  for (const command of warns) expect(hasWarning(lab, command)).toBe(true)
})
