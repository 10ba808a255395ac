import { expect, test } from 'vitest'
import { changesOnEmptyHost, names, resourcesOf } from '../testing/role-fixture.ts'
import { worker } from './role.ts'

test('a worker joins, and is complete when its pods have a network', () => {
  const resources = resourcesOf(worker, { host: 'worker1', absentHosts: ['cp', 'worker1'] })
  expect(changesOnEmptyHost(resources, 'kubeadm-join worker1')).toEqual({ node: 'ready' })
  expect(names(resources)).toContain('pods-ready flannel on worker1')
  expect(resources[0]?.alters).toEqual(resources.slice(1))
})
