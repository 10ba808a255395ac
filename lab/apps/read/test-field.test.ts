import { expect, test } from 'vitest'
import { parse } from 'yaml'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { configMap, deployment, ingress, job, objectOf } from '../../../kube/manifest/testing/objects.ts'
import { checkTargets, draftTest } from './test-field.ts'

const web = deployment('web')
const service = (name: string, type: string, ...ports: readonly object[]) =>
  objectOf('v1', 'Service', name, { spec: { type, selector: { app: 'web' }, ports } })

test.each<[readonly AnyObject[], string]>([
  [
    [web, service('web', 'NodePort', { port: 80 }), ingress('shop', { path: '/api(/|$)' })],
    'http: ingress/shop, path: /api',
  ],
  [
    [web, service('inner', 'ClusterIP', { port: 80 }), service('web', 'NodePort', { port: 5000 })],
    'http: service/web, path: /',
  ],
  [
    [web, service('web', 'ClusterIP', { port: 9090 }, { port: 81, name: 'http' })],
    'http: service/web, port: 81, path: /',
  ],
  [[web, service('broker', 'NodePort', { port: 32002, nodePort: 32002 })], 'run: ./CLIENT 127.0.0.1 32002'],
  [[web, service('my-db', 'ClusterIP', { port: 5432 })], 'run: ./CLIENT 127.0.0.1 $MY_DB_SERVICE_PORT'],
  [[job('report')], 'run: COMMAND'],
])('draft %# is a test that the plan accepts', (objects, check) => {
  const line = draftTest(objects) ?? ''
  expect(line).toBe(`test: [{ ${check} }]`)
  expect(checkTargets(parse(line), objects)).toEqual([])
})

test('an app without pods gets no draft', () => expect(draftTest([configMap('settings')])).toBeUndefined())
