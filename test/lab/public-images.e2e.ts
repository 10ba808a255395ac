/**
 * An app with three public images, against a stand-in for Docker Hub that counts, limits and fails. It runs on this
 * machine with a DNS server that knows no other name. Needs root.
 */
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createServer } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect } from 'vitest'
import { stringify } from 'yaml'
import { createCaCertificate, createServerCertificate } from '../../engine/pki/x509.ts'
import { runForText } from '../../engine/process/testing/children.ts'
import { sh } from '../../engine/shell/sh.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { write, writeFiles } from '../../engine/testing/files.ts'
import { Hub } from '../../kube/registry/testing/hub.ts'
import { buildMirror } from '../../mirror/build-mirror.ts'
import { pauseProgram } from '../../mirror/image-programs.ts'
import { folderOf } from '../../mirror/step-key.ts'
import { runLocalScript } from '../../providers/local/command.ts'
import { failureWith } from '../support/builder/operator.ts'
import { oneHost, smallHosts } from '../support/lab.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { figure, say } from '../support/log.ts'
import { changedIds, commandLine, project } from '../support/run-playbook.ts'
import { serveDns } from '../support/second-upstream/dns.ts'
import { step } from '../support/step.ts'

/** Reserved for benchmarks (RFC 2544). */
const address = '198.18.0.53'
const hubHost = 'registry-1.docker.io'
const home = mkdtempSync(join(tmpdir(), 'andamio-hub-'))
const at = (...path: string[]): string => join(home, ...path)

await buildMirror({ cacheFolder: cacheFolder(), emit() {}, signal: new AbortController().signal }, [pauseProgram])
const program = readFileSync(join(await folderOf(cacheFolder(), pauseProgram), 'pause'))
const hub = new Hub(program)
const authority = await createCaCertificate('stand-in for Docker Hub', 2)
const { certificate: cert, key } = await createServerCertificate(authority, [hubHost], 2)
const server = createServer({ cert, key }, hub.respond)
const names = new Map<string, string>()

async function startHub(): Promise<void> {
  hub.pullsLeft = 100
  names.set(hubHost, address)
  if (!server.listening) await once(server.listen(443, address), 'listening')
}
const stopHub = () => server.close().closeAllConnections()

beforeAll(async () => {
  await runLocalScript('adding an address', sh`ip address replace ${address}/32 dev lo`)
  await serveDns(address, names, { server: '', names: [] })
  await startHub()
})
afterAll(async () => {
  stopHub()
  await runLocalScript('removing an address', sh`ip address delete ${address}/32 dev lo`)
  rmSync(home, { recursive: true, force: true })
})

// The lab's commands have their own resolver, which the hosts inherit, and their own caches of public and base images.
const caches = ['public-images', 'layers']
for (const name of caches)
  for (const folder of [join(cacheFolder(), name), at(name)]) mkdirSync(folder, { recursive: true })
writeFiles(home, { 'resolv.conf': `nameserver ${address}\n`, 'ca.pem': authority.certificate })

function withMount(source: string, target: string): readonly string[] {
  const script = sh`mount --make-slave "$(findmnt -no TARGET -T ${target})"; mount --bind ${source} ${target}; exec "$@"`
  return ['unshare', '--mount', '--propagation=unchanged', 'sh', '-euc', script, 'sh']
}
const withCache = caches.flatMap(name => withMount(at(name), join(cacheFolder(), name)))
const within = [
  ...withCache,
  ...withMount(at('resolv.conf'), '/etc/resolv.conf'),
  ...['env', 'ANDAMIO_NO_REGISTRY_CHECK=', 'no_proxy=*'],
]

function writeApp(name: string, kind: string, images: readonly string[]): string {
  const labels = { app: name }
  const containers = images.map((image, index) => ({ name: `c${index}`, image }))
  const template = { metadata: { labels }, spec: { terminationGracePeriodSeconds: 0, containers } }
  const spec = { selector: { matchLabels: labels }, template }
  write(at('apps', name, 'app.yaml'), stringify({ apiVersion: 'apps/v1', kind, metadata: { name }, spec }))
  return at('apps', name)
}

const pushed = ['library/redis:8', 'ana/two:latest', 'ana/three:1'].map(name => hub.push(name))
const layers = [...new Set(pushed.flatMap(({ layers }) => layers))].sort()
const apps = { shop: writeApp('shop', 'DaemonSet', ['redis:8', 'ana/two', `ana/three@${pushed[2]?.digest}`]) }
const worker = { ...smallHosts.worker1, memory: '1G' }
const lab = useNewLab({
  name: 'public',
  user: { home, within },
  inventory: {
    hosts: { ...smallHosts, worker1: worker, worker2: worker, worker3: worker },
    apps,
    // An archive then needs no second kernel.
    local: { hypervisor: 'uml' },
    vars: {
      'control-plane': { ignorePreflightErrors: ['NumCPU'] },
      images: { names: [] },
      manifests: { folders: [] },
      upstream: { registries: { 'docker.io': { caFile: at('ca.pem') } } },
    },
  },
})

const countReady = (): Promise<number> =>
  lab.kubectl('get daemonset shop --output jsonpath={.status.numberReady}').then(Number)

step(
  'three workers run three public images, whose layers are fetched once',
  async () => {
    await lab.converge('the first lab')
    expect.soft([await countReady(), hub.listSentLayers(), hub.pullsLeft]).toEqual([3, layers, 97])
    hub.requests.length = 0
    say(`up with nothing to do: ${(await lab.succeed('up')).seconds.toFixed(1)} s`)
    expect.soft(hub.requests, 'its requests').toEqual([])
  },
  firstUp,
)

const own = writeApp('own', 'Deployment', ['ana/own:1'])
write(join(own, 'Dockerfile'), 'FROM redis:8\nCOPY app.yaml /\n')
const withOwn = { ...apps, own: { folder: own, images: { 'ana/own': own } } }

step("a build takes a pod's image as its base, and fetches nothing", async () => {
  await lab.rewrite({ apps: withOwn })
  await lab.succeed('up', '--yes', '--app', 'own')
  expect.soft(hub.listSentLayers()).toEqual([])
  expect.soft(changedIds(await lab.succeed('up'))).toEqual([])
})

step("with the cache's host off, public images come from their registry, and the user's own do not", async () => {
  const [{ layers: fetched }] = [hub.push('ana/two:latest'), hub.push('ana/own:1')]
  await lab.killHost('nfs')
  hub.requests.length = 0
  await lab.on('worker1', 'crictl pull ana/two')
  await expect.soft(lab.on('worker1', 'crictl pull ana/own:1')).rejects.toThrow('loaded or built')
  expect.soft(hub.listSentLayers()).toEqual([fetched[1]])
  hub.moveTag('ana/two:latest', pushed[1]?.digest ?? '')
  await lab.down()
  await lab.rewrite({ hosts: oneHost })
})

step(
  'after down, a second lab fetches no layer',
  async () => {
    hub.requests.length = 0
    await lab.succeed('up', '--yes')
    expect.soft([await countReady(), hub.requests.filter(request => !request.startsWith('HEAD '))]).toEqual([1, []])
    await lab.down()
  },
  firstUp,
)

async function mirror(prefix: readonly string[], flag: string): Promise<void> {
  const command = [...prefix, ...commandLine('mirror'), '--inventory', lab.inventory, flag, at('class.tar')]
  const options = { cwd: project, env: { ...process.env, ...lab.env }, onOutput: (chunk: Buffer) => say(String(chunk)) }
  const { exit, stderr } = await runForText('env', command, options)
  expect(exit, stderr).toBe(0)
}

step(
  'with a class archive, the app works without a network',
  async () => {
    // The export may have to build parts. It has this machine's resolver for that, and asks no registry.
    await mirror([...withCache, 'env', 'ANDAMIO_NO_REGISTRY_CHECK=1'], '--export')
    rmSync(at('public-images'), { recursive: true })
    mkdirSync(at('public-images'))
    names.clear()
    stopHub()
    await mirror(within, '--import')
    const { stderr } = await lab.succeed('up', '--yes', '--strict')
    expect.soft(stderr).not.toContain('cannot be pulled')
    expect.soft(await countReady()).toBe(1)
  },
  firstUp,
)

const failures: readonly (readonly [name: string, image: string, advice: string, arrange: () => unknown])[] = [
  ['a 404', 'ana/missing', 'has no such image', () => undefined],
  ['a 401', 'private/web', 'needs a login', () => undefined],
  ['a 429', 'ana/limited', 'rate limit', () => Object.assign(hub, { pullsLeft: 0 }).push('ana/limited:latest')],
  ['a refused connection', 'ana/refused', 'nodes reach the registry', stopHub],
  ['a failed lookup', 'ana/lost', 'cannot look up that name', () => names.clear()],
]

async function expectCausesNamed(what: string, others: object): Promise<void> {
  await lab.rewrite({ hosts: oneHost, apps: { ...others, broken: at('apps', 'broken') } })
  for (const [name, image, advice, arrange] of failures) {
    await startHub()
    writeApp('broken', 'Deployment', [image])
    arrange()
    const began = Date.now()
    const result = await lab.up('--app', 'broken')
    expect.soft(failureWith('workload-failed', result).next, `${name} ${what}`).toContain(advice)
    const named = result.events.find(event => JSON.stringify(event).includes(advice))
    figure(`${name} ${what}, until it is named`, (Date.parse(named?.at ?? '') - began) / 1000, { atMost: 30 }, 's')
    figure(`${name} ${what}, until up has ended`, result.seconds, { atMost: 30 }, 's')
    await lab.kubectl('delete deployment broken --cascade=foreground --ignore-not-found')
  }
}

step('a failed pull names its cause', async () => {
  await startHub()
  await lab.rewrite({ hosts: oneHost })
  await lab.succeed('up', '--yes')
  await expectCausesNamed('without a built image', apps)
})

step('beside a built image too', async () => {
  await lab.rewrite({ hosts: oneHost, apps: withOwn })
  await lab.succeed('up', '--yes', '--app', 'own')
  await expectCausesNamed('with a built image', withOwn)
})
