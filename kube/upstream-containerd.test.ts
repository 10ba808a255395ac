import { expect, test, vi } from 'vitest'
import { inventoryView } from '../engine/play/roles/role.ts'
import { labOf } from '../engine/play/testing/lab.ts'
import { absent, present } from '../engine/resource/resource.ts'
import { packagesFact, sourceFact } from './source.ts'
import { containerdPackages } from './upstream-containerd.ts'
import { versions } from './versions.ts'

const fixed = versions.containerd.version
const will = { change: () => false }

function declare(offered: string, source: object = { installContainerd: vi.fn() }) {
  const facts = { [sourceFact]: source, [packagesFact('cp')]: { containerd: offered } }
  return containerdPackages(inventoryView({ ...labOf(['cp'], {}), source: 'upstream' }, 'cp', facts))
}

test.each([
  ['2.3.6', fixed],
  ['2.3.99', '2.3.99'],
  ['2.3', '2.3'],
])('if Docker offers %s, a new node gets %s', (offered, after) => {
  expect(declare(offered).diff(absent, will)).toEqual([{ attribute: 'containerd.io', before: null, after }])
})

test("a source without the makers' releases gives Docker's package", () => {
  expect(declare('2.3.6', {}).diff(absent, will)).toMatchObject([{ after: '2.3.6' }])
})

test('a node keeps the patch that it has', () => {
  const installed = { 'containerd.io': { version: '2.3.5-1~debian.12~bookworm', held: true, status: 'installed' } }
  expect(declare('2.3.6').diff(present(installed), will)).toEqual([])
})
