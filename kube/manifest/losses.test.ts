import { expect, test } from 'vitest'
import type { ClusterReader } from '../api/reader.ts'
import { differences } from './differences.ts'
import { findUpdateLosses } from './losses.ts'

const emptyDir = { emptyDir: {} }
const claim = { persistentVolumeClaim: { claimName: 'db' } }

function mounting(name: string, source: object, mountPath = '/data', list = 'containers') {
  const spec = { [list]: [{ name: 'db', volumeMounts: [{ name, mountPath }] }], volumes: [{ name, ...source }] }
  return { apiVersion: 'apps/v1', kind: 'Deployment', metadata: { name: 'db' }, spec: { template: { spec } } }
}

test.each([
  ['a claim replaces an emptyDir', emptyDir, mounting('new', claim), ['the volume "old"']],
  ['an emptyDir replaces a claim', claim, mounting('new', emptyDir), ['to claim db']],
  ['its path ends with a slash', claim, mounting('new', emptyDir, '/data/'), ['to claim db']],
  ['a sidecar mounts it', claim, mounting('new', emptyDir, '/data', 'initContainers'), ['to claim db']],
  ['a claim stays', claim, mounting('new', claim), []],
  ['a claim is mounted elsewhere', emptyDir, mounting('new', claim, '/other'), []],
])('under another volume name, %s', async (_, source, desired, expected) => {
  const live = mounting('old', source)
  const losses = await findUpdateLosses({} as ClusterReader, live, desired, differences(live, desired))
  expect(losses.map(({ what }) => what)).toEqual(expected.map(words => expect.stringContaining(words)))
})

test('an init container that keeps the old volume does not hide its loss', async () => {
  const [live, desired] = [mounting('old', emptyDir), mounting('new', claim)]
  const initContainers = [{ name: 'chown', volumeMounts: [{ name: 'old', mountPath: '/data' }] }]
  for (const { spec } of [live, desired]) Object.assign(spec.template.spec, { initContainers })
  desired.spec.template.spec.volumes.push({ name: 'old', ...emptyDir })
  const losses = await findUpdateLosses({} as ClusterReader, live, desired, differences(live, desired))
  expect(losses).toMatchObject([{ what: expect.stringContaining('the volume "old"') }])
})
