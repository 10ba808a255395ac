import { expect, test } from 'vitest'
import { stringify } from 'yaml'
import { Late } from '../../engine/resource/late.ts'
import type { ApiProbe } from '../../engine/resource/probe.ts'
import { absent, present } from '../../engine/resource/resource.ts'
import type { ObjectRef } from '../api/objects.ts'
import { expectPresent, type NodesWriter } from '../nodes/target.ts'
import { clusterSettings } from './cluster-settings.ts'

// Excerpts of the objects of kubeadm 1.36; static-pods.test.ts reads the whole from the real program.
const metadata = (name: string) => ({ name, namespace: 'kube-system' })
const configMap = (name: string, data: object) => ({
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata: metadata(name),
  data,
})
const kubeletConfig = (more = '') => configMap('kubelet-config', { kubelet: `rotateCertificates: true\n${more}` })
const corefile = (text: string) => configMap('coredns', { Corefile: text })
const clusterInfo = (server: string) =>
  configMap('cluster-info', { kubeconfig: stringify({ clusters: [{ cluster: { server } }] }) })
const coredns = (container: object = {}) => ({
  apiVersion: 'apps/v1',
  kind: 'Deployment',
  metadata: metadata('coredns'),
  spec: { template: { spec: { containers: [{ image: 'coredns:1', args: ['-conf', 'Corefile'], ...container }] } } },
})
const dryRun = [
  stringify(kubeletConfig()).replace(/^/gm, 'uploads:'),
  [coredns(), corefile('cache 30')]
    .map(object => stringify(object))
    .join('---\n')
    .replace(/^/gm, 'coredns:'),
].join('\n')

type Stored = { readonly kind: string; readonly metadata: { readonly name: string } }
type Patch = { data?: object; spec?: { template: { metadata?: object } } }

/** The pods of the first rollout have restarted this often. */
function lab(objects: readonly Stored[], { isHighlyAvailable = false, restartCount = 0 } = {}) {
  const patches: [string, Patch][] = []
  const pod = () => ({
    metadata: {
      name: 'coredns-1',
      ...patches.find(([, { spec }]) => spec?.template.metadata)?.[1].spec?.template.metadata,
    },
    spec: {},
    status: { phase: 'Running', containerStatuses: [{ name: 'coredns', restartCount, state: {} }] },
  })
  const api = {
    get: async (ref: ObjectRef) =>
      objects.find(({ kind, metadata }) => kind === ref.kind && metadata.name === ref.name),
    list: async ({ kind }: ObjectRef) => (kind === 'Pod' ? [pod()] : []),
    patch: async ({ kind, name }: ObjectRef, patch: Patch) => patches.push([`${kind} ${name}`, patch]),
    until: (_: string, __: number, ask: () => Promise<unknown>) => ask(),
  }
  const nodes = {
    read: async (_: string, script: string) => present(script.includes('--dry-run') ? dryRun : ''),
    api: async () => present(api),
    apiWriter: async () => api,
    shell: async () => ({ run: async () => '' }),
  } as unknown as NodesWriter
  const address = new Late('address', () => '10.0.0.10')
  const settings = { lab: 'demo', host: 'cp', address, podSubnet: '10.244.0.0/16', kubernetesVersion: '1.36.3' }
  const resource = clusterSettings({ ...settings, isHighlyAvailable }, {})
  const probe = resource.probe as ApiProbe<{ changes: { attribute: string }[] }, NodesWriter>
  return {
    differing: async () => expectPresent(await probe.read(nodes), 'It').changes.map(({ attribute }) => attribute),
    apply: () => resource.apply(nodes, absent),
    patches,
  }
}

test("the API's defaults, the user's resource limits and missing objects are no difference", async () => {
  const limited = coredns({ terminationMessagePolicy: 'File', resources: { limits: { memory: '1Gi' } } })
  expect(await lab([kubeletConfig(), limited, clusterInfo('https://10.0.0.10:6443')]).differing()).toEqual([])
})

test('names the field, line or flag that differs', async () => {
  const changed = [kubeletConfig('maxPods: 3'), coredns({ image: 'coredns:2' }), corefile('cache 5')]
  expect(await lab(changed).differing()).toEqual([
    'kubelet-config maxPods',
    'Deployment coredns image',
    'coredns Corefile',
  ])
})

test('with several control planes, joins are sent to the proxy, and no pod is restarted for that', async () => {
  const objects = [kubeletConfig(), coredns(), clusterInfo('https://10.0.0.10:6443')]
  const { differing, apply, patches } = lab(objects, { isHighlyAvailable: true })
  expect(await differing()).toEqual(['cluster-info server'])
  await apply()
  expect(patches).toEqual([['ConfigMap cluster-info', { data: clusterInfo('https://127.0.0.1:6444').data }]])
})

const pending = (value: unknown) => ({ annotations: { 'andamio.dev/restart-pending': value } })

test('pods that a killed run has left with the previous configuration are a difference', async () => {
  const marked = { ...coredns(), metadata: { ...metadata('coredns'), ...pending('true') } }
  expect(await lab([marked, corefile('cache 30')]).differing()).toEqual(['Deployment coredns restart'])
})

test('a new configuration restarts its pods, and is rolled back if they crash', async () => {
  const objects = [coredns(), corefile('cache 5')]
  const rollout = (Corefile: string) => [
    ['ConfigMap coredns', { data: { Corefile } }],
    ['Deployment coredns', { spec: { template: { metadata: { annotations: expect.anything() } } } }],
  ]
  const [begun, ended] = ['true', null].map(value => ['Deployment coredns', { metadata: pending(value) }])
  const [starting, crashing] = [lab(objects), lab(objects, { restartCount: 3 })]
  await starting.apply()
  expect(starting.patches).toEqual([begun, ...rollout('cache 30'), ended])
  await expect(crashing.apply()).rejects.toMatchObject({ failure: { code: 'setting-rolled-back' } })
  expect(crashing.patches).toEqual([begun, ...rollout('cache 30'), ...rollout('cache 5'), ended])
})
