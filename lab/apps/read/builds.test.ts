import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import type { AppEntry } from '../../../engine/inventory/app-entry.ts'
import { saveImages } from '../../../kube/images/testing/saved.ts'
import { useEmptyCache } from '../../../kube/manifest/read/testing/folder.ts'
import { imagesOfSystem } from '../../../kube/systems/images.ts'
import type { SystemView, UsedSystem } from '../../../kube/systems/system.ts'
import { checkBuildSettings } from '../check/build-settings.ts'
import { emptyImage, type Files, manifest, pod, writeProject } from '../testing/project.ts'
import { type App, readApps } from './app.ts'

async function read(project: Files | string, entry: AppEntry = {}) {
  const root = typeof project === 'string' ? project : writeProject(project)
  const lab = { apps: { shop: { folder: '.', ...entry } }, file: join(root, 'lab.yaml'), groups: new Map() }
  const [app] = (await readApps(lab)) as [App]
  const warnings = [...app.warnings, ...checkBuildSettings(app), ...app.unbuilt.values().map(({ warning }) => warning)]
  return { ...app, warnings, use: app.system.use({}, {} as SystemView) ?? {} }
}

const stages = 'FROM scratch AS migrate\nFROM scratch AS web\nARG API=none'
const neverPulled = manifest('Pod', 'a', { spec: { containers: [{ image: 'ana/two', imagePullPolicy: 'Never' }] } })
const threeParts = { 'api/Dockerfile': emptyImage, 'two/ui/Dockerfile': emptyImage, 'job/Dockerfile': emptyImage }

test.each([
  ['ana/two', { 'a.yaml': neverPulled }, 'imagePullPolicy is Never'],
  ['ana/two', { 'a.yaml': pod('ana/api', 'ana/two', 'other/x'), 'api/Dockerfile': emptyImage }, 'account of ana/api'],
  ['ana/two', { 'a.yaml': pod('api', 'ana/two'), ...threeParts }, 'images: { ana/two: ./two/ui }'],
  [
    'ana/shop-migrate',
    { 'a.yaml': pod('ana/shop', 'ana/shop-migrate'), Dockerfile: stages },
    '{ context: ., target: migrate }',
  ],
  ['ana/all:two', { 'a.yaml': pod('ana/all:api', 'ana/all:two'), ...threeParts }, 'images: { "ana/all:two": '],
  ['redis', { 'a.yaml': pod('redis'), Dockerfile: emptyImage }, 'nothing is built'],
])('%s is pulled with a warning, which `pull` ends: %#', async (image, files, warning) => {
  const { warnings, use } = await read(files)
  expect(warnings).toEqual([expect.stringContaining(warning)])
  expect(use.builds).not.toHaveProperty([image])
  expect((await read(files, { pull: [image] })).warnings).toEqual([])
})

test.each([
  ['built', { images: { 'ana/two': { context: '.' } } }, 'Never'],
  ['pulled', { pull: ['ana/two'] }, 'IfNotPresent'],
])('the pull policy Never of a %s image', async (_, entry, imagePullPolicy) => {
  const { documents } = await read({ 'a.yaml': neverPulled, Dockerfile: emptyImage }, entry)
  expect(documents).toMatchObject([{ object: { spec: { containers: [{ imagePullPolicy }] } } }])
})

test('an entry without the declared options keeps its build, and gets a warning', async () => {
  const compose = 'services: { shop: { build: { context: ., target: migrate, args: [API=/api, OTHER=1] } } }'
  const files = { 'a.yaml': pod('shop'), Dockerfile: stages, 'compose.yaml': compose }
  const { warnings, use } = await read(files)
  expect(Object.keys(use.builds?.shop ?? {})).toEqual(['name', 'folder', 'dockerfile'])
  expect(warnings).toEqual([expect.stringContaining('{ shop: { context: ., target: migrate, args: { API: /api } } }')])
  expect((await read(files, { images: { shop: { context: '.', args: {} } } })).warnings).toEqual([])
})

test.each([
  ['FROM java\nARG JAR=target/*.jar\nCOPY $JAR /', /^refused .*Dockerfile:3 Run Maven/],
  ['ARG OUT=build/libs\nFROM java\nARG OUT\nENV JAR "$OUT/a.jar"\nCOPY $JAR /', /^refused .* Run Gradle/],
  ['FROM java\nCOPY a.yaml gone /x/', /^refused .* Create it/],
  ['FROM java\nCOPY *.jar /', /Dockerfile:2: nothing in .* matches \*\.jar/],
  ['FROM java\nARG API\nRUN echo $API', /Dockerfile:2: ARG API has no value/],
  ['FROM java\nARG API\nARG KEY\nRUN make', /^[^,]*ARG API has no value, nor has KEY\.[^,]*$/],
  ['FROM java\nRUN make\nARG COMMIT\nCMD java', /^$/],
  ['FROM java\nCOPY a.yaml target/lib* /x/', /^$/],
  ['FROM java\nCOPY [a-c].y?ml /x/', /^$/],
  ['FROM java\nARG TARGETARCH\nCOPY $FROM_BASE bin/$TARGETARCH /x/', /^$/],
  ['FROM java\nARG URL=https://example.org/a\nADD $URL /', /^$/],
  ['FROM java\nARG COMMIT\nLABEL a=b \\\n commit=$COMMIT', /^$/],
])('the inputs of %j are checked', async (Dockerfile, finding) => {
  const { mistakes, warnings } = await read({ 'a.yaml': pod('shop'), Dockerfile })
  expect([...mistakes.map(({ place, next }) => `refused ${place} ${next}`), ...warnings].join()).toMatch(finding)
})

test.each([
  ['EXPOSE 80', {}, /a\.yaml:\d+:\d+: the container has the port 3000, but .*Dockerfile:4 exposes 80\./],
  ['EXPOSE 80 3000/tcp', {}, /^$/],
  ['EXPOSE $PORT', {}, /^$/],
  ['', {}, /^$/],
  ['EXPOSE 80', { env: [{ name: 'PORT', value: '3000' }] }, /^$/],
  ['EXPOSE 80', { command: ['worker'] }, /^$/],
])('the ports of a container are compared with %j: %j', async (expose, fields, warning) => {
  const containers = [{ image: 'shop', ports: [{ containerPort: 3000 }], ...fields }]
  const Dockerfile = `FROM node AS dev\nEXPOSE 3000\nFROM nginx\n${expose}`
  const { warnings } = await read({ 'a.yaml': manifest('Pod', 'a', { spec: { containers } }), Dockerfile })
  expect(warnings.join()).toMatch(warning)
})

test('the image of a custom resource is replaced once the entry names it', async () => {
  const files = {
    'a.yaml': manifest('Worker', 'a', { spec: { image: 'ana/shop:1' } }, 'example.org/v1'),
    Dockerfile: emptyImage,
  }
  expect((await read(files)).warnings).toEqual([expect.stringContaining('nothing builds ana/shop:1')])
  const { system, use, warnings } = await read(files, { images: { 'ana/shop': { context: '.' } } })
  const { replace } = imagesOfSystem([{ system, use } as UsedSystem], 'shop', 'linux/amd64', () => 'built')
  expect([use.documents?.map(({ object }) => replace(object).spec), warnings]).toEqual([[{ image: 'built' }], []])
})

test('of an archive with several images, the one with that name is taken', async () => {
  useEmptyCache()
  const root = writeProject({ 'a.yaml': pod('ana/web:1') })
  const entry = { images: { 'ana/web': { archive: 'all.tar' } } }
  expect((await read(root, entry)).mistakes).toMatchObject([{ message: 'all.tar does not exist' }])
  writeFileSync(join(root, 'all.tar'), saveImages(['ana/api:1', 'docker.io/ana/web:1']))
  expect((await read(root, entry)).use.builds).toMatchObject({ 'ana/web': { tags: ['docker.io/ana/web:1'] } })
  writeFileSync(join(root, 'all.tar'), saveImages(['ana/api:1']))
  expect((await read(root, entry)).warnings).toEqual([expect.stringContaining('holds ana/api:1')])
  writeFileSync(join(root, 'all.tar'), saveImages(['a:1', 'b:1', 'c:1']))
  expect((await read(root, entry)).mistakes).toMatchObject([{ code: 'image-archive' }])
})

test('a folder fits an image whose name has its last words without capitals', async () => {
  const { builds } = await read({
    'a.yaml': pod('ana/shopfront', 'ana/api'),
    'dockerShopFront/Dockerfile': emptyImage,
    'api/Dockerfile': emptyImage,
  })
  expect(builds['ana/shopfront']).toMatchObject({ folder: expect.stringMatching(/dockerShopFront$/) })
})

test.each([
  ['frontend', /There is \S*Frontend, and capitals count/],
  ['Frontend', /There is \S*Frontend\/Src\/a.js, and capitals count/],
])('an error about the context %s names the path with other capitals', async (context, advice) => {
  const files = {
    'a.yaml': pod('web'),
    'Frontend/Dockerfile': 'FROM scratch\nCOPY src/a.js /',
    'Frontend/Src/a.js': '',
  }
  const { mistakes } = await read(files, { images: { web: { context } } })
  expect(mistakes).toMatchObject([{ next: expect.stringMatching(advice) }])
})
