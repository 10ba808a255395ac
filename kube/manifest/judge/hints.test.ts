import { expect, test } from 'vitest'
import type { AnyObject } from '../../api/objects.ts'
import { configMap, deployment, service, withMetadata, workload } from '../testing/objects.ts'
import { crashed, podOf } from '../testing/pods.ts'
import { snapshotOf } from './testing/scene.ts'
import { judge } from './verdict.ts'

const calling = (value: string, pod = {}) => deployment('web', { pod, container: { env: [{ name: 'URL', value }] } })
const api = [deployment('api'), service('api')]
const store = (serviceName: string) => [
  calling('http://db-0.peers:80'),
  workload('StatefulSet', 'db', { labels: { app: 'peers' }, spec: { serviceName, replicas: 0 } }),
  service('peers'),
]
const mounting = (subPath: string, more = {}) => [
  deployment('web', {
    pod: { volumes: [{ name: 'files', configMap: { name: 'settings', ...more } }] },
    container: { volumeMounts: [{ name: 'files', mountPath: '/etc/app.yml', subPath }] },
  }),
  configMap('settings', { 'app.yml': '' }),
]

const log = 'getaddrinfo ENOTFOUND'

function adviseOn(objects: readonly AnyObject[]) {
  const all = [service('web', 30001), ...objects]
  const [works, answers, crashes] = [{}, { answer: '500 Oops' }, { pods: { web: podOf('web', crashed()) } }].map(
    scene => judge(snapshotOf({ objects: all, log, ...scene })),
  )
  expect([works?.state, answers?.state, crashes?.state]).toEqual(['works', 'fails', 'fails'])
  return [answers, crashes].map(verdict => verdict?.problems[0]?.next)
}

test.each<[string, readonly AnyObject[], readonly AnyObject[]]>([
  [
    '`dnsPolicy: ClusterFirstWithHostNet`',
    [calling('http://api', { hostNetwork: true }), ...api],
    [calling('http://api', { hostNetwork: true, dnsPolicy: 'ClusterFirstWithHostNet' }), ...api],
  ],
  [
    '`dnsPolicy: ClusterFirst`',
    [calling('http://api', { dnsPolicy: 'Default' }), ...api],
    [calling('http://example.org', { dnsPolicy: 'Default' }), ...api],
  ],
  ['`serviceName: peers`', store('db'), store('peers')],
  ['subPath app.yaml', mounting('app.yaml'), mounting('app.yml')],
  [
    'one of: conf/a.yml',
    ...(['app.yml', 'conf'].map(path => mounting(path, { items: [{ key: 'app.yml', path: 'conf/a.yml' }] })) as [
      AnyObject[],
      AnyObject[],
    ]),
  ],
])('a failure gets the hint %s', (text, wrong, right) => {
  expect(adviseOn(wrong)).toEqual(Array(2).fill(expect.stringContaining(text)))
  expect(adviseOn(right)).toEqual(Array(2).fill(expect.stringContaining("The app's Services")))
})

test('a Service of another namespace is listed under the name that the pod needs', () => {
  const objects = [calling('http://api'), withMetadata(service('api'), { namespace: 'back' })]
  expect(adviseOn(objects)).toEqual(Array(2).fill(expect.stringContaining('Services: web, api.back.')))
})
