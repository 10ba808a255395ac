import { expect, test } from 'vitest'
import { changesOnEmptyHost, names, resourcesOf } from '../testing/role-fixture.ts'
import { controlPlane } from './role.ts'

test('a control plane is done when its reported state is from its last start', () => {
  const resources = resourcesOf(controlPlane, { host: 'cp', absentHosts: ['cp'] })
  expect(names(resources)).toEqual([
    'images-pulled of the control plane',
    'kubeadm-init cp',
    'node-reported cp',
    'node-labels cp',
  ])
  expect(changesOnEmptyHost(resources, 'node-reported cp')).toEqual({ reports: 'since its start' })
  expect(resources[1]?.alters).toEqual(resources.slice(2))
})
