import { expect, test } from 'vitest'
import { parse } from 'yaml'
import { CheckFailed } from '../../../engine/play/checks.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { hasFields } from './expectations.ts'
import { judgeObjects } from './objects.ts'

const pod = parse(`
metadata: { name: web, namespace: default, labels: { app.kubernetes.io/name: web, version: '1.10' } }
spec:
  nodeName: w1
  containers:
  - { name: web, image: 'nginx:1.29', args: [a, b], resources: { limits: { cpu: 500m, memory: 1Gi } } }
  - { name: log, image: busybox }
status: { conditions: [{ type: Ready, status: 'False' }, { type: PodScheduled, status: 'True' }] }`)

test.each([
  ['metadata.labels.app.kubernetes.io/name: web', 'metadata.labels.app: web'],
  ["metadata.labels.version: '1.10'", 'metadata.labels.version: 1.1'],
  ['spec.containers.name: log', 'spec.containers.name: db'],
  ['spec.containers.args: [a, b]', 'spec.containers.args: [b, a]'],
  ['spec.containers.name: [web, log]', 'spec.containers.name: [web]'],
  ['spec.containers.resources.limits.cpu: 0.5', 'spec.containers.resources.limits.cpu: 500'],
  [
    'spec.containers.resources.limits.memory: { atMost: 1024Mi }',
    'spec.containers.resources.limits.memory: { atMost: 1G }',
  ],
  ['spec.containers.resources.limits.cpu: { atLeast: 100m }', 'spec.priority: { atLeast: 0 }'],
  ['spec.containers.image: { contains: nginx }', 'spec.containers: { contains: object }'],
  ['spec.nodeName: { oneOf: [w1, w2] }', 'spec.nodeName: { oneOf: [cp] }'],
  ['spec.containers.args: { allOf: [b, a] }', 'spec.containers.args: { allOf: [a, c] }'],
  ['spec.hostNetwork: { not: true }', 'spec.containers.image: { not: busybox }'],
  ['spec.constructor: { exists: false }', 'spec.hostNetwork: { exists: true }'],
  [
    'status.conditions: { some: { type: PodScheduled, status: True } }',
    'status.conditions: { some: { type: Ready, status: True } }',
  ],
  [
    'spec.containers: { every: { image: { exists: true } } }',
    'spec.containers: { every: { resources: { exists: true } } }',
  ],
  ['spec.volumes: { exists: false }', 'spec.volumes: { every: { name: { exists: false } } }'],
])('a pod has %s, and not %s', (right, wrong) => {
  expect([right, wrong].map(text => hasFields(pod, parse(text)))).toEqual([true, false])
})

function judge(check: string, objects: readonly object[], kind = 'Pod'): string {
  try {
    const selection = { kind, objects: objects as readonly AnyObject[], asked: 'some' }
    return `passed: ${judgeObjects({ get: 'any', ...parse(check) }, selection)}`
  } catch (error) {
    if (error instanceof CheckFailed) return `failed: ${error.message}`
    throw error
  }
}

test.each([
  '{}',
  'count: { atMost: 3 }',
  'expect: { a: { not: 1 } }',
  'distinct: { a: { atMost: 1 } }',
])('an empty selection fails %s', check => expect(judge(check, [])).toBe('failed: some: 0 found'))

test.each([
  ['count: 0', 'failed: some: 2 found, expected 0'],
  ['{ count: 0, where: { spec.nodeName: cp } }', 'passed: some: 0 of 2 match'],
  ['where: { spec.nodeName: cp }', 'failed: some: 0 of 2 match'],
  ['expect: { spec.nodeName: w1 }', 'failed: Pod db: spec.nodeName is w2, expected w1'],
  ['distinct: { spec.nodeName: 2 }', 'passed: some: 2 found; spec.nodeName has 2 distinct values'],
  ['distinct: { spec.nodeName: 3 }', 'failed: spec.nodeName has 2 distinct values, expected 3'],
])('of two pods, %s', (check, saw) => {
  expect(judge(check, [pod, { metadata: { name: 'db' }, spec: { nodeName: 'w2' } }])).toBe(saw)
})

test.each([
  ['expect: { data.password: hunter2 }', 'passed'],
  ['expect: { data.password: hunter3 }', 'failed'],
  ['expect: { data: hunter2 }', 'failed'],
  ['expect: { metadata.annotations.applied: hunter }', 'failed'],
  ['where: { data.password: hunter2 }', 'passed'],
  ['distinct: { data.password: 2 }', 'failed'],
])('names no value of a Secret for %s', (check, outcome) => {
  const secret = { metadata: { name: 'db', annotations: { applied: 'hunter2' } }, data: { password: btoa('hunter2') } }
  const saw = judge(check, [secret], 'Secret')
  expect(saw).toMatch(new RegExp(`^${outcome}`))
  expect(saw).not.toMatch(/hunter|aHVud/)
})
