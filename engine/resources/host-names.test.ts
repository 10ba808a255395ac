import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeEach, expect, it } from 'vitest'
import { Late } from '../resource/late.ts'
import type { AnyResource, Present } from '../resource/resource.ts'
import { suiteNeeds } from '../testing/needs.ts'
import { useEmptyFolder } from '../testing/scratch.ts'
import { hostNames, hostNamesAbsent } from './host-names.ts'

suiteNeeds('linux')

const folder = useEmptyFolder()
let path: string
beforeEach(() => {
  path = join(folder, 'hosts')
})

/** Applies a resource as a run does, and returns its changes. */
async function converge(resource: AnyResource): Promise<readonly unknown[]> {
  if (resource.probe.of !== 'api') throw new Error('not a resource of this machine')
  const is = (await resource.probe.read(undefined)) as Present<unknown>
  const changes = resource.diff(is, { change: () => false })
  if (changes.length > 0) await resource.apply(undefined, is)
  return changes
}

const shop = (lab: string, names: readonly string[], keep = false) =>
  hostNames({ lab, names, addresses: new Late('', () => ['10.0.0.11', '10.0.0.12']), keep, path })

it.each([
  ['127.0.0.1 localhost\n'],
  ['127.0.0.1\tlocalhost # no end of line, \xe9'],
  ['127.0.0.1 localhost\r\n\r\n\n'],
  [''],
])('keeps every byte of others: %j', async others => {
  await writeFile(path, others, 'latin1')
  await converge(shop('one', ['shop.lab.test', 'a.lab.test']))
  await converge(shop('two', ['b.lab.test']))
  const text = await readFile(path, 'latin1')
  expect(text).toContain('\n10.0.0.11 a.lab.test shop.lab.test\n10.0.0.12 a.lab.test shop.lab.test\n')
  expect(text.endsWith(others)).toBe(true)
  expect(await converge(shop('one', ['shop.lab.test', 'a.lab.test']))).toEqual([])
  for (const lab of ['one', 'two']) expect(await converge(hostNamesAbsent(lab, path))).toHaveLength(1)
  expect(await readFile(path, 'latin1')).toBe(others)
  expect(await converge(hostNamesAbsent('one', path))).toEqual([])
})

it('removes a name that the lab has no more, except in a run for some of its hosts', async () => {
  await writeFile(path, '')
  await converge(shop('one', ['a.lab.test']))
  await converge(shop('one', ['b.lab.test'], true))
  expect(await readFile(path, 'utf8')).toContain('10.0.0.12 a.lab.test b.lab.test\n')
  await converge(shop('one', ['b.lab.test']))
  expect(await readFile(path, 'utf8')).toContain('10.0.0.12 b.lab.test\n')
})

it('predicts no change without names, although the addresses are not known yet', async () => {
  await writeFile(path, '')
  const addresses = new Late<readonly string[]>('addresses', () => undefined)
  expect(await converge(hostNames({ lab: 'one', names: [], addresses, keep: false, path }))).toEqual([])
})

it('changes nothing if this user may not write the file', async () => {
  // The kernel refuses to write this one, to root as well.
  path = '/proc/sys/kernel/osrelease'
  expect(await converge(shop('one', ['a.lab.test']))).toEqual([])
})
