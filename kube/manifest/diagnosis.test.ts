import { expect, test } from 'vitest'
import type { Pod } from '../api/objects.ts'
import { blockingEventPattern, faultOf } from './diagnosis.ts'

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

/** With the message that was recorded in a restore, before the image had been built again. */
function secondsForMissing(image: string): number | undefined {
  const message = `Back-off pulling image "${image}": ErrImagePull: rpc error: code = NotFound desc = failed to pull and unpack image "${image}": failed to resolve reference "${image}": ${image}: not found`
  const containerStatuses = [{ state: { waiting: { reason: 'ImagePullBackOff', message } } }]
  return faultOf({ metadata: {}, status: { containerStatuses } } as unknown as Pod)?.seconds
}

test("a build of ours outlasts the kubelet's longest back-off", () => {
  expect(secondsForMissing('registry.lab.internal/notes:a2d0975a640c50e3')).toBeGreaterThan(300)
})

test.each(['registry.lab.internal/notes:typo', `notes@sha256:${'a'.repeat(64)}`])('%s ends the wait early', image => {
  expect(secondsForMissing(image)).toBeLessThan(60)
})
