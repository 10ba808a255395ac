import { describe, expect, test } from 'vitest'
import { Late } from '../../engine/resource/late.ts'
import { absent, present } from '../../engine/resource/resource.ts'
import type { ObjectRef } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import { describeAddonProblem, kubeadmAddon, readAddon } from './addons.ts'

const dns = kubeadmAddon('CoreDNS', new Late('address', () => '10.0.0.1'))
const never = { change: () => false }

const works = { missing: [], off: false, ready: true }

test('a new cluster gets its addons from its init, and they are waited for', () => {
  const ready = [{ attribute: 'ready', before: false, after: true }]
  expect(dns.diff(absent, never)).toEqual(ready)
  expect(dns.diff(present({ ...works, ready: false }), never)).toEqual(ready)
  // As predicted, even if they were faster than the run.
  const connected = { change: ({ id }: { id: string }) => id === 'Namespace kube-flannel' }
  expect(dns.diff(present(works), connected)).toEqual(ready)
})

test('changes only missing and disabled addons', () => {
  expect(dns.diff(present(works), never)).toEqual([])
  const state = { missing: ['Service kube-system/kube-dns'], off: true, ready: false }
  expect(dns.diff(present(state), never)).toEqual([
    { attribute: 'Service kube-system/kube-dns', before: null, after: 'as kubeadm makes it' },
    { attribute: 'replicas', before: 0, after: 2 },
  ])
})

describe('waits for enough pods', () => {
  const nodes = ['True', 'True', 'False'].map(status => ({ status: { conditions: [{ type: 'Ready', status }] } }))
  const clusterWith = (status: object): ClusterReader =>
    ({
      get: async ({ kind }: ObjectRef) => ({ kind, metadata: {}, status }),
      list: async () => nodes,
    }) as never

  test.each([
    ['CoreDNS', { availableReplicas: 1 }, true],
    ['CoreDNS', { availableReplicas: 0 }, false],
    ['kube-proxy', { desiredNumberScheduled: 3, numberAvailable: 3 }, true],
    // One of the nodes is not ready.
    ['kube-proxy', { desiredNumberScheduled: 3, numberAvailable: 2 }, true],
    ['kube-proxy', { desiredNumberScheduled: 3, numberAvailable: 1 }, false],
  ] as const)('of %s with %o: %s', async (name, status, ready) => {
    expect(await readAddon(clusterWith(status), name)).toEqual({ ...works, ready })
  })
})

test('reports the effect of a missing addon', () => {
  expect(describeAddonProblem('CoreDNS', { missing: [], off: false })).toBeUndefined()
  expect(describeAddonProblem('kube-proxy', { missing: ['DaemonSet kube-system/kube-proxy'], off: false })).toBe(
    'kube-proxy lacks DaemonSet kube-system/kube-proxy: Services do not route to their pods',
  )
})
