import { expect, test } from 'vitest'
import { warnOfMissingAuthSecret } from './nginx.ts'

test('warns of an Ingress whose authentication needs a Secret that no app has', () => {
  const annotations = { 'nginx.ingress.kubernetes.io/auth-secret': 'shop/users' }
  const ingress = { apiVersion: 'networking.k8s.io/v1', kind: 'Ingress', metadata: { name: 'web', annotations } }
  const secret = { apiVersion: 'v1', kind: 'Secret', metadata: { name: 'users' } }
  expect(warnOfMissingAuthSecret(ingress, [ingress])).toEqual([expect.stringContaining('open to everyone')])
  expect(warnOfMissingAuthSecret(ingress, [ingress, secret])).toEqual([])
  expect(warnOfMissingAuthSecret({ ...ingress, metadata: { name: 'web' } }, [])).toEqual([])
})
