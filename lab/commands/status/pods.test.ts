import { expect, test, vi } from 'vitest'
import type { Pod } from '../../../kube/api/objects.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import { readLog } from '../../../kube/manifest/judge/pod-failures/evidence.ts'
import { findFailingPods } from './pods.ts'

const ownedBy = (kind: string, name: string) => [{ apiVersion: 'apps/v1', kind, name, controller: true }]

function dnsPod(conditions: Readonly<Record<string, string>>, container: object = {}): Pod {
  const ready = conditions.ContainersReady === 'True'
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { namespace: 'kube-system', name: 'coredns-1-a', ownerReferences: ownedBy('ReplicaSet', 'coredns-1') },
    spec: { containers: [] },
    status: {
      phase: 'Running',
      conditions: Object.entries(conditions).map(([type, status]) => ({ type, status })),
      containerStatuses: [{ name: 'coredns', ready, restartCount: 0, state: { running: {} }, ...container }],
    },
  } as unknown as Pod
}

async function readController(ref: { readonly kind: string; readonly name: string }): Promise<object> {
  const ownerReferences = ref.kind === 'ReplicaSet' ? ownedBy('Deployment', 'coredns') : []
  const metadata = { namespace: 'kube-system', name: ref.name, ownerReferences }
  return { apiVersion: 'apps/v1', kind: ref.kind, metadata }
}

test.each([
  ['Unknown', 20, true, 0],
  ['Unknown', 20, false, 1],
  ['Unknown', 90, true, 1],
  ['Error', 20, true, 1],
])('a replica that ended as %s and has run %i s, beside one that serves: %s', async (reason, age, serves, failing) => {
  const starting = dnsPod(
    { Ready: 'False', ContainersReady: 'False' },
    {
      restartCount: 1,
      lastState: { terminated: { reason, exitCode: 255 } },
      state: { running: { startedAt: new Date(Date.now() - age * 1000).toISOString() } },
    },
  )
  const others = serves ? [dnsPod({ Ready: 'True', ContainersReady: 'True' })] : []
  const reader = { get: readController, find: readController } as unknown as ClusterReader
  expect((await findFailingPods(reader, [starting, ...others])).size).toBe(failing)
})

test('the log of a pod on a lost node is not requested', async () => {
  const logs = vi.fn(async () => 'last words')
  const read = (ContainersReady: string) =>
    readLog({ logs } as unknown as ClusterReader, dnsPod({ Ready: 'False', ContainersReady }), 'coredns')
  expect([await read('True'), await read('False')]).toEqual(['', 'last words'])
  expect(logs).toHaveBeenCalledOnce()
})
