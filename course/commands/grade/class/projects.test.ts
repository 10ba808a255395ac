import { readFileSync, statSync, symlinkSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import { type Zippable, zipSync } from 'fflate'
import { expect, test } from 'vitest'
import type { Files } from '../../../../engine/testing/files.ts'
import { writeFolder } from '../../../../engine/testing/scratch.ts'
import { listProjects, type Project, readProject } from './projects.ts'

const text = Buffer.from('text')
const zip = (files: Zippable): Buffer => Buffer.from(zipSync(files))
const withMode = (content: string, mode: number): Zippable[string] => [
  Buffer.from(content),
  { os: 3, attrs: mode << 16 },
]
const list = (given: string) => listProjects(given, writeFolder(), [])
const readFirst = (folder: string) => readProject(list(folder)[0] as Project)
const listPaths = (given: string) => list(given).map(project => [project.name, ...readProject(project).tree.paths])
const work = zip({ 'web.yaml': text })

test.each<[string, Record<string, Buffer>]>([
  ['folders and ZIPs', { 'ana/web.yaml': text, 'ben.zip': work, 'README.md': text, 'roster.csv': text }],
  ['a ZIP in a ZIP', { 'ana/a.zip': work, 'ben.zip': zip({ 'inner.zip': work, '__MACOSX/._a': text }) }],
  ['Moodle', { 'task/ana_1_assignsubmission_file/a.zip': work, 'task/ben_2_assignsubmission_file_web.yaml': text }],
  ['Canvas', { 'task/ana_1_51_a.zip': work, 'task/ben_LATE_2_52_web.yaml': text }],
])('finds each student once: %s', (_, files) => {
  const found = ['ana', 'ben'].map(name => [name, 'web.yaml'])
  expect(listPaths(writeFolder(files))).toEqual(found)
  expect(listPaths(join(writeFolder({ 'all.zip': zip(files) }), 'all.zip'))).toEqual(found)
})

/** Makes the only entry a compressed one of this size, which saves the test from compressing it. */
function claimSize(archive: Buffer, bytes: number): Buffer {
  const entry = archive.lastIndexOf('PK\x01\x02')
  archive.writeUInt16LE(8, entry + 10)
  archive.writeUInt32LE(bytes, entry + 24)
  return archive
}

test.each<[string, Files]>([
  ['ana.zip has the path ../a.yaml', { 'ana.zip': zip({ '../a.yaml': text }) }],
  ['points outside the archive', { 'ana.zip': zip({ 'a\\..\\..\\a.yaml': text }) }],
  ['it has more than 200 MB', { 'ana.zip': claimSize(zip({ 'a.yaml': [Buffer.alloc(3e5), { level: 0 }] }), 201e6) }],
  ['ana.zip cannot be unpacked', { 'ana.zip': work.subarray(0, 40) }],
  ['not unpacked: c.zip', { 'ana.zip': zip({ 'a.zip': zip({ 'b.zip': zip({ 'c.zip': work }) }) }) }],
  ['not unpacked: ana.rar', { 'ana.rar': text }],
  ['two versions of web.yaml', { 'ana.zip': work, 'ana/web.yaml': 'other' }],
])('does not grade a submission: %s', (why, files) => {
  expect(() => readFirst(writeFolder(files))).toThrow(why)
})

test('a folder has the same limit, and cannot be a link', () => {
  const folder = writeFolder({ 'ben/video': '' })
  truncateSync(join(folder, 'ben/video'), 201e6)
  expect(() => readFirst(folder)).toThrow('it has more than 200 MB')
  symlinkSync('ben', join(folder, 'ana'))
  expect(() => readFirst(folder)).toThrow('it is a link')
})

test('the copy keeps programs executable, and has no links', () => {
  const links = { 'same.yaml': withMode('web.yaml', 0o120777), key: withMode('../ben/key', 0o120777) }
  const files = { 'web.yaml': withMode('own', 0o100600), run: withMode('', 0o104700), ...links }
  const folder = writeFolder({ 'ana.zip': zip(files), 'ana/data.zip': work, 'ben/key': text })
  symlinkSync(join(folder, 'ben'), join(folder, 'ana/base'))
  const [{ tree, notes }, copy] = [readFirst(folder), writeFolder()]
  tree.write(copy)
  expect(notes).toEqual(['links left out: base, key', 'not unpacked: data.zip'])
  expect(tree.paths).toEqual(['data.zip', 'run', 'same.yaml', 'web.yaml'])
  expect(readFileSync(join(copy, 'same.yaml'), 'utf8')).toBe('own')
  expect(['run', 'web.yaml'].map(path => statSync(join(copy, path)).mode & 0o7100)).toEqual([0o100, 0])
})

test('refuses the folder above a class, and that of one project', () => {
  expect(() => list(writeFolder({ 'task/ana.zip': work, 'task/ben/web.yaml': text }))).toThrow('has no submissions')
  expect(() => list(writeFolder({ Dockerfile: '', 'k8s/web.yaml': text }))).toThrow('has no submissions')
})

test('keeps empty folders, also that of a student', () => {
  const folder = writeFolder({ 'all.zip': zip({ ana: { 'web.yaml': text, uploads: {} }, ben: {} }) })
  expect(listPaths(join(folder, 'all.zip'))).toEqual([['ana', 'web.yaml'], ['ben']])
  readFirst(join(folder, 'all.zip')).tree.write(folder)
  expect(statSync(join(folder, 'uploads')).isDirectory()).toBe(true)
})
