import { expect, test } from 'vitest'
import type { ClusterReader } from '../api/reader.ts'
import { checkMirrorPods } from './mirror-pods.ts'

// Annotations as kubelet 1.37.3 writes them.
const pod = (name: string, config: Record<string, string>, ready = 'True') => ({
  metadata: {
    name,
    annotations: Object.fromEntries(
      Object.entries(config).map(([key, value]) => [`kubernetes.io/config.${key}`, value]),
    ),
  },
  status: { phase: 'Running', conditions: [{ type: 'Ready', status: ready }] },
})

const known = [pod('etcd-cp', { source: 'file', hash: 'new' }), pod('flannel', { source: 'api' })]
const check = (mirrors: readonly object[], ofKubelet = known) =>
  checkMirrorPods(
    { listKubeletPods: async () => ofKubelet, list: async () => mirrors } as unknown as ClusterReader,
    'cp',
  )

test("a ready mirror pod counts only with the new kubelet's hash", async () => {
  expect(await check([pod('etcd-cp', { mirror: 'old' })])).toBe('not ready: etcd-cp')
  expect(await check([pod('etcd-cp', { mirror: 'new' }, 'False')])).toBe('not ready: etcd-cp')
  expect(await check([pod('etcd-cp', { mirror: 'new' })])).toBe(true)
})

test('a kubelet without static pods has not started yet', async () => {
  expect(await check([pod('etcd-cp', { mirror: 'old' })], [])).toMatch(/has not read its manifests/)
})
