import { readdirSync, readFileSync, renameSync, rmSync, statSync, truncateSync } from 'node:fs'
import { rename } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { writeFiles, writeProgram } from '../../../engine/testing/files.ts'
import { suiteNeeds } from '../../../engine/testing/needs.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import { measureState } from './state-copy.ts'
import { CheckpointStore } from './store.ts'

suiteNeeds('linux')
vi.setConfig({ testTimeout: 60_000 })
vi.mock('node:fs/promises', async original => {
  const real = await original<typeof import('node:fs/promises')>()
  return { ...real, rename: vi.fn(real.rename) }
})

const filesWith = (content: string, ...paths: readonly string[]) =>
  Object.fromEntries(paths.map(path => [path, content]))
const common = ['hosts/a/disk.img', 'hosts/a/hypervisor.json', 'hosts/b/disk.img', 'pki/ca.key', 'builds.json']
const monday = filesWith('monday', ...common, 'hosts/removed/disk.img', 'drill.json')
const tuesday = filesWith('tuesday', ...common, 'hosts/added/disk.img', 'unfinished-restore')

const readTree = (folder: string): Record<string, string> =>
  Object.fromEntries(
    readdirSync(folder, { recursive: true, encoding: 'utf8' })
      .filter(path => !path.startsWith('checkpoints') && statSync(join(folder, path)).isFile())
      .map(path => [path, readFileSync(join(folder, path), 'utf8')]),
  )

const save = async (store: CheckpointStore, name: string) =>
  (await store.draftSave(name, { hosts: [], working: [], inventory: '' })).commit()
const revert = async (store: CheckpointStore, name: string) => (await store.draftRevert(name)).commit()

/** A lab in Tuesday's state, with a checkpoint of Monday's. */
async function createLab(more = {}) {
  const folder = writeFolder({ ...monday, ...more })
  const store = new CheckpointStore(folder)
  await save(store, 'monday')
  for (const path of ['hosts/removed', 'drill.json']) rmSync(join(folder, path), { recursive: true })
  writeFiles(folder, tuesday)
  return { folder, store }
}

test('a revert keeps protection, backups, the way in and later checkpoints, and can be repeated', async () => {
  const timeless = ['protected', 'backups.json', 'identity.json', 'lock', 'kubectl/config', 'uplink/ports.json']
  const { folder, store } = await createLab(filesWith('monday', ...timeless, 'hosts/a/process.json'))
  const kept = filesWith('tuesday', ...timeless, 'forward/ports.json', 'kubeconfig-merged.json')
  writeFiles(folder, kept)
  await save(store, 'tuesday')
  for (const name of ['monday', 'tuesday', 'monday'] as const) {
    await revert(store, name)
    expect(readTree(folder)).toEqual({ ...{ monday, tuesday }[name], ...kept })
    writeFiles(folder, filesWith('wednesday', ...common))
  }
})

test("disks stay sparse, and the mirror's parts are linked", async () => {
  const [disk, kernel] = ['hosts/a/disk.img', 'kept/mirror/kernel/0123456789abcdef/linux']
  const folder = writeFolder(filesWith('data', disk, kernel))
  truncateSync(join(folder, disk), 2 ** 28)
  const [store, occupied] = [new CheckpointStore(folder), measureState(folder)]
  await save(store, 'one')
  rmSync(join(folder, 'kept'), { recursive: true })
  await revert(store, 'one')
  expect(Math.max(store.measure('one'), measureState(folder))).toBeLessThanOrEqual(occupied)
  expect([statSync(join(folder, disk)).size, statSync(join(folder, kernel)).nlink]).toEqual([2 ** 28, 2])
})

/** Whether `work` has ended within this many renames. The store has no handler for the error, so it acts like a kill. */
async function survives(renames: number, work: () => Promise<void>): Promise<boolean> {
  const killed = new Error('killed')
  let left = renames
  vi.mocked(rename).mockImplementation(async (from, to) => (left-- > 0 ? renameSync(from, to) : Promise.reject(killed)))
  await work().catch(error => expect(error).toBe(killed))
  vi.mocked(rename).mockReset()
  return left >= 0
}

test('a revert that is killed before any of its renames never mixes disks, nor does its killed recovery', async () => {
  let renames = 0
  for (let isDone = false; !isDone; renames++) {
    const { folder, store } = await createLab()
    isDone = await survives(renames, () => revert(store, 'monday'))
    do {
      const disks = Object.entries(readTree(folder)).filter(([path]) => path.endsWith('disk.img'))
      expect(disks.map(([, day]) => day).join()).toMatch(/^((\w+),\2,\2)?$/)
    } while (!(await survives(1, () => store.recover())))
    expect(readTree(folder)).toEqual(renames === 0 ? tuesday : monday)
    expect(readTree(store.stateOf('monday'))).toEqual(monday)
    expect(readdirSync(join(folder, 'checkpoints'))).toEqual(['monday'])
  }
  expect(renames).toBeGreaterThan(10)
})

test('a killed save is no checkpoint, and its draft is removed', async () => {
  const { folder, store } = await createLab()
  expect([await survives(0, () => save(store, 'tuesday')), store.names]).toEqual([false, ['monday']])
  await store.recover()
  expect([readTree(folder), readdirSync(join(folder, 'checkpoints'))]).toEqual([tuesday, ['monday']])
})

test('a copy that runs out of space leaves nothing', async () => {
  const { folder, store } = await createLab()
  const programs = writeFolder()
  writeProgram(programs, 'cp', 'exec cat builds.json >/dev/full')
  vi.stubEnv('PATH', `${programs}:${process.env.PATH}`)
  await expect(save(store, 'tuesday')).rejects.toMatchObject({ failure: { code: 'disk-full' } })
  await expect(revert(store, 'monday')).rejects.toMatchObject({ failure: { code: 'disk-full' } })
  expect([readTree(folder), readdirSync(join(folder, 'checkpoints'))]).toEqual([tuesday, ['monday']])
})

test.each<[string, (state: string) => void]>([
  ['hosts/b/disk.img is missing', state => rmSync(join(state, 'hosts/b'), { recursive: true })],
  ['hosts/b/disk.img has 2 bytes instead of 6', state => truncateSync(join(state, 'hosts/b/disk.img'), 2)],
  ['cannot be read', state => truncateSync(join(state, '../checkpoint.json'), 20)],
  ['is damaged', state => writeFiles(state, { '../checkpoint.json': 'null' })],
  ['in format 2', state => writeFiles(state, { '../checkpoint.json': '{"version":2}' })],
])('a checkpoint is refused, but can be deleted: %s', async (cause, damage) => {
  const { folder, store } = await createLab()
  damage(store.stateOf('monday'))
  await expect(revert(store, 'monday')).rejects.toMatchObject({
    failure: { code: 'checkpoint-unusable', cause: expect.stringContaining(cause) },
  })
  await store.delete('monday')
  expect([readTree(folder), readdirSync(join(folder, 'checkpoints'))]).toEqual([tuesday, []])
})
