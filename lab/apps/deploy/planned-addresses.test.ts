import { expect, test } from 'vitest'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { deployment, job, objectOf, service, textOf } from '../../../kube/manifest/testing/objects.ts'
import { writeLabProject } from '../../testing/plan-project.ts'

const backend = { service: { name: 'web', port: { number: 80 } } }
const paths = [{ path: '/', pathType: 'Prefix', backend }]
const ingress = objectOf('networking.k8s.io/v1', 'Ingress', 'web', {
  spec: { rules: [{ host: 'shop.example.org', http: { paths } }] },
})
const page = deployment('page', { container: { image: 'ana/page', ports: [{ containerPort: 8000 }] } })
const cache = deployment('web', { container: { image: 'redis' } })

test.each<[string, readonly AnyObject[], RegExp]>([
  [
    'an Ingress and a NodePort',
    [deployment('web'), service('web', 30080), ingress],
    /^http:\/\/shop.example.org.localhost:\d+\/ for Ingress web\n127.0.0.1:30080 for Service web\n {2}after: .* forward --inventory/,
  ],
  [
    'only inner ports',
    [cache, service('web'), page],
    /^127.0.0.1:8000 for Deployment page\n.* kubectl port-forward -n default deployment\/page 8000:8000\n127.0.0.1:8080 for Service web\n.* forward .*8080:default\/web:80/,
  ],
  [
    'two Services of one port',
    ['api', 'web'].flatMap(name => [deployment(name), service(name)]),
    /^127.0.0.1:8080 for Service api\n127.0.0.1:8081 for Service web\n.* 8080:default\/api:80 8081:default\/web:80/,
  ],
  ['no port', [job('count')], /^will have no address/],
])('the plan of an app with %s ends with its ways in', { timeout: 60_000 }, async (_, objects, expected) => {
  const { events } = await writeLabProject({ 'a.yaml': textOf(objects) }).up()
  const rows = events.filter(event => event.type === 'notice').filter(({ entry }) => entry?.key === 'app shop')
  expect(rows.map(({ text }) => text)).toEqual([expect.stringMatching(expected)])
})
