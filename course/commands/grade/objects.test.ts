import { expect, test } from 'vitest'
import { parse } from 'yaml'
import { CheckFailed } from '../../../engine/play/steps/checks.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { compare } from '../../../lab/checks/expectations.ts'
import type { CheckOf } from '../../../lab/checks/forms.ts'
import { checkObjects } from '../../../lab/checks/objects.ts'
import { parseRubric } from './rubric.ts'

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
  expect([right, wrong].map(text => compare(pod, parse(text), 'Pod').passed)).toEqual([true, false])
})

/** `passed: SAW` or `failed: SAW`, with a line for each warning. The namespace has the claim `data`. */
function judge(keys: string, objects: readonly object[], kind = 'Pod'): string {
  const written = `{ id: a, points: 1, get: any, ${keys.replace(/^\{(.*)\}$/, '$1')} }`
  const check = parseRubric('r.yaml', `name: a\nchecks: [${written}]`).checks[0] as CheckOf<'get'>
  const typed = objects.map(object => ({ apiVersion: /Set$|^Dep/.test(kind) ? 'apps/v1' : 'v1', kind, ...object }))
  const selection = { kind, objects: typed as AnyObject[], asked: 'some', claims: new Map([['data', undefined]]) }
  let warnings = ''
  try {
    const saw = checkObjects(check, selection, warning => {
      warnings += `\nwarning: ${warning}`
    })
    return `passed: ${saw}${warnings}`
  } catch (error) {
    if (error instanceof CheckFailed) return `failed: ${error.message}${warnings}`
    throw error
  }
}

test.each(['{}', 'count: { atLeast: 1 }', 'expect: { a: { not: 1 } }', 'distinct: { a: { atMost: 1 } }'])(
  'an empty selection fails %s',
  check => expect(judge(check, [])).toBe('failed: some: 0 found'),
)

test.each([
  ['count: 0', 'failed: some: 2 found, expected 0'],
  ['{ count: 0, where: { spec.nodeName: cp } }', 'passed: some: 0 of 2 match'],
  ['where: { spec.nodeName: cp }', 'failed: some: 0 of 2 match; Pod default/web: spec.nodeName is w1, expected cp'],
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

test('an empty selection fails a limit of its count, and names the spelling that permits it', () => {
  const spelling = 'count: { anyOf: [0, { atMost: 1 }] }'
  expect(judge('count: { atMost: 1 }', [])).toBe(
    `failed: some: 0 found\nwarning: an empty selection fails; to permit it, write ${spelling}`,
  )
  expect([[], [pod], [pod, pod]].map(pods => judge(spelling, pods).split(':')[0]).join()).toBe('passed,passed,failed')
})

/** As kube-apiserver returns it: without `hostNetwork: false`, with `{}` by default, and with the mode in decimal. */
const stored = parse(`
metadata: { name: web, labels: { version: '1.10', major: '1.1' } }
spec:
  securityContext: {}
  containers:
  - name: app
    image: docker.io/library/nginx:1.20
    args: [--password=hunter2]
    env: [{ name: MODE, value: dev }, { name: DB, value: hunter2 }]
    securityContext: { privileged: true }
    resources: { limits: { cpu: '1', memory: 8Gi } }
    volumeMounts: [{ name: private, mountPath: /files }, { name: shared, mountPath: /data/ }, { name: lost, mountPath: /lost }]
  - { name: log, image: busybox, resources: { limits: { memory: 50Mi } } }
  volumes:
  - { name: private, emptyDir: {} }
  - { name: shared, persistentVolumeClaim: { claimName: data } }
  - { name: lost, persistentVolumeClaim: { claimName: none } }
  - { name: keys, secret: { secretName: db, defaultMode: 256 } }
status: { conditions: [{ type: PodScheduled, status: 'True' }, { type: Ready, status: 'False' }] }`)

const memory = 'spec.containers.resources.limits.memory'
const privileged = 'spec.containers.securityContext.privileged'

test.each([
  ['spec.hostNetwork: false', 'spec.automountServiceAccountToken: false'],
  ['spec.hostNetwork: { exists: false }', 'spec.hostNetwork: { not: false }'],
  ["'spec.containers[name=log].securityContext.privileged': false", `${privileged}: false`],
  ['spec.containers.securityContext.readOnlyRootFilesystem: { every: false }', `${privileged}: { every: false }`],
  ['spec.containers.volumeMounts.readOnly: { some: false }', 'spec.containers.livenessProbe.initialDelaySeconds: 0'],
  ['spec.containers.tty: false', 'spec.containers.securityContext.allowPrivilegeEscalation: false'],
  ['spec.volumes.secret.defaultMode: 0400', 'spec.volumes.secret.defaultMode: 400'],
  ['spec.volumes.secret.defaultMode: { atMost: 0440 }', 'spec.volumes.secret.defaultMode: { atMost: 0377 }'],
  ['metadata.labels.version: 1.10', 'metadata.labels.major: 1.10'],
  ['spec.containers.resources.limits.cpu: 1.0', 'metadata.labels.version: { oneOf: [1.1, 1.100] }'],
  ["spec.containers.image: { allOf: ['nginx:1.20', 'busybox:latest'] }", 'spec.containers.image: nginx'],
  ['spec.containers.volumeMounts.mountPath: /data', 'spec.containers.volumeMounts.mountPath: /dat'],
  ["'spec.containers[0].name': app", "'spec.containers[0].securityContext.privileged': { not: true }"],
  ["'spec.containers[*].name': log", "'spec.containers[2].name': log"],
  [`${memory}: { every: { atLeast: 50Mi } }`, `${memory}: { every: { atMost: 50Mi } }`],
  ['spec.containers.name: { every: { oneOf: [app, log] } }', 'spec.containers.resources.limits.cpu: { every: 1 }'],
  ['spec.volumes.emptyDir: { exists: true }', 'spec.securityContext: { exists: true }'],
  ['anyOf: [{ spec.hostPID: true }, { metadata.name: web }]', 'anyOf: [{ spec.hostPID: true }, { metadata.name: db }]'],
  ['metadata.name: { anyOf: [db, { contains: we }] }', 'metadata.name: db, anyOf: [{ metadata.name: web }]'],
  [
    'spec.containers: { every: { anyOf: [{ name: app }, { image: busybox }] } }',
    'spec.containers: { some: { name: app, not: { securityContext.privileged: true } } }',
  ],
])('a stored pod has %s, and not %s', (right, wrong) => {
  const outcomes = [right, wrong].map(fields => judge(`expect: { ${fields} }`, [stored]))
  expect(outcomes).toEqual([expect.stringMatching(/^passed: .*$/), expect.stringMatching(/^failed: .*$/)])
})

test.each([
  [`${memory}: { atMost: 50Mi }`, 'only 1 of 2 items; write { every: { atMost: 50Mi } } for all'],
  ['spec.containers.name: { oneOf: [app] }', 'only 1 of 2 items'],
  [`${privileged}: true`, 'write { every: true } for all, or { some: true } for one'],
  ['spec.containers.resources.limits.cpu: [1]', 'spec.containers[name=log].resources.limits.cpu is missing'],
  ['spec.containers.securityContext: { every: { privileged: true } }', '"every" skips it'],
])('%s passes as it always has, with a warning', (fields, warning) => {
  expect(judge(`expect: { ${fields} }`, [stored]).split('\n')).toEqual([
    expect.stringMatching(/^passed/),
    expect.stringContaining(warning),
  ])
})

test('an empty password is set, with a warning whose spelling fails it', () => {
  const secrets = [{ metadata: { name: 'db' }, data: { password: '' } }]
  const spelling = "{ exists: true, not: '' }"
  const [plain, strict] = ['{ exists: true }', spelling].map(one =>
    judge(`expect: { data.password: ${one} }`, secrets, 'Secret'),
  )
  expect(plain).toMatch(/^passed.*\nwarning/)
  expect([plain?.endsWith(spelling), strict]).toEqual([true, 'failed: Secret db: data.password is not as expected'])
})

test.each([
  [
    'expect: { status.conditions: { some: { type: Ready, status: True } } }',
    'status.conditions[type=Ready].status is False, expected true',
  ],
  [
    `expect: { ${memory}: { every: { atMost: 1Gi } } }`,
    'spec.containers[name=app].resources.limits.memory is 8Gi, expected { atMost: 1Gi }',
  ],
  [
    'expect: { anyOf: [{ spec.hostPID: true }, { metadata.name: db }] }',
    'spec.hostPID is false, expected true; or metadata.name is web, expected db',
  ],
  [
    'expect: { spec.volumes: { not: { some: { emptyDir: { exists: true } } } } }',
    'spec.volumes[name=private] is not allowed',
  ],
  ['mounts: { /files: { claim: data } }', '/files has the volume private: claim is missing, expected data'],
  ['mounts: { /data: { claim: other } }', '/data has the volume shared: claim is data, expected other'],
  ['mounts: { /data: { claim: data, container: log } }', '/data has the volume shared: container is app, expected log'],
  ['mounts: { /lost: { claim: none } }', '/lost has the volume lost: the claim none does not exist'],
  ['mounts: { /app: { claim: data } }', 'nothing is mounted at /app, only at /files, /data/, /lost'],
])('%s names what is wrong', (check, saw) => expect(judge(check, [stored])).toBe(`failed: Pod web: ${saw}`))

test.each([
  'spec.containers.env.value: hunter2',
  'spec.containers.env.value: other',
  'spec.containers.env.value: { oneOf: [hunter2] }',
  'spec.containers.env: { some: { name: DB, value: hunter3 } }',
  'spec.containers.env: { not: { some: { value: hunter2 } } }',
  'spec.initContainers.env: { some: { name: DB, value: hunter2 } }',
  'spec.containers.args: [other]',
])('names no password of a pod for %s', fields => {
  expect(judge(`expect: { ${fields} }`, [stored])).not.toContain('hunter')
})

test.each([
  ['/work: { container: fetch, claim: data }', /^passed/],
  ['/work: { claim: data }', /nothing is mounted at \/work/],
  ['/data: { readOnly: true }', /^passed/],
  ['/data: { readOnly: false }', /readOnly is true/],
])('with an init container and a read-only claim, the mount %s', (mount, saw) => {
  const container = (name: string, mountPath: string) => [{ name, volumeMounts: [{ name: 'files', mountPath }] }]
  const volumes = [{ name: 'files', persistentVolumeClaim: { claimName: 'data', readOnly: true } }]
  const spec = { initContainers: container('fetch', '/work'), containers: container('web', '/data'), volumes }
  expect(judge(`mounts: { ${mount} }`, [{ metadata: { name: 'web' }, spec }])).toMatch(saw)
})

test('a StatefulSet mounts the claims of its templates, whatever a volume of that name says', () => {
  const spec = { template: stored, volumeClaimTemplates: [{ metadata: { name: 'private' } }] }
  const check = 'mounts: { /files/: { claim: private, readOnly: false }, /data: { claim: data } }'
  expect(judge(check, [{ metadata: { name: 'db' }, spec }], 'StatefulSet')).toMatch(/^passed/)
})

test.each([
  [{ replicas: 2 }, { replicas: 2, updatedReplicas: 2, availableReplicas: 2 }, 'the rollout of 2 pods is complete'],
  [{ replicas: 2 }, { replicas: 3, updatedReplicas: 1, availableReplicas: 2 }, 'not complete: 1 of 2 updated'],
  [{ replicas: 2, paused: true }, { replicas: 2, availableReplicas: 2 }, 'not complete: 0 of 2 updated'],
  [{ replicas: 0 }, {}, 'it has no pods'],
])('the rollout of %j with %j', (spec, status, saw) => {
  const deployment = { metadata: { name: 'web', generation: 2 }, spec, status: { ...status, observedGeneration: 2 } }
  expect(judge('rollout: complete', [deployment], 'Deployment')).toContain(saw)
})

test('warns of a class that up has replaced, but not in an object that a student has applied', () => {
  const [applied, byHand] = [{ 'andamio.dev/owned-by': 'lab.shop' }, {}].map(labels => {
    const claim = { metadata: { name: 'data', labels }, spec: { storageClassName: 'local' } }
    return judge('expect: { spec.storageClassName: standard }', [claim], 'PersistentVolumeClaim')
  })
  expect(byHand).toBe('failed: PersistentVolumeClaim data: spec.storageClassName is local, expected standard')
  expect(applied).toMatch(/^failed.*\nwarning: up may have replaced the submitted storageClassName by local; /)
})
