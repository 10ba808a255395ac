/**
 * The step of `up` that caches public images, with the real containerd, registry and curl, and a stand-in for Docker Hub.
 * One mount namespace is both the node and the registry's host. There is no kubelet and no route out.
 */
import { spawn } from 'node:child_process'
import { promises as dns, type LookupAllOptions } from 'node:dns'
import { once } from 'node:events'
import { existsSync, rmSync } from 'node:fs'
import { createServer } from 'node:https'
import { join } from 'node:path'
import { setDefaultCACertificates } from 'node:tls'
import { afterAll, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest'
import { connectLocal } from '../../engine/connection/testing/local.ts'
import { createCaCertificate, createServerCertificate } from '../../engine/pki/x509.ts'
import { labOf, runningOnLocalhost, strictProvider } from '../../engine/play/testing/lab.ts'
import { createRun } from '../../engine/play/testing/runs.ts'
import { waitForOutput } from '../../engine/process/testing/children.ts'
import type { Emit } from '../../engine/report/events.ts'
import { present } from '../../engine/resource/resource.ts'
import { template } from '../../engine/resources/template.ts'
import { sh } from '../../engine/shell/sh.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { writeProgram } from '../../engine/testing/files.ts'
import { useSharedFolder, writeFolder } from '../../engine/testing/scratch.ts'
import { buildContext } from '../../kube/images/context.ts'
import { buildOnHost } from '../../kube/images/host-build.ts'
import { cachedRegistriesFact, readCachedRegistries } from '../../kube/images/public-in-registry.ts'
import { labRegistry, openRegistryIdentity, registryFact } from '../../kube/registry/identity.ts'
import { Hub } from '../../kube/registry/testing/hub.ts'
import { type Source, sourceFact } from '../../kube/source.ts'
import { type AnySystem, systemsFact } from '../../kube/systems/system.ts'
import { versions } from '../../kube/versions.ts'
import { cachePublicImages } from '../../lab/steps/sources/public-images.ts'
import { containerdPrograms, crictlProgram } from '../../mirror/go-modules.ts'
import { registryProgram } from '../../mirror/image-programs.ts'
import { folderOf } from '../../mirror/step-key.ts'
import { containerdConfig } from '../../roles/containerd/config.ts'
import { certsFolder } from '../../roles/containerd/registries.ts'
import { confined, explainPull } from '../support/containerd.ts'

const folder = useSharedFolder()
const [stateFolder, cacheHome, log] = ['state', 'cache', 'log'].map(name => join(folder, name)) as [
  string,
  string,
  string,
]
const [hubHost, hubAddress, address] = ['registry-1.docker.io', '10.0.0.2', '10.0.0.5']
const store = '/var/lib/docker-registry'

const steps = [containerdPrograms, crictlProgram, registryProgram]
const programs = await Promise.all(steps.map(step => folderOf(cacheFolder(), step)))
const PATH = [folder, ...programs, process.env.PATH].join(':')
const authority = await createCaCertificate('stand-in for Docker Hub', 2)
const { certificate: cert, key } = await createServerCertificate(authority, [hubHost], 2)
const identity = await openRegistryIdentity(stateFolder, 'test', address)

const holder = spawn('unshare', confined('mkdir /run/lock; echo ready; exec cat'))
await waitForOutput(holder, /^ready$/m)
const connect = () => connectLocal('one', { wrapper: ['nsenter', `--mount=/proc/${holder.pid}/ns/mnt`], env: { PATH } })
const tryOnHost = (script: string) => connect().exec('sh -eus', { stdin: script, timeoutSeconds: 120 })

async function onHost(script: string): Promise<string> {
  const { code, stdout, stderr } = await tryOnHost(script)
  expect(code, String(stderr)).toBe(0)
  return String(stdout).trim()
}

let hub: Hub
/** The programs that have asked it for content. */
let clients: Set<string>
const server = createServer({ cert, key }, (request, response) => {
  if (request.url?.startsWith('/storage/')) clients.add(request.headers['user-agent']?.split('/')[0] ?? '')
  hub.respond(request, response)
})
const startHub = async () => server.listening || once(server.listen(443, hubAddress), 'listening')
const stopHub = () => server.close().closeAllConnections()

const startRegistry = () =>
  onHost(sh`docker-registry serve /etc/docker/registry/pull.yml >/dev/null 2>&1 & echo $! >/run/registry.pid
until curl -ks https://${address}:${labRegistry.pullPort}/v2/; do sleep 0.1; done`)

beforeAll(async () => {
  setDefaultCACertificates([authority.certificate])
  writeProgram(folder, 'systemctl', ':')
  // systemd gives the unit's output to the journal as it is.
  writeProgram(folder, 'journalctl', `cat '${log}'`)
  const settingsOf = (verb: string, port: number) =>
    String(
      template(new URL(`../../roles/registry/${verb}.yml`, import.meta.url), {
        folder: store,
        address,
        port,
        name: 'lab',
      }),
    )
  const files = {
    '/etc/docker/registry/pull.yml': settingsOf('pull', labRegistry.pullPort),
    '/etc/docker/registry/push.yml': settingsOf('push', labRegistry.pushPort),
    '/etc/docker/registry/tls.crt': identity.certificate,
    '/etc/docker/registry/tls.key': identity.key.reveal(),
    '/etc/docker/registry/pull.htpasswd': identity.pullPasswordFile.reveal(),
    '/etc/ssl/certs/ca-certificates.crt': authority.certificate,
    '/etc/containerd/config.toml': containerdConfig(versions.containerd.version),
    '/etc/crictl.yaml': 'runtime-endpoint: unix:///run/containerd/containerd.sock',
    '/run/hosts': '',
  }
  for (const [path, text] of Object.entries(files))
    await onHost(sh`mkdir -p "$(dirname ${path})"; printf %s ${text} >${path}`)
  await onHost(sh`mount --bind /run/hosts /etc/hosts
mkdir -p ${store}; mount -t tmpfs -o size=10m,uid=1,gid=1,mode=750 none ${store}
containerd --root /run/data >/dev/null 2>${log} &
until crictl images; do sleep 0.2; done`)
  await startRegistry()
})

// The namespace's processes end with the test's.
afterAll(() => {
  stopHub()
  holder.kill('SIGKILL')
})

/** Leaves only this machine's cache. */
async function down(): Promise<void> {
  rmSync(join(stateFolder, 'cached-registries.json'), { force: true })
  await onHost(sh`rm -rf ${store}/* ${certsFolder} /etc/andamio; echo ${hubAddress} ${hubHost} >/etc/hosts
mkdir -p ${certsFolder}/${labRegistry.name}; printf %s ${identity.ca} >${certsFolder}/${labRegistry.name}/ca.crt`)
}

beforeEach(async () => {
  hub = new Hub()
  clients = new Set()
  vi.stubEnv('ANDAMIO_NO_REGISTRY_CHECK', '')
  vi.stubEnv('XDG_CACHE_HOME', cacheHome)
  vi.stubEnv('no_proxy', '*')
  const { lookup } = dns
  vi.spyOn(dns, 'lookup').mockImplementation(((name: string, options: LookupAllOptions) =>
    lookup(name === hubHost ? hubAddress : name, options)) as typeof dns.lookup)
  rmSync(cacheHome, { recursive: true, force: true })
  await Promise.all([startHub(), down()])
})

/** Fields of Pod in the Kubernetes API reference. */
const podOf = (image: string, status = {}) => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name: 'app' },
  spec: { containers: [{ name: 'app', image, imagePullPolicy: 'Always' }] },
  status: { containerStatuses: [{ name: 'app', ...status }] },
})

interface Lab {
  readonly provider?: 'docker' | 'ec2'
  readonly check?: boolean
  readonly pods?: readonly object[]
}

const createLabRun = ({ provider = 'docker', check = false }: Lab, emit: Emit = () => undefined) =>
  createRun({
    options: { check },
    lab: { ...labOf(['one'], { registry: ['one'], cluster: ['one'] }), provider },
    provider: strictProvider({ one: { ...runningOnLocalhost, address } as typeof runningOnLocalhost }),
    stateFolder,
    connect: async () => connect(),
    emit,
  })

/** Returns what has changed, and the failures that were ignored. */
async function up(images: readonly string[], { pods = [], ...lab }: Lab = {}) {
  const reported: string[] = []
  const run = createLabRun(lab, event => {
    if (event.type === 'resource.end' && (event.outcome !== 'ok' || event.ignored))
      reported.push((event.ignored ?? event.failure)?.message ?? event.id)
  })
  const documents = images.map(image => ({ object: podOf(image) }))
  run.facts.set(systemsFact, [{ name: 'shop', vars: {}, use: () => ({ documents }) } as unknown as AnySystem])
  run.facts.set(sourceFact, { mirrors: {} } as Source)
  run.facts.set(registryFact, identity)
  run.facts.set(cachedRegistriesFact, readCachedRegistries(stateFolder))
  const reader = { list: async ({ kind }: { kind: string }) => (kind === 'Pod' ? pods : []) }
  vi.spyOn(run.hosts, 'api').mockResolvedValue(present({ reader }) as never)
  await run.hosts.find()
  await cachePublicImages()
    .perform(run)
    .finally(() => run.close())
  return reported
}

/** A run that does what its plan says, and leaves nothing to do. */
async function converge(images: readonly string[], lab: Lab = {}): Promise<readonly string[]> {
  const predicted = await up(images, { ...lab, check: true })
  expect(await up(images, lab)).toEqual(predicted)
  expect(await up(images, lab)).toEqual([])
  return predicted
}

const emptyNode = 'ctr -n k8s.io images list -q | xargs -r ctr -n k8s.io images remove --sync >/dev/null'

/** Pulls as a node that has no images, and returns the digest. */
const pull = (image: string): Promise<string> =>
  onHost(
    sh`sh -c ${emptyNode}; crictl pull ${image} >/dev/null; ctr -n k8s.io images list | awk 'NR == 2 { print $3 }'`,
  )

const blobOf = (digest = ''): string =>
  `${store}/docker/registry/v2/blobs/sha256/${digest.slice(7, 9)}/${digest.slice(7)}/data`

describe.each([
  ['on this machine', 'docker', 'andamio'],
  ['elsewhere', 'ec2', 'curl'],
] as const)('hosts %s', (_, provider, client) => {
  test('three nodes get three images, whose layers are fetched once', async () => {
    const pushed = ['library/one:1', 'ana/two:latest', 'ana/three:1'].map(name => hub.push(name))
    const images = ['one:1', 'ana/two', `ana/three:1@${pushed[2]?.digest}`]
    expect(await converge(images, { provider })).toHaveLength(4)
    for (const _node of [1, 2, 3])
      for (const [index, image] of images.entries()) expect(await pull(image)).toBe(pushed[index]?.digest)
    const layers = [...new Set(pushed.flatMap(({ layers }) => layers))].sort()
    expect([hub.listSentLayers(), hub.pullsLeft, [...clients]]).toEqual([layers, 97, [client]])
    expect(await onHost(sh`find ${store} -type d ! -uid 1`), 'folders that refuse pushes').toBe('')

    hub.requests.length = 0
    await up(images, { provider })
    expect(hub.requests, 'requests of a run with nothing to do').toEqual([])

    await down()
    await up(images, { provider })
    expect(hub.listSentLayers(), 'the second lab').toEqual(provider === 'ec2' ? layers : [])
    expect(existsSync(cacheHome)).toBe(provider !== 'ec2')
  })

  test('a private image, a missing one and one of an internal registry are left to the nodes', async () => {
    hub.push('private/web:1')
    expect(await up(['private/web:1', 'ana/missing:1', `${hubAddress}/ana/web:1`], { provider })).toEqual([])
    expect(await onHost(sh`ls ${store} ${certsFolder}/docker.io 2>/dev/null | grep -v : || :`)).toBe('')
  })

  test('a broken download and the rate limit are warnings, and the next run completes the image', async () => {
    const { digest } = hub.push('ana/web:1')
    hub.pullsLeft = 0
    expect(await up(['ana/web:1'], { provider })).toEqual([expect.stringContaining('rate limit')])
    hub.pullsLeft = 1
    for (const damage of [(layer: Buffer) => layer.subarray(0, 9), (layer: Buffer) => Buffer.alloc(layer.length)]) {
      hub.damage = damage
      expect(await up(['ana/web:1'], { provider })).toEqual([expect.stringContaining('each node pulls it')])
    }
    hub.damage = undefined
    await converge(['ana/web:1'], { provider })
    expect(await pull('ana/web:1')).toBe(digest)
  })

  test('a damaged layer is fetched again, also if only a failed pull shows the damage', async () => {
    const { digest, layers } = hub.push('ana/web:1')
    const file = blobOf(layers[1])
    await up(['ana/web:1'], { provider })
    await onHost(sh`truncate -s 100 ${file}`)
    expect(await converge(['ana/web:1'], { provider })).toEqual(['ana/web:1'])

    await onHost(
      sh`cp -p ${file} /run/time; echo rot | dd of=${file} bs=1 seek=99 conv=notrunc; touch -r /run/time ${file}`,
    )
    expect(await explainFailure('ana/web:1')).toContain('arrived damaged')
    const pods = [podOf('ana/web:1', { state: { waiting: { reason: 'ImagePullBackOff' } } })]
    expect(await converge(['ana/web:1'], { provider, pods })).toEqual(['ana/web:1'])
    expect(await pull('ana/web:1')).toBe(digest)
  })
})

async function explainFailure(image: string): Promise<string | undefined> {
  const { stderr } = await tryOnHost(sh`sh -c ${emptyNode}; crictl pull ${image}`)
  const cause = await explainPull(image, String(stderr), onHost)
  expect(cause?.seconds, String(stderr)).toBeLessThan(30)
  return cause?.next
}

test('a node follows a tag that has moved, and then the cache does', async () => {
  const first = hub.push('ana/web:latest')
  await up(['ana/web'])
  const { digest } = hub.push('ana/web:latest')
  expect(await pull('ana/web')).toBe(digest)
  const pods = [podOf('ana/web', { imageID: `docker.io/ana/web@${digest}` })]
  expect(await converge(['ana/web'], { pods })).toEqual(['ana/web:latest'])
  stopHub()
  expect(await pull('ana/web')).toBe(digest)
  await onHost(sh`[ ! -e ${blobOf(first.layers[1])} ]`)
})

test("without the registry, a new lab gets this machine's copy", async () => {
  const { digest } = hub.push('ana/web:1')
  await up(['ana/web:1'])
  await down()
  stopHub()
  await up(['ana/web:1'])
  expect(await pull('ana/web:1')).toBe(digest)
})

test("without the lab's registry, a node pulls from the public one", async () => {
  const { digest } = hub.push('ana/web:1')
  await up(['ana/web:1'])
  await onHost('kill -KILL "$(cat /run/registry.pid)"')
  expect(await pull('ana/web:1').finally(startRegistry)).toBe(digest)
  expect([...clients]).toEqual(['andamio', 'containerd'])
})

test("a builder on this machine takes a pod's image as its base, and pushes beside the cached images", async () => {
  const { layers } = hub.push('ana/web:1')
  await up(['ana/web:1'])
  writeProgram(folder, 'systemd-run', 'while [ "$1" != -- ]; do shift; done; shift; exec "$@"')
  const { user, pushPort } = labRegistry
  await onHost(sh`printf %s ${identity.passwordFile.reveal()} >/etc/docker/registry/htpasswd
mkdir -p /var/lib/andamio; mount -t tmpfs none /var/lib/andamio
setpriv --reuid 1 --regid 1 --clear-groups docker-registry serve /etc/docker/registry/push.yml >/dev/null 2>&1 &
until curl -ks https://${address}:${pushPort}/v2/; do sleep 0.1; done`)
  const sources = writeFolder({ Dockerfile: 'FROM ana/web:1\nCOPY page /page\n', page: 'hola' })
  const image = buildContext({ name: 'own', folder: sources, dockerfile: join(sources, 'Dockerfile') }, 'linux/amd64')
  const login = { user, password: identity.password }
  const to = { reference: `${address}:${pushPort}/own:1`, login, ca: identity.ca, hint: '', secretRules: undefined }
  const run = createLabRun({})
  await run.hosts.find()
  const builder = { on: await run.hosts.writer('one'), memoryMiB: 512, onStep() {}, settingsOf: () => ({}) }
  await buildOnHost(builder, image, to).finally(() => run.close())
  expect([hub.listSentLayers(), hub.pullsLeft]).toEqual([layers.toSorted(), 99])
})

test('an image that the nodes have is not fetched', async () => {
  const { digest } = hub.push('ana/web:1')
  const pods = [podOf('ana/web:1', { imageID: `docker.io/ana/web@${digest}` })]
  expect([await up(['ana/web:1'], { pods }), hub.requests]).toEqual([[], []])
})

test("the user's own hosts.toml stays", async () => {
  hub.push('ana/web:1')
  await onHost(sh`mkdir ${certsFolder}/docker.io; touch ${certsFolder}/docker.io/hosts.toml`)
  expect([await up(['ana/web:1']), hub.requests]).toEqual([[], []])
})

test('an image is not stored on a nearly full disk', async () => {
  hub.push('ana/web:1')
  await onHost(sh`head -c 8300000 /dev/zero >${store}/data`)
  expect(await up(['ana/web:1'])).toEqual([expect.stringContaining('the disk of one has no room')])
})

test('an image goes with its app, and the settings go with the last one', async () => {
  const [kept, dropped] = [hub.push('ana/web:1'), hub.push('ana/web:2')]
  await up(['ana/web:1', 'ana/web:2'])
  await converge(['ana/web:1'])
  await onHost(sh`[ ! -e ${blobOf(dropped.layers[1])} ]`)
  stopHub()
  expect(await pull('ana/web:1')).toBe(kept.digest)
  await converge([])
  expect(await onHost(sh`find ${store} ${certsFolder} -type f ! -name ca.crt`)).toBe('')
  expect(readCachedRegistries(stateFolder)).toEqual([])
})

test.each<[string, string, () => unknown]>([
  ['ana/missing:1', 'has no such image', () => undefined],
  ['private/web:1', 'needs a login', () => undefined],
  ['ana/limited:1', 'rate limit', () => Object.assign(hub, { pullsLeft: 0 }).push('ana/limited:1')],
  ['ana/refused:1', 'nodes reach the registry', stopHub],
])('behind the cache, a failed pull of %s says: %s', async (image, advice, arrange) => {
  hub.push('ana/web:1')
  await up(['ana/web:1'])
  await arrange()
  expect(await explainFailure(image)).toContain(advice)
})

test('behind the cache, a failed lookup is named', async () => {
  hub.push('ana/web:1')
  await up(['ana/web:1'])
  await onHost(': >/etc/hosts')
  // containerd remembers that file for some seconds.
  await expect.poll(() => explainFailure('ana/lost:1')).toContain('cannot look up that name')
})
