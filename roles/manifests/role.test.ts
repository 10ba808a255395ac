import { expect, test } from 'vitest'
import gitops from '../../course/systems/gitops/system.ts'
import { systemsFact } from '../../kube/systems/system.ts'
import policies from '../../systems/policies/system.ts'
import volumes from '../../systems/volumes/system.ts'
import { changesOnEmptyHost, names, resourcesOf, viewOf } from '../testing/role-fixture.ts'
import { manifests } from './role.ts'

test('applies files in the order of their names, waits for each, and prunes objects that no file has', () => {
  expect(names(resourcesOf(manifests, { host: 'cluster' }))).toEqual([
    'manifest Namespace probe',
    'manifest-ready probe/10-namespace.yaml',
    'manifest PersistentVolume probe-volume',
    'manifest PersistentVolumeClaim probe/probe-claim',
    'manifest-ready probe/20-volume.yaml',
    'manifest Deployment probe/probe',
    'manifest Service probe/probe',
    'manifest Service probe/probe-local',
    'manifest-ready probe/30-deployment.yaml',
    'manifests-pruned demo',
  ])
})

test('the names of resources do not depend on unknown addresses', () => {
  const withoutAddress = resourcesOf(manifests, { host: 'cluster', absentHosts: ['nfs'] })
  expect(names(withoutAddress)).toEqual(names(resourcesOf(manifests, { host: 'cluster' })))
  expect(changesOnEmptyHost(withoutAddress, 'manifest PersistentVolume probe-volume')).toEqual({
    object: 'probe/20-volume.yaml',
  })
})

test('prunes nothing with --limit', () => {
  const view = { ...viewOf({ host: 'cluster' }), asked: { limited: true, takeOver: false, pruneData: false } }
  const resources = manifests.resources({ ...manifests.vars }, view)
  expect(names(resources)).not.toContain('manifests-pruned demo')
})

test('a system waits for those that it requires, and for no other', () => {
  const facts = { [systemsFact]: [gitops, policies, volumes] }
  const others = { gitops: { installed: true }, policies: { installed: true } }
  const order = names(resourcesOf(manifests, { host: 'cluster', vars: { folders: [] }, facts, others }))
  const wanted = [
    'manifest-ready volumes/10-volumes.yaml',
    'manifest Deployment gitops/git',
    'manifest-ready policies/12-policies.yaml',
  ]
  expect(order.filter(name => wanted.includes(name))).toEqual(wanted)
})
