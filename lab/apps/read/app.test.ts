import { join, relative } from 'node:path'
import { describe, expect, test } from 'vitest'
import type { AppEntry } from '../../../engine/inventory/app-entry.ts'
import type { SystemView } from '../../../kube/systems/system.ts'
import { emptyImage, type Files, manifest, pod, writeProject } from '../testing/project.ts'
import { type App, readApps } from './app.ts'

async function read(files: Files, entry: AppEntry = { folder: '.' }) {
  const root = writeProject(files)
  const lab = { apps: { shop: entry }, file: join(root, 'lab.yaml'), groups: new Map([['storage', ['nfs']]]) }
  const [app] = (await readApps(lab)) as [App]
  const { documents = [], builds = {} } = app.system.use({}, {} as SystemView) ?? {}
  const short = (path: string) => relative(root, path) || '.'
  return {
    ...app,
    warnings: app.warnings,
    objects: documents.map(({ object }) => object),
    builds: Object.entries(builds).map(([key, build]) =>
      'archive' in build ? key : `${key} ${short(build.dockerfile)} ${short(build.folder)}`,
    ),
    watched: [...new Set(app.listFiles().map(short))].sort(),
  }
}

describe('manifests', () => {
  test('folders that add up are all taken, and unusual ones are named', async () => {
    const files = {
      'a/k8s/x.yml': manifest('Secret', 'a'),
      'b/k8s/x.yml': manifest('Secret', 'b'),
      'notes/x.yml': pod('x'),
    }
    const { objects, notes } = await read(files)
    expect(objects.map(({ metadata }) => metadata.name)).toEqual(['a', 'b'])
    expect(notes.join()).toMatch(/leaves out \S+notes/)
  })

  test.each([
    [{ 'k8s/pod.yaml': pod('redis'), 'trial.yaml': manifest('Secret', 'a') }, ['main'], /leaves out \S+trial.yaml/],
    [{ 'k8s/pod.yaml': pod('redis'), 'k8s/unused/a.yaml': manifest('Secret', 'a') }, ['main'], /leaves out \S+unused/],
    [{ 'k8s/a.yaml': manifest('Secret', 'a'), 'pod.yaml': pod('redis') }, ['a', 'main'], /^2 objects/],
  ])('only files that belong to the app are taken: %#', async (files, names, note) => {
    const { objects, notes } = await read(files)
    expect(objects.map(({ metadata }) => metadata.name)).toEqual(names)
    expect(notes.join()).toMatch(note)
  })

  test('alternatives are listed as entries to copy', async () => {
    const { mistakes } = await read({ 'k8s/pod.yaml': pod('redis:6'), 'k8s/local/pod.yaml': pod('redis:7') })
    const cause = '{ folder: ., manifests: ./k8s/local }\n{ folder: ., manifests: ./k8s/pod.yaml }'
    expect(mistakes).toMatchObject([{ code: 'app-ambiguous', cause }])
  })

  test('overlays of one base are alternatives', async () => {
    const overlay = 'resources: [../base]'
    const { mistakes } = await read({
      'base/kustomization.yaml': 'resources: []',
      'aws/kustomization.yaml': overlay,
      'dev/kustomization.yaml': overlay,
    })
    expect(mistakes[0]?.cause).toMatch(/dev }\n.*aws }$/)
  })

  test.each([{ folder: 'gone' }, { folder: '.' }, { manifests: ['.'] }])(
    '%o without objects is a mistake',
    async entry => {
      expect((await read({ 'README.md': '' }, entry)).mistakes).toHaveLength(1)
    },
  )
})

describe('images', () => {
  test.each([
    ['ana/shop-api:1', ['api/Dockerfile', 'Dockerfile'], 'ana/shop-api api/Dockerfile api'],
    ['users-svc', ['UserService/Dockerfile', 'b/Dockerfile'], 'users-svc UserService/Dockerfile UserService'],
    [
      '<account>/frontend:<tag>',
      ['client/Dockerfile', 'server/Dockerfile'],
      '<account>/frontend client/Dockerfile client',
    ],
    ['worker', ['Dockerfile.worker', 'Dockerfile'], 'worker Dockerfile.worker .'],
    ['anything:latest', ['Dockerfile.dev', 'Dockerfile'], 'anything Dockerfile .'],
  ])('%s is built from one of %j', async (image, paths, build) => {
    const dockerfiles = Object.fromEntries(paths.map(path => [path, emptyImage]))
    expect((await read({ 'pod.yaml': pod(image), ...dockerfiles })).builds).toEqual([build])
  })

  test('public images, weaker matches and those under `pull` are not built', async () => {
    const dockerfiles = {
      'postgres/Dockerfile': emptyImage,
      'api/Dockerfile': emptyImage,
      'job/Dockerfile': emptyImage,
    }
    const files = { 'pod.yaml': pod('postgres:16', 'ana/api', 'other/api-exporter', 'ana/job'), ...dockerfiles }
    expect((await read(files, { folder: '.', pull: ['ana/job'] })).builds).toEqual(['ana/api api/Dockerfile api'])
  })

  test('tags, Compose files and copied paths decide where names do not', async () => {
    const { builds } = await read({
      'pod.yaml': pod('ana/all:mail', 'ana/all:pay', 'third'),
      'compose.yaml': 'services: { x: { image: third, build: ./z } }',
      'mail/Dockerfile': 'FROM scratch\nCOPY lib/*.js /',
      'docker/pay/Dockerfile': 'FROM node\nCOPY . .\nRUN npm ci',
      'pay/package.json': '{}',
      'z/Dockerfile': emptyImage,
      'lib/a.js': '',
    })
    expect(builds.sort()).toEqual([
      'ana/all:mail mail/Dockerfile .',
      'ana/all:pay docker/pay/Dockerfile pay',
      'third z/Dockerfile z',
    ])
  })

  test('workflows and build commands decide where names do not', async () => {
    const dockerfiles = ['Dockerfile', 'a/Dockerfile', 'b/Dockerfile', 'c/Dockerfile'].map(path => [path, emptyImage])
    const { builds } = await read({
      'pod.yaml': pod('$HUB/one', 'ana/two:1', 'ana/all:a', 'ana/all:b', 'ana/three'),
      '.github/workflows/ci.yml': `jobs:
  images:
    steps:
      - { uses: docker/build-push-action@v6, with: { tags: '\${{ secrets.HUB }}/one:latest' } }
      - { uses: docker/build-push-action@v6, with: { tags: 'ana/all:a-1', context: a } }
      - { uses: docker/build-push-action@v6, with: { tags: 'ana/all:b-1', context: b } }`,
      'README.md':
        'docker build --build-arg A=1 \\\n -t "ana/two" -f c/Dockerfile .\ncd x && docker build -t ana/three .',
      ...Object.fromEntries(dockerfiles),
    })
    expect(builds.sort()).toEqual([
      '$HUB/one Dockerfile .',
      'ana/all:a a/Dockerfile a',
      'ana/all:b b/Dockerfile b',
      'ana/two c/Dockerfile .',
    ])
  })

  test.each([
    ['shop-ui', ['api api/Dockerfile api', 'shop-ui pages/Dockerfile pages']],
    ['ana/shop-ui', ['api api/Dockerfile api']],
  ])('the last Dockerfile goes to the last image, unless a registry may have it: %s', async (image, builds) => {
    const files = { 'pod.yaml': pod('api', image), 'api/Dockerfile': emptyImage, 'pages/Dockerfile': emptyImage }
    expect((await read(files)).builds).toEqual(builds)
  })

  test('all mistakes are found at once', async () => {
    const { mistakes, unbuilt } = await read({
      'pod.yaml': pod('mail', 'pay', 'java', 'IMAGE_NAME', 'lost'),
      'v1/mail/Dockerfile': emptyImage,
      'v2/mail/Dockerfile': emptyImage,
      'pay/Dockerfile': 'FORM scratch',
      'java/Dockerfile': 'FROM scratch\nCOPY target/*.jar /',
    })
    expect(mistakes.map(({ code }) => code)).toEqual([
      'app-ambiguous',
      'dockerfile-invalid',
      'image-folder',
      'app-invalid',
    ])
    expect([...unbuilt.values()].map(({ warning }) => warning).join()).toContain('nothing builds lost')
  })

  test('only files that reach the cluster are watched', async () => {
    const files = { 'pod.yaml': pod('shop'), Dockerfile: 'FROM scratch\nCOPY src /', 'src/a': '', 'README.md': '' }
    expect((await read(files)).watched).toEqual(['Dockerfile', 'pod.yaml', 'src/a'])
  })
})

describe('platform', () => {
  const accessModes = ['ReadWriteOnce']
  const claim = { accessModes, resources: { requests: { storage: '1Gi' } } }
  const volume = (storage: string, storageClassName?: string) =>
    manifest('PersistentVolume', 'disk', { spec: { accessModes, capacity: { storage }, storageClassName } })
  const storageClass = (provisioner: string) => manifest('StorageClass', 'fast', { provisioner }, 'storage.k8s.io/v1')

  test('a volume serves one claim of the lab, first that of its own app', async () => {
    const text = manifest('PersistentVolumeClaim', 'data', { spec: claim })
    const root = writeProject({ 'a.yaml': text, 'b.yaml': text + volume('1Gi'), 'spare.yaml': volume('1Gi') })
    const listNeeds = async (...names: readonly string[]) => {
      const apps = Object.fromEntries(names.map(name => [name, { manifests: [`${name}.yaml`] }]))
      const read = await readApps({ apps, file: join(root, 'lab.yaml'), groups: new Map() })
      return read.map(({ system }) => system.requires)
    }
    expect(await listNeeds('a', 'b')).toEqual([['volumes'], []])
    expect(await listNeeds('a', 'b', 'spare')).toEqual([[], [], []])
  })

  test.each([
    ['no class', {}, '', undefined, true],
    ['a common class', { storageClassName: 'standard' }, '', 'standard', true],
    ['many writers', { accessModes: ['ReadWriteMany'] }, '', undefined, true],
    ['its own volume', {}, volume('2000Mi'), '', false],
    ['too small a volume', {}, volume('1G'), undefined, true],
    [
      'its own volume of a common class',
      { storageClassName: 'standard' },
      volume('1Gi', 'standard'),
      'standard',
      false,
    ],
    ['its own provisioner', { storageClassName: 'fast' }, storageClass('example.org/nfs'), 'fast', false],
    ["a cloud's provisioner", { storageClassName: 'fast' }, storageClass('ebs.csi.aws.com'), 'local', true],
    ['an unknown class', { storageClassName: 'odd' }, '', 'odd', false],
  ])('a claim with %s', async (_, spec, others, storageClassName, isProvisioned) => {
    const text = manifest('PersistentVolumeClaim', 'data', { spec: { ...claim, ...spec } }) + others
    const { objects, system, warnings } = await read({ 'all.yaml': text })
    expect(objects[0]?.spec).toEqual({ ...claim, ...spec, storageClassName })
    expect(system.requires).toEqual(isProvisioned ? ['volumes'] : [])
    expect(warnings).toEqual([])
  })

  test("a class of its own with the lab's provisioner stays, and gets that provisioner", async () => {
    const text = manifest('PersistentVolumeClaim', 'data', { spec: { ...claim, storageClassName: 'fast' } })
    const { objects, system } = await read({ 'all.yaml': text + storageClass('andamio.dev/nfs') })
    expect(objects[0]?.spec).toMatchObject({ storageClassName: 'fast' })
    expect(system.requires).toEqual(['volumes'])
  })

  const annotations = { 'kubernetes.io/ingress.class': 'nginx', 'nginx.ingress.kubernetes.io/rewrite-target': '/' }
  const ingress = manifest('Ingress', '', { metadata: { name: 'web', annotations }, spec: {} }, 'networking.k8s.io/v1')

  test('each need brings its system, with the reason', async () => {
    const { objects, system, notes, warnings } = await read({
      'all.yaml': [
        ingress,
        manifest('StatefulSet', 'db', { spec: { volumeClaimTemplates: [{ spec: claim }] } }, 'apps/v1'),
        manifest('Service', 'web', { spec: { type: 'LoadBalancer' } }),
        manifest('HorizontalPodAutoscaler', 'web', {}, 'autoscaling/v2'),
      ].join(''),
    })
    expect(system.requires).toEqual(['ingress', 'volumes', 'service-lb', 'metrics'])
    expect(notes).toContain('gets the system volumes, for StatefulSet db')
    expect(objects[0]?.spec).toEqual({ ingressClassName: 'nginx' })
    expect(objects[0]?.metadata.annotations).toMatchObject(annotations)
    expect(warnings).toEqual([])
  })

  test('an app with its own ingress controller keeps it', async () => {
    const { objects, system } = await read({
      'all.yaml': ingress + manifest('IngressClass', 'nginx', {}, 'networking.k8s.io/v1'),
    })
    expect([objects[0]?.metadata.annotations, system.requires]).toEqual([annotations, []])
  })
})
