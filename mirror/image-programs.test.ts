import { copyFile, mkdir, symlink } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { expect, test } from 'vitest'
import { write } from '../engine/testing/files.ts'
import { useEmptyFolder } from '../engine/testing/scratch.ts'
import { parseNeededLibraries, sharedLibraries } from './image-programs.ts'

const root = useEmptyFolder()
const needs = (...names: string[]) => names.map(name => ` 0x1 (NEEDED)  Shared library: [${name}]\n`).join('')

test('reads libraries and the loader from the output of readelf', () => {
  const text = `      [Requesting program interpreter: /lib64/ld-linux-x86-64.so.2]\n${needs('libm.so.6', 'libc.so.6')}`
  expect(parseNeededLibraries(text)).toEqual(['libm.so.6', 'libc.so.6', 'ld-linux-x86-64.so.2'])
  expect(parseNeededLibraries('There is no dynamic section in this file.')).toEqual([])
})

test('finds libraries of libraries, and follows links within the root', async () => {
  const text: Record<string, string> = { tool: needs('liba.so.1'), 'liba.so.1.2': needs('libb.so.2'), 'libb.so.2': '' }
  for (const file of ['usr/bin/tool', 'usr/lib/x86_64-linux-gnu/liba.so.1.2', 'elsewhere/libb.so.2'])
    write(join(root, file))
  await symlink('liba.so.1.2', join(root, 'usr/lib/x86_64-linux-gnu/liba.so.1'))
  await mkdir(join(root, 'lib/x86_64-linux-gnu'), { recursive: true })
  await symlink('/elsewhere/libb.so.2', join(root, 'lib/x86_64-linux-gnu/libb.so.2'))
  const found = await sharedLibraries(root, ['usr/bin/tool'], async file => text[basename(file)] ?? '')
  expect(Object.fromEntries(found)).toEqual({
    'liba.so.1': 'usr/lib/x86_64-linux-gnu/liba.so.1.2',
    'libb.so.2': 'elsewhere/libb.so.2',
  })
})

test('names a missing library and the program that needs it', async () => {
  await copyFile('/bin/true', join(root, 'tool'))
  await expect(sharedLibraries(root, ['tool'], async () => needs('libm.so.6'))).rejects.toThrow('tool needs libm.so.6')
})
