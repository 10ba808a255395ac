/** What the plan says about objects without a cluster is what a real API server and scheduler say. */

import { afterAll, expect, test } from 'vitest'
import type { InventoryHost } from '../../engine/inventory/lab.ts'
import { partialRun } from '../../engine/play/testing/partial-run.ts'
import { present } from '../../engine/resource/resource.ts'
import { ApiRefusal } from '../../kube/api/errors.ts'
import { type AnyObject, type Pod, refOf } from '../../kube/api/objects.ts'
import {
  documentsOf,
  note,
  objectOf,
  podSpec,
  secret,
  type Workload,
  withMetadata,
} from '../../kube/manifest/testing/objects.ts'
import { versions } from '../../kube/versions.ts'
import { wordFinding } from '../../lab/apps/check/finding.ts'
import { lint } from '../../lab/apps/check/object-checks.ts'
import { reportFindings } from '../../lab/apps/check/reporter.ts'
import { findResourceShortage, planNodes } from '../../lab/apps/check/resource-requests.ts'
import {
  invalidObjects,
  lintApp,
  strictCrd,
  validObjects,
  withContainer,
} from '../../lab/apps/testing/checked-objects.ts'
import { systems } from '../../lab/inventory/lab-systems.ts'
import { labObjects } from '../../roles/manifests/role.ts'
import { appOf, Cluster, switchOn, viewOfLab } from '../support/manifests/cluster.ts'

const cluster = await Cluster.start({ controllers: false })
afterAll(() => cluster.stop())
const { api } = cluster
await cluster.up({ systems: [appOf('base', documentsOf([strictCrd, secret('pruned', { key: 'a' })]))] })
const inDefault = (object: AnyObject) => withMetadata(object, { namespace: 'default' })
await api.apply(inDefault(objectOf('v1', 'ServiceAccount', 'default')))

const size = { memory: '2G', cpus: 1 }
const hosts: readonly InventoryHost[] = [
  { name: 'cp', groups: ['control-plane'], size, vars: {} },
  ...[1, 2, 3].map(number => ({
    name: `worker${number}`,
    groups: ['workers'],
    size,
    vars: { kubelet: { labels: { rack: number } } },
  })),
]
const lab = { provider: 'local', hosts, file: 'lab.yaml' } as const
const nodes = planNodes(hosts)

test('the shipped systems have no finding', () => {
  const catalog = labObjects(viewOfLab({ vars: Object.assign({}, ...systems.map(switchOn)) }))
  const findings = lint(catalog, catalog.objects, { kubernetesVersion: versions.kubernetes.version, nodes, apps: [] })
  expect(catalog.objects.length).toBeGreaterThan(200)
  expect(findings.map(wordFinding)).toEqual([])
})

test.concurrent.each(invalidObjects)('the API server refuses it too: %s', async (_, object) => {
  await expect(api.dryRun(inDefault(object))).rejects.toBeInstanceOf(ApiRefusal)
})

test.each(validObjects)('the API server accepts an odd $kind too', async object => {
  expect(await api.dryRun(inDefault(object))).toMatchObject({ kind: object.kind })
})

test('an existing lab is warned only of what its cluster lacks or is about to prune', async () => {
  await api.create(inDefault(secret('by-hand', { key: 'a' })))
  await api.create(inDefault(secret('other-key', { other: 'a' })))
  const env = ['by-hand', 'other-key', 'pruned', 'absent'].map(name => ({
    name,
    valueFrom: { secretKeyRef: { name, key: 'key' } },
  }))
  const findings = lintApp([withContainer({ env, comand: [] }), note('a.test', 'a'), note('b.test', 'b')])
  const warnings: string[] = []
  const run = partialRun({
    lab,
    options: { playbook: 'up' },
    provider: { name: 'local' },
    hosts: { found: new Map([['cp', { is: 'running' }]]), api: async () => present({ reader: api }) },
    emit: event => event.type === 'notice' && warnings.push(event.text),
  })
  const { first, beforeApply } = reportFindings(findings, [])
  for (const step of [first, beforeApply]) await step.perform(run)
  expect(warnings).toEqual(
    ['comand', 'b.test/v1', '/other-key', '/pruned', '/absent'].map(text => expect.stringContaining(text)),
  )
})

const cpu = (amount: string, pod = {}): Workload => ({ container: { resources: { limits: { cpu: amount } } }, pod })
const onControlPlane = { nodeSelector: { 'node-role.kubernetes.io/control-plane': '' } }
const first = { name: 'first', image: 'a', resources: { requests: { cpu: '500m' } } }

test('pods stay Pending exactly where the plan says so', async () => {
  cluster.controlPlane.startControllers()
  for (const { name, labels, taints, free } of nodes) {
    const capacity = { cpu: `${free.cpu}m`, memory: String(free.memory), pods: '110' }
    const known = Object.fromEntries(Object.entries(labels).filter(([, value]) => value !== '*'))
    await api.create(
      objectOf('v1', 'Node', name, { metadata: { name, labels: known }, spec: { taints }, status: { capacity } }),
    )
  }
  const cases: readonly (readonly [fits: boolean, ...pods: Workload[]])[] = [
    [true, cpu('500m'), cpu('500m'), cpu('500m')],
    [false, cpu('500m'), cpu('500m'), cpu('500m'), cpu('500m')],
    [true, cpu('500m', { initContainers: [first] })],
    [false, cpu('500m', { initContainers: [{ ...first, restartPolicy: 'Always' }] })],
    [true, cpu('500m', { nodeSelector: { rack: '1' } }), cpu('500m', { nodeSelector: { rack: '2' } })],
    [false, cpu('500m', { nodeSelector: { rack: '1' } }), cpu('500m', { nodeSelector: { rack: '1' } })],
    [false, cpu('1m', { nodeSelector: { rack: '4' } })],
    [false, cpu('1m', onControlPlane)],
    [true, cpu('1m', { ...onControlPlane, tolerations: [{ operator: 'Exists' }] })],
  ]
  for (const [number, [fits, ...parts]] of cases.entries()) {
    const pods = parts.map((part, index) =>
      inDefault(
        objectOf('v1', 'Pod', `p${number}-${index}`, { spec: { ...podSpec(part), terminationGracePeriodSeconds: 0 } }),
      ),
    )
    for (const pod of pods) await api.create(pod)
    const list = () => api.list<Pod>({ apiVersion: 'v1', kind: 'Pod' })
    await api.until(
      'the scheduler',
      120,
      async () => (await list()).every(({ status }) => status.conditions) || 'it has not decided',
    )
    const planned = !findResourceShortage(lab, pods) && lintApp(pods, nodes).length === 0
    expect([planned, (await list()).every(({ spec }) => spec.nodeName)], `case ${number}`).toEqual([fits, fits])
    for (const pod of pods) await api.delete(refOf(pod))
  }
})
