import { join } from 'node:path'
import { expect, test } from 'vitest'
import { write } from '../engine/testing/files.ts'
import { useEmptyFolder } from '../engine/testing/scratch.ts'
import { compiledObjects, isTestedWithPrecompiledHeaders, missingOptions } from './kernel.ts'

const folder = useEmptyFolder()

test('counts objects of an interrupted build, but not those of build tools, nor linked ones', async () => {
  const files = ['mm/slub.c', 'mm/slub.o', 'mm/gup.c', 'mm/built-in.o', 'scripts/sign-file.c', 'scripts/sign-file.o']
  for (const file of files) write(join(folder, file))
  expect(await compiledObjects(folder)).toEqual(['mm/slub.o'])
})

const wished = '# why\nCONFIG_NF_TABLES=y\nCONFIG_NAME="-lab"\n# CONFIG_SOUND is not set\n# CONFIG_WLAN is not set\n'

test('an applied option, or one that is off with its menu, is not missing', () => {
  const final = 'CONFIG_NF_TABLES=y\nCONFIG_NAME="-lab"\n# CONFIG_SOUND is not set\n'
  expect(missingOptions(wished, final)).toEqual([])
})

test('names options that were dropped, changed or left on', () => {
  const final = '# CONFIG_NF_TABLES is not set\nCONFIG_NAME="-other"\nCONFIG_SOUND=m\nCONFIG_WLAN_VENDOR=y\n'
  expect(missingOptions(wished, final)).toEqual([
    'CONFIG_NF_TABLES=y',
    'CONFIG_NAME="-lab"',
    '# CONFIG_SOUND is not set',
  ])
})

test('precompiled headers are used only for the tested kernel and compiler', () => {
  expect(isTestedWithPrecompiledHeaders('7.2.13\n', '12.2.0\n')).toBe(true)
  expect(isTestedWithPrecompiledHeaders('7.2.13', '16.2.0')).toBe(true)
  expect(isTestedWithPrecompiledHeaders('7.20.1', '12.2.0')).toBe(false)
  expect(isTestedWithPrecompiledHeaders('7.2.13', '14.2.0')).toBe(false)
})
