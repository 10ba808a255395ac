import { expect, test } from 'vitest'
import { blockingEventPattern } from './diagnosis.ts'

// Recorded in the first `up` of the default lab, whose servers were ready 25 s later.
const early = `persistentvolumeclaims "nfs-pvc" is forbidden: User "system:node:worker2" cannot get resource "persistentvolumeclaims" in API group "" in the namespace "default": no relationship found between node 'worker2' and this object`
// The message of Kubernetes' ResourceQuota admission plugin.
const quota = 'pods "web-1" is forbidden: exceeded quota: pods, requested: pods=1, used: pods=1, limited: pods=1'

test('a node that is not yet authorized for its pod is no obstacle, and hides none', () => {
  expect([early, quota, `${quota}; ${early}`].map(reason => blockingEventPattern.test(reason))).toEqual([
    false,
    true,
    true,
  ])
})
