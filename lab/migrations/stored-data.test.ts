// fixtures/state.tar.gz has the keys and the network that the code of f7dc5fe writes, the loaded images of 1669a000, and
// a checkpoint of 2b865010. The keys were made for this test, and the disk is a short text.
import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { beforeEach, expect, test, vi } from 'vitest'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import { hosts } from '../../engine/play/steps/hosts.ts'
import { cacheFolder, labsFolder, stateFolder } from '../../engine/state/folders.ts'
import { write } from '../../engine/testing/files.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { readLoaded } from '../../kube/images/loaded.ts'
import { existingRegistryIdentity } from '../../kube/registry/identity.ts'
import { listKeptParts } from '../../mirror/lab-links.ts'
import { CheckpointStore } from '../state/checkpoint-store/store.ts'
import { withLabParts } from '../steps/sources/parts.ts'
import { readTree, TestMachine } from '../testing/machine.ts'

suiteNeeds('linux')
vi.setConfig({ testTimeout: 60_000 })

let machine: TestMachine
let lab: LabHosts
beforeEach(() => {
  machine = new TestMachine()
  lab = machine.lab('local')
  vi.stubEnv('XDG_CACHE_HOME', join(machine.folder, 'cache'))
  write(join(cacheFolder(), 'mirror/kernel/a3894177224d539e/linux'), 'of 0.5.0')
})

function unpack(fixture: string): void {
  fs.rmSync(labsFolder(), { recursive: true, force: true })
  fs.mkdirSync(labsFolder(), { recursive: true })
  execFileSync('tar', ['-xf', fileURLToPath(new URL(fixture, import.meta.url)), '-C', labsFolder(), 'test'])
}

const migrate = (check = false) => machine.run('stop', lab, withLabParts([], !check), { check })

test('a lab of the first formats opens whole, and is migrated by a changing command, also after a revert', async () => {
  unpack('fixtures/state.tar.gz')
  const [state, stored] = [stateFolder('test'), readTree(labsFolder())]
  await migrate(true)
  expect(readTree(labsFolder())).toEqual(stored)
  expect(await machine.run('up', lab, withLabParts([hosts()], true))).toMatchObject({
    exit: 0,
    changes: [],
  })
  const migrated = readTree(labsFolder())
  expect(migrated).toMatchObject({ ...stored, 'test/parts.json': expect.stringContaining('a3894177224d539e') })
  expect(readLoaded(state).images).toMatchObject([{ name: 'docker.io/library/hola:latest' }])
  expect(await existingRegistryIdentity(state, '198.51.100.10')).toBeDefined()
  write(join(state, 'hosts/cp/disk.img'), 'changed')
  await (await new CheckpointStore(state).draftRevert('before')).commit()
  await migrate()
  expect(readTree(labsFolder())).toEqual(migrated)
})

test('a lab whose later record was deleted keeps the links to its parts', async () => {
  unpack('fixtures/state.tar.gz')
  write(join(stateFolder('test'), 'kept/mirror/apt/0123456789abcdef/Release'), '')
  await migrate()
  expect(listKeptParts(stateFolder('test'))).toEqual(['apt/0123456789abcdef'])
})

/** Performs `work`, in which every write after the first `count` fails, as after a kill. Returns whether one did. */
async function killAfter(count: number, work: () => Promise<unknown>): Promise<boolean> {
  let writes = 0
  const names = ['mkdir', 'writeFile', 'cp', 'link', 'rename', 'rm']
  using spies = new DisposableStack()
  spies.defer(syncBuiltinESMExports)
  for (const [owner, name] of names.flatMap(name => [[fs, `${name}Sync`] as const, [fs.promises, name] as const])) {
    const real = Reflect.get(owner, name)
    spies.defer(() => Reflect.set(owner, name, real))
    Reflect.set(owner, name, (path: string, ...rest: readonly unknown[]) => {
      // This process lives on, so it must be able to release the lock.
      if (!/\/lock[^/]*$/.test(path) && writes++ >= count) throw new Error('killed')
      return real(path, ...rest)
    })
  }
  syncBuiltinESMExports()
  await work()
  return writes > count
}

test.each(['fixtures/state.tar.gz', '../identity/fixtures/shared-3b60f185.tar.gz'])(
  'the next command completes a migration of %s that was killed at any write',
  async fixture => {
    unpack(fixture)
    await migrate()
    const migrated = readTree(labsFolder())
    let count = 0
    for (unpack(fixture); await killAfter(count, migrate); unpack(fixture)) {
      expect((await migrate()).exit).toBe(0)
      expect(readTree(labsFolder()), `after ${count++} writes`).toMatchObject(migrated)
    }
    expect(count).toBeGreaterThan(5)
  },
)
