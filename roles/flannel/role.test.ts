import { expect, test } from 'vitest'
import { absent, present } from '../../engine/resource/resource.ts'
import { readFolder } from '../../kube/manifest/folders.ts'
import { defaultPodSubnet, flannelVars } from '../../kube/nodes/pod-network.ts'
import { images } from '../../kube/versions.ts'
import { changesOnEmptyHost, names, resourcesOf } from '../testing/role-fixture.ts'
import { flannel } from './role.ts'

test('Flannel is applied in order, and only the control plane is waited for', () => {
  const resources = resourcesOf(flannel, { host: 'cluster' })
  expect(names(resources)).toEqual([
    'manifest Namespace kube-flannel',
    'manifest ServiceAccount kube-flannel/flannel',
    'manifest ClusterRole flannel',
    'manifest ClusterRoleBinding flannel',
    'manifest ConfigMap kube-flannel/flannel',
    'manifest DaemonSet kube-flannel/flannel',
    'pods-ready flannel on cp',
    'nodes-ready cp',
  ])
  expect(changesOnEmptyHost(resources, 'nodes-ready cp')).toEqual({ cp: 'ready' })
})

test('its files have the images of the versions file and the pod network of this cluster, and contain valid JSON', () => {
  const objects = readFolder('flannel', {
    images,
    network: flannelVars.vars,
    apiAddress: '10.55.0.10',
    apiPort: 6443,
  }).documents.map(({ object }) => object)
  const text = JSON.stringify(objects)
  expect(text).toContain(images.flannel)
  expect(text).toContain(images.flannelCniPlugin)
  expect(text).toContain('10.55.0.10')
  const { data } = objects.find(({ kind }) => kind === 'ConfigMap') as unknown as { data: Record<string, string> }
  expect(JSON.parse(data['net-conf.json'] ?? '')).toEqual({ Network: defaultPodSubnet, Backend: { Type: 'vxlan' } })
  expect(JSON.parse(data['10-flannel.conflist'] ?? '').plugins).toHaveLength(2)
})

test('a backend and an MTU reach the configuration, and replace the pods', () => {
  const read = (network: object) =>
    readFolder('flannel', {
      images,
      network: { ...flannelVars.vars, ...network },
      apiAddress: '10.55.0.10',
      apiPort: 6443,
    })
      .documents.map(({ object }) => object)
      .slice(-2) as unknown as [{ data: Record<string, string> }, { spec: { template: { metadata: object } } }]
  const [{ data }] = read({ backend: 'host-gw', mtu: 1400, subnet: '10.42.0.0/16' })
  expect(JSON.parse(data['net-conf.json'] ?? '')).toEqual({ Network: '10.42.0.0/16', Backend: { Type: 'host-gw' } })
  expect(JSON.parse(data['10-flannel.conflist'] ?? '').plugins[0].delegate.mtu).toBe(1400)
  const pods = [{}, { backend: 'host-gw' }, { mtu: 1400 }, { mtu: 1300 }].map(
    one => read(one)[1].spec.template.metadata,
  )
  expect(pods[0]).toEqual({ labels: { app: 'flannel' } })
  expect(new Set(pods.map(metadata => JSON.stringify(metadata))).size).toBe(4)
})

test('a change of Flannel waits for its new pods, unless a node is not ready', async () => {
  const changed = resourcesOf(flannel, { host: 'cluster' }).find(({ id }) => id === 'DaemonSet kube-flannel/flannel')
  const answers: unknown[] = []
  const writerWith = (nodeIsReady: boolean, updated: number) => ({
    find: async () => undefined,
    apply: async () => undefined,
    list: async () => [{ status: { conditions: [{ type: 'Ready', status: nodeIsReady ? 'True' : 'False' }] } }],
    get: async () => ({
      apiVersion: 'apps/v1',
      kind: 'DaemonSet',
      metadata: { generation: 2 },
      status: { observedGeneration: 2, desiredNumberScheduled: 4, updatedNumberScheduled: updated, numberAvailable: 4 },
    }),
    until: async (_what: string, _limit: number, ask: () => Promise<unknown>) => answers.push(await ask()),
  })
  for (const writer of [writerWith(true, 1), writerWith(true, 4), writerWith(false, 1)])
    await changed?.apply(writer as never, present({}) as never)
  await changed?.apply(writerWith(true, 1) as never, absent as never)
  expect(answers).toEqual(['1 of 4 updated', true, true])
})
