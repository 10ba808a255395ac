// The plan and the verdict agree. The cluster of the property test is simulated here, and not by the snapshot of files.
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { isError } from '../../../engine/errors.ts'
import type { AnyObject, Pod } from '../../../kube/api/objects.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import { findScheme } from '../../../kube/manifest/judge/ports.ts'
import type { Response } from '../../../kube/manifest/judge/snapshot.ts'
import { snapshotOf } from '../../../kube/manifest/judge/testing/scene.ts'
import { judge } from '../../../kube/manifest/judge/verdict.ts'
import { endpointsOf, listensOn } from '../../../kube/manifest/service-ports.ts'
import { deployment, objectOf, podSpec, service, withMetadata } from '../../../kube/manifest/testing/objects.ts'
import { podOf, running } from '../../../kube/manifest/testing/pods.ts'
import { lintApp } from '../testing/checked-objects.ts'

const controlPlane = { name: 'cp', labels: {}, taints: [{ key: 'control-plane', effect: 'NoSchedule' }] }
const nodes = [controlPlane, { name: 'worker1', labels: {}, taints: [] }]

const listening = (name: string, env: readonly object[] = []) =>
  deployment(name, { container: { ports: [{ containerPort: 80 }], env } })
const selecting = (name: string, app: string, type = 'ClusterIP') =>
  objectOf('v1', 'Service', name, { spec: { type, selector: { app }, ports: [{ port: 80 }] } })
const policy = (name: string, spec: object) =>
  objectOf('networking.k8s.io/v1', 'NetworkPolicy', name, { spec: { podSelector: {}, ...spec } })
const ingressTo = (names: readonly string[]) => {
  const backendOf = (name: string) => ({ service: { name, port: { number: 80 } } })
  const paths = names.map((name, index) => ({ path: `/${index}`, pathType: 'Prefix', backend: backendOf(name) }))
  return objectOf('networking.k8s.io/v1', 'Ingress', 'shop', { spec: { rules: [{ http: { paths } }] } })
}
const site = [listening('web'), service('web', 30001)]
const labeller = objectOf('rbac.authorization.k8s.io/v1', 'Role', 'leader', {
  rules: [{ resources: ['pods'], verbs: ['patch'] }],
})

test.each<[string, readonly AnyObject[], string, RegExp]>([
  ['the only NodePort selects no pod', [listening('web'), selecting('front', 'wbe', 'NodePort')], 'error', /app: web/],
  [
    'a Service that a client names selects no pod',
    [
      listening('web', [{ name: 'URL', value: 'http://api' }]),
      service('web'),
      listening('back'),
      selecting('api', 'bak'),
    ],
    'error',
    /Deployment default\/back, select/,
  ],
  ['an unused Service selects no pod', [...site, listening('job'), selecting('job', 'jbo')], 'warning', /app: job/],
  [
    'a pod may label itself',
    [listening('web'), selecting('web', 'leader', 'NodePort'), labeller],
    'warning',
    /app: web/,
  ],
  ['a policy closes the NodePort', [...site, policy('deny', {})], 'error', /`omit: \[NetworkPolicy\/deny\]`/],
  ['an Ingress has no backend', [...site, ingressTo(['wbe'])], 'error', /Did you mean web/],
  ['an Ingress lacks one of two backends', [...site, ingressTo(['web', 'old'])], 'warning', /Add a manifest/],
])('%s', (_, objects, severity, next) => {
  expect(lintApp(objects, nodes)).toMatchObject([{ severity, next: expect.stringMatching(next) }])
})

test('a policy may not apply on a lab of one node, and a cluster may have one that admits the clients', async () => {
  const objects = [...site, policy('deny', {})]
  const [finding] = lintApp(objects, [{ ...controlPlane, taints: [] }])
  expect(finding).toMatchObject({ severity: 'warning', omit: ['NetworkPolicy/deny'] })
  const open = withMetadata(policy('open', { ingress: [{}] }), { namespace: 'default' })
  const isResolvedBy = (...policies: AnyObject[]) =>
    finding?.isResolved?.({
      list: async ({ kind }: AnyObject) => (kind === 'NetworkPolicy' ? policies : []),
    } as unknown as ClusterReader)
  expect([await isResolvedBy(), await isResolvedBy(open)]).toEqual([false, true])
})

const names = ['web', 'api', 'db']
const name = fc.constantFrom(...names)
const port = fc.constantFrom(80, 80, 5000)
const rarely = fc.integer({ min: 0, max: 7 }).map(number => number === 3)
const few = <T extends { readonly name: string }>(item: fc.Arbitrary<T>) =>
  fc.uniqueArray(item, { minLength: 1, selector: each => each.name })

/** `listens` is what only a cluster knows. */
const apps = fc.record({
  workloads: few(
    fc.record({
      name,
      role: fc.constantFrom('server', 'server', 'server', 'server', 'scaled to 0', 'opted out', 'CronJob'),
      declares: fc.option(fc.record({ containerPort: port, name: fc.constantFrom('http', 'rpc') })),
      calls: fc.option(name, { freq: 2 }),
      lacksSecret: rarely,
      listens: fc.subarray([80, 5000]),
    }),
  ),
  services: few(
    fc.record({
      name,
      selects: fc.option(name, { freq: 2 }),
      type: fc.constantFrom('ClusterIP', 'NodePort', 'headless'),
      targetPort: fc.constantFrom<number | string>(80, 80, 5000, 'http'),
      isOptedOut: rarely,
    }),
  ),
  backends: fc.option(fc.array(name, { minLength: 1, maxLength: 2 }), { freq: 2 }),
  policies: fc.option(fc.subarray(['deny', 'from web', 'open', 'no egress']), { freq: 2 }),
})

type App = typeof apps extends fc.Arbitrary<infer T> ? T : never

const optOut = (object: AnyObject) => withMetadata(object, { annotations: { 'andamio.dev/wait': 'false' } })

const containerOf = ({ declares, calls, lacksSecret }: App['workloads'][number]) => ({
  ports: declares ? [declares] : [],
  env: calls ? [{ name: 'SERVER_HOST', value: calls }] : [],
  envFrom: lacksSecret ? [{ secretRef: { name: 'absent' } }] : [],
})

const policySpecs: Readonly<Record<string, object>> = {
  deny: { policyTypes: ['Ingress'] },
  'from web': { policyTypes: ['Ingress'], ingress: [{ from: [{ podSelector: { matchLabels: { app: 'web' } } }] }] },
  open: { policyTypes: ['Ingress'], ingress: [{}] },
  'no egress': { policyTypes: ['Egress'] },
}

function writeManifests({ workloads, services, backends, policies }: App): readonly AnyObject[] {
  const ofWorkloads = workloads.map(each => {
    const container = containerOf(each)
    const jobTemplate = { spec: { template: { spec: podSpec({ container, pod: { restartPolicy: 'Never' } }) } } }
    if (each.role === 'CronJob')
      return objectOf('batch/v1', 'CronJob', each.name, { spec: { schedule: '@daily', jobTemplate } })
    const object = deployment(each.name, { container, spec: { replicas: each.role === 'scaled to 0' ? 0 : 1 } })
    return each.role === 'opted out' ? optOut(object) : object
  })
  const ofServices = services.map(({ name, selects, type, targetPort, isOptedOut }) => {
    const exposure = type === 'headless' ? { clusterIP: 'None' } : { type }
    const spec = { ...exposure, selector: { app: selects ?? name }, ports: [{ port: 80, targetPort }] }
    const object = objectOf('v1', 'Service', name, { spec })
    return isOptedOut ? optOut(object) : object
  })
  const ofPolicies = (policies ?? []).map((kind, index) => policy(`p${index}`, policySpecs[kind] ?? {}))
  return [...ofWorkloads, ...ofServices, ...(backends ? [ingressTo(backends)] : []), ...ofPolicies]
}

/** Whether the app works in a cluster, if it has a test that passes. */
function isAccepted(app: App): boolean {
  const unstarted = {
    state: { waiting: { reason: 'CreateContainerConfigError', message: 'secret "absent" not found' } },
  }
  const podsOf = (each: App['workloads'][number]): readonly Pod[] =>
    /CronJob|0/.test(each.role) ? [] : [podOf(each.name, each.lacksSecret ? unstarted : running(1), containerOf(each))]
  const snapshot = snapshotOf({
    objects: writeManifests(app),
    pods: Object.fromEntries(app.workloads.map(each => [each.name, podsOf(each)])),
    sockets: Object.fromEntries(app.workloads.map(({ name, listens }) => [name, { open: listens }])),
  })
  const { services, pods, listeners } = snapshot
  const has = (policy: string) => app.policies?.includes(policy)
  const isShut = (has('deny') || has('from web')) && !has('open')
  const outcome = isShut ? { text: 'timeout', isFailure: true } : { status: 200, text: '200 OK', isFailure: false }
  const responses = services.flatMap(service =>
    (service.spec.type === 'NodePort' ? (service.spec.ports ?? []) : [])
      .filter(port => findScheme(service, port, pods, []))
      .filter(port => endpointsOf(service, pods).some(pod => listensOn(pod, port, listeners)))
      .map((port): Response => ({ url: 'http://cp:30001', route: {}, backend: { service, port }, outcome })),
  )
  return judge({ ...snapshot, responses }).problems.every(problem => !isError(problem) || problem.yieldsToTest)
}

test('the plan condemns no app that the verdict accepts', { timeout: 60_000 }, () => {
  const counts = { condemned: 0, advised: 0 }
  const property = fc.property(apps, app => {
    const findings = lintApp(writeManifests(app), nodes)
    const errors = findings.filter(isError).map(({ message }) => message)
    if (errors.length > 0) counts.condemned++
    if (!isAccepted(app)) return
    if (findings.length > 0) counts.advised++
    expect(errors).toEqual([])
  })
  fc.assert(property, { seed: 46, numRuns: 600 })
  // Both sides are reached: a plan that condemned nothing would pass, and one that condemned all its findings would not.
  expect(Math.min(counts.condemned, counts.advised)).toBeGreaterThan(60)
})
