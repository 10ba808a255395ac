import { mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { writeFiles } from '../../../engine/testing/files.ts'
import { listProjectFiles } from '../../apps/read/project.ts'
import { writeProject } from '../../apps/testing/project.ts'
import { FileWatch } from './file-watch.ts'

const events = vi.hoisted(() => ({ areLost: false }))
vi.mock('node:fs', async original => {
  const fs = await original<typeof import('node:fs')>()
  // As on a shared folder of a virtual machine: the call succeeds, and no event comes.
  const watch = (path: string, options: object, listener: () => void) =>
    fs.watch(path, options, events.areLost ? () => undefined : listener)
  return { ...fs, watch }
})

function open(files: Readonly<Record<string, string>>) {
  const folder = writeProject(files)
  const listFiles = vi.fn(() => listProjectFiles(folder))
  const watch = new FileWatch(listFiles, Date.now() + 1000)
  onTestFinished(() => watch.close())
  const next = async () => (await watch.next(new AbortController().signal))?.files.map(file => relative(folder, file))
  return { folder, at: (path: string) => join(folder, path), watch, listFiles, next }
}

test("a save by rename, among an editor's own files, is one edit of one file", async () => {
  const { at, next, watch } = open({ 'src/app.py': 'old', 'src/other.py': '' })
  const edit = next()
  for (const name of ['.app.py.swp', '4913', '.#app.py', 'app.py.tmp123']) writeFileSync(at(`src/${name}`), 'new')
  renameSync(at('src/app.py'), at('src/app.py~'))
  renameSync(at('src/app.py.tmp123'), at('src/app.py'))
  expect(await edit).toEqual(['src/app.py'])
  expect(watch.scan()).toBeUndefined()
})

test('a checkout of 1,000 files is one edit, and the folders that it replaces are watched again', async () => {
  const names = Array.from({ length: 1000 }, (_, index) => `src/${index % 20}/${index}.js`)
  const { folder, at, next, listFiles } = open({ top: '', 'src/0/removed.js': '' })
  const edit = next()
  rmSync(at('src'), { recursive: true })
  writeFiles(folder, Object.fromEntries(names.map(name => [name, 'new'])))
  expect((await edit)?.sort()).toEqual([...names, 'src/0/removed.js'].sort())
  writeFileSync(at('src/1/1.js'), 'newer')
  expect(await next()).toEqual(['src/1/1.js'])
  listFiles.mockClear()
  writeFileSync(at('src/0/0.js'), 'newer')
  expect(await next()).toEqual(['src/0/0.js'])
  expect(listFiles, 'an edit of a known file needs no list').not.toHaveBeenCalled()
})

test('edits are noticed where events are lost', async () => {
  events.areLost = true
  onTestFinished(() => void Object.assign(events, { areLost: false }))
  const { at, next } = open({ 'app.py': 'old' })
  writeFileSync(at('new.py'), 'new')
  expect(await next()).toEqual(['new.py'])
  mkdirSync(at('more'))
  writeFileSync(at('more/file'), 'new')
  expect(await next()).toEqual(['more/file'])
})
