import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import type { AppEntry } from '../../../engine/inventory/app-entry.ts'
import { nodePortsOf } from '../../../kube/api/errors.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { imageContext } from '../../../kube/images/context.ts'
import { releasedBuildOf } from '../../../kube/images/released.ts'
import { softwareFact, softwareOf } from '../../../kube/lab-versions.ts'
import { findWithheldReason } from '../../../kube/manifest/ingress-access.ts'
import { fieldAt } from '../../../kube/manifest/read/parsed.ts'
import { stringsAt, valuesAt } from '../../../kube/manifest/references.ts'
import { deployment, ingress, objectOf, service, textOf, withMetadata } from '../../../kube/manifest/testing/objects.ts'
import { systemsFact, systemsOf } from '../../../kube/systems/system.ts'
import { labObjects } from '../../../roles/manifests/role.ts'
import { type LabFixture, viewOf } from '../../../roles/testing/role-fixture.ts'
import ingressSystem from '../../../systems/ingress/system.ts'
import { keepsMetalLbFact } from '../../../systems/metallb/presence.ts'
import loadBalancers from '../../../systems/metallb/system.ts'
import policies from '../../../systems/policies/system.ts'
import serviceLb from '../../../systems/service-lb/system.ts'
import { writeProject } from '../testing/project.ts'
import { type App, readApps } from './app.ts'

interface Lab extends Pick<LabFixture, 'facts' | 'others'> {
  readonly entry?: AppEntry
}

/** What `up` would apply for an app with these objects. */
async function plan(objects: readonly AnyObject[], { entry, facts, others }: Lab = {}) {
  const file = join(writeProject({ 'all.yaml': textOf(objects) }), 'lab.yaml')
  const [app] = (await readApps({ apps: { shop: { folder: '.', ...entry } }, file, groups: new Map() })) as [App]
  const view = viewOf({
    host: 'cluster',
    facts: { [systemsFact]: [ingressSystem, loadBalancers, policies, serviceLb, app.system], ...facts },
    others: { manifests: { folders: [] }, ...others },
  })
  const applied = labObjects(view).objects
  const find = (name: string, system = 'shop') =>
    applied.findLast(({ bundle, ref }) => bundle.system === system && ref.name === name)?.object as AnyObject
  return {
    ...app,
    warnings: app.warnings,
    find,
    systems: systemsOf(view).map(({ system }) => system.name),
  }
}

describe('a NetworkPolicy', () => {
  const policy = (from: readonly object[]) =>
    objectOf('networking.k8s.io/v1', 'NetworkPolicy', 'web', { spec: { podSelector: {}, ingress: [{ from }] } })

  test('is enforced, and admits nobody else', async () => {
    const { systems, find } = await plan([policy([{ podSelector: { matchLabels: { app: 'api' } } }])])
    expect(systems).toEqual(['policies', 'shop'])
    expect(valuesAt(find('web'), 'spec.ingress.from')).toHaveLength(1)
  })

  test("that admits ingress-nginx admits the lab's controller too", async () => {
    const matchLabels = { 'kubernetes.io/metadata.name': 'ingress-nginx' }
    const { find } = await plan([policy([{ namespaceSelector: { matchLabels } }])])
    expect(stringsAt(find('web'), 'spec.ingress.from.podSelector.matchLabels.app')).toEqual(['traefik'])
  })
})

describe('an Ingress', () => {
  const annotated = (object: AnyObject, annotations: Readonly<Record<string, string>>) =>
    withMetadata(object, {
      annotations: Object.fromEntries(
        Object.entries(annotations).map(([key, value]) => [
          key.includes('/') ? key : `nginx.ingress.kubernetes.io/${key}`,
          value,
        ]),
      ),
    })
  const classOf = (object: AnyObject) => stringsAt(object, 'spec.ingressClassName').join()
  const login = { 'auth-type': 'basic', 'auth-secret': 'logins' }

  const { tag } = releasedBuildOf(imageContext('ingress', 'linux/amd64')) ?? {}
  const software = { ...softwareOf(viewOf({ host: 'cp' })), images: { 'ingress linux/amd64': { tag } } }
  const patched = { facts: { [softwareFact]: software } }

  test.each([
    ['nginx', { 'kubernetes.io/ingress.class': 'nginx' }],
    ['nginx', { 'rewrite-target': '/' }],
    ['nginx', login],
    ['nginx', { 'whitelist-source-range': '10.0.0.0/8' }],
    ['nginx', { 'configuration-snippet': 'add_header Access-Control-Allow-Origin *;\nadd_header X deny;' }],
    ['traefik', {}],
    ['traefik', { 'alb.ingress.kubernetes.io/auth-type': 'none' }],
    ['not-served', { 'denylist-source-range': '10.0.0.0/8' }],
    ['not-served', { 'server-snippet': 'location /admin { deny all; }' }],
    ['not-served', { 'configuration-snippet': 'if ($http_x != "1") {\n  return 403;\n}' }],
    ['not-served', { 'konghq.com/plugins': 'key-auth' }],
    ['not-served', { 'k8s.apisix.apache.org/blocklist-source-range': '10.0.0.0/8' }],
    ['traefik', { 'konghq.com/strip-path': 'true' }],
    ['not-served', { 'nginx.org/basic-auth-secret': 'logins' }],
    ['not-served', { 'alb.ingress.kubernetes.io/auth-type': 'oidc' }],
  ])('gets the class %s for %j', async (name, annotations) => {
    const { find } = await plan([annotated(ingress('web'), annotations)], patched)
    expect(classOf(find('web'))).toBe(name)
    expect(find('web').metadata.annotations?.['kubernetes.io/ingress.class'] ?? name).toBe(name)
  })

  test('is served if all its annotations are commented out', async () => {
    const object = ingress('web')
    Object.assign(object.metadata, { annotations: null })
    expect(classOf((await plan([object])).find('web'))).toBe('traefik')
  })

  test('is not served if its entry turns off the annotations for its login', async () => {
    const lab = { ...patched, entry: { ingress: 'traefik' } } as const
    const { find } = await plan([annotated(ingress('web'), login)], lab)
    expect(findWithheldReason(find('web'))).toMatch(/^Traefik cannot enforce .*auth-type/)
  })

  test('is not served if its Service has a plugin of Kong', async () => {
    const service = annotated(objectOf('v1', 'Service', 'web'), { 'konghq.com/plugins': 'key-auth' })
    const { find } = await plan([withMetadata(ingress('web'), { name: 'entry' }), service], patched)
    expect(findWithheldReason(find('entry'))).toContain("Service web's konghq.com/plugins")
  })

  test('with a login is not served by the old Traefik, and neither is another way to its pages', async () => {
    const objects = [
      annotated(ingress('shop', { path: '/admin' }), login),
      withMetadata(ingress('shop'), { name: 'rest' }),
      annotated(ingress('confined', { path: '/api(.*)' }), { 'rewrite-target': '/public/$1' }),
      annotated(ingress('plain', { path: '/api(/|$)(.*)' }), { 'rewrite-target': '/$2' }),
    ]
    const reasonsOn = async (lab?: Lab) => {
      const { find } = await plan(objects, lab)
      return objects.map(({ metadata }) => findWithheldReason(find(metadata.name)))
    }
    expect(await reasonsOn()).toEqual([
      expect.stringMatching(/Traefik 3\.7\.1.* authentication/),
      'it would expose what Ingress shop has to protect',
      expect.stringMatching(/Traefik 3\.7\.1.* rewrite-target/),
      undefined,
    ])
    expect(await reasonsOn(patched)).toEqual(objects.map(() => undefined))
  })
})

describe('a LoadBalancer', () => {
  const balancer = (name: string, port: number, spec = {}) =>
    objectOf('v1', 'Service', name, { spec: { type: 'LoadBalancer', ports: [{ port }], ...spec } })

  const web = balancer('web', 8080)
  const ranges = { loadBalancerSourceRanges: ['192.0.2.7/32'] }
  const hasMetalLb = { facts: { [keepsMetalLbFact]: () => true } }
  const configOf = ({ find }: Awaited<ReturnType<typeof plan>>) =>
    JSON.parse(String(fieldAt(find('service-lb-ports', 'service-lb'), ['data', 'config.json'])))

  test('needs neither MetalLB nor an external IP in its spec', async () => {
    const planned = await plan([web])
    expect(planned.systems).toEqual(['service-lb', 'shop'])
    expect(planned.find('web').spec).toEqual(web.spec)
    expect(configOf(planned)).toMatchObject({ hasMetalLb: false, publicAddress: '10.55.0.11' })
  })

  test.each<[string, Lab, AnyObject[]]>([
    ['has it', hasMetalLb, []],
    ['names its addresses', { others: { 'load-balancers': { addresses: '10.55.0.64/28' } } }, []],
    ['has a pool for it', {}, [objectOf('metallb.io/v1beta1', 'IPAddressPool', 'own')]],
  ])('gets MetalLB too, without an ingress controller, in a lab that %s', async (_, lab, objects) => {
    const planned = await plan([web, ...objects], lab)
    expect(planned.systems.toSorted()).toEqual(['load-balancers', 'service-lb', 'shop'])
    expect(configOf(planned)).toMatchObject({ hasMetalLb: true, reserved: { '8080/TCP': 'default/web' } })
  })

  test('is what a lab keeps MetalLB for, and only the inventory puts the ingress behind that', async () => {
    expect((await plan([service('web')], hasMetalLb)).systems).toEqual(['shop'])
    const { find } = await plan([web], { others: { 'load-balancers': { installed: true } } })
    expect(find('ingress', 'ingress').spec).toMatchObject({ type: 'LoadBalancer' })
  })

  test('gets its port as its NodePort, unless another Service has that or it has source ranges', async () => {
    const objects = [balancer('server', 32001), balancer('late', 32002), balancer('closed', 32003, ranges), web]
    const { find } = await plan([...objects, service('broker', 32002)])
    expect(objects.map(({ metadata }) => nodePortsOf(find(metadata.name)))).toEqual([[32001], [], [], []])
  })

  test('that answers only beside its pods gets that NodePort only if they read the address of their node', async () => {
    const local = balancer('server', 32001, { externalTrafficPolicy: 'Local' })
    const env = [{ name: 'NODE', valueFrom: { fieldRef: { fieldPath: 'status.hostIP' } } }]
    const plans = [await plan([local]), await plan([local, deployment('pods', { container: { env } })])]
    expect(plans.map(({ find }) => nodePortsOf(find('server')))).toEqual([[], [32001]])
  })

  test('has its ports reserved, unless the node or another Service has one of them', async () => {
    const planned = await plan([
      web,
      balancer('second', 8080),
      balancer('datagrams', 0, { ports: [{ port: 8080, protocol: 'UDP' }] }),
      balancer('git', 0, { ports: [{ port: 3000 }, { port: 22 }] }),
      balancer('late', 32002),
      service('broker', 32002),
      balancer('local', 9000, { externalTrafficPolicy: 'Local' }),
      balancer('closed', 9001, ranges),
    ])
    expect(configOf(planned).reserved).toEqual({
      '8080/TCP': 'default/web',
      '8080/UDP': 'default/datagrams',
      '9000/TCP': 'default/local',
      '9001/TCP': 'default/closed',
    })
  })
})
