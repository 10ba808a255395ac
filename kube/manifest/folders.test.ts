import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { Late } from '../../engine/resource/late.ts'
import { manifestFiles, manifestsOf, parseManifest } from './folders.ts'

let root: string
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'andamio-files-'))
})
afterEach(() => rmSync(root, { recursive: true }))

function write(folder: string, name: string, text = 'apiVersion: v1\nkind: ConfigMap\nmetadata: {name: x}\n'): void {
  mkdirSync(join(root, folder), { recursive: true })
  writeFileSync(join(root, folder, name), text)
}

test('sorts files of all folders by file name', () => {
  write('b', '10-first.yaml')
  write('a', '20-second.yaml')
  write('b', '30-third.yaml')
  write('a', '30-third.yaml')
  const names = manifestFiles(root, ['b', 'a'], {}).map(({ name }) => name)
  expect(names).toEqual(['b/10-first.yaml', 'a/20-second.yaml', 'a/30-third.yaml', 'b/30-third.yaml'])
})

test('waits before the next file, but not before those of an independent folder', () => {
  const claim = 'apiVersion: v1\nkind: PersistentVolumeClaim\nmetadata: {name: x}\n'
  for (const folder of ['a', 'b', 'c']) for (const name of ['10-one.yaml', '20-two.yaml']) write(folder, name, claim)
  const order = (...folders: Parameters<typeof manifestsOf>[0]['folders']) =>
    manifestsOf({ lab: 'lab', folders, data: {}, readyLimitSeconds: 60, root }).resources.map(({ kind, id }) =>
      kind === 'manifest-ready' ? `${id} is ready` : kind,
    )
  const [one, two] = ['a/10-one.yaml is ready', 'a/20-two.yaml is ready']
  expect(order('a')).toEqual(['manifest', one, 'manifest', two])
  expect(order({ name: 'a', ignores: ['b'] }, { name: 'b', ignores: ['a'] })).toEqual([
    ...['manifest', 'manifest', one, 'manifest', 'b/10-one.yaml is ready', 'manifest', two, 'b/20-two.yaml is ready'],
  ])
  expect(order({ name: 'a', ignores: ['b'] }, 'c')).toEqual([
    ...['manifest', one, 'manifest', 'c/10-one.yaml is ready', 'manifest', two, 'manifest', 'c/20-two.yaml is ready'],
  ])
})

test('does not wait for an object whose annotation says so', () => {
  write('a', '10-a.yaml', 'apiVersion: v1\nkind: Pod\nmetadata: {name: x, annotations: {andamio.dev/wait: "false"}}\n')
  const { resources } = manifestsOf({ lab: 'lab', folders: ['a'], data: {}, readyLimitSeconds: 60, root })
  expect(resources.map(({ kind }) => kind)).toEqual(['manifest'])
})

test('refuses a file without a number', () => {
  write('a', 'first.yaml')
  expect(() => manifestFiles(root, ['a'], {})).toThrow('must be named NN-name.yaml: first.yaml')
})

test('refuses a missing folder', () => {
  expect(() => manifestFiles(root, ['none'], {})).toThrow('no folder of manifests called none')
})

describe('a value that is not known yet', () => {
  const text = 'apiVersion: v1\nkind: ConfigMap\nmetadata: {name: x}\ndata: {a: "<%= it.nfs.address %>"}\n'
  test('delays the content of objects, but not their names', () => {
    let address: string | undefined
    write('a', '10-a.yaml', text)
    const [file] = manifestFiles(root, ['a'], { nfs: { address: new Late('address of nfs', () => address) } })
    expect(file?.outline()[0]?.metadata.name).toBe('x')
    expect(file?.objects()).toMatchObject({ what: 'address of nfs' })
    address = '10.0.0.20'
    expect(file?.objects()).toMatchObject([{ data: { a: '10.0.0.20' } }])
  })

  test('names a value that is never provided', () => {
    write('a', '10-a.yaml', text)
    const [file] = manifestFiles(root, ['a'], {})
    expect(() => file?.outline()).toThrow(/cannot be rendered.*address/s)
  })
})

describe('refused with file, line and column', () => {
  test.each([
    ['a: 1\n b: 2', '1:4'],
    ['- 1', '1:1'],
    ['apiVersion: v1\nkind: ConfigMap', '1:1'],
    ['apiVersion: v1\nkind: A\nmetadata: {name: x}\n---\nkind: B\nmetadata: {name: y}', '5:1'],
    ['a: 1\na: 2', '2:1'],
  ])('%j', (text, at) => {
    let place: string | undefined
    try {
      parseManifest(text, 'manifests/a/10-a.yaml')
    } catch (error) {
      place = (error as { failure?: { place?: string } }).failure?.place
    }
    expect(place).toBe(`manifests/a/10-a.yaml:${at}`)
  })

  test('an alias bomb, without expanding it', () => {
    const bomb = [...'bcdefgh'].map((name, at) => `${name}: &${name} [${`*${'abcdefg'[at]},`.repeat(9)}]`)
    const text = ['apiVersion: v1', 'kind: A', 'metadata: {name: x}', 'a: &a [x,x,x,x,x,x,x,x,x]', ...bomb].join('\n')
    expect(() => parseManifest(text, 'a')).toThrow(expect.objectContaining({ exit: 64 }))
  })
})
