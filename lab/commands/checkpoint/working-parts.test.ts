import { expect, test } from 'vitest'
import type { Node, Pod } from '../../../kube/api/objects.ts'
import { judgeObjects } from './working-parts.ts'

const conditions = (isReady: boolean) => [{ type: 'Ready', status: isReady ? 'True' : 'False' }]
const node = (name: string, bootID: string) =>
  ({
    kind: 'Node',
    metadata: { name },
    status: { nodeInfo: { bootID }, conditions: conditions(true) },
  }) as unknown as Node
const pod = (name: string, nodeName: string, phase: string) =>
  ({
    kind: 'Pod',
    metadata: { name },
    spec: { nodeName },
    status: { phase, conditions: conditions(phase === 'Running') },
  }) as unknown as Pod
const workload = (kind: string, status: Record<string, number>) => ({
  apiVersion: 'apps/v1',
  kind,
  metadata: { name: 'web' },
  status,
})

test('a stale Ready does not count, and pods that cannot come back are left out', () => {
  const boot = { id: 'now', earlierContainers: [] }
  const problems = judgeObjects({
    nodes: [node('a', 'now'), node('b', 'earlier'), node('stopped', 'earlier')],
    pods: [
      pod('web', 'a', 'Running'),
      pod('new', 'a', 'Pending'),
      pod('once', 'a', 'Failed'),
      pod('far', 'stopped', 'Running'),
    ],
    workloads: [
      workload('Deployment', { replicas: 2, readyReplicas: 2 }),
      workload('DaemonSet', { desiredNumberScheduled: 3, numberReady: 1 }),
    ],
    boots: new Map(Object.entries({ a: boot, b: boot })),
  })
  expect(Object.fromEntries(problems)).toEqual({
    'Node a': '',
    'Node b': 'its kubelet has not reported since its host started',
    'Node stopped': 'its host does not run',
    'Pod web': '',
    'Pod new': 'it is starting',
    'Deployment web': '',
    'DaemonSet web': '1 of 3 pods are ready',
  })
})
