// `init` on projects in the shapes of course assignments.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, describe, expect, test, vi } from 'vitest'
import { parse } from 'yaml'
import { findGuesses } from '../../../course/commands/grade/class/blame.ts'
import { needs } from '../../../engine/testing/needs.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { useEmptyCache } from '../../../kube/manifest/read/testing/folder.ts'
import { claim, configMap, deployment, objectOf, service, textOf } from '../../../kube/manifest/testing/objects.ts'
import { readApps } from '../../apps/read/app.ts'
import { emptyImage, type Files, manifest, pod, writeProject } from '../../apps/testing/project.ts'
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
async function init(files: Files, from = 'local') {
  const folder = writeProject(files)
  const file = join(folder, 'andamio.yaml')
  vi.mocked(console.error).mockClear()
  vi.mocked(console.log).mockClear()
  expect(await callCommand('init', [folder, ...(from ? ['--from', from] : []), '--out', file, '--json'])).toBe(0)
  const guesses = findGuesses(vi.mocked(console.log).mock.calls.map(([line]) => JSON.parse(line)))
  const text = readFileSync(file, 'utf8')
  async function plan(): Promise<string> {
    const homes = { XDG_STATE_HOME: join(folder, '../state'), XDG_CACHE_HOME: join(folder, '../cache') }
    const { exit, stdout, stderr } = await runInProcess('up', ['-i', file, '--check', '-v'], homes)
    expect(exit, stdout + stderr).toBe(2)
    return (stdout + stderr).replace(/\s+/g, ' ')
  }
  const inventory = parse(text)
  const warnings = vi
    .mocked(console.error)
    .mock.calls.filter(([line]) => line.startsWith('warning: '))
    .join('\n')
  return { file, text, plan, guesses, inventory, entry: inventory.apps.shop, warnings }
}

/** The app of an entry that has only `folder`. */
async function readFolderEntry(files: Files) {
  const file = join(writeProject(files), 'lab.yaml')
  const [app] = await readApps({ apps: { shop: { folder: '.' } }, file, groups: new Map() })
  return app
}

describe("the student's Dockerfiles", () => {
  const withoutDot = {
    'a.yaml': pod('ana/broker:1', 'ana/server:1'),
    'broker/DockerfileBroker': emptyImage,
    'server/DockerfileServer': emptyImage,
  }
  const joined = {
    'a.yaml': pod('ana/brokernotes:1', 'ana/lab2server:1'),
    'broker/Dockerfile': emptyImage,
    'server/Dockerfile': emptyImage,
  }

  test('are found under names without a dot', async () => {
    const { entry } = await init({ ...withoutDot, 'docs/DockerfileNotes': 'How to write one' })
    expect(entry.images).toEqual({
      'ana/broker': { context: './broker', dockerfile: 'DockerfileBroker' },
      'ana/server': { context: './server', dockerfile: 'DockerfileServer' },
    })
  })

  test('are found under any name that a command builds from', async () => {
    const files = {
      'a.yaml': pod('ana/x'),
      'img/recipe': emptyImage,
      'go.sh': 'docker build -t ana/x -f img/recipe img',
    }
    expect((await init(files)).entry.images).toEqual({ 'ana/x': { context: './img', dockerfile: 'recipe' } })
  })

  test('fit images whose names are joined with theirs', async () => {
    expect((await init(joined)).entry.images).toEqual({ 'ana/brokernotes': './broker', 'ana/lab2server': './server' })
  })

  test('the last one gets the last image of a local registry, as a guess', async () => {
    const images = pod('localhost:5000/tally', 'localhost:5000/asker')
    const { entry, warnings } = await init({
      'a.yaml': images,
      'tally/Dockerfile': emptyImage,
      'askerTool/Dockerfile': emptyImage,
    })
    expect(entry.images).toEqual({ 'localhost:5000/tally': './tally', 'localhost:5000/asker': './askerTool' })
    expect(warnings.match(/\S+ is a guess/g)).toEqual(['localhost:5000/asker is a guess'])
  })

  test("do not fit another account's image by a part of its name", async () => {
    const files = {
      'a.yaml': pod('ana/api', 'other/database'),
      'api/Dockerfile': emptyImage,
      'data/Dockerfile': emptyImage,
    }
    expect((await init(files)).entry.images).toEqual({ 'ana/api': './api' })
  })

  test.each([withoutDot, joined])('stay unbuilt in an entry with only folder, which gets the fix: %#', async files => {
    const app = await readFolderEntry(files)
    expect(app?.builds).toEqual({})
    expect([...(app?.unbuilt.values() ?? [])].map(({ fix }) => fix).join()).toMatch(/\.\/broker.*\.\/server/)
  })

  test('that fit no image are offered before `pull`', async () => {
    const app = await readFolderEntry({ ...joined, 'a.yaml': pod('ana/x', 'ana/y') })
    expect(app?.warnings.join()).toMatch(/add images: \{ ana\/x: \.\/broker \}\. To pull all images, add pull/)
  })
})

const nfsVolume = objectOf('v1', 'PersistentVolume', 'files', {
  spec: {
    capacity: { storage: '1Gi' },
    accessModes: ['ReadWriteOnce'],
    storageClassName: 'manual',
    nfs: { server: 'nfs', path: '/srv/nfs' },
  },
})
const nfsFiles = textOf([nfsVolume, claim('files', { storageClassName: 'manual' })])
const sources = {
  pod: { emptyDir: {} },
  host: { hostPath: { path: '/data' } },
  nfs: { persistentVolumeClaim: { claimName: 'files' } },
}

function server(name: string, storage: keyof typeof sources, { app = 'store', image = 'store' } = {}): AnyObject {
  const volumes = [{ name: 'data', ...sources[storage] }]
  return deployment(name, { labels: { app }, pod: { volumes }, container: { image } })
}

describe('of the variants of a server', () => {
  const variants = {
    Dockerfile: emptyImage,
    'k8s/nfs/volume.yaml': nfsFiles,
    'k8s/server/a.yaml': textOf([server('shared', 'nfs'), service('store', 30001)]),
    'k8s/server/b.yaml': textOf([server('pinned', 'host'), service('store', 30002)]),
    'k8s/server/c.yaml': textOf([server('simple', 'pod'), service('store', 30002)]),
  }

  test('that with NFS runs, and the others are comments', async () => {
    const { text, guesses, plan } = await init({
      ...variants,
      'k8s/server/b.yaml': textOf([server('pinned', 'host')]),
      'k8s/server/c.yaml': textOf([server('simple', 'pod'), service('store', 30001)]),
    })
    expect(text).toContain(`
    manifests:
      - ./k8s/nfs
      - ./k8s/server/a.yaml
      # or ./k8s/server/b.yaml
      # or ./k8s/server/c.yaml
`)
    expect(guesses.choices).toContain('./k8s/server/a.yaml is a guess')
    expect([...new Set((await plan()).match(/Deployment default\/\w+/g))]).toEqual(['Deployment default/shared'])
  })

  test('all run in an entry with only folder', async () => {
    expect((await readFolderEntry(variants))?.objectNames).toMatch(/shared.*pinned.*simple/)
  })

  test('a file stays for the objects that only it has', async () => {
    const { entry } = await init({
      'a.yaml': textOf([server('shared', 'nfs')]) + nfsFiles,
      'b.yaml': textOf([server('simple', 'pod'), service('store'), configMap('settings')]),
    })
    expect(entry).toMatchObject({ manifests: ['./b.yaml', './a.yaml'], omit: ['Deployment/simple'] })
  })

  test('the volumes of those that do not run are left out', async () => {
    const { text, entry } = await init({
      'dev.yaml': textOf([server('store', 'pod')]),
      'prod.yaml': textOf([server('store', 'nfs')]),
      'volume.yaml': nfsFiles,
    })
    expect(entry.manifests).toEqual(['./dev.yaml'])
    expect(text).toContain('# left out: ./volume.yaml')
  })

  test('one with other labels and another image is known by its file and its Dockerfile', async () => {
    const { entry } = await init({
      'server/Dockerfile': emptyImage,
      'server/server.yaml': textOf([server('simple', 'pod', { image: 'ana/serverfiles' })]),
      'server/serverNfs.yaml': textOf([server('shared', 'nfs', { app: 'other', image: 'ben/lab2server' })]) + nfsFiles,
    })
    expect(entry).toMatchObject({ manifests: ['./server/serverNfs.yaml'], images: { 'ben/lab2server': './server' } })
  })

  test('the folder with NFS is taken', async () => {
    const { entry } = await init({
      'basic/a.yaml': textOf([server('store', 'pod')]),
      'final/a.yaml': textOf([server('store', 'nfs')]),
      'volume/a.yaml': nfsFiles,
    })
    expect(entry.manifests).toEqual(['./final', './volume'])
  })

  test.each([
    ['a canary', server('canary', 'pod', { image: 'store:2' })],
    ['a copy', server('store', 'pod')],
    ['a worker with other labels', server('worker', 'host', { app: 'worker' })],
    ['another program', server('cache', 'host', { image: 'redis' })],
  ])('%s is none', async (_, other) => {
    const { entry, warnings } = await init({
      'k8s/a.yaml': textOf([server('store', 'pod')]),
      'k8s/b.yaml': textOf([other]),
    })
    expect([entry.manifests, warnings]).toEqual(['./k8s', ''])
  })
})

describe.runIf(needs('kustomize'))('manifests beside a kustomization', () => {
  const files = {
    'kustomization.yaml': 'resources: [store.yaml]\npatches: [{ path: patch.yaml }]',
    'store.yaml': textOf([server('store', 'nfs')]),
    'patch.yaml': manifest('Deployment', 'store', { spec: { replicas: 2 } }, 'apps/v1'),
    'claim.yaml': textOf([claim('files')]),
    'service.yaml': textOf([service('store')]),
  }

  test('are added if the app refers to them, and named otherwise', async () => {
    const { entry, text, warnings } = await init(files)
    expect(entry.manifests).toEqual(['.', './claim.yaml'])
    expect(text).toContain('# left out: ./service.yaml')
    expect(warnings).toContain('add ./service.yaml to `manifests`')
  })
})

describe("the teacher's examples", () => {
  const files = {
    'handout/ejemplosKubernetes/pods.yaml': textOf([deployment('demo', { container: { image: 'server' } })]),
    'handout/ejemplosKubernetes/server/Dockerfile': emptyImage,
    'work/pods.yaml': pod('server'),
    'work/images/of/server/Dockerfile': emptyImage,
  }

  test('lose against the work that a script applies', async () => {
    const { entry, text } = await init({ ...files, 'work/run.sh': 'kubectl create -f pods.yaml' })
    expect(entry).toMatchObject({ manifests: './work', images: { server: './work/images/of/server' } })
    expect(text).toContain('# left out: ./handout/ejemplosKubernetes\n')
  })

  test('are the app if only they are applied', async () => {
    const { entry } = await init({ ...files, 'run.sh': 'kubectl apply -f handout/ejemplosKubernetes' })
    expect(entry.manifests).toBe('./handout/ejemplosKubernetes')
  })
})

test.each([
  ['other/demo', {}, true],
  ['redis', {}, false],
  ['other/demo', { 'README.md': 'kubectl apply -f lesson/' }, false],
  ['other/demo', { 'app/b.yaml': textOf([configMap('settings', { HOST: 'demo' })]) }, false],
])('a top folder that runs %s, with %j, is named as another exercise: %s', async (image, files, isNamed) => {
  const { warnings } = await init({
    'app/a.yaml': pod('app'),
    'app/Dockerfile': emptyImage,
    'lesson/a.yaml': textOf([deployment('demo', { container: { image } }), service('demo')]),
    ...files,
  })
  expect(warnings.includes("./lesson runs none of the project's images")).toBe(isNamed)
})

test.each([
  ['COPY tally /tally', ['/tally'], './images/tally'],
  ['COPY tally /bin/\nRUN chmod +x /bin/tally\nCMD ["tally", "-v"]', undefined, './images/tally'],
  ['COPY tally /bin/count', ['sh', '-c', 'count 3'], './images/tally'],
  ['COPY tally /tally', ['node', '/tally'], './images'],
  ['COPY tally .\nRUN go build -o tally', ['./tally'], './images'],
])('images/tally/Dockerfile with %j and the command %j gets the context %s', async (lines, command, context) => {
  const { entry, warnings } = await init({
    'a.yaml': textOf([deployment('tally', { container: { image: 'tally', command } })]),
    'images/tally/Dockerfile': `FROM scratch\n${lines}`,
  })
  expect(entry.images.tally.context ?? entry.images.tally).toBe(context)
  expect(warnings.includes('copies tally, which its context')).toBe(context === './images/tally')
})

describe('node labels', () => {
  const selecting = (name: string, nodeSelector: object, replicas = 1, volumes: readonly object[] = []) =>
    deployment(name, { pod: { nodeSelector, volumes }, spec: { replicas } })
  const labelsOf = ({ hosts }: { hosts: Record<string, { vars?: { kubelet: { labels: object } } }> }) =>
    Object.fromEntries(Object.entries(hosts).flatMap(([name, { vars }]) => (vars ? [[name, vars.kubelet.labels]] : [])))
  const [broker, store] = [{ role: 'broker' }, { role: 'store' }]
  const files = { 'a.yaml': textOf([selecting('broker', broker), selecting('store', store, 3)]) }

  test.each(['local', 'academy'])('let the pods run on the hosts of %s', async from => {
    const { inventory, plan } = await init(files, from)
    expect(labelsOf(inventory)).toEqual({ worker1: broker, worker2: store, worker3: store })
    if (from === 'local') expect(await plan()).not.toContain('cannot be scheduled')
  })

  test('get the smallest lab with enough workers', async () => {
    expect(labelsOf((await init(files, '')).inventory)).toEqual({ cp: broker, worker1: store })
  })

  test('keep pods with a hostPath on one node', async () => {
    const pinned = selecting('store', store, 3, [{ name: 'data', ...sources.host }])
    expect(labelsOf((await init({ 'a.yaml': textOf([pinned]) })).inventory)).toEqual({ worker1: store })
  })

  test('that need another worker get a warning', async () => {
    const { guesses, warnings } = await init(files, 'single')
    expect(warnings).toContain('no worker is left for Deployment store')
    expect(guesses.doubts).toEqual(['its node label role=broker was not set'])
  })

  test.each([{ 'kubernetes.io/hostname': 'old' }, { 'kubernetes.io/os': 'linux' }, { role: '<ROLE>' }])(
    'are not written for %j',
    async selector =>
      expect(labelsOf((await init({ 'a.yaml': textOf([selecting('a', selector)]) })).inventory)).toEqual({}),
  )
})

test.each([
  ['local', service('server', 32001)],
  ['raft', service('raft')],
])("the sample of the inventory %s makes way for the student's objects", async (from, object) => {
  const { plan } = await init({ 'a.yaml': textOf([object, deployment(object.metadata.name)]) }, from)
  expect(await plan()).not.toMatch(/srvraft|file-manager\/server/)
})

describe("a script's build command", () => {
  const files = {
    'pod.yaml': pod('tally'),
    'src/go.mod': 'module tally',
    'images/tally/Dockerfile': 'FROM scratch\nCOPY count /count',
    'run.sh': 'cd src\nCGO_ENABLED=0 go build -o ../images/tally/count .\ngo build -o ../bench .',
  }

  test('is a comment, which is an entry once uncommented', async () => {
    const { file, text, entry, plan, warnings } = await init(files)
    expect(entry).not.toHaveProperty('prebuild')
    expect(warnings).toContain('Uncomment `prebuild`')
    expect(text).not.toContain('guess')
    expect(text).toMatch(/# The images copy what is built at \S*.*run\.sh:2\. /)
    writeFileSync(file, text.replace(/# (prebuild:| {2})/g, '$1'))
    expect(parse(readFileSync(file, 'utf8')).apps.shop.prebuild).toEqual([
      {
        run: 'CGO_ENABLED=0 go build -o ../images/tally/count .',
        cwd: './src',
        sources: './src',
        creates: './images/tally/count',
      },
    ])
    expect(await plan()).toContain('go build -o ../images/tally/count')
  })

  test('is not offered if the Dockerfile compiles', async () => {
    const Dockerfile = 'FROM golang\nCOPY . .\nRUN go build -o count .'
    expect((await init({ ...files, 'images/tally/Dockerfile': Dockerfile })).text).not.toContain('prebuild')
  })
})

describe('the addresses of an earlier cluster', () => {
  const exposed = (name: string, port: number) =>
    objectOf('v1', 'Service', name, {
      spec: { type: 'NodePort', selector: { app: name }, ports: [{ port, nodePort: port }] },
    })
  const volumes = [{ name: 'data', nfs: { server: '172.31.0.5', path: '/mnt/files' } }]
  const files = {
    'k8s/broker.yaml': textOf([deployment('broker', { container: { image: 'nginx' } }), exposed('broker', 32002)]),
    'k8s/store.yaml': textOf([
      deployment('store', { container: { image: 'store' }, pod: { volumes } }),
      exposed('store', 32001),
    ]),
    'store/Dockerfile': 'FROM scratch\nCMD /store 172.31.0.6 32002 $(curl -s https://api.ipify.org) 32001',
  }

  test('are replaced, so that the plan has no advice on them', async () => {
    const { entry, text, plan } = await init(files)
    expect(entry.replace).toEqual({
      '172.31.0.5': 'storage',
      '172.31.0.6': 'service/broker',
      '$(curl -s https://api.ipify.org)': 'public',
    })
    expect(text.match(/.*guess/g)).toEqual(['    broker: broker # a guess'])
    expect(await plan()).not.toContain('replace: {')
  })

  test("include a server's own public address, although its Service has a wrong selector", async () => {
    const store = deployment('store', { labels: { app: 'second' }, container: { image: 'store' } })
    const { entry } = await init({ ...files, 'k8s/store.yaml': textOf([store, exposed('store', 32001)]) })
    expect(entry.replace).toMatchObject({ '$(curl -s https://api.ipify.org)': 'public' })
  })

  test("include a server's own public address, although only its headless Service selects it", async () => {
    const store = deployment('store', { labels: { app: 'second' }, container: { image: 'store' } })
    const peers = objectOf('v1', 'Service', 'peers', { spec: { clusterIP: 'None', selector: { app: 'second' } } })
    const { entry } = await init({ ...files, 'k8s/store.yaml': textOf([store, peers, exposed('store', 32001)]) })
    expect(entry.replace).toMatchObject({ '$(curl -s https://api.ipify.org)': 'public' })
  })

  test("include a broker's public address, although the broker's Service has a wrong selector", async () => {
    const broker = deployment('broker', { labels: { app: 'second' }, container: { image: 'nginx' } })
    const { entry } = await init({
      ...files,
      'k8s/broker.yaml': textOf([broker, exposed('broker', 32002)]),
      'store/Dockerfile': 'FROM scratch\nCMD /store 54.0.2.10 32002 54.0.2.10 32001',
    })
    expect(entry.replace).toMatchObject({ '54.0.2.10 32002': 'service/broker', '54.0.2.10 32001': 'public' })
  })

  test('are marked where nothing shows what they stood for', async () => {
    const container = { image: 'nginx', args: ['--peer', '192.168.1.9'] }
    const { guesses } = await init({ 'a.yaml': textOf([deployment('web', { container })]) }, 'ha')
    expect(guesses).toEqual({ choices: [], doubts: ['host/cp1 for 192.168.1.9 is a guess'] })
  })

  test('do not count in a variant that does not run', async () => {
    const old = deployment('simple', {
      labels: { app: 'store' },
      container: { image: 'store', args: ['10.0.0.9', '80'] },
    })
    const shared = textOf([server('shared', 'nfs')]) + nfsFiles
    expect((await init({ 'a.yaml': shared, 'b.yaml': textOf([old, service('store')]) })).entry).not.toHaveProperty(
      'replace',
    )
  })

  test("a Service for another variant's label gets a repair, as a comment", async () => {
    const { text, warnings, entry, file, plan } = await init({
      'store.yaml': textOf([server('simple', 'pod')]),
      'store-nfs.yaml': textOf([server('shared', 'nfs', { app: 'second' })]) + nfsFiles,
      'service.yaml': textOf([service('store')]),
    })
    expect(entry).not.toHaveProperty('replace')
    expect(warnings).toContain(
      'the Service store selects the pods of another variant, but not those of ./store-nfs.yaml',
    )
    expect(await plan()).toContain('matches no pod')
    writeFileSync(file, text.replace(/# (replace:| {2}second: text\/store)/g, '$1'))
    expect(await plan()).not.toContain('matches no pod')
  })
})
