import { expect, test } from 'vitest'
import { absent, present } from '../../../engine/resource/resource.ts'
import type { KindRef } from '../../../kube/api/objects.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import { indexObjects } from '../../../kube/backup/object-index.ts'
import { FakeLab } from '../../testing/fake-lab.ts'
import type { RestorePlan } from './restore-checks.ts'
import { findLosses } from './restore-losses.ts'

/** As after a revert, the object is older than the backup. */
const metadata = { namespace: 'default', name: 'thesis', creationTimestamp: '2026-01-01T00:00:00Z' }
const list = async ({ kind }: KindRef) =>
  kind === 'ConfigMap' ? [{ apiVersion: 'v1', kind, metadata, data: { chapter: '1' } }] : []
const reader = { list, listMetadata: list, otherKinds: async () => [] } as unknown as ClusterReader

const storedIndex = { '/ConfigMap/default/thesis': '3d0acdda861d54d7' }

test('the index keeps the form in which backups have stored it', async () => {
  expect(await indexObjects(reader)).toEqual(storedIndex)
})

test.each([
  [{ backup: { objects: {} } }, /^with 1 object that the backup lacks \(ConfigMap default.thesis\)$/],
  [{ backup: { objects: storedIndex } }, /^of which none was found$/],
  [{ backup: { objects: storedIndex }, isEmpty: true }, /1 object that the backup lacks/],
  [{ backup: {} }, /0 new or edited objects; possibly incomplete, because this backup/],
  [{ backup: { secondsBehind: { cp: 86_400 } } }, /1 new or edited object .*possibly incomplete/],
  [{ backup: { objects: storedIndex }, snapshot: {} }, /possibly incomplete, because a snapshot/],
])('the loss of objects by %j', async (differing, detail) => {
  const run = new FakeLab().run()
  Object.assign(run.hosts, { inGroup: () => ['cp'], readOn: async () => absent, api: async () => present({ reader }) })
  const plan = { time: new Date('2026-01-01T12:00:00Z'), volumes: [], ...differing } as unknown as RestorePlan
  expect(await findLosses(run, plan)).toMatchObject([{ detail: expect.stringMatching(detail), consent: 'yes' }])
})
