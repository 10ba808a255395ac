import { appendFileSync, existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, describe, expect, it, vi } from 'vitest'
import { parse } from 'yaml'
import { quote } from '../../../engine/shell/quote.ts'
import { stateFolder } from '../../../engine/state/folders.ts'
import { labLayout } from '../../../engine/state/layout.ts'
import { writeProgram } from '../../../engine/testing/files.ts'
import { needs } from '../../../engine/testing/needs.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import { stubUser } from '../../../engine/testing/user.ts'
import { saveImages } from '../../../kube/images/testing/saved.ts'
import { configMap, serveFiles, useEmptyCache } from '../../../kube/manifest/read/testing/folder.ts'
import recorded from '../../../providers/docker/fixtures/recorded.json' with { type: 'json' }
import { emptyImage, type Files, manifest, pod, writeProject } from '../../apps/testing/project.ts'
import { writeLabRecord } from '../../identity/record.ts'
import { callCommand, runInProcess } from '../../testing/in-process.ts'

vi.setConfig({ testTimeout: 60_000 })

beforeEach(() => {
  vi.stubEnv('XDG_STATE_HOME', join(useEmptyCache(), 'state'))
  vi.stubEnv('DOCKER_HOST', `unix://${writeFolder()}/no-daemon`)
  vi.spyOn(console, 'log').mockReturnValue()
  vi.spyOn(console, 'error').mockReturnValue()
  vi.spyOn(process.stderr, 'write').mockReturnValue(true)
})

/** `from` is empty for a run without `--from`. */
async function init(project: Files | string, from = 'local', ...flags: readonly string[]) {
  const folder = typeof project === 'string' ? project : writeProject(project)
  const file = join(folder, `${from || 'andamio'}.yaml`)
  const exit = await callCommand('init', [folder, ...(from ? ['--from', from] : []), '--out', file, ...flags])
  const text = existsSync(file) ? readFileSync(file, 'utf8') : ''
  const homes = { XDG_STATE_HOME: join(folder, '../state'), XDG_CACHE_HOME: join(folder, '../cache') }
  const plan = () => runInProcess('up', ['-i', file, '--check', '-v'], homes)
  return {
    folder,
    file,
    exit,
    text,
    plan,
    inventory: parse(text),
    warnings: vi.mocked(console.error).mock.calls.join(),
  }
}

function deployment(container: object, replicas = 1): string {
  const labels = { app: 'web' }
  const template = { metadata: { labels }, spec: { containers: [{ name: 'web', image: 'nginx', ...container }] } }
  return manifest('Deployment', 'web', { spec: { replicas, selector: { matchLabels: labels }, template } }, 'apps/v1')
}

it('init writes an inventory that up accepts, with the other candidates, and overwrites nothing', async () => {
  const { folder, exit, text, plan } = await init({
    'k8s/aws/pod.yaml': pod('ana/web'),
    'k8s/dev/pod.yaml': pod('$HUB/web'),
    'web/Dockerfile': emptyImage,
    'web/Dockerfile.dev': emptyImage,
  })
  expect([exit, (await init(folder)).exit]).toEqual([0, 64])
  expect(text).toContain(`
    manifests: ./k8s/dev
    # or manifests: ./k8s/aws
    images:
      "$HUB/web": ./web
      # or "$HUB/web": { context: ./web, dockerfile: Dockerfile.dev }
`)
  expect(await plan()).toMatchObject({ exit: 2, stdout: expect.stringContaining('registry.lab.internal/shop-web') })
})

it('no two inventories get one lab name, even before their first up', async () => {
  const files = { 'pod.yaml': pod('redis') }
  mkdirSync(stateFolder('shop-2'), { recursive: true })
  const [first, second] = [await init(files), await init(files)]
  rmSync(first.file)
  expect([first, second, await init(first.folder)].map(({ inventory }) => inventory.lab)).toEqual([
    'shop',
    'shop-3',
    'shop',
  ])
})

it.each([
  ['local', 'shop', 'is for that lab'],
  ['ec2', 'shop-2', '--from ec2'],
])('the %s lab of a deleted inventory is not forgotten', async (provider, name, advice) => {
  const { file, folder } = await init({ 'pod.yaml': pod('redis') })
  mkdirSync(stateFolder('shop'), { recursive: true })
  writeLabRecord(stateFolder('shop'), { provider, inventory: file })
  rmSync(file)
  expect((await init(folder)).inventory.lab).toBe(name)
  expect(console.error).toHaveBeenLastCalledWith(expect.stringContaining(advice))
})

it("the editor finds the schema without andamio in the project's node_modules", async () => {
  const { file, folder } = await init({ 'pod.yaml': pod('redis') })
  const [, schema = ''] = /\$schema=(.+)/.exec(readFileSync(file, 'utf8')) ?? []
  expect(JSON.parse(readFileSync(join(folder, schema), 'utf8'))).toHaveProperty('properties.apps')
})

it('writes declared targets and arguments, but not those for development', async () => {
  const { inventory } = await init({
    'pod.yaml': pod('ana/shop:1', 'ana/jobs:1', 'ana/shop-seed'),
    Dockerfile: 'FROM scratch AS dev\nFROM scratch AS seed\nFROM scratch AS migrate\nFROM scratch AS web\nARG API',
    'compose.dev.yaml': 'services: { a: { image: "ana/shop:1", build: { target: dev } } }',
    'compose.yaml': `services:
      a: { image: "ana/shop:1", build: { target: web, args: { API: "\${API:-/api}" } } }
      b: { image: "ana/jobs:1", build: { target: migrate } }`,
  })
  expect(inventory.apps.shop.images).toEqual({
    'ana/shop': { context: '.', args: { API: '/api' } },
    'ana/jobs': { context: '.', target: 'migrate' },
    'ana/shop-seed': { context: '.', target: 'seed' },
  })
})

it('takes the last stage if the declared builds disagree, and says so', async () => {
  const { text, warnings } = await init({
    'pod.yaml': pod('ana/rates:1'),
    Dockerfile: 'FROM scratch AS migrator\nFROM scratch AS runner',
    'compose.yaml': 'services: { a: { build: { target: migrator } }, b: { build: { target: runner } } }',
  })
  expect(text).toContain('ana/rates: .\n      # or ana/rates: { context: ., target: migrator }\n')
  expect(warnings).toContain('the build of ana/rates is a guess')
})

it.each([
  ['Dockerfile.dev', false],
  ['docker/Dockerfile', true],
])('beside %s, the choice of Dockerfile is a guess: %s', async (other, isGuess) => {
  const { warnings } = await init({
    'pod.yaml': pod('web'),
    'web/Dockerfile': emptyImage,
    [`web/${other}`]: emptyImage,
  })
  expect(warnings.includes('several Dockerfiles fit it')).toBe(isGuess)
})

describe.runIf(needs('kustomize'))('an overlay that lacks a file', () => {
  const files = {
    'k8s/base/kustomization.yaml': 'resources: [app.yaml]',
    'k8s/base/app.yaml': pod('shop-api', 'shop-web'),
    'k8s/overlays/laptop/kustomization.yaml': 'resources: [../../base, secrets.yaml]',
    'k8s/debug.yaml': pod('shop-api'),
    'api/Dockerfile': emptyImage,
  }

  it('wins over a pod that runs less of the project', async () => {
    const { inventory, warnings } = await init({ ...files, 'web/Dockerfile': emptyImage })
    expect(inventory.apps.shop.manifests).toBe('./k8s/overlays/laptop')
    expect(warnings).toContain('secrets.yaml: no such file')
  })

  it('is named if its equal is taken', async () => {
    const { inventory, warnings } = await init(files)
    expect(inventory.apps.shop.manifests).toBe('./k8s/debug.yaml')
    expect(warnings).toMatch(/a guess, because manifests: .\/k8s\/overlays\/laptop could not be read.*secrets.yaml/)
  })
})

describe('without --from', () => {
  const five = ['cp', 'worker1', 'worker2', 'worker3', 'nfs']
  const requests = (memory: string) => ({ resources: { requests: { memory } } })

  it.each([
    ['two small pods', deployment({}, 2), ['cp']],
    ['many pods without requests', deployment({}, 8), ['cp', 'worker1']],
    ['many pods with small requests', deployment(requests('64Mi'), 8), ['cp']],
    ['a large pod', deployment(requests('3Gi')), ['cp', 'worker1', 'worker2']],
    ['a pod that fits only once', deployment({ resources: { limits: { cpu: '500m' } } }), ['cp', 'worker1']],
    ['a host port', deployment({ ports: [{ containerPort: 80, hostPort: 80 }] }, 2), five],
    [
      'a pod for one node',
      manifest('Pod', 'a', { spec: { nodeName: 'worker2', containers: [] } }),
      ['cp', 'worker1', 'worker2'],
    ],
    ['no known pod', configMap('a'), five],
  ])('the lab is the smallest for %s', async (_, text, hosts) => {
    expect(Object.keys((await init({ 'a.yaml': text }, '')).inventory.hosts)).toEqual(hosts)
  })

  const sizesOf = ({ hosts }: { hosts: object }) => Object.values(hosts).map(({ memory }) => memory)
  const limited = (request: string, memory: string) => ({
    resources: { requests: { memory: request }, limits: { memory } },
  })

  function runWithDockerAs(user: 'root' | 'ordinary'): void {
    stubUser(user)
    const programs = writeFolder()
    writeProgram(programs, 'docker', `printf %s ${quote(JSON.stringify(recorded.info))}`)
    vi.stubEnv('PATH', `${programs}:${process.env.PATH}`)
  }

  it.each([
    ['more pods than the largest compact lab holds', 'root', deployment({}, 15), ['4G', '3G', '3G']],
    ['the same in Docker', 'ordinary', deployment({}, 9), ['4G', '1G', '2G']],
    ['limits without requests, as Compose has them', 'root', deployment(limited('0', '2Gi'), 3), ['4G', '3G', '3G']],
  ] as const)('workers grow for %s', async (_, user, text, sizes) => {
    runWithDockerAs(user)
    expect(sizesOf((await init({ 'a.yaml': text }, '')).inventory)).toEqual(sizes)
  })

  it('a build needs room beside the pods', async () => {
    const { inventory } = await init({ 'a.yaml': deployment({ image: 'shop' }, 6), Dockerfile: emptyImage }, '')
    expect(sizesOf(inventory)).toEqual(['4G', '2G'])
  })

  it('limits above the memory of the lab get advice', async () => {
    expect((await init({ 'a.yaml': deployment(limited('128Mi', '1Gi'), 4) }, '')).warnings).toBe('')
    expect((await init({ 'a.yaml': deployment(limited('128Mi', '1Gi'), 5) }, '')).warnings).toContain('add up to 5')
  })

  it('the comment adds a worker', async () => {
    const { text } = await init({ 'a.yaml': deployment({}) }, '')
    const { hosts } = parse(text.replace('# worker1', 'worker1'))
    expect(hosts).toMatchObject({ cp: { memory: '4G' }, worker1: { groups: ['workers'] } })
  })

  it.each([[five], [['cp', 'worker2']]])('a lab that exists keeps its hosts %j', async hosts => {
    const { file, folder, inventory } = await init({ 'a.yaml': deployment({}) }, '')
    for (const host of hosts) mkdirSync(join(labLayout(stateFolder('shop')).hosts, host), { recursive: true })
    writeLabRecord(stateFolder('shop'), { provider: inventory.provider, inventory: file })
    rmSync(file)
    expect(Object.keys((await init(folder, '')).inventory.hosts)).toEqual(hosts)
  })

  it('without root, a Docker lab has its storage apart, and keeps these hosts', async () => {
    runWithDockerAs('ordinary')
    const { file, folder, inventory } = await init({ 'a.yaml': deployment({}, 2) }, '')
    expect(inventory.provider).toBe('docker')
    expect(inventory.hosts).toEqual({
      cp: { groups: ['control-plane', 'workers'], memory: '4G' },
      nfs: { groups: ['storage', 'registry'], memory: '1G' },
    })
    for (const host of ['nfs', 'cp']) mkdirSync(join(labLayout(stateFolder('shop')).hosts, host), { recursive: true })
    writeLabRecord(stateFolder('shop'), { provider: 'docker', inventory: file })
    rmSync(file)
    expect((await init(folder, '')).inventory.hosts).toEqual(inventory.hosts)
  })
})

it('names a folder that is left out with the only Service of a pod', async () => {
  const service = manifest('Service', 'web', { spec: { selector: { app: 'web' }, ports: [{ port: 80 }] } })
  const files = { 'deployments/a.yaml': deployment({}), 'services/a.yaml': service }
  expect((await init({ ...files, 'deployments/b.yaml': service })).warnings).toBe('')
  expect((await init(files)).warnings).toContain('add ./services/a.yaml to `manifests`')
})

it('workloads of two kinds with one name and the same pods are alternatives', async () => {
  const legacy = deployment({}).replace('Deployment', 'ReplicationController').replace('apps/v1', 'v1')
  const { text } = await init({ 'current/a.yaml': deployment({}), 'earlier/a.yaml': legacy })
  expect(text).toContain('manifests: ./current\n    # or manifests: ./earlier')
})

it('joining top folders that run one image is a guess', async () => {
  const [one, other] = [pod('ana/web:1'), deployment({ image: 'ana/web:2' })]
  expect((await init({ 'k8s/a/a.yaml': one, 'k8s/b/b.yaml': other })).warnings).toBe('')
  expect((await init({ 'k8s/a.yaml': one, 'deploy/b.yaml': other })).warnings).toContain(
    './deploy and ./k8s is a guess',
  )
})

it.runIf(needs('kustomize'))('an optional Component is left out', async () => {
  const { text } = await init({
    'k8s/base/kustomization.yaml': 'resources: [a.yaml]',
    'k8s/base/a.yaml': pod('redis'),
    'k8s/more/kustomization.yaml': 'kind: Component',
  })
  expect(text).toContain('manifests: ./k8s/base\n    # left out: ./k8s/more')
})

describe('sources outside of the project', () => {
  const reader = deployment({ env: [{ name: 'A', valueFrom: { secretKeyRef: { name: 'a', key: 'A' } } }] })
  const chart = {
    'chart/Chart.yaml': 'apiVersion: v2\nname: a\nversion: 1.0.0',
    'chart/templates/a.yaml': pod('redis'),
  }

  function write(files: Files, link?: string) {
    const folder = writeProject({ ...files, '../other/a.env': 'A=a', '../other/kustomization.yaml': 'resources: []' })
    if (link) symlinkSync(join(folder, '../other/a.env'), join(folder, link))
    return folder
  }

  async function expectComment(files: Files, link?: string) {
    const { text, warnings } = await init(write(files, link))
    expect(warnings).toMatch(/the app asks for [^,]*\/other(\/a.env)?, outside of the project/)
    expect(text).toMatch(/^ +# .*(other|\.env)/m)
    expect(JSON.stringify(parse(text).apps)).not.toMatch(/other|\.env|null/)
  }

  it('a link as the source of a Secret is a comment', () => expectComment({ 'a.yaml': reader }, '.env'))
  it.runIf(needs('helm'))('a link in a chart is refused', async () => {
    expect(
      await callCommand('init', [
        write(chart, 'chart/notes'),
        '--from',
        'single',
        '--out',
        join(writeProject({}), 'a.yaml'),
      ]),
    ).toBe(64)
  })
  it.runIf(needs('kustomize'))('a base is named', async () => {
    const { warnings } = await init(write({ 'kustomization.yaml': 'resources: [../other]' }))
    expect(warnings).toMatch(/the app deploys .*other, outside/)
  })
  it('the rest of its Git repository belongs to a project', async () => {
    const { text } = await init(write({ 'a.yaml': reader, '../.git/HEAD': '' }, '.env'))
    expect(text).toMatch(/^ +a: .*\.env/m)
  })
  it.runIf(needs('docker-compose')).each(['image: redis, env_file: ../other/a.env', 'build: ../other'])(
    'Compose: %s is a comment',
    fields => expectComment({ 'compose.yaml': `services: { a: { ${fields} } }` }),
  )

  it.runIf(needs('docker-compose'))('a variable of the shell', async () => {
    vi.stubEnv('TOKEN', 'abc')
    const { warnings } = await init({ 'compose.yaml': 'services: { a: { image: "redis:$TOKEN" } }' })
    expect(warnings).toContain("your shell's values of TOKEN")
  })
})

it('does not turn to a pull when a jar is missing', async () => {
  const { inventory, warnings } = await init({
    'k8s/a.yaml': pod('ana/shop'),
    Dockerfile: 'FROM java\nCOPY target/a.jar /',
  })
  expect(inventory.apps.shop).toEqual({ folder: '.', manifests: './k8s', images: { 'ana/shop': '.' } })
  expect(warnings).toContain('Run Maven')
})

it('sizes the workers for the app', async () => {
  const { folder, inventory, plan } = await init({
    'a.yaml': deployment({ resources: { limits: { cpu: '500m', memory: '1Gi' } } }, 6),
  })
  expect(inventory.hosts).toMatchObject({ cp: { cpus: 1 }, worker1: { cpus: 2 }, worker3: { cpus: 2 } })
  expect((await plan()).exit).toBe(2)
  expect((await init(folder, 'ec2')).inventory.hosts['worker[1:3]'].type).toBe('t3.medium')
})

it('writes the Ingress field, and the files of what the manifests lack', async () => {
  const env = [{ name: 'A', valueFrom: { secretKeyRef: { name: 'login', key: 'PASSWORD' } } }]
  const { inventory } = await init({
    'k8s/web.yaml': deployment({
      env,
      envFrom: [{ configMapRef: { name: 'settings' } }, { secretRef: { name: 'unknown' } }],
    }),
    'k8s/ingress.yaml': manifest('Ingress', 'web', { spec: { ingressClassName: 'nginx' } }, 'networking.k8s.io/v1'),
    'README.md': 'kubectl create configmap settings --from-env-file=web.env',
    '.env': 'PASSWORD=a',
    '.env.example': 'PASSWORD=',
    'web.env': 'B=b',
  })
  const { secrets, configMaps, ingress } = inventory.apps.shop
  expect([secrets, configMaps, ingress]).toEqual([{ login: './.env' }, { settings: './web.env' }, 'nginx'])
})

it.each([
  ['amd64', 2, 'registry.lab.internal/shop-web'],
  ['arm64', 64, 'an image for linux/arm64, and the nodes need linux/amd64'],
])('an archive for %s in the entry gives the plan the status %i', async (architecture, status, text) => {
  const { folder, file, plan } = await init({ 'pod.yaml': pod('web') })
  writeFileSync(join(folder, 'web.tar'), saveImages(['web:1'], architecture))
  appendFileSync(file, '    images: { web: { archive: web.tar } }\n')
  const { exit, stdout, stderr } = await plan()
  expect([exit, stdout + stderr]).toEqual([status, expect.stringContaining(text)])
})

describe.runIf(needs('helm'))('charts', () => {
  const chart = (name: string, image: string, more = ''): Files => ({
    [`helm/${name}/Chart.yaml`]: `apiVersion: v2\nname: ${name}\nversion: 1.0.0\n${more}`,
    [`helm/${name}/templates/pod.yaml`]: pod(image).replace('main', '{{ .Release.Name }}'),
  })

  it('the application wins over an add-on, and each of its charts gets an entry', async () => {
    const charts = { ...chart('db', 'postgres'), ...chart('web', 'shop'), ...chart('web-v2', 'shop') }
    const { inventory } = await init({ 'k8s/a.yaml': configMap('a'), ...charts, Dockerfile: emptyImage })
    expect(inventory.apps).toEqual({ db: { chart: './helm/db' }, web: { chart: './helm/web', images: { shop: '.' } } })
  })

  it('a failed download is no verdict on the files', async () => {
    const { url, close } = await serveFiles('.')
    close()
    const dependencies = `dependencies: [{ name: db, version: 1.0.0, repository: "${url}" }]`
    const { text, warnings, plan } = await init({ ...chart('web', 'shop', dependencies), Dockerfile: emptyImage })
    expect(text).not.toContain('fits no image')
    expect(warnings).toContain('a download failed')
    const { stdout, stderr } = await plan()
    expect(stdout + stderr).toContain('Check the network')
  })
})

describe.runIf(needs('docker-compose'))('a project with a Compose file', () => {
  const files = {
    'compose.yaml': 'services: { web: { build: ., ports: ["80"], env_file: .env, volumes: ["./conf:/etc/web"] } }',
    Dockerfile: emptyImage,
    '.env': 'A=a',
    'conf/a/b.conf': 'b',
  }

  it('gets manifests once, and the same entry each time', async () => {
    const { folder, inventory, plan } = await init(files)
    expect(await plan()).toMatchObject({ exit: 2, stdout: expect.stringContaining('Secret default/env') })
    appendFileSync(join(folder, 'k8s/web.yaml'), '# edited\n')
    expect((await init(folder, 'docker')).inventory.apps).toEqual(inventory.apps)
    expect(readFileSync(join(folder, 'k8s/web.yaml'), 'utf8')).toContain('# edited')
  })

  it('builds the image of its waits, unless the kept manifests are from a release without one', async () => {
    const compose = 'services: { web: { image: nginx, depends_on: [db] }, db: { image: redis } }'
    const { folder, plan } = await init({ 'compose.yaml': compose })
    expect(await plan()).toMatchObject({
      exit: 2,
      stdout: expect.stringContaining('registry.lab.internal/shop-depends-on'),
    })
    rmSync(join(folder, 'k8s/depends-on.Dockerfile'))
    expect((await init(folder, 'docker')).inventory.apps.shop.images).toBeUndefined()
  })

  it('is converted on request if it has other manifests', async () => {
    const { folder, warnings } = await init({ ...files, 'lesson/pod.yaml': pod('nginx') })
    expect(warnings).toContain('init --compose')
    expect((await init(folder, 'docker', '--compose')).inventory.apps.shop.manifests).toBe('./k8s')
  })

  it('keeps a folder k8s that has other files', async () => {
    expect(await init({ ...files, 'k8s/web.yaml': '# draft' })).toMatchObject({ exit: 64, text: '' })
  })
})

const workloads = ['web', 'db'].map(name => deployment({}).replaceAll('web', name)).join('\n---\n')
const overlay = 'resources: [../plain]'

it.each<readonly [string, Files]>([
  ['  manifests: ./k8s\n', { 'k8s/pod.yaml': pod('redis'), 'k8s.old/more.yaml': configMap('more') }],
  ['  manifests: ./k8s/nodeport.yaml\n', { 'k8s/cloud.yaml': workloads, 'k8s/nodeport.yaml': workloads }],
  [
    'ana/big-shop-web-app: ./bs-webapp',
    {
      'a.yaml': pod('ana/api', 'ana/big-shop-web-app'),
      'api/Dockerfile': emptyImage,
      'bs-webapp/Dockerfile': emptyImage,
    },
  ],
  [
    'PART: shop-b',
    {
      'a.yaml': pod('ana/shop-a', 'ana/shop-b'),
      Dockerfile: `${emptyImage}ARG PART\nCOPY $PART/ /`,
      'shop-a/main': '',
      'shop-b/main': '',
    },
  ],
])('init writes %j', async (line, files) => expect((await init(files)).text).toContain(line))

it.runIf(needs('kustomize'))('init prefers a base to its variations', async () => {
  const { text } = await init({
    'k8s/plain/kustomization.yaml': 'resources: [pod.yaml]',
    'k8s/plain/pod.yaml': pod('redis'),
    'k8s/mesh/kustomization.yaml': overlay,
    'k8s/tracing/kustomization.yaml': overlay,
  })
  expect(text).toContain('  manifests: ./k8s/plain\n')
})

it('the plan warns of a server without a Service, but not of settings that are off', async () => {
  const { plan } = await init({
    'web.yaml': deployment({
      image: 'shop',
      ports: [{ containerPort: 80 }],
      env: [{ name: 'MAIL_HOST', value: 'null' }],
    }),
    Dockerfile: `${emptyImage}ARG KEY\nRUN if [ -n "$KEY" ]; then register; fi`,
  })
  const { stdout, stderr } = await plan()
  const isAboutMachine = (line: string) => /immediately\. (Local hosts|Images cannot be built)/.test(line)
  const warnings = (stdout + stderr).match(/^ {2}! .*/gm)?.filter(line => !isAboutMachine(line))
  expect(warnings).toEqual([expect.stringContaining('no Service exposes it')])
})
