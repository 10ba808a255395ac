import { join } from 'node:path'
import { expect, test } from 'vitest'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import { gatewayGroup } from '../../../kube/api/kinds.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { withField } from '../../../kube/manifest/normalize.ts'
import { stringsAt } from '../../../kube/manifest/references.ts'
import {
  clusterRole,
  crd,
  gateway,
  gatewayObject,
  httpListener,
  ingress,
  objectOf,
  route,
  ruleTo,
  textOf,
  withMetadata,
} from '../../../kube/manifest/testing/objects.ts'
import { systemsFact } from '../../../kube/systems/system.ts'
import { versions } from '../../../kube/versions.ts'
import { labObjects } from '../../../roles/manifests/role.ts'
import { viewOf } from '../../../roles/testing/role-fixture.ts'
import ingressSystem, { servesGatewayApi } from '../../../systems/ingress/system.ts'
import { wordFinding } from '../check/finding.ts'
import { lint } from '../check/object-checks.ts'
import { readApps } from './app.ts'

async function plan(apps: Readonly<Record<string, readonly AnyObject[] | string>>, gatewayApi = 'auto') {
  const names = Object.keys(apps)
  const files = Object.entries(apps).map(([name, app]) => [name, typeof app === 'string' ? app : textOf(app)])
  const read = await readApps({
    apps: Object.fromEntries(names.map(name => [name, { manifests: [name] }])),
    file: join(writeFolder(Object.fromEntries(files)), 'lab.yaml'),
    groups: new Map(),
    gatewayApi,
  })
  const facts = { [systemsFact]: [ingressSystem, ...read.map(({ system }) => system)] }
  const view = viewOf({ host: 'cluster', facts, others: { manifests: { folders: [] }, ingress: { gatewayApi } } })
  const catalog = labObjects(view)
  const own = catalog.objects.filter(({ bundle }) => names.includes(bundle.name))
  const findings = lint(catalog, own, { kubernetesVersion: versions.kubernetes.version, nodes: [], apps: names })
  return {
    isServed: servesGatewayApi(view),
    classes: stringsAt({ own }, 'own.object.spec.gatewayClassName'),
    findings: [...catalog.mistakes, ...findings.map(wordFinding)].map(({ message, next }) => `${message}. ${next}`),
  }
}

const web = objectOf('v1', 'Service', 'web', { spec: { ports: [{ port: 80 }] } })
const shop = [web, gateway('main'), route('shop')]
const oldCrds = ['Gateway', 'HTTPRoute'].map(kind =>
  withMetadata(withField(crd(gatewayGroup), ['spec', 'names'], { kind, plural: `${kind.toLowerCase()}s` }), {
    name: `${kind.toLowerCase()}s.${gatewayGroup}`,
    annotations: { [`${gatewayGroup}/bundle-version`]: 'v1.2.0' },
  }),
)
const controller = {
  ...clusterRole('envoy'),
  rules: [{ apiGroups: [gatewayGroup], resources: ['gateways/status'], verbs: ['update'] }],
}

test('the lab serves Gateway API only for apps that need it', async () => {
  const ownClass = gatewayObject('GatewayClass', 'traefik', { controllerName: 'traefik.io/gateway-controller' })
  expect(await plan({ shop: [...shop, ownClass] })).toEqual({ isServed: true, classes: ['traefik'], findings: [] })
  expect(await plan({ shop: [web, ingress('shop')] })).toMatchObject({ isServed: false })
  expect(await plan({ shop }, 'never')).toMatchObject({ isServed: false, classes: ['envoy'] })
  expect(await plan({}, 'always')).toMatchObject({ isServed: true })
  await expect(plan({}, 'on')).rejects.toThrow('gatewayApi cannot be "on"')
})

test('an app keeps its own CRDs and controller', async () => {
  expect(await plan({ shop, envoy: [...oldCrds, controller] })).toEqual({
    isServed: false,
    classes: ['envoy'],
    findings: [],
  })
})

test('the remedy for a missing Gateway works as it is printed', async () => {
  const shop = [web, route('shop', { parentRefs: [{ name: 'public', namespace: 'edge', sectionName: 'web' }] })]
  const { findings } = await plan({ shop })
  expect(findings).toEqual([expect.stringContaining('refers to Gateway edge/public, which no file declares')])
  expect(await plan({ shop, edge: findings[0]?.split('`')[1] ?? '' })).toMatchObject({ findings: [] })
})

test('two apps share a host name if their paths differ', async () => {
  const rules = [{ ...ruleTo('web'), matches: [{ path: { value: '/blog' } }] }]
  expect(await plan({ shop, blog: [route('blog', { hostnames: ['shop.test'], rules })] })).toMatchObject({
    findings: [],
  })
})

const secure = { ...httpListener, protocol: 'HTTPS', port: 443 }

test.each<readonly [string, readonly AnyObject[]]>([
  ['other brings the CRDs of Gateway API v1.2.0, but no app has a controller', oldCrds],
  [
    'of other and HTTPRoute default/shop of shop both claim http://shop.test/',
    [route('blog', { hostnames: ['shop.test'] })],
  ],
  ['Ingress default/shop of other and HTTPRoute default/shop of shop both claim', [ingress('shop')]],
  ['refers to Service default/wbe', [route('blog', { rules: [ruleTo('wbe')] })]],
  ['the port 81 of Service default/web', [route('blog', { rules: [ruleTo('web', { port: 81 })] })]],
  ['refers to Secret default/tls', [gateway('tls', [{ ...secure, tls: { certificateRefs: [{ name: 'tls' }] } }])]],
  ['http is not called web', [route('blog', { parentRefs: [{ name: 'main', sectionName: 'web' }] })]],
  [
    'only routes from the namespace default',
    [
      withMetadata(route('blog', { parentRefs: [{ name: 'main', namespace: 'default' }], rules: [] }), {
        namespace: 'blog',
      }),
    ],
  ],
  ['listens for HTTP on port 8080', [gateway('public'), gateway('admin', [{ ...httpListener, port: 8080 }])]],
  ['also gets the HTTP requests for old.test', [route('any', { hostnames: [] }), ingress('old')]],
  ['listens for TCP on port 5432', [gateway('db', [{ name: 'db', protocol: 'TCP', port: 5432 }])]],
  ['defines the kind TCPRoute', [route('db', {}, 'TCPRoute')]],
])('one finding says: %s', async (text, other) => {
  expect((await plan({ shop, other })).findings).toEqual([expect.stringContaining(text)])
})
