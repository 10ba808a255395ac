import { expect, test } from 'vitest'
import { resourcesOf, viewOf } from '../testing/role-fixture.ts'
import { mountOptionsOf, nfsClient } from './role.ts'

const merged = (...mountOptions: string[]) =>
  mountOptionsOf(viewOf({ host: 'cluster', others: { 'nfs-client': { mountOptions } } }))('lookupcache=pos')

test('a mount option replaces ours of the same setting, and the others stay', () => {
  expect(merged()).toBe('[nfsvers=4.1, hard, noatime, lookupcache=pos]')
  expect(merged('vers=4.2', 'soft', 'relatime', 'rsize=8192')).toBe(
    '[vers=4.2, soft, relatime, lookupcache=pos, rsize=8192]',
  )
})

test.each(['hard,intr', 'rsize=big', 'sfot', 'ro]'])('the mount option %s is refused', option => {
  expect(() => resourcesOf(nfsClient, { host: 'cp', vars: { mountOptions: [option] } })).toThrow(option)
})
