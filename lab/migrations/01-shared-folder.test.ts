// test/cloud/identity.e2e.ts separates a folder that an earlier release has written.
import { closeSync, existsSync, openSync, readFileSync, rmSync, writeFileSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, test } from 'vitest'
import { openCa } from '../../engine/pki/authority.ts'
import { hosts } from '../../engine/play/steps/hosts.ts'
import { writeFileAtomically } from '../../engine/state/atomic.ts'
import { stateFolder } from '../../engine/state/folders.ts'
import { identityFileName } from '../../engine/state/layout.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { listKeys } from '../identity/record.ts'
import { TestMachine } from '../testing/machine.ts'

suiteNeeds('linux')

let machine: TestMachine
beforeEach(() => {
  machine = new TestMachine()
})

const at = (file: string, key = 'test'): string => join(stateFolder(key), file)
const labsWith = (file: string): readonly string[] => listKeys().filter(key => existsSync(at(file, key)))
const read = (file: string): readonly string[] => labsWith(file).map(key => readFileSync(at(file, key), 'utf8'))

/** Adds the files of an EC2 lab to the folder of a local one, and separates them. */
async function separate(files: Readonly<Record<string, string>>) {
  await machine.up(machine.lab('local'))
  for (const [file, text] of Object.entries({ 'ec2.json': '{}', ...files })) writeFileSync(at(file), text)
  return machine.up(machine.lab('local'))
}

test.each([
  ['', ['test']],
  ['--inventory ec2', ['test.ec2']],
  ["--inventory 'HERE/my lab.yaml'", ['test.ec2']],
  ['--inventory elsewhere.yaml', ['test', 'test.ec2']],
])('an unfinished restore with "%s" stops %j', async (flags, keys) => {
  writeFileSync(join(machine.folder, 'my lab.yaml'), 'lab: test\nprovider: ec2\n')
  await separate({ 'unfinished-restore': `npx andamio restore ${flags.replace('HERE', machine.folder)} /a.tar.age` })
  expect(labsWith('unfinished-restore')).toEqual(keys)
})

test("the lab that leaves claims none of the owner's backups, drill or kubectl context", async () => {
  const files = { 'backups.json': '[]', 'drill.json': '{}', 'kubeconfig-merged.json': '{}' }
  const { warnings } = await separate(files)
  expect(Object.keys(files).flatMap(labsWith)).toEqual(['test', 'test', 'test'])
  expect(warnings).toEqual([expect.stringContaining(`move ${at('drill.json')}`)])
})

test('an interrupted separation is completed, but another lab of an earlier release is not taken for it', async () => {
  for (const id of ['first', 'first', 'second']) await separate({ 'ec2.json': id })
  expect(read('ec2.json')).toEqual(['first', 'second'])
})

test('a running local host that leaves a folder keeps its disk', async () => {
  await machine.up(machine.lab('multipass'))
  writeFileAtomically(at('hosts/nfs/disk.img'), 'before')
  const disk = openSync(at('hosts/nfs/disk.img'), 'a')
  await machine.down(machine.lab('multipass'))
  writeSync(disk, ', after')
  closeSync(disk)
  expect(read('hosts/nfs/disk.img')).toEqual(['before, after'])
})

test('down of a local lab leaves the Docker lab that shared its folder', async () => {
  await machine.up(machine.lab('docker'))
  writeFileAtomically(at('hosts/nfs/disk.img'), '')
  rmSync(at(identityFileName))
  expect((await machine.down(machine.lab('local'))).exit).toBe(0)
  expect(await machine.up(machine.lab('docker'))).toMatchObject({ exit: 0, changes: [] })
})

test.each([
  ['192.0.2.1', ['test.static']],
  ['198.51.100.10', []],
])('after a last up with the registry at %s, the local down leaves the CA to %j', async (address, keys) => {
  await machine.run('up', machine.lab('local'), [hosts()])
  writeFileSync(at('network.json'), JSON.stringify({ subnet: '198.51.100.0/24', addresses: {} }))
  await (await openCa(stateFolder('test'), 'test')).server('registry', [address])
  rmSync(at(identityFileName))
  await machine.down(machine.lab('local'))
  expect(labsWith('pki/ca.key')).toEqual(keys)
})
