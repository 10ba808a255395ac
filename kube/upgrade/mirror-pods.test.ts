import { expect, test } from 'vitest'
import type { ClusterReader } from '../api/reader.ts'
import { checkApiServerPod } from './mirror-pods.ts'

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

const name = 'kube-apiserver-cp'
const known = [pod(name, { source: 'file', hash: 'new' }), pod('flannel', { source: 'api' })]
const check = (mirror: object | undefined, ofKubelet = known) =>
  checkApiServerPod(
    { listKubeletPods: async () => ofKubelet, get: async () => mirror } as unknown as ClusterReader,
    'cp',
  )

test("a ready mirror pod counts only with the new kubelet's hash", async () => {
  expect(await check(undefined)).toBe(`${name} is not ready`)
  expect(await check(pod(name, { mirror: 'old' }))).toBe(`${name} is not ready`)
  expect(await check(pod(name, { mirror: 'new' }, 'False'))).toBe(`${name} is not ready`)
  expect(await check(pod(name, { mirror: 'new' }))).toBe(true)
})

test('a kubelet without static pods has not started yet', async () => {
  expect(await check(pod(name, { mirror: 'old' }), [])).toMatch(/has not read its manifests/)
})
