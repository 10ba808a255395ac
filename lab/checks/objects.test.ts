import { expect, test } from 'vitest'
import type { ClusterReader } from '../../kube/api/reader.ts'
import { withFileNode } from '../../kube/manifest/file-nodes.ts'
import { withSafeStrategy } from '../../kube/manifest/safeguards.ts'
import { deployment } from '../../kube/manifest/testing/objects.ts'
import type { CheckOf } from './forms.ts'
import { ClusterObjects } from './objects.ts'

const written = deployment('db', {
  pod: { volumes: [{ name: 'v', hostPath: { path: '/data' } }] },
  container: { image: 'postgres:17', volumeMounts: [{ name: 'v', mountPath: '/data' }] },
})
const reader = {
  readiness: async () => ({ ready: true }),
  get: async () => withSafeStrategy(withFileNode(written, 'worker2')),
  openApi: () => Promise.reject(new Error('no schema')),
} as unknown as ClusterReader

test.each([
  [{ 'spec.strategy.type': 'Recreate' }, /RollingUpdate/],
  [{ 'spec.template.spec.nodeSelector': { exists: true } }, /nodeSelector/],
])('what the lab has added does not pass %j', async (fields, saw) => {
  const check = { get: 'deployment/db', expect: fields } as unknown as CheckOf<'get'>
  await expect(new ClusterObjects(async () => reader).evaluate(check, () => undefined)).rejects.toThrow(saw)
})
