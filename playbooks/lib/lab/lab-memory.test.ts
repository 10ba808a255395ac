import { expect, test } from 'vitest'
import type { InventoryHost } from '../../../engine/inventory/lab.ts'
import { findMemoryShortage } from './lab-memory.ts'

const deployment = (replicas: number, memory: string, more = {}) => ({
  apiVersion: 'apps/v1',
  kind: 'Deployment',
  metadata: { name: 'web' },
  spec: { replicas, template: { spec: { containers: [{ resources: { limits: { memory } } }], ...more } } },
})
const twoWorkers = (size: InventoryHost['size']) =>
  ['a', 'b'].map(name => ({ name, groups: ['workers'], size, vars: {} }))

test.each([
  ['pods that fill the workers', [deployment(4, '1Gi')], true],
  ['a pod larger than any worker', [deployment(1, '3Gi')], false],
  ['replicas that need a worker each', [deployment(3, '1100Mi')], false],
  ['workloads that are too much together', [deployment(3, '1Gi'), deployment(2, '1Gi')], false],
  ['no replicas', [deployment(0, '9Gi')], true],
  ['a pod that may run on the control plane', [deployment(1, '3Gi', { tolerations: [{ operator: 'Exists' }] })], true],
])('%s', (_, objects, fits) => {
  const fitsOn = (provider: 'ec2' | 'local' | 'docker', size: InventoryHost['size']) =>
    findMemoryShortage({ provider, hosts: twoWorkers(size), file: '' }, objects) === undefined
  expect([fitsOn('local', { memory: '2G' }), fitsOn('ec2', { type: 't3.small' })]).toEqual([fits, fits])
  expect([fitsOn('docker', { memory: '2G' }), fitsOn('ec2', { type: 'r9.large' })]).toEqual([true, true])
})
