import { promises as dns, type LookupAllOptions } from 'node:dns'
import type { RequestListener } from 'node:http'
import { join } from 'node:path'
import { beforeEach, describe, expect, test, vi } from 'vitest'
import { stringify } from 'yaml'
import { serve } from '../../../engine/connection/testing/http.ts'
import { createCaCertificate, createServerCertificate } from '../../../engine/pki/x509.ts'
import { defineStep } from '../../../engine/play/plays/step.ts'
import type { Event } from '../../../engine/report/events.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import { nearestImage } from '../../../kube/images/base-images.ts'
import { normalizeImageName } from '../../../kube/images/dockerfile.ts'
import { Catalog } from '../../../kube/manifest/catalog.ts'
import {
  deployment,
  documentsOf,
  namespace,
  objectOf,
  podSpec,
  secret,
  service,
  textOf,
  type Workload,
  withMetadata,
} from '../../../kube/manifest/testing/objects.ts'
import { labPlays } from '../../program/library.ts'
import type { Steps } from '../../program/steps.ts'
import { runInProcess } from '../../testing/in-process.ts'
import { wordFinding } from './finding.ts'
import { listImageUses } from './image-origins.ts'
import { findUnavailableImages } from './unpullable-images.ts'

const ownRegistry = 'registry.example.org'
const authority = await createCaCertificate('registry', 2)
const pair = await createServerCertificate(authority, [ownRegistry], 2)

/** No request leaves this machine: `ownRegistry` is loopback, and other names fail as in Node without a network. */
let lookedUp: string[] = []
beforeEach(() => {
  lookedUp = []
  const { lookup } = dns
  vi.spyOn(dns, 'lookup').mockImplementation((async (name: string, options: LookupAllOptions) => {
    lookedUp.push(name)
    if (name === ownRegistry || name === '127.0.0.1') return lookup('127.0.0.1', options)
    throw Object.assign(new Error(`getaddrinfo EAI_AGAIN ${name}`), { code: 'EAI_AGAIN' })
  }) as typeof dns.lookup)
})

interface Lab {
  readonly playbook?: string
  readonly args?: readonly string[]
  readonly steps?: Steps
  upstream?(caFile: string): object
}

/** Runs `up` for a new lab with the app shop, by default with `--check`. */
async function up(
  files: Readonly<Record<string, string>>,
  { playbook = 'up', args = ['--check'], upstream, steps }: Lab = {},
) {
  const folder = writeFolder({
    'ca.pem': authority.certificate,
    ...Object.fromEntries(Object.entries(files).map(([name, text]) => [`shop/${name}`, text])),
  })
  const inventory = {
    lab: 'findings',
    provider: 'local',
    source: 'mirror',
    hosts: { one: { groups: ['control-plane', 'cluster', 'workers', 'storage', 'registry'], memory: '3G', cpus: 2 } },
    apps: { shop: join(folder, 'shop') },
    ...(upstream && { vars: { upstream: upstream(join(folder, 'ca.pem')) } }),
  }
  const home = writeFolder({ 'lab.yaml': stringify(inventory) })
  const env = {
    XDG_STATE_HOME: join(home, 'state'),
    XDG_CACHE_HOME: join(home, 'cache'),
    ANDAMIO_NO_REGISTRY_CHECK: '',
    no_proxy: '*',
  }
  const { exit, stdout, stderr } = await runInProcess(
    playbook,
    ['-i', join(home, 'lab.yaml'), '--json', ...args],
    env,
    steps,
  )
  const events = stdout.split('\n').flatMap(line => (line ? [JSON.parse(line) as Event] : []))
  const ofClass = (name: string) =>
    events.flatMap(event => (event.type === 'notice' && event.finding === name ? event.text : []))
  return { exit, events, output: stderr, fatal: ofClass('will-not-work'), advice: ofClass('advice') }
}

const shop = (parts: Workload = {}) =>
  textOf([deployment('shop', { ...parts, container: { image: 'shop', ...parts.container } })])
const running = (image: string, pod = {}) => ({ 'all.yaml': shop({ container: { image }, pod }) })
const Dockerfile = 'FROM python:3.13-slim\n'
const needsSecret = shop({ container: { envFrom: [{ secretRef: { name: 'db' } }] } })
const containing = (...parts: readonly string[]) => parts.map(part => expect.stringContaining(part))

describe('the verdict', () => {
  const flawed = { Dockerfile, 'a.yaml': needsSecret, 'b.yaml': textOf([service('old')]) }

  test('the plan ends with what will not work, and its last line counts that', async () => {
    const { exit, output, fatal, advice } = await up(flawed)
    expect([exit, fatal, advice]).toEqual([2, containing('Secret default/db'), containing('Service default/old')])
    expect(output).toMatch(
      /PLAY RECAP.*WARNINGS.*default\/old.*WILL NOT WORK.*default\/db.*; 1 thing will not work\n$/s,
    )
    expect(output).not.toContain('to apply this plan')
    expect(output.match(/\b[ab]\.yaml:\d+/g)).toHaveLength(2)
  })

  test('--strict stops before the first play', async () => {
    const { exit, events, fatal } = await up(flawed, { args: ['--check', '--strict'] })
    expect([exit, fatal.length]).toEqual([64, 1])
    expect(events.at(-1)).toMatchObject({ failure: { code: 'app-will-not-work' } })
    expect(events.map(({ type }) => type)).not.toContain('play.start')
  })

  test("a user's playbook that builds the lab gets all notices of up, and --strict", async () => {
    const files = { ...flawed, 'c.yaml': textOf([deployment('cache', { container: { image: 'redis:7' } })]) }
    const site = { playbook: 'site', steps: labPlays }
    const [ours, theirs] = [await up(files), await up(files, site)]
    expect(theirs.fatal).toEqual(containing('redis:7 cannot be pulled', 'Secret default/db'))
    const countNotices = ({ events }: typeof ours) => {
      const beforeHosts = events.findIndex(event => event.type === 'play.start' && event.play === 'Prepare every host')
      return events.slice(0, beforeHosts).filter(({ type }) => type === 'notice').length
    }
    expect(countNotices(theirs)).toBe(countNotices(ours))
    const { events } = await up(files, { ...site, args: ['--check', '--strict'] })
    expect(events.at(-1)).toMatchObject({ failure: { code: 'app-will-not-work' } })
  })

  test('--strict accepts advice', async () => {
    const { exit, output, advice } = await up({ ...flawed, 'a.yaml': shop() }, { args: ['--check', '--strict'] })
    expect([exit, advice.length]).toEqual([2, 1])
    expect(output).not.toMatch(/will not work/i)
  })

  test('a mistake in one file hides no finding in the others', async () => {
    const { exit, output, fatal, advice } = await up({
      Dockerfile: `${Dockerfile}COPY target/shop.jar /`,
      'a.yaml': needsSecret,
      'b.yaml': textOf([
        deployment('api', { container: { image: 'shop' } }),
        objectOf('v1', 'Service', 'api', {
          spec: { selector: { app: 'api' }, ports: [{ port: 80, targetPort: 'http' }] },
        }),
      ]),
    })
    expect([exit, fatal, advice]).toEqual([
      64,
      containing('targetPort http, but no port'),
      containing('Secret default/db'),
    ])
    expect(advice).toEqual(containing('This will fail unless the cluster has it already'))
    expect(output).toMatch(/default\/db.*WILL NOT WORK.*FAILED.*shop\.jar/s)
  })

  test('what a file with a mistake may declare is not called missing', async () => {
    const { exit, advice } = await up({
      'a.yaml': textOf([{ ...deployment('api'), apiVersion: 'extensions/v1beta1' }, secret('a b', { db: 'db' })]),
      'b.yaml': textOf([service('api'), service('old')]) + needsSecret,
      Dockerfile,
    })
    expect([exit, advice]).toEqual([64, containing('Service default/old')])
  })

  test('neither a bare copy of a namespace nor ports without a number are called repeats', async () => {
    const labelled = withMetadata(namespace('a'), { labels: { team: 'a' } })
    const ports = [{ name: 'a' }, { name: 'b' }]
    const files = { Dockerfile, 'a.yaml': textOf([namespace('a'), labelled]) + shop({ container: { ports } }) }
    const { output, advice } = await up(files)
    expect([advice, output.match(/containerPort is missing/g)?.length]).toEqual([[], 2])
  })
})

describe('Dockerfiles', () => {
  test('an image without its program will not work, and needs no pull secret', async () => {
    const files = { 'a.yaml': shop({ pod: { imagePullSecrets: [{ name: 'login' }] } }) }
    const start = 'CMD ["python", "app.py"]'
    expect(await up({ ...files, Dockerfile: Dockerfile + start })).toMatchObject({
      fatal: containing('Dockerfile:2: The image shop starts app.py'),
      advice: [],
    })
    expect(await up({ ...files, Dockerfile: `${Dockerfile}COPY . .\n${start}` })).toMatchObject({ fatal: [] })
  })

  const env = [{ name: 'VITE_API', value: 'http://api' }]
  test.each([
    ['ARG VITE_API=http://api\nRUN npm run build', [], 1],
    ['CMD npm run dev', env, 1],
    ['RUN npm run build', env, 1],
    ['ENV VITE_API=http://api', [{ name: 'VITE_API', value: '/api' }], 0],
    ['CMD npm run dev', [{ name: 'NEXT_PUBLIC_API', value: 'http://api' }], 1],
  ])('an address for the browser gets advice: %j', async (lines, env, count) => {
    const { fatal, advice } = await up({ 'a.yaml': shop({ container: { env } }), Dockerfile: Dockerfile + lines })
    expect([fatal.length, advice.length]).toEqual([0, count])
  })
})

describe('images', () => {
  test('those of the mirror are named, and nobody is asked for them', async () => {
    const { output, fatal } = await up({ Dockerfile, 'a.yaml': shop() })
    expect(output).toContain('takes python:3.13-slim from the mirror')
    expect([fatal, lookedUp]).toEqual([[], []])
  })

  test('without a network, one finding names all that are pulled', async () => {
    const digest = `python:3.13-slim@sha256:${'a'.repeat(64)}`
    const { output, fatal } = await up({
      Dockerfile: `ARG NODE=18\nFROM ${digest} AS tools\nFROM node:\${NODE}-alpine\nCOPY --from=tools /a /a`,
      'a.yaml': shop({ pod: { initContainers: [{ name: 'a', image: 'quay.io/a/wait' }] } }),
    })
    expect(fatal).toEqual([expect.stringMatching(/quay.io\/a\/wait, python.*, node:18-alpine cannot be pulled/)])
    expect(fatal[0]).toMatch(/`FROM python:3.13-slim`.*Dockerfile:2\n.*`FROM node:24-slim`.*Dockerfile:3\n.*archive/)
    expect(output.split('PLAY [')[0]).toContain('pulls quay.io/a/wait from quay.io')
    expect(new Set(lookedUp)).toEqual(new Set(['quay.io', 'registry-1.docker.io']))
  })

  test.each([
    { proxy: { url: 'http://proxy.example.edu:3128' } },
    { registries: { 'docker.io': { mirror: 'https://cache.example.edu' } } },
  ])('hosts with %j may reach what this machine does not', async upstream => {
    expect(await up(running('redis:7'), { upstream: () => upstream })).toMatchObject({
      fatal: [],
      advice: containing('unknown whether redis:7'),
    })
  })

  test('an existing lab needs no registry for the images that its nodes have', async () => {
    const podWith = (name: string, imageID: string) =>
      objectOf('v1', 'Pod', name, {
        spec: podSpec({ container: { image: name } }),
        // Fields of PodStatus and NodeStatus in the Kubernetes API reference.
        status: { containerStatuses: [{ name: 'main', imageID }] },
      })
    const pods = [podWith('redis', 'sha256:1'), podWith('mongo', ''), podWith('nginx', '')]
    const nodes = [
      objectOf('v1', 'Node', 'one', { status: { images: [{ names: ['docker.io/library/nginx:latest'] }] } }),
    ]
    const reader = {
      list: async ({ kind }: { kind: string }) => (kind === 'Pod' ? pods : nodes),
    } as unknown as ClusterReader
    const { objects } = new Catalog('findings', [{ name: 'shop', documents: documentsOf(pods) }])
    const messages: string[] = []
    const check = defineStep({
      title: 'Check',
      async perform(run) {
        const uses = listImageUses(objects, () => undefined, run.lab)
        messages.push(...(await findUnavailableImages(run, uses, reader)).map(finding => wordFinding(finding).message))
      },
    })
    await up(running('redis'), { steps: () => [check] })
    expect(messages).toEqual([expect.stringMatching(/^mongo cannot be pulled/)])
  })

  /** Plans a pod with an image of a registry on loopback. */
  async function pullFrom(respond: RequestListener, pod = {}, container = {}) {
    const registry = `${ownRegistry}:${new URL(await serve(respond, pair)).port}`
    const files = { 'all.yaml': shop({ pod, container: { image: `${registry}/ana/web:1`, ...container } }) }
    return up(files, { upstream: caFile => ({ registries: { [registry]: { caFile } } }) })
  }
  // The header of Docker Hub, by its page "Pull usage and limits".
  const withPullsLeft =
    (count: number): RequestListener =>
    (request, response) =>
      answer(200)(request, response.setHeader('ratelimit-remaining', `${count};w=21600`))
  // Statuses and the index as in the OCI distribution and image specifications.
  const answer = (status: number, architecture = 'amd64'): RequestListener => {
    const index = { manifests: [{ platform: { os: 'linux', architecture } }] }
    return (_, response) => response.writeHead(status).end(JSON.stringify(index))
  }
  // ghcr.io's token service answers so for a missing repository: github.com/getwud/wud/issues/478.
  const deny =
    (type: string): RequestListener =>
    ({ url, headers: { host } }, response) =>
      url?.startsWith('/token')
        ? response.writeHead(403, { 'content-type': type }).end('{"errors":[{"code":"DENIED"}]}')
        : response.writeHead(401, { 'www-authenticate': `Bearer realm="https://${host}/token"` }).end()

  test.each([
    ['has it', answer(200), [], []],
    ['has it for ARM', answer(200, 'arm64'), ['exists only for arm64'], []],
    ['lacks it', answer(404), ['has no image'], []],
    ['wants a login', answer(401), ['has no public image'], []],
    ['denies a token', deny('application/json'), ['has no public image'], []],
    ['is behind a web filter', deny('text/html'), [], ['unknown whether']],
    ['is behind a plain proxy', deny('text/plain'), [], ['unknown whether']],
    ['limits requests', answer(429), [], ['too few pulls left']],
    ['has no pull left', withPullsLeft(0), [], ['0 of 1']],
    ['has enough pulls left', withPullsLeft(1), [], []],
    ['hangs', () => undefined, [], ['no answer within 5 s']],
  ])('a registry that %s', async (_, respond, fatal, advice) => {
    expect(await pullFrom(respond)).toMatchObject({
      exit: 2,
      fatal: containing(...fatal),
      advice: containing(...advice),
    })
  })

  test('an image that looks local is one finding, of the class that its registry decides', async () => {
    const never = { imagePullPolicy: 'Never' }
    expect(await pullFrom(answer(200), {}, never)).toMatchObject({ fatal: [], advice: containing('nothing builds') })
    expect(await pullFrom(answer(404), {}, never)).toMatchObject({
      fatal: [expect.stringMatching(/has no image.*Build it: add `images: /s)],
      advice: [],
    })
  })

  test('a pod with a pull secret may get what the plan does not see', async () => {
    expect(await pullFrom(answer(401), { imagePullSecrets: [{ name: 'login' }] })).toMatchObject({ fatal: [] })
  })

  test.each([
    ['node:20-alpine', 'node:24-slim'],
    ['node', 'node:26'],
    ['python:3.9', 'python:3.11'],
    ['python:3.12-slim', 'python:3.13-slim'],
    ['busybox:1.37', 'debian:13'],
    ['ana/node:20', undefined],
  ])('the nearest image to %s is %s', (image, nearest) => {
    expect(nearestImage(normalizeImageName(image) ?? '')).toBe(nearest)
  })
})

test('an outdated EXPOSE is no finding if a source names the port', async () => {
  const files = {
    Dockerfile: `${Dockerfile}COPY . .\nEXPOSE 80`,
    'a.yaml': shop({ container: { ports: [{ containerPort: 3000 }] } }),
    'b.yaml': textOf([{ ...service('shop'), spec: { selector: { app: 'shop' }, ports: [{ port: 3000 }] } }]),
  }
  expect((await up({ ...files, 'app.py': 'run(port=80)' })).advice).toEqual(containing('exposes 80'))
  expect((await up({ ...files, 'app.py': 'run(port=3000)' })).advice).toEqual([])
})
