import { expect, test } from 'vitest'
import type { InventoryHost } from '../../engine/inventory/lab.ts'
import { findShortage } from './lab-requests.ts'

const deployment = (replicas: number, memory: string, more = {}, cpu: string | number = 0) => ({
  apiVersion: 'apps/v1',
  kind: 'Deployment',
  metadata: { name: 'web' },
  spec: { replicas, template: { spec: { containers: [{ resources: { limits: { memory, cpu } } }], ...more } } },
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
    findShortage({ provider, hosts: twoWorkers(size), file: '' }, objects) === undefined
  expect([fitsOn('local', { memory: '2G' }), fitsOn('ec2', { type: 't3.small' })]).toEqual([fits, fits])
  expect([fitsOn('docker', { memory: '2G' }), fitsOn('ec2', { type: 'r9.large' })]).toEqual([true, true])
})

const oneHost = (cpus: number) => [{ name: 'cp', groups: ['control-plane', 'workers'], size: { cpus }, vars: {} }]

test.each([
  ['what Flannel leaves of two workers', twoWorkers({ cpus: 1 }), 2, '950m', undefined],
  ['a whole CPU, on workers that have one', twoWorkers({ cpus: 1 }), 1, 1, 'have 950m, 950m for'],
  ['a decimal number, on EC2', twoWorkers({ type: 't3.small' }), 3, '1.5', 'have 1950m, 1950m for'],
  ['a lab of one host with one CPU', oneHost(1), 3, '50m', 'have 100m for'],
  ['a lab of one host with two', oneHost(2), 3, '50m', undefined],
  ['a value that is no quantity', oneHost(1), 3, 'lots', undefined],
])('CPU requests: %s', (_, hosts, replicas, cpu, message) => {
  const shortage = findShortage({ provider: 'local', hosts, file: '' }, [deployment(replicas, '1Mi', {}, cpu)])
  expect(shortage && [shortage.code, shortage.message]).toEqual(
    message && ['cpu-requests', expect.stringContaining(message)],
  )
})
