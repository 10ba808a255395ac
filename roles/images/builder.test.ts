import { expect, test } from 'vitest'
import { type Candidate, chooseBuilder } from './builder.ts'

function host(
  name: string,
  group: string,
  memoryMiB: number,
  { arch = 'x86_64', version = '24.04', size = {} } = {},
): Candidate {
  const os = { id: 'ubuntu', version, codename: '', name: `Ubuntu ${version}` }
  return { name, groups: [group], size, facts: { arch, os, memoryBytes: memoryMiB * 2 ** 20 } }
}
const choose = (...hosts: Candidate[]) => chooseBuilder(hosts, 'linux/amd64')

test('chooses by spare memory, not by size', () => {
  const others = [host('worker', 'workers', 1910), host('nfs', 'storage', 914)]
  expect(choose(...others, host('cp', 'control-plane', 3836))).toEqual({ host: 'cp', memoryMiB: 2560 })
  expect(choose(host('cp', 'control-plane', 2048), ...others)).toEqual({ host: 'worker', memoryMiB: 1408 })
})

test('of nearly equal hosts it takes the first, which has the cache', () => {
  expect(choose(host('one', 'workers', 1908), host('two', 'workers', 1911)).host).toBe('one')
})

test("a container has the memory of its limit, not the machine's", () => {
  expect(choose(host('one', 'workers', 16_000, { size: { memory: '1536M' } })).memoryMiB).toBe(1024)
})

test('passes over hosts of another architecture or with an old buildah', () => {
  const unfit = [host('arm', 'workers', 8000, { arch: 'aarch64' }), host('old', 'workers', 8000, { version: '22.04' })]
  expect(choose(...unfit, host('small', 'workers', 600))).toEqual({ host: 'small', memoryMiB: 512 })
  expect(() => choose(...unfit)).toThrow('No host can build images for linux/amd64')
})
