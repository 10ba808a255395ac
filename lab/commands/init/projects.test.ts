import { describe, expect, test } from 'vitest'
import { needs } from '../../../engine/testing/needs.ts'
import { deployment, service, textOf } from '../../../kube/manifest/testing/objects.ts'
import { emptyImage, type Files, manifest, pod } from '../../apps/testing/project.ts'
import { init, useInit } from '../../testing/init-project.ts'

useInit()

test('two programs that a script writes to one file get a warning, and `prebuild` refuses them', async () => {
  const names = ['broker', 'server']
  const compile = (name: string) => `gcc -o out/app ${name}/main.c`
  const { text, entry, up, warnings } = await init({
    'a.yaml': pod(...names),
    'build.sh': names.map(name => `${compile(name)}\ndocker build -t ${name} -f ${name}/Dockerfile .\n`).join(''),
    ...Object.fromEntries(names.map(name => [`${name}/Dockerfile`, 'FROM scratch\nCOPY out/app /app\n'])),
    ...Object.fromEntries(names.map(name => [`${name}/main.c`, ''])),
    'out/app': '',
  })
  const warning = /build.sh:1 and \S*build.sh:3 both write \S*out\/app/
  expect(warnings).toMatch(warning)
  expect(text).not.toContain('prebuild')
  expect((await up({ entry })).advice.join()).toMatch(warning)

  const prebuild = (creates: string) => names.map(name => ({ run: compile(name), sources: name, creates }))
  expect(await up({ entry: { ...entry, prebuild: prebuild('out/app') } })).toMatchObject({
    exit: 64,
    output: expect.stringContaining('prebuild[0] also creates'),
  })
  expect((await up({ entry: { ...entry, prebuild: prebuild('out') } })).exit).toBe(2)
})

test.each([
  ['-f api/Dockerfile .', { context: '.', dockerfile: 'api/Dockerfile' }],
  ['-t <your user>/api:1 -f api/Dockerfile .', { context: '.', dockerfile: 'api/Dockerfile' }],
  ['--target lint -f api/Dockerfile api', './api'],
  ['-t api -f api/Dockerfile <folder>', './api'],
])('docker build %s in the README gives the context', async (args, image) => {
  const Dockerfile = 'FROM scratch AS lint\nFROM scratch\nCOPY . .\n'
  const { entry } = await init({
    'k8s/a.yaml': pod('ana/api'),
    'api/Dockerfile': Dockerfile,
    'README.md': `docker build ${args}`,
  })
  expect(entry.images).toEqual({ 'ana/api': image })
})

describe('a README that applies only web', () => {
  const app = (name: string) => textOf([deployment(name, { container: { image: `ana/${name}` } }), service(name)])
  const project = {
    'README.md': 'kubectl apply -f web/web.yaml\n',
    'web/web.yaml': app('web'),
    'web/Dockerfile': emptyImage,
    'lesson/counter.yaml': app('counter'),
    'lesson/Dockerfile.counter': 'FROM scratch\nCOPY gone /\n',
  }

  test('leaves out another exercise, and says so', async () => {
    const { text, entry, up, warnings } = await init(project)
    expect([entry.manifests, warnings]).toEqual(['./web', ''])
    expect(text).toContain('# left out: ./lesson\n')
    expect((await up({ entry })).exit).toBe(2)
  })

  test.each<[string, Files]>([
    ['a program names its Service', { 'web/main.py': 'get("http://counter/")' }],
    ['it names the Service of the app', { 'lesson/run.sh': 'curl web' }],
    ['a script builds its image', { 'build.sh': 'docker build -t ana/counter -f lesson/Dockerfile.counter lesson' }],
    ['a command with options applies it', { 'deploy.sh': 'kubectl --context lab -n=shop apply -f lesson' }],
    ['a command applies unknown files', { 'deploy.sh': 'for file in */*.yaml; do kubectl apply -f $file; done' }],
  ])('keeps a folder if %s', async (_, files) => {
    expect((await init({ ...project, ...files })).entry.manifests).toEqual(['./lesson', './web'])
  })
})

test('an image that shortens the middle of its folder gets that Dockerfile', async () => {
  const { entry } = await init({
    'k8s/a.yaml': pod('ana/shop_track_backend', 'ana/shop_track_frontend'),
    'shop-tracking-backend/Dockerfile': emptyImage,
    'shop-tracking-frontend/Dockerfile': emptyImage,
  })
  expect(Object.values(entry.images ?? {})).toEqual(['./shop-tracking-backend', './shop-tracking-frontend'])
})

test('manifests that are broken on purpose are left out, and a Secret from an example is named', async () => {
  const { entry, up } = await init({
    'k8s/a.yaml': pod('nginx'),
    'k8s/alerts.example.yaml': manifest('Secret', 'alerts'),
    'troubleshooting/broken-manifests/a.yaml': textOf([deployment('crash')]),
  })
  expect(entry.manifests).toBe('./k8s')
  expect(JSON.stringify((await up({ entry })).events)).toMatch(/applies Secret alerts from the example/)
})

test('a required node affinity gets its label', async () => {
  const nodeSelectorTerms = [{ matchExpressions: [{ key: 'role', operator: 'In', values: ['database'] }] }]
  const affinity = { nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms } } }
  const { text } = await init({ 'a.yaml': textOf([deployment('db', { pod: { affinity } })]) })
  expect(text).toMatch(/labels:\s+(\{\s+)?role: database/)
})

test.runIf(needs('docker-compose'))("the plan repeats that a service has lost Docker's socket", async () => {
  const proxy = '{ image: traefik, ports: [80], volumes: ["/var/run/docker.sock:/var/run/docker.sock"] }'
  const { entry, up } = await init({ 'compose.yaml': `services: { proxy: ${proxy} }` })
  expect((await up({ entry })).advice.join()).toContain("Deployment proxy lacks Docker's socket")
})
