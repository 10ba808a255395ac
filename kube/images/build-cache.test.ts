import { readdirSync, rmSync } from 'node:fs'
import { readdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { write } from '../../engine/testing/files.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { BuildCache, type EntryName } from './build-cache.ts'

suiteNeeds('linux', 'flock')

const folder = useEmptyFolder()
const cache = new BuildCache(folder, { bytes: 250_000 })
const fill = (name: EntryName) =>
  cache.use(name, {}, entry => writeFile(join(entry, 'blob'), Buffer.alloc(100_000, 'x')))
const listEntries = () => readdirSync(folder).filter(name => !name.endsWith('.lock'))

test("the least recently used entry goes, as does an earlier release's store, but none that is in use", async () => {
  write(join(folder, '2973-confined/file'))
  for (const name of ['base-a', 'base-b', 'base-c', 'base-a'] as const) await fill(name)
  await cache.use('base-d', {}, () => cache.trim())
  expect(listEntries()).toEqual(['base-a', 'base-c', 'base-d'])
})

test.each<[string, (path: string) => void]>([
  ['data/blob', write],
  ['data/blob', rmSync],
  ['seal', write],
  ['seal', rmSync],
  ['modes/w', write],
])('an entry with a damaged %s starts empty', async (path, damage) => {
  await fill('base-a')
  damage(join(folder, 'base-a', path))
  const warn = vi.fn()
  expect(await cache.use('base-a', { warn }, entry => readdir(entry))).toEqual([])
  expect(warn).toHaveBeenCalledOnce()
})

test('a second build waits for the entry, and finds what the first has left', async () => {
  let second: Promise<string[]> | undefined
  await cache.use('base-a', {}, async entry => {
    await new Promise<void>(onWait => {
      second = cache.use('base-a', { onWait }, same => readdir(same))
    })
    write(join(entry, 'blob'))
  })
  expect(await second).toEqual(['blob'])
})
