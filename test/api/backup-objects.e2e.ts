/** What a restore does to objects, against a real API server and its controllers on loopback. */

import assert from 'node:assert'
import { afterAll, expect } from 'vitest'
import type { AnyObject, Node, ObjectRef } from '../../kube/api/objects.ts'
import { readiness, restored } from '../../kube/api/readiness.ts'
import { editedSince, moveNfsVolumes, releaseNodes, volumesOutside } from '../../kube/backup/objects.ts'
import { begin, controlPlane, end, session } from '../support/api/stage.ts'
import { step } from '../support/step.ts'

const volume: ObjectRef = { apiVersion: 'v1', kind: 'PersistentVolume', name: 'data' }
const claim: ObjectRef = { apiVersion: 'v1', kind: 'PersistentVolumeClaim', namespace: 'default', name: 'data' }
const node = (name: string): ObjectRef => ({ apiVersion: 'v1', kind: 'Node', name })
const object = ({ apiVersion, kind, ...metadata }: ObjectRef, rest: object) =>
  ({ apiVersion, kind, metadata, ...rest }) as AnyObject

const size = { storage: '1Gi' }
const access = { accessModes: ['ReadWriteMany'], storageClassName: '' }
const volumeOn = (server: string) =>
  object(volume, { spec: { ...access, capacity: size, nfs: { server, path: '/mnt/nfs-share/data' } } })

const untilBound = () =>
  session.writer.until('the claim to be bound', 120, async () => {
    const phases = await Promise.all([volume, claim].map(async ref => (await session.reader.get(ref))?.status))
    return phases.every(status => (status as { phase?: string }).phase === 'Bound') || JSON.stringify(phases)
  })

await begin()
const api = session.writer
await api.until('the API', 300, async () => (await api.readiness()).ready || 'it is not ready')

step('newer objects are listed', async () => {
  const before = new Date(Date.now() - 1000)
  await api.apply(volumeOn('192.0.2.1'))
  await api.apply(object(claim, { spec: { ...access, resources: { requests: size } } }))
  assert((await editedSince(api, before)).includes('PersistentVolumeClaim default/data'), 'the claim is listed')
  expect(await editedSince(api, new Date(Date.now() + 1000)), 'objects of the future').toEqual([])
})

step('volumes outside the folders of a backup are named', async () => {
  expect(await volumesOutside(api, ['/mnt/nfs-share'], '192.0.2.1'), 'with its folder').toEqual([])
  expect(await volumesOutside(api, ['/mnt/nfs'], '192.0.2.1'), 'with another folder').toEqual(['data'])
  expect(await volumesOutside(api, ['/mnt/nfs-share'], '192.0.2.2'), 'with another server').toEqual(['data'])
})

step("nodes are released for their hosts, except the founder's", async () => {
  const status = { conditions: [{ type: 'Ready', status: 'True' }] }
  for (const name of ['cp', 'worker']) await api.create(object(node(name), { spec: { unschedulable: true }, status }))
  await releaseNodes(api, 'cp')
  const nodes = await api.list<Node>(node(''))
  const found = nodes.map(one => [readiness(one).why, one.spec.unschedulable ?? false])
  expect(found.flat(), 'why they are not ready, and cordons').toEqual(['', false, restored, false])
})

step('a bound volume moves to another server, and its manifest still applies', async () => {
  controlPlane.startControllers()
  await untilBound()
  await moveNfsVolumes(api, '192.0.2.1', '192.0.2.2')
  await untilBound()
  await api.apply(volumeOn('192.0.2.2'))
})

afterAll(end)
