import { mkdirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import type { AndamioError } from '../engine/errors.ts'
import { useEmptyFolder } from '../engine/testing/scratch.ts'
import { checkCacheFolder } from './cache-folder.ts'
import { kubernetesPrograms } from './go-modules.ts'
import { kernel } from './kernel.ts'

const folder = useEmptyFolder()
const mounts = '/dev/sda1 / ext4 rw 0 0\n/dev/sda2 /data ext4 rw,noexec 0 0\n/dev/sda3 /data/open ext4 rw 0 0\n'

function findCause(cache: string, step = kernel) {
  try {
    checkCacheFolder(cache, [step], mounts)
  } catch (error) {
    return (error as AndamioError).failure.cause
  }
}

test.each(['/home/josé/.cache/andamio', '/data2/andamio', '/data/open/andamio'])('accepts %s', cache => {
  expect(findCause(cache)).toBeUndefined()
})

test.each([
  ['/home/ana/my cache', 'its path has a space, which the tools for kernel cannot handle'],
  ['/home/ana/a:b', 'its path has ":", which the tools for kernel cannot handle'],
  ['/data/andamio', 'its file system is mounted with noexec'],
])('refuses %s', (cache, cause) => {
  expect(findCause(cache)).toBe(cause)
})

test('follows links, as make does', () => {
  mkdirSync(join(folder, 'my disk'))
  symlinkSync('my disk', join(folder, 'cache'))
  expect(findCause(join(folder, 'cache/andamio'))).toContain('a space')
})

test('Go programs are built below any name', () => {
  expect(findCause('/home/ana/my cache', kubernetesPrograms)).toBeUndefined()
})
