/** Each annotation that counts as supported, on the real Traefik, with a large request and a large response. */
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import http, { type IncomingMessage, type RequestListener } from 'node:http'
import https from 'node:https'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { beforeAll, expect, test, vi } from 'vitest'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import type { AnyObject } from '../../kube/api/objects.ts'
import { ingress, objectOf, textOf, withMetadata } from '../../kube/manifest/testing/objects.ts'
import { readApps } from '../../lab/apps/read/app.ts'
import { manifestObjects } from '../../roles/manifests/role.ts'
import { impliedAnnotations, supportedAnnotations } from '../../systems/ingress/nginx.ts'
import { Cluster, viewOfLab } from '../support/manifests/cluster.ts'
import { backend, podAddress, startTraefik } from '../support/manifests/traefik.ts'

suiteNeeds('traefik', 'openssl')

const folder = useSharedFolder()
const large = Buffer.alloc(3_000_000, 'x')

// One certificate serves as CA, server and client.
const [key, cert] = ['key', 'cert'].map(name => join(folder, name)) as [string, string]
execFileSync(
  'openssl',
  [
    ...['req', '-x509', '-newkey', 'ed25519', '-nodes', '-keyout', key, '-out', cert],
    ...['-subj', '/CN=test', '-addext', 'subjectAltName=DNS:backend.test,DNS:mutual.test'],
  ],
  { stdio: 'ignore' },
)
const pair = { key: readFileSync(key, 'utf8'), cert: readFileSync(cert, 'utf8') }

type Texts = Readonly<Record<string, string>>

interface Request {
  readonly host?: string
  readonly path?: string
  readonly headers?: Texts
  readonly method?: string
  /** Sends it over TLS, with these options. */
  readonly tls?: https.RequestOptions
}

/** The response's headers, its `status`, and `got-NAME` for each header that the pod has got. */
type Answer = Readonly<Record<string, unknown>>

interface Case {
  /** Lines of `name: value`. */
  readonly annotations: string
  readonly path?: string
  readonly service?: string
  readonly hasTls?: true
  /** The annotations of a second Ingress for the same host, which leads to the Service `other`. */
  readonly canary?: string
  /** A request that passes with its large body and gets a large response, and what that shows. */
  readonly passes?: readonly [Request, Answer]
  /** Small requests, in order, and their answers. */
  readonly also?: readonly (readonly [Request, Answer])[]
}

const has = (text: string) => expect.stringContaining(text)
const ana = { authorization: `Basic ${btoa('ana:secret')}` }

const cases: Readonly<Record<string, Case>> = {
  rewrite: {
    annotations: 'use-regex: true\nrewrite-target: /$1\nx-forwarded-prefix: /api',
    path: '/api/(.*)',
    passes: [{ path: '/api/a' }, { url: '/a', 'got-x-forwarded-prefix': '/api' }],
  },
  root: { annotations: 'app-root: /app', passes: [{ path: '/app' }, {}], also: [[{}, { location: has('/app') }]] },
  alias: { annotations: 'server-alias: second.test', passes: [{ host: 'second.test' }, {}] },
  errors: {
    annotations: 'default-backend: other\ncustom-http-errors: 404',
    passes: [{}, { pod: 'web' }],
    also: [[{ path: '/404' }, { pod: 'other' }]],
  },
  headers: { annotations: 'custom-headers: default/extra', passes: [{}, { 'x-frame-options': 'DENY' }] },
  forced: { annotations: 'force-ssl-redirect: true', passes: [{ tls: {} }, {}], also: [[{}, { status: 308 }]] },
  unforced: { annotations: 'ssl-redirect: false', hasTls: true, passes: [{}, {}] },
  bare: {
    annotations: 'from-to-www-redirect: true',
    passes: [{}, {}],
    also: [[{ host: 'www.bare.test' }, { location: has('//bare.test') }]],
  },
  moved: {
    annotations: 'permanent-redirect: http://new.test\npermanent-redirect-code: 308',
    also: [[{}, { status: 308, location: has('new.test') }]],
  },
  away: {
    annotations: 'temporal-redirect: http://new.test\ntemporal-redirect-code: 307',
    also: [[{}, { status: 307, location: has('new.test') }]],
  },
  through: { annotations: 'ssl-passthrough: true', service: 'secure', passes: [{ tls: pair }, { pod: 'secure' }] },
  secure: {
    annotations: `backend-protocol: HTTPS\nproxy-ssl-secret: default/pair\nproxy-ssl-verify: on
proxy-ssl-name: backend.test\nproxy-ssl-server-name: on`,
    service: 'secure',
    passes: [{}, { pod: 'secure' }],
  },
  allowed: { annotations: 'allowlist-source-range: 127.0.0.0/8', passes: [{}, {}] },
  barred: { annotations: 'whitelist-source-range: 192.0.2.0/24', also: [[{}, { status: 403 }]] },
  basic: {
    annotations: 'auth-type: basic\nauth-secret: users\nauth-secret-type: auth-map\nauth-realm: Shop',
    passes: [{ headers: ana }, {}],
    also: [[{}, { status: 401, 'www-authenticate': has('Shop') }]],
  },
  external: {
    annotations: `auth-url: http://${podAddress}:8081/auth\nauth-method: GET\nauth-response-headers: Pod
auth-signin: http://login.test/\nenable-global-auth: false`,
    passes: [{ headers: ana }, { 'got-pod': 'other' }],
    also: [[{}, { status: 302, location: has('login.test') }]],
  },
  mutual: {
    annotations:
      'auth-tls-secret: default/pair\nauth-tls-verify-client: on\nauth-tls-pass-certificate-to-upstream: true',
    hasTls: true,
    passes: [{ tls: pair }, { 'got-ssl-client-verify': 'SUCCESS' }],
    also: [[{ tls: {} }, { status: 'no answer' }]],
  },
  sticky: {
    annotations: `affinity: cookie\nsession-cookie-name: route\nsession-cookie-secure: true\nsession-cookie-path: /a
session-cookie-domain: sticky.test\nsession-cookie-samesite: Lax\nsession-cookie-max-age: 60\nsession-cookie-expires: 60`,
    passes: [
      {},
      {
        'set-cookie': [
          expect.stringMatching(/^route=.*Path=\/a; Domain=sticky.test; Expires=.*Max-Age=60;.*Secure; SameSite=Lax/),
        ],
      },
    ],
  },
  hashed: {
    annotations: 'upstream-hash-by: $request_uri\nupstream-vhost: inner',
    passes: [{}, { 'got-host': 'inner' }],
  },
  direct: { annotations: 'service-upstream: true', service: 'direct', passes: [{}, { pod: 'direct' }] },
  weighted: {
    annotations: '',
    canary: 'canary: true\ncanary-weight: 1000\ncanary-weight-total: 1000\naffinity-canary-behavior: sticky',
    passes: [{}, { pod: 'other' }],
  },
  chosen: {
    annotations: '',
    canary: 'canary: true\ncanary-by-header: X-New\ncanary-by-header-value: yes\ncanary-by-cookie: new',
    passes: [{ headers: { 'x-new': 'yes' } }, { pod: 'other' }],
    also: [
      [{ headers: { cookie: 'new=always' } }, { pod: 'other' }],
      [{}, { pod: 'web' }],
    ],
  },
  matched: {
    annotations: '',
    canary: 'canary: true\ncanary-by-header: X-New\ncanary-by-header-pattern: ^y',
    passes: [{ headers: { 'x-new': 'yes' } }, { pod: 'other' }],
  },
  cors: {
    annotations: `enable-cors: true\ncors-allow-origin: http://a.test\ncors-allow-methods: PUT\ncors-allow-headers: X-A
cors-expose-headers: X-B\ncors-max-age: 60\ncors-allow-credentials: true`,
    passes: [{ headers: { origin: 'http://a.test' } }, { 'access-control-expose-headers': 'X-B' }],
    also: [
      [
        { method: 'OPTIONS', headers: { origin: 'http://a.test', 'access-control-request-method': 'PUT' } },
        {
          'access-control-allow-origin': 'http://a.test',
          'access-control-allow-methods': 'PUT',
          'access-control-allow-headers': 'X-A',
          'access-control-allow-credentials': 'true',
          'access-control-max-age': '60',
        },
      ],
    ],
  },
  limited: {
    annotations: 'limit-rpm: 1\nlimit-rps: 100\nlimit-burst-multiplier: 1\nlimit-connections: 5',
    passes: [{}, {}],
    also: [[{}, { status: expect.toBeOneOf([429, 503]) }]],
  },
  patient: {
    annotations: 'proxy-connect-timeout: 5\nproxy-send-timeout: 30\nproxy-read-timeout: 3\nproxy-http-version: 1.1',
    passes: [{}, {}],
    also: [[{ path: '/never' }, { status: 504 }]],
  },
  retried: {
    annotations: 'proxy-next-upstream-tries: 2\nproxy-next-upstream-timeout: 30',
    passes: [{}, {}],
  },
  upload: {
    annotations: 'proxy-request-buffering: on\nproxy-body-size: 50m\nclient-body-buffer-size: 8k',
    passes: [{}, {}],
  },
  download: {
    annotations: 'proxy-buffering: on\nproxy-buffer-size: 16k\nproxy-buffers-number: 8\nproxy-max-temp-file-size: 10m',
    passes: [{}, {}],
  },
  roomy: { annotations: 'proxy-body-size: 50m', passes: [{}, {}] },
  tight: { annotations: 'proxy-body-size: 1', also: [[{ method: 'PUT' }, { status: 413 }]] },
}

const parse = (lines: string): Texts =>
  Object.fromEntries(
    [...lines.matchAll(/^(\S+): (.*)$/gm)].map(([, name, value = '']) => [
      `nginx.ingress.kubernetes.io/${name}`,
      value,
    ]),
  )

function objectsOf([name, { annotations, path = '/', service = 'web', hasTls, canary }]: [string, Case]) {
  const tls = hasTls && { tls: [{ hosts: [`${name}.test`], secretName: 'pair' }] }
  const text = JSON.stringify(ingress(name, { path, spec: { ingressClassName: 'nginx', ...tls } }))
  const make = (to: string, lines: string): AnyObject =>
    withMetadata(JSON.parse(text.replace('"web"', `"${to}"`)), {
      name: `${name}-${to}`,
      namespace: 'default',
      annotations: { ...parse(lines), ...impliedAnnotations(parse(lines)) },
    })
  // A Service has at most one canary, whichever Ingress leads to it.
  return canary
    ? [...backend(name, 8080), make(name, annotations), make('other', canary)]
    : [make(service, annotations)]
}

const pod =
  (name: string): RequestListener =>
  async (request, response) => {
    const { url = '', headers } = request
    const { length } = await buffer(request)
    if (url === '/never') return
    const failures = { '/404': name === 'web' && 404, '/auth': !headers.authorization && 401 }
    const status = failures[url as keyof typeof failures] || 200
    const got = Object.fromEntries(Object.entries(headers).map(([header, value]) => [`got-${header}`, value]))
    response.writeHead(status, { ...got, pod: name, url, received: length }).end(length === large.length ? large : '')
  }

const secret = (name: string, stringData: Texts) =>
  withMetadata(objectOf('v1', 'Secret', name, { stringData }), { namespace: 'default' })

beforeAll(async () => {
  const cluster = await Cluster.start({ controllers: false })
  const objects = Object.entries(cases).flatMap(objectsOf)
  const headers = objectOf('v1', 'ConfigMap', 'extra', { data: { 'X-Frame-Options': 'DENY' } })
  const isOfApp = ({ metadata }: AnyObject): boolean => metadata.name === 'headers-web'
  writeFileSync(join(folder, 'shop'), textOf([...backend('web', 8080), headers, ...objects.filter(isOfApp)]))
  const apps = await readApps({
    apps: { shop: { manifests: ['shop'] } },
    file: join(folder, 'lab.yaml'),
    groups: new Map(),
  })
  const view = viewOfLab({ systems: apps.map(({ system }) => system) })
  // The lab withholds routes with authentication from a Traefik as old as this one, so they are no part of the app.
  for (const object of [
    ...manifestObjects(view),
    ...[backend('other', 8081), backend('secure', 8082), backend('direct', 8080)].flat(),
    secret('pair', { 'tls.key': pair.key, 'tls.crt': pair.cert, 'ca.crt': pair.cert }),
    secret('users', { ana: `{SHA}${createHash('sha1').update('secret').digest('base64')}` }),
    ...objects.filter(object => !isOfApp(object)),
  ])
    await cluster.api.apply(object)

  const servers = [
    http.createServer(pod('web')).listen(8080, podAddress),
    http.createServer(pod('other')).listen(8081, podAddress),
    https.createServer(pair, pod('secure')).listen(8082, podAddress),
    http.createServer(pod('direct')).listen(80, cluster.kubectl('get service direct -o jsonpath={.spec.clusterIP}')),
  ]
  const traefik = await startTraefik(cluster, view)
  await vi.waitUntil(async () => (await send({ host: 'allowed.test' })).status === 200, { timeout: 60_000 })
  return async () => {
    traefik.kill('SIGKILL')
    for (const server of servers) server.close().closeAllConnections()
    await cluster.stop()
  }
})

async function send({ host = '', path = '/', headers, method = 'GET', tls }: Request, body?: Buffer): Promise<Answer> {
  const options = { host: '127.0.0.1', path, method, headers: { host, ...headers }, agent: false }
  const request = tls
    ? https.request({ ...options, ...tls, port: 8443, servername: host, rejectUnauthorized: false })
    : http.request({ ...options, port: 8000 })
  try {
    const [response] = (await once(request.end(body), 'response')) as [IncomingMessage]
    return { ...response.headers, status: response.statusCode, length: (await buffer(response)).length }
  } catch {
    return { status: 'no answer' }
  }
}

test('every supported annotation has a case', () => {
  const tried = Object.values(cases).flatMap(({ annotations, canary }) =>
    `${annotations}\n${canary ?? ''}`.match(/^[\w-]+/gm),
  )
  expect(new Set(tried)).toEqual(new Set(supportedAnnotations))
})

test.each(Object.entries(cases))('%s', async (name, { passes, also = [] }) => {
  const host = `${name}.test`
  if (passes) {
    const whole = { status: 200, received: String(large.length), length: large.length }
    expect(await send({ host, method: 'POST', ...passes[0] }, large)).toMatchObject({ ...whole, ...passes[1] })
  }
  for (const [request, answer] of also)
    expect(await send({ host, ...request }, request.method === 'PUT' ? Buffer.from('small') : undefined)).toMatchObject(
      answer,
    )
})
