import { expect, test } from 'vitest'
import { labOf } from '../../../engine/play/testing/lab.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { deployment, objectOf } from '../../../kube/manifest/testing/objects.ts'
import { planNodes } from '../../apps/check/resource-requests.ts'
import type { PlannedNode } from '../../apps/check/scheduling.ts'
import { mayRunOn } from './built-names.ts'

const names = ['cp', 'worker1', 'worker2']
const planned = planNodes(labOf(names, { 'control-plane': ['cp'], workers: ['worker1', 'worker2'] }).hosts)

const nodesFor = (object: AnyObject, ...live: readonly PlannedNode[]) =>
  names.filter(node => mayRunOn(node, object, [...planned, ...live]))

test.each([
  [{}, ['worker1', 'worker2']],
  [{ tolerations: [{ operator: 'Exists' }] }, names],
  [{ nodeSelector: { 'kubernetes.io/hostname': 'worker2' } }, ['worker2']],
  [{ nodeName: 'cp' }, ['cp']],
  [{ nodeSelector: { disk: 'ssd' } }, names],
])('a pod with %j needs copies on %j', (pod, nodes) => {
  expect(nodesFor(deployment('web', { pod }))).toEqual(nodes)
})

test('a taint that kubectl has removed adds a node, and a cordon takes none away', () => {
  const cordoned = {
    name: 'worker1',
    labels: {},
    taints: [{ key: 'node.kubernetes.io/unschedulable', effect: 'NoSchedule' }],
  }
  expect(nodesFor(deployment('web'), { name: 'cp', labels: {}, taints: [] }, cordoned)).toEqual(names)
})

test('a custom resource needs copies everywhere', () => {
  expect(nodesFor(objectOf('example.org/v1', 'Database', 'db'))).toEqual(names)
})
