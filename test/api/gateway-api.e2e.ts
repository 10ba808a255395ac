/** The real Traefik serves the Gateways and routes of apps, which `up` applies to a real API server. */
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer, get, type IncomingMessage, type RequestListener } from 'node:http'
import http2 from 'node:http2'
import https from 'node:https'
import { join } from 'node:path'
import { buffer, text } from 'node:stream/consumers'
import { beforeAll, expect, test, vi } from 'vitest'
import { serve } from '../../engine/connection/testing/http.ts'
import { isError } from '../../engine/errors.ts'
import { createCaCertificate, createServerCertificate } from '../../engine/pki/x509.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { type AnyObject, refOf } from '../../kube/api/objects.ts'
import { crdsFileIn, downloadCrds, gatewayCrdsFact, readCrds } from '../../kube/manifest/gateway/crds.ts'
import { labGatewayClass } from '../../kube/manifest/gateway/routes.ts'
import { hasForeignCrds, readGatewayStatus } from '../../kube/manifest/gateway/status.ts'
import {
  gateway,
  gatewayObject,
  httpListener,
  ingress,
  route,
  ruleTo,
  secret,
  textOf,
  withMetadata,
} from '../../kube/manifest/testing/objects.ts'
import { findGatewayProblems } from '../../lab/apps/check/gateway-routes.ts'
import { readApps } from '../../lab/apps/read/app.ts'
import { gatewayCrds } from '../../mirror/gateway-api.ts'
import { folderOf } from '../../mirror/step-key.ts'
import { labObjects } from '../../roles/manifests/role.ts'
import { Cluster, type Lab, resourcesOf, viewOfLab } from '../support/manifests/cluster.ts'
import { backend, podAddress, printAddresses, startTraefik } from '../support/manifests/traefik.ts'

suiteNeeds('traefik')

const crds = await readCrds(crdsFileIn(await folderOf(cacheFolder(), gatewayCrds)))
const known = { [gatewayCrdsFact]: crds }
const authority = await createCaCertificate('test', 1)
const { key, certificate } = await createServerCertificate(authority, ['secure.test', 'through.test'], 1)

const prefix = (value: string) => ({ path: { type: 'PathPrefix', value } })
const filtered = (name: string, filter: object) => route(name, { rules: [{ ...ruleTo('web'), filters: [filter] }] })
const setHeader = { type: 'RequestHeaderModifier', requestHeaderModifier: { set: [{ name: 'mark', value: 'set' }] } }

const shop = [
  ...backend('web', 8080),
  ...backend('canary', 8081),
  ...backend('granted', 8081, 'other'),
  ...backend('private', 8081, 'other'),
  ...backend('grpc', 8082),
  ...backend('tls', 8083),
  { ...secret('certificate', { 'tls.crt': certificate, 'tls.key': key }), type: 'kubernetes.io/tls' },
  gatewayObject('GatewayClass', 'envoy', { controllerName: 'envoy.test/controller' }),
  gateway('main', [
    httpListener,
    {
      name: 'https',
      protocol: 'HTTPS',
      port: 443,
      hostname: 'secure.test',
      tls: { certificateRefs: [{ name: 'certificate' }] },
    },
    { name: 'tls', protocol: 'TLS', port: 443, hostname: 'through.test', tls: { mode: 'Passthrough' } },
  ]),
  gateway('moved', [{ ...httpListener, port: 8080, hostname: '*.moved.test' }]),
  route('moved', { parentRefs: [{ name: 'moved' }], hostnames: undefined }),
  route('shop', {
    rules: [
      ruleTo('web'),
      { ...ruleTo('canary'), matches: [prefix('/new'), { path: { type: 'Exact', value: '/exact' } }] },
      { ...ruleTo('canary'), matches: [{ headers: [{ name: 'mark', value: 'tester' }] }] },
    ],
  }),
  route('split', {
    rules: [{ backendRefs: [ruleTo('web', { weight: 3 }), ruleTo('canary')].flatMap(rule => rule.backendRefs) }],
  }),
  route('rewrite', {
    rules: [
      {
        ...ruleTo('web'),
        matches: [prefix('/api')],
        filters: [
          { type: 'URLRewrite', urlRewrite: { path: { type: 'ReplacePrefixMatch', replacePrefixMatch: '/' } } },
        ],
      },
    ],
  }),
  filtered('header', setHeader),
  route('secure', { parentRefs: [{ name: 'main', sectionName: 'https' }] }),
  route('through', { rules: [ruleTo('tls')] }, 'TLSRoute'),
  route(
    'grpc',
    { rules: [{ ...ruleTo('grpc'), matches: [{ method: { service: 'shop.Cart', method: 'Add' } }] }] },
    'GRPCRoute',
  ),
  route('granted', { rules: [ruleTo('granted', { namespace: 'other' })] }),
  withMetadata(
    gatewayObject('ReferenceGrant', 'routes', {
      from: [{ group: 'gateway.networking.k8s.io', kind: 'HTTPRoute', namespace: 'default' }],
      to: [{ group: '', kind: 'Service', name: 'granted' }],
    }),
    { namespace: 'other' },
  ),
  ingress('old'),
]

let cluster: Cluster

async function labWith(objects: readonly AnyObject[]): Promise<Lab> {
  const { folder } = cluster.controlPlane
  writeFileSync(join(folder, 'shop.yaml'), textOf(objects))
  const apps = await readApps({
    apps: { shop: { manifests: ['shop.yaml'] } },
    file: join(folder, 'lab.yaml'),
    groups: new Map(),
  })
  return { systems: apps.map(({ system }) => system), known, vars: { manifests: { readySeconds: 45 } } }
}

const echo =
  (name: string): RequestListener =>
  ({ url, headers }, response) =>
    void setTimeout(() => response.end([name, url, headers.mark].join(' ').trim()), url === '/slow' ? 200 : 0)

/** Without nodes, it is ready once its controller has seen it. This covers its later changes too. */
async function settleDaemonSet(): Promise<void> {
  const ref = { apiVersion: 'apps/v1', kind: 'DaemonSet', namespace: 'ingress', name: 'traefik' }
  await cluster.api.until('Traefik', 120, async () => (await cluster.api.find(ref)) !== undefined || 'it is not there')
  await cluster.api.patch(ref, { status: { observedGeneration: 100 } }, 'status')
}

beforeAll(async () => {
  cluster = await Cluster.start({ controllers: false })
  const empty = { vars: { ingress: { gatewayApi: 'always' } }, known }
  const beforeTheMirror = await cluster.check({ ...empty, known: {} })
  const [changes] = await Promise.all([cluster.converge(empty), settleDaemonSet()])
  expect(changes).toEqual(beforeTheMirror)
  const traefik = await startTraefik(cluster, viewOfLab(empty))
  const pods = [
    createServer(echo('web')),
    createServer(echo('canary')),
    http2.createServer((request, response) => {
      response.setHeader('content-type', 'application/grpc')
      response.addTrailers({ 'grpc-status': '0' })
      request.pipe(response)
    }),
    https.createServer({ key, cert: certificate }, echo('tls')),
  ].map((server, index) => server.listen(8080 + index, podAddress))
  return async () => {
    traefik.kill('SIGKILL')
    for (const pod of pods) pod.close()
    await cluster.stop()
  }
})

/** The status, with the target of a redirection or else what the pod got. */
async function fetchPage(url: string, headers = {}): Promise<string> {
  const { protocol, host, pathname } = new URL(url)
  const options = { host: '127.0.0.1', path: pathname, headers: { host, ...headers } }
  const request = protocol === 'http:' ? get(options) : https.get({ ...options, ca: authority.certificate })
  const [response] = (await once(request, 'response')) as [IncomingMessage]
  const body = await text(response)
  return `${response.statusCode} ${response.headers.location ?? body}`
}

function listFindings(lab: Lab) {
  const catalog = labObjects(viewOfLab(lab))
  return findGatewayProblems(catalog, catalog.objects)
}

test('`up` does what it has planned, and prints addresses that answer', async () => {
  const lab = await labWith(shop)
  expect(listFindings(lab)).toEqual([])
  await cluster.converge(lab)
  const { info, warning, best } = await printAddresses(cluster, viewOfLab(lab))
  expect(best).toMatch(/^http:\/\/\S+\.localhost:\d+\S* \(200 OK\); \d+ more with --verbose\n$/)
  expect(warning).toBe('')
  for (const url of ['http://rewrite.test/api', 'http://www.moved.test', 'https://secure.test', 'https://old.test'])
    expect(info).toContain(`${url}, with \`10.55.0.12 ${new URL(url).host}\` in /etc/hosts (200 OK)`)
})

test('a forwarded address comes with a command, and one that no route takes with a warning', async () => {
  const { info, warning } = await printAddresses(
    cluster,
    viewOfLab(await labWith([gateway('main'), route('late')])),
    false,
  )
  expect(info).toContain('curl --resolve late.test:8080:127.0.0.1 http://late.test:8080')
  expect(warning).toContain('GET http://late.test:8080 failed: 301')
})

test.each([
  ['http://shop.test/a', '200 web /a'],
  ['http://shop.test/new/a', '200 canary /new/a'],
  ['http://shop.test/newer', '200 web /newer'],
  ['http://shop.test/exact', '200 canary /exact'],
  ['http://shop.test/exact/a', '200 web /exact/a'],
  ['http://a.b.moved.test/', '200 web /'],
  ['http://rewrite.test/api/notes', '200 web /notes'],
  ['http://header.test/', '200 web / set'],
  ['http://granted.test/', '200 canary /'],
  ['https://secure.test/', '200 web /'],
  ['https://through.test/', '200 tls /'],
  ['http://old.test/a', '301 https://old.test/a'],
  ['http://unknown.test/', '301 https://unknown.test/'],
])('%s: %s', async (url, answer) => expect(await fetchPage(url)).toBe(answer))

test('a header selects a rule', async () => {
  expect(await fetchPage('http://shop.test/', { mark: 'tester' })).toBe('200 canary / tester')
  expect(await fetchPage('http://shop.test/', { mark: 'user' })).toBe('200 web / user')
})

test('weights split the requests', async () => {
  const answers = await Promise.all(Array.from({ length: 40 }, () => fetchPage('http://split.test/')))
  expect(['web', 'canary'].map(name => answers.filter(answer => answer.includes(name)).length)).toEqual([30, 10])
})

test('a gRPC call arrives with its message, and returns its trailers', async ({ onTestFinished }) => {
  const session = http2.connect('http://127.0.0.1')
  onTestFinished(() => session.destroy())
  const message = Buffer.from([0, 0, 0, 0, 2, 8, 7])
  const headers = { ':method': 'POST', ':authority': 'grpc.test', 'content-type': 'application/grpc', te: 'trailers' }
  const call = (path: string) => session.request({ ...headers, ':path': path }).end(message)
  const add = call('/shop.Cart/Add')
  expect(await Promise.all([buffer(add), once(add, 'trailers').then(([all]) => all['grpc-status'])])).toEqual([
    message,
    '0',
  ])
  expect((await once(call('/shop.Cart/Remove'), 'response'))[0][':status']).not.toBe(200)
})

test('what the plan calls ignored has no effect, and the filter of an unshared backend works', async () => {
  const lab = await labWith([
    ...shop,
    ...backend('unshared', 8080),
    gateway('fixed', [httpListener], { addresses: [{ value: '10.1.2.3' }] }),
    route('lax', {
      parentRefs: [{ name: 'fixed' }],
      rules: [{ ...ruleTo('unshared', { filters: [setHeader] }), timeouts: { request: '1ms' } }],
    }),
  ])
  expect(listFindings(lab).map(isError)).toEqual([false, false, false])
  await cluster.up(lab)
  await expect.poll(() => fetchPage('http://lax.test/slow'), { timeout: 10_000 }).toBe('200 web /slow set')
})

test('what the plan calls unsupported fails', async () => {
  const routes = [
    filtered('mirror', { type: 'RequestMirror', requestMirror: { backendRef: { name: 'canary', port: 80 } } }),
    filtered('cors', { type: 'CORS', cors: { allowOrigins: ['https://shop.test'] } }),
    filtered('extension', {
      type: 'ExtensionRef',
      extensionRef: { group: 'traefik.io', kind: 'Middleware', name: 'a' },
    }),
  ]
  const lab = await labWith([...shop, ...routes])
  expect(listFindings(lab).map(isError)).toEqual([true, true, true])
  await expect(cluster.up(lab)).rejects.toMatchObject({ failure: { cause: 'Traefik lacks the filter RequestMirror' } })
  for (const { metadata } of routes)
    await expect.poll(() => fetchPage(`http://${metadata.name}.test/`), { timeout: 10_000 }).toMatch(/^500/)
})

test('`up` fails with the reason of each rejection, which the plan has foreseen', async () => {
  const rejected = [
    gateway('ports', [httpListener, { ...httpListener, name: 'admin', port: 9090 }]),
    route('orphan', { parentRefs: [{ name: 'absent' }] }),
    route('stranger', { parentRefs: [{ name: 'moved' }] }),
    route('private', { rules: [ruleTo('private', { namespace: 'other' })] }),
  ]
  const lab = await labWith([...shop, ...rejected])
  expect(listFindings(lab).map(({ declared }) => declared.ref.name)).toEqual(
    rejected.map(({ metadata }) => metadata.name),
  )
  await expect(cluster.up(lab)).rejects.toMatchObject({
    failure: {
      message: 'Gateway ports cannot become ready',
      cause: expect.stringMatching(/^listener admin: PortUnavailable/),
      stderr: [/Gateway default\/absent does not exist/, /NoMatchingListenerHostname/, /RefNotPermitted/].map(reason =>
        expect.stringMatching(reason),
      ),
    },
  })
  expect(await fetchPage('http://private.test/')).toMatch(/^500/)
  await cluster.converge(await labWith(shop))
})

test("another controller's Gateway is not judged", async () => {
  const live = withMetadata(gateway('foreign'), { namespace: 'default' })
  await cluster.api.create(live)
  expect(await readGatewayStatus(cluster.api, live)).toBeUndefined()
})

async function listLosses(lab: Lab): Promise<readonly string[]> {
  const losses = new Set<string>()
  const watch = (resource: AnyResource): AnyResource => ({
    ...resource,
    diff(current, will) {
      const changes = resource.diff(current, will)
      for (const { what } of changes.flatMap(({ loses = [] }) => loses)) losses.add(what)
      return changes
    },
  })
  await cluster.play(resourcesOf(lab, false).map(watch), true)
  return [...losses]
}

test('turning Gateway API off is a loss if a route was made by hand, and the route is kept', async () => {
  const lab = await labWith([...backend('web', 8080), ingress('old')])
  expect(await listLosses(lab)).toEqual([])
  const homework = withMetadata(route('homework'), { namespace: 'default' })
  await cluster.api.create(homework)
  // Traefik is updated in the first lab, and pruned in the second.
  for (const next of [lab, await labWith(backend('web', 8080))])
    expect(await listLosses(next)).toEqual([
      'the gateway that serves HTTPRoute default/homework (not created by andamio)',
    ])
  await cluster.converge(lab)
  expect(await cluster.api.find(labGatewayClass)).toBeUndefined()
  expect(await cluster.api.find(refOf(homework))).toBeDefined()
})

test('CRDs that were installed by hand are not replaced', async () => {
  expect(await hasForeignCrds(cluster.api)).toBe(false)
  cluster.kubectl('label crd --all andamio.dev/owned-by-')
  expect(await hasForeignCrds(cluster.api)).toBe(true)
  await expect(cluster.up(await labWith(shop))).rejects.toMatchObject({
    failure: { code: 'manifest-not-ours', next: expect.stringContaining('gatewayApi: never') },
  })
})

test('without the mirror, only the pinned CRDs are downloaded, and only once', async () => {
  vi.stubEnv('XDG_CACHE_HOME', writeFolder())
  const bodies = ['<html>Sign in</html>', textOf(crds).replaceAll('v1.5.1', 'v1.4.0'), textOf(crds)]
  const url = await serve((_, response) => response.end(bodies.shift()))
  while (bodies.length > 1)
    await expect(downloadCrds(url)).rejects.toMatchObject({ failure: { code: 'package-altered' } })
  expect(await readCrds(await downloadCrds(url))).toEqual(crds)
  expect(await readCrds(await downloadCrds(url))).toEqual(crds)
})
