import { execFileSync } from 'node:child_process'
import { readdirSync, writeFileSync } from 'node:fs'
import type { RequestListener } from 'node:http'
import { join } from 'node:path'
import { beforeAll, expect, test, vi } from 'vitest'
import { stringify } from 'yaml'
import { proxyPassword, proxyVariables, serve, startProxy, useProxy } from '../../../engine/connection/testing/http.ts'
import { createCaCertificate, createServerCertificate } from '../../../engine/pki/x509.ts'
import type { Step } from '../../../engine/play/plays/step.ts'
import { strictProvider } from '../../../engine/play/testing/lab.ts'
import type { ProviderContext } from '../../../engine/provider/provider.ts'
import type { Reach } from '../../../engine/resource/probe.ts'
import { fingerprints } from '../../../engine/resources/openpgp.ts'
import { redact } from '../../../engine/shell/redact.ts'
import { suiteNeeds } from '../../../engine/testing/needs.ts'
import { useSharedFolder, writeFolder } from '../../../engine/testing/scratch.ts'
import { externalRegistry } from '../../../kube/registry/external.ts'
import { upstreamOrigins } from '../../../kube/upstream.ts'
import { images, imagesOf, versions } from '../../../kube/versions.ts'
import { openApi } from '../../../providers/ec2/api.ts'
import { eventsOf } from '../../testing/events-of.ts'
import { runInProcess } from '../../testing/in-process.ts'
import { supply } from './supply.ts'
import { needUpstream } from './upstream.ts'
import { checkImage, checkKey } from './upstream-checks.ts'

suiteNeeds('gpg', 'tinyproxy')

let hostsAre: 'absent' | 'stopped'
// An attempt to create a host fails the test.
vi.mock('../../inventory/providers.ts', async original => ({
  ...(await original<object>()),
  providerFor: async ({ lab }: ProviderContext) => ({
    ...strictProvider({}),
    find: async () => new Map(lab.hosts.map(({ name }) => [name, { is: hostsAre }])),
    destroy: () => ({ shared: [], hosts: new Map() }),
    architecture: async () => 'arm64',
  }),
}))

const folder = useSharedFolder()

const authority = await createCaCertificate('upstream', 2)
const pair = await createServerCertificate(
  authority,
  ['cache.test', 'auth.test', 'ec2.test', 'registry-1.docker.io'],
  2,
)
const caFile = join(folder, 'ca.pem')
writeFileSync(caFile, authority.certificate)

const keys = { expired: '', valid: '' }
beforeAll(() => {
  const gpg = (...args: string[]) =>
    execFileSync('gpg', ['--homedir', folder, '--batch', '--passphrase', '', ...args], {
      encoding: 'utf8',
      stdio: 'pipe',
    })
  for (const name of ['expired', 'valid'] as const) {
    gpg(
      '--faked-system-time',
      '20200101T120000!',
      '--quick-gen-key',
      name,
      'ed25519',
      'sign',
      name === 'valid' ? 'never' : '90d',
    )
    keys[name] = gpg('--export', '--armor', name)
  }
  execFileSync('gpgconf', ['--homedir', folder, '--kill', 'all'])
})

const listOf = (version: string, ...names: string[]) =>
  names.map(name => `Package: ${name}\nVersion: ${version}-1\nArchitecture: arm64\n\n`).join('')
const linux = (architecture: string) => ({ os: 'linux', architecture })

/** A body or a status, by a part of the URL. */
type Responses = Readonly<Record<string, string | number>>

/** Registry responses follow the OCI distribution and image specifications, and the distribution project's tokens. */
const upstream =
  (faults: Responses): RequestListener =>
  ({ url = '', headers }, response) => {
    if (url.startsWith('/v2/') && headers.authorization !== 'Bearer pull')
      return response.writeHead(401, { 'www-authenticate': 'Bearer realm="https://auth.test/token"' }).end()
    const healthy = {
      '/token?': '{"token":"pull"}',
      '/manifests/': JSON.stringify({ manifests: ['amd64', 'arm64'].map(name => ({ platform: linux(name) })) }),
      '.key': keys.valid,
      '.gz': 404,
      'deb/Packages':
        listOf(versions.kubernetes.version, 'kubeadm', 'kubelet', 'kubectl') + listOf('1.9.1', 'kubernetes-cni'),
      'binary-arm64/Packages': listOf('2.3.6', 'containerd.io'),
      '.box': 'a box',
    }
    const [, found = 404] = [faults, healthy].flatMap(Object.entries).find(([part]) => url.includes(part)) ?? []
    return typeof found === 'number' ? response.writeHead(found).end() : response.end(found)
  }

interface Trial {
  readonly faults?: Responses
  readonly vars?: object
  readonly access?: object
  readonly box?: string
  readonly env?: Readonly<Record<string, string>>
  readonly isBuilt?: boolean
  /** All steps of the playbook, not only the check. */
  readonly isWhole?: boolean
  readonly steps?: readonly Step[]
}

async function run(
  command: string,
  { faults = {}, vars, access, box = 'bookworm', env, isBuilt, isWhole, steps = [needUpstream()] }: Trial = {},
) {
  hostsAre = isBuilt ? 'stopped' : 'absent'
  const proxy = await startProxy(upstream(faults), pair)
  const cache = { mirror: 'https://cache.test', caFile }
  const inventory = {
    lab: 'first',
    provider: 'vagrant',
    vagrant: { box: `http://boxes.test/${box}.box`, boxSha256: 'a'.repeat(64) },
    hosts: {
      cp: { groups: ['control-plane', 'storage', 'registry'], memory: '4G', cpus: 2 },
      worker: { groups: ['workers'], memory: '4G', cpus: 2 },
    },
    groups: { cluster: { children: ['control-plane', 'workers'] } },
    vars: {
      ...vars,
      upstream: {
        kubernetesUrl: 'http://k8s.test',
        kubernetesKeyUrl: 'http://k8s.test/k8s.key',
        kubernetesFingerprint: Object.values(keys).flatMap(fingerprints).join(),
        dockerUrl: 'http://docker.test',
        dockerKeyUrl: 'http://docker.test/docker.key',
        dockerFingerprint: fingerprints(keys.valid).join(),
        registries: { 'registry.k8s.io': cache, 'ghcr.io': cache, 'docker.io': cache },
        ...access,
      },
    },
  }
  const home = writeFolder({ 'lab.yaml': stringify(inventory, { aliasDuplicateObjects: false }) })
  const [playbook = '', ...args] = command.split(' ')
  const homes = { XDG_STATE_HOME: home, XDG_CACHE_HOME: home, VAGRANT_HOME: home }
  const { exit, stdout, stderr } = await runInProcess(
    playbook,
    [...args, '--json', '--inventory', join(home, 'lab.yaml')],
    { ...homes, ...proxyVariables(`http://ana:${proxyPassword}@${proxy.host}`), ...env },
    isWhole ? undefined : () => steps,
  )
  expect(stdout + stderr).not.toContain(proxyPassword)
  const events = eventsOf(stdout)
  const { failure } = events.find(event => event.type === 'run.end') ?? {}
  return { exit, text: stderr.replace(/\s+/g, ' '), events, failure, proxy, home }
}

const everyFault = (): Responses => ({
  'k8s.key': keys.expired,
  'docker.key': keys.expired,
  '.gz': 404,
  'binary-arm64/Packages': listOf('1.7.0', 'containerd.io'),
  '/pause/manifests/': '{"config":{"digest":"sha256:0"}}',
  '/pause/blobs/': JSON.stringify(linux('amd64')),
  '/library/': 429,
  '.box': 404,
})

test.each([
  ['up --yes', 70],
  ['up --check', 0],
  ['doctor', 70],
])('%s names all faults together, and creates nothing', async (command, status) => {
  const { exit, text, events, home } = await run(command, { faults: everyFault(), isWhole: command === 'up --yes' })
  const findings = [
    'http://k8s.test expired on 2020-03-31',
    'kubernetesKeyUrl',
    'docker is not the pinned one',
    'no containerd.io 2.3 for arm64',
    `${images.pause} does not exist for arm64`,
    'rate limit of https://cache.test',
    'bookworm.box does not exist',
  ]
  for (const finding of findings) expect(text).toContain(finding)
  expect(exit).toBe(status)
  expect(events.filter(({ type }) => type === 'play.start')).toEqual([])
  expect(readdirSync(home, { recursive: true }).join()).not.toMatch(/pki|Vagrantfile/)
})

test("while the key of Kubernetes has expired, a new lab needs only the makers' releases", async () => {
  const faults = { 'k8s.key': keys.expired, '/gpg': keys.valid, '.sha256': '0'.repeat(64) }
  const access = { dockerKeyUrl: upstreamOrigins.docker.keyUrl }
  const releases = { '/bin/linux/arm64/kubeadm': 'program', '/cni-plugins-linux-arm64-v1.9.1.tgz': 'archive' }
  // A running process cannot trust another CA. test/hosts/expired-key.e2e.ts verifies the certificates.
  const env = { NODE_TLS_REJECT_UNAUTHORIZED: '0' }
  const steps = [needUpstream(), supply()]
  const released = await run('up --check', { faults: { ...faults, ...releases }, access, env, steps })
  expect([released.exit, released.text.includes('cannot be read')]).toEqual([0, false])
  expect(released.text).toContain('expired on 2020-03-31. New nodes get Kubernetes from dl.k8s.io')
  expect((await run('up --yes', { faults, access, env })).failure).toMatchObject({ code: 'apt-key-expired' })
})

test('doctor lists what a healthy upstream offers', async () => {
  const { exit, text } = await run('doctor')
  expect(text).toContain(`kubeadm ${versions.kubernetes.version}, kubernetes-cni 1.9.1, containerd.io 2.3.6`)
  for (const image of Object.values(imagesOf('upstream'))) expect(text).toContain(`ok ${image}: arm64`)
  expect(text).toMatch(/ok docker.io\/library\/golang:\S+ arm64/)
  expect(exit).toBe(0)
})

test("hosts that would pull without this machine's proxy get a warning", async () => {
  const warning = 'the hosts pull their images without one'
  expect((await run('up --check', { access: { registries: {} } })).text).toContain(warning)
  expect((await run('up --check')).text).not.toContain(warning)
})

test('what only this machine cannot reach is a warning, one for each server', async () => {
  const { exit, events } = await run('up', { faults: { '/v2/': 503, Packages: 403, '.box': 403 } })
  expect(events.filter(event => event.type === 'notice' && event.data?.check)).toHaveLength(3)
  expect(exit).toBe(0)
})

test('the images are checked in the patch that the lab will get', async () => {
  const list = listOf('1.38.99', 'kubeadm', 'kubelet', 'kubectl') + listOf('1.9.1', 'kubernetes-cni')
  const { text } = await run('doctor', { faults: { '.gz': 404, 'deb/Packages': list } })
  expect(text).toContain('ok registry.k8s.io/kube-apiserver:v1.38.99')
  expect(text).not.toContain(images.apiServer)
})

test('a page that forbids this address is not taken for a private image', async () => {
  // As in kubernetes/registry.k8s.io#138.
  const mirror = await serve((_, response) => response.writeHead(403, { 'content-type': 'text/html' }).end('<html>'))
  await expect(checkImage(images.pause, 'amd64', { mirror }, new AbortController().signal)).rejects.toMatchObject({
    message: `${mirror}, or a filter of this network, refuses this machine's address (HTTP 403)`,
    next: expect.stringContaining('upstream.registries'),
  })
})

test('a built lab is not checked', async () => {
  const { exit, proxy } = await run('up', { faults: everyFault(), isBuilt: true })
  expect(proxy.log()).not.toContain('.test')
  expect(exit).toBe(0)
})

test.each<[string, string, Trial]>([
  ['upstream-key-unreadable', 'login page', { faults: { '.key': '<html>Welcome to the campus</html>' } }],
  ['package-not-offered', 'kubeadm 1.38.99', { vars: { kubernetes: { version: '1.38.99' } } }],
  ['image-platform', 'helm cannot be built for arm64', { vars: { helm: { installed: true } } }],
  ['builder-unfit', 'Ubuntu 22.04', { box: 'jammy', env: { PATH: folder } }],
])('stops with %s: %s', async (code, words, trial) => {
  const { failure, text } = await run('up', trial)
  expect(text).toContain(words)
  expect(failure?.code).toBe(code)
})

test.each<[string, number, () => Responses]>([
  ['a key behind a login page', 0, () => ({ 'k8s.key': '<html>' })],
  ['the same beside a wrong key', 70, () => ({ 'k8s.key': '<html>', 'docker.key': keys.expired })],
  ['a key that its server does not have', 70, () => ({ 'k8s.key': 404 })],
])('with %s, the first steps of a dry run exit %i', async (_, status, faults) => {
  const { exit, text } = await run('up --check', { faults: faults(), steps: [needUpstream(), supply()] })
  expect([exit, text]).toEqual([status, expect.stringContaining('The key of http://k8s.test cannot be read')])
})

test('a misspelled official image does not exist, and any other may be private', async () => {
  // RFC 6750, 3.1, as the distribution project's token authentication uses it.
  const challenge = { 'www-authenticate': 'Bearer realm="https://auth.test/token",error="insufficient_scope"' }
  const proxy = await startProxy(
    ({ url }, response) =>
      url?.startsWith('/token') ? response.end('{"token":"none"}') : response.writeHead(401, challenge).end(),
    pair,
  )
  useProxy(`http://ana:${proxyPassword}@${proxy.host}`)
  const check = (name: string) => checkImage(name, 'amd64', { ca: authority.certificate }, new AbortController().signal)
  await expect(check('docker.io/library/pyhton:3')).rejects.toMatchObject({ failure: { code: 'base-image-unknown' } })
  await expect(check('docker.io/ana/web:3')).rejects.toThrow('is private')
})

test("every command masks the password of the hosts' proxy", async () => {
  const passwordFile = join(folder, 'proxy-password')
  writeFileSync(passwordFile, 'only-hosts-know', { mode: 0o600 })
  await run('status', { isBuilt: true, access: { proxy: { url: 'http://proxy.test', user: 'ana', passwordFile } } })
  expect(redact('only-hosts-know')).toBe('***')
})

test('warns in the last 30 days of a key', () => {
  const origin = { url: 'https://k8s.test', key: keys.expired, fingerprint: fingerprints(keys.expired).join() }
  const checkAt = (time: string) => () =>
    checkKey(
      'kubernetes',
      { kubernetes: origin, docker: origin },
      new Date(time),
      `${origin.url}/v1.36/deb/Release.key`,
    )
  expect(checkAt('2020-03-01T11:00Z')()).toContain('valid until 2020-03-31')
  expect(checkAt('2020-03-01T13:00Z')).toThrow('in 30 days')
  expect(checkAt('2020-03-31T11:00Z')).toThrow('in 1 day')
  expect(checkAt('2020-03-31T13:00Z')).toThrow(
    expect.objectContaining({
      failure: expect.objectContaining({ code: 'apt-key-expired', cause: expect.stringContaining('/v1.39/deb/') }),
    }),
  )
})

test('the AWS SDK and the client that pushes images use the proxy too', async () => {
  const proxy = await startProxy(
    upstream({
      '/manifests/': 404,
      token: '{"token":"pull"}',
      '/': '<DescribeVpcsResponse><vpcSet/></DescribeVpcsResponse>',
    }),
    pair,
  )
  useProxy(`http://ana:${proxyPassword}@${proxy.host}`)
  const aws = {
    ENDPOINT_URL_EC2: 'https://ec2.test',
    CA_BUNDLE: caFile,
    ACCESS_KEY_ID: 'test',
    SECRET_ACCESS_KEY: 'test',
    PROFILE: '',
    SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED: 'true',
  }
  for (const [name, value] of Object.entries(aws)) vi.stubEnv(`AWS_${name}`, value)
  expect(await openApi('eu-west-1').describeVpcs({})).toMatchObject({ Vpcs: [] })

  const passwordFile = join(folder, 'token')
  writeFileSync(passwordFile, 'registry-token', { mode: 0o600 })
  const session = await externalRegistry({ registry: 'cache.test', account: 'ana', passwordFile, caFile }).open(
    {} as Reach,
  )
  expect(session.is === 'present' && (await session.state.reader.digestOf('ana/web', '1'))).toEqual({ is: 'absent' })
})
