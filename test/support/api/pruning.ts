import assert from 'node:assert'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import type { AnyObject, ObjectRef } from '../../../kube/api/objects.ts'
import { step } from '../step.ts'
import { settings, volume } from './objects.ts'
import { list, namespaceRef, play, root, session, setStatus, write } from './stage.ts'

/** Objects that are no longer in any file. */
export function pruning(): void {
  step('a custom resource definition is applied before its objects, and both are found again', async () => {
    const names = { plural: 'lamps', singular: 'lamp', kind: 'Lamp' }
    const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } }
    write('40-kind.yaml', {
      apiVersion: 'apiextensions.k8s.io/v1',
      kind: 'CustomResourceDefinition',
      metadata: { name: 'lamps.andamio.dev' },
      spec: {
        group: 'andamio.dev',
        scope: 'Namespaced',
        names,
        versions: [{ name: 'v1', served: true, storage: true, schema }],
      },
    })
    write('41-lamp.yaml', {
      apiVersion: 'andamio.dev/v1',
      kind: 'Lamp',
      metadata: { namespace: 'app', name: 'hall' },
      on: true,
    })
    await play(list())
    expect(await play(list()), 'changes of the second run').toEqual([])
  })

  step(
    'objects of any API group are found again, including those of Kubernetes projects and rare built-in ones',
    async () => {
      const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } }
      write('42-gateway-kind.yaml', {
        apiVersion: 'apiextensions.k8s.io/v1',
        kind: 'CustomResourceDefinition',
        metadata: {
          name: 'gateways.gateway.networking.k8s.io',
          annotations: { 'api-approved.kubernetes.io': 'unapproved, for a test' },
        },
        spec: {
          group: 'gateway.networking.k8s.io',
          scope: 'Namespaced',
          names: { plural: 'gateways', singular: 'gateway', kind: 'Gateway' },
          versions: [{ name: 'v1', served: true, storage: true, schema }],
        },
      })
      const metadata = { namespace: 'app', name: 'outer' }
      write('43-gateway.yaml', { apiVersion: 'gateway.networking.k8s.io/v1', kind: 'Gateway', metadata })
      const endpoints = { addressType: 'IPv4', endpoints: [{ addresses: ['192.0.2.1'] }] }
      write('44-outside.yaml', { apiVersion: 'discovery.k8s.io/v1', kind: 'EndpointSlice', metadata, ...endpoints })
      await play(list())
      // As a controller creates it, with the labels of its owner.
      const labels = { 'andamio.dev/owned-by': 'lab.app' }
      const owner = await session.reader.get(namespaceRef)
      const made = { apiVersion: 'v1', kind: 'Namespace', name: 'app', uid: owner?.metadata.uid, controller: true }
      await session.writer.create({
        apiVersion: 'discovery.k8s.io/v1',
        kind: 'EndpointSlice',
        metadata: { namespace: 'app', name: 'made', labels, ownerReferences: [made] },
        ...endpoints,
      } as unknown as AnyObject)
      for (const name of ['43-gateway.yaml', '44-outside.yaml']) rmSync(join(root, 'app', name))
      expect([...(await play(list()))].sort(), 'what went').toEqual([
        'manifests-pruned lab: EndpointSlice app/outer',
        'manifests-pruned lab: Gateway app/outer',
      ])
    },
  )

  step('objects that left the files are deleted, except for those with data', async () => {
    write('50-volume.yaml', volume)
    const volumeRef: ObjectRef = { apiVersion: 'v1', kind: 'PersistentVolume', name: 'shared' }
    const applying = play(list())
    await session.writer.until(
      'the volume',
      5,
      async () => (await session.reader.get(volumeRef)) !== undefined || 'the object exists',
    )
    await setStatus(volumeRef, { phase: 'Available', observedGeneration: undefined })
    await applying
    for (const name of ['20-settings.yaml', '41-lamp.yaml', '50-volume.yaml']) rmSync(join(root, 'app', name))
    expect([...(await play(list()))].sort(), 'what went').toEqual([
      'manifests-pruned lab: ConfigMap app/settings',
      'manifests-pruned lab: Lamp app/hall',
    ])
    assert((await session.reader.get(volumeRef)) !== undefined, 'the volume exists')
    assert((await session.reader.get({ ...settings, name: 'theirs' })) !== undefined, "the other owner's object exists")
    const going = play(list(false))
    expect(
      await Promise.race([
        going,
        session.writer
          .until('its finalizer', 20, async () => {
            await session.writer.patch(volumeRef, { metadata: { finalizers: null } }).catch(() => undefined)
            return (await session.reader.get(volumeRef)) === undefined || 'the object exists'
          })
          .then(() => going),
      ]),
      'objects that are deleted with --prune-data',
    ).toEqual(['manifests-pruned lab: PersistentVolume shared'])
  })
}
