// `init` and `up --check` on projects that say how they are built and installed.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, describe, expect, test, vi } from 'vitest'
import { parse } from 'yaml'
import { findGuesses } from '../../../course/commands/grade/class/blame.ts'
import { needs } from '../../../engine/testing/needs.ts'
import { useEmptyCache } from '../../../kube/manifest/read/testing/folder.ts'
import {
  autoscaler,
  deployment,
  objectOf,
  service,
  textOf,
  withMetadata,
} from '../../../kube/manifest/testing/objects.ts'
import { findDeployments } from '../../apps/read/manifest-search.ts'
import { type Files, manifest, pod, writeProject } from '../../apps/testing/project.ts'
import { callCommand, runInProcess } from '../../testing/in-process.ts'

vi.setConfig({ testTimeout: 60_000 })

beforeEach(() => {
  vi.stubEnv('XDG_STATE_HOME', join(useEmptyCache(), 'state'))
  vi.spyOn(console, 'log').mockReturnValue()
  vi.spyOn(console, 'error').mockReturnValue()
})

async function init(files: Files) {
  const folder = writeProject(files)
  const file = join(folder, 'andamio.yaml')
  vi.mocked(console.log).mockClear()
  expect(await callCommand('init', [folder, '--from', 'single', '--out', file, '--json'])).toBe(0)
  const guesses = findGuesses(vi.mocked(console.log).mock.calls.map(([line]) => JSON.parse(line)))
  const text = readFileSync(file, 'utf8')
  async function plan(): Promise<string> {
    const homes = { XDG_STATE_HOME: join(folder, '../state'), XDG_CACHE_HOME: join(folder, '../cache') }
    const { exit, stdout, stderr } = await runInProcess('up', ['-i', file, '--check', '--diff', '-v'], homes)
    expect(exit, stderr).toBe(2)
    return (stdout + stderr).replace(/\s+/g, ' ')
  }
  return {
    text,
    plan,
    guesses,
    entry: parse(text).apps.shop,
    warnings: vi
      .mocked(console.error)
      .mock.calls.filter(([line]) => line.startsWith('warning: '))
      .join(),
  }
}

describe('a Dockerfile apart from its sources', () => {
  const project = {
    'k8s/pod.yaml': pod('board'),
    'docker/board/Dockerfile': 'FROM scratch\nCOPY serve.py .\n',
    'services/board/serve.py': '',
  }
  const build = 'docker build -t board -f ../../docker/board/Dockerfile .'
  const artifact = '{ image: board, context: services/board, docker: { dockerfile: docker/board/Dockerfile } }'

  test.each<Files>([
    { 'skaffold.yaml': `build: { artifacts: [${artifact}] }` },
    { 'build.sh': `cd services\ncd "board"\n${build}` },
    { 'build.sh': `(cd services/board && ${build})` },
    { 'services/board/build.sh': build },
    { 'README.md': `cd my-clone/services/board\r\n${build}\r\n` },
    { Makefile: 'DIR := services/board\nall:\n\tdocker build -t board -f docker/board/Dockerfile $(DIR)' },
  ])('gets the context of %j', async files => {
    const { entry, text } = await init({ ...project, ...files })
    expect(entry.images.board.context).toBe('./services/board')
    expect(text).not.toContain('guess')
  })

  test('gets a guess otherwise', async () => {
    expect((await init(project)).text).toContain('# the context ./docker/board is a guess')
  })
})

describe.runIf(needs('helm'))('a chart', () => {
  const project = {
    'chart/Chart.yaml': 'apiVersion: v2\nname: web\nversion: 0.1.0',
    'chart/templates/a.yaml': `apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: {{ .Release.Name }}-{{ required "set mode" .Values.mode }}`,
    'chart/values-dev.yaml': 'mode: dev',
    'chart/values-prod.yaml': 'mode: prod',
  }
  const declared = { release: 'mall', namespace: 'store', valuesFiles: './chart/values-dev.yaml' }

  test('is installed as skaffold.yaml says', async () => {
    const release = '{ name: mall, chartPath: chart, namespace: store, valuesFiles: [chart/values-dev.yaml] }'
    const skaffold = `profiles: [{ name: dev, deploy: { helm: { releases: [${release}] } } }]`
    const { plan } = await init({ ...project, 'skaffold.yaml': skaffold })
    expect(await plan()).toContain('ConfigMap store/mall-dev')
  })

  test('reads its values from a folder with a comma', async () => {
    const files = Object.entries(project)
    const { plan } = await init(Object.fromEntries(files.map(([path, text]) => [`Muñoz, Ana/${path}`, text])))
    expect(await plan()).toContain('ConfigMap default/shop-dev')
  })

  const withSubchart = (folder: string): Files => ({
    'chart/Chart.yaml': `${project['chart/Chart.yaml']}\ndependencies: [{ name: part, version: 0.1.0, repository: "file://../${folder}" }]`,
    [`${folder}/Chart.yaml`]: 'apiVersion: v2\nname: part\nversion: 0.1.0',
  })

  test.each<[string, Files]>([
    ['a subchart beside it', withSubchart('part')],
    ['a subchart in a folder of charts', withSubchart('charts/part')],
  ])('is no guess for %s', async (_, files) => {
    const chart = { 'chart/Chart.yaml': project['chart/Chart.yaml'], 'chart/templates/pod.yaml': pod('web:1') }
    const { guesses } = await init({ ...chart, Dockerfile: 'FROM scratch', ...files })
    expect(guesses).toEqual({ choices: [], doubts: [] })
  })

  test('follows Argo CD', async () => {
    const source = { path: 'chart', helm: { valueFiles: ['values-dev.yaml'] } }
    const spec = { source, destination: { namespace: 'store' } }
    const application = textOf([objectOf('argoproj.io/v1alpha1', 'Application', 'mall', { spec })])
    const { entry } = await init({ ...project, 'argocd.yaml': application, 'chart/templates/pod.yaml': pod('nginx') })
    expect(entry).toMatchObject(declared)
  })

  test("that fails without a values file gets the one for development, or else Helm's error", async () => {
    expect((await init(project)).entry.valuesFiles).toBe('./chart/values-dev.yaml')
    const { warnings } = await init({ ...project, 'chart/values-dev.yaml': 'a: b', 'chart/values-prod.yaml': 'a: b' })
    expect(warnings).toMatch(/set mode.*init --helm/)
  })
})

test('the plan names a program in another folder and an autoscaler without a request, and Traefik moves', async () => {
  const backend = { service: { name: 'web', port: { number: 80 } } }
  const dockerfile = (lines: string) => `FROM python:3.13-slim\nWORKDIR /srv\n${lines}\nCMD ["python", "serve.py"]\n`
  const working = {
    entered: 'COPY . .\nWORKDIR src',
    flat: 'COPY src/ .',
    single: 'COPY src/serve.py ./',
    moved: 'COPY . .\nRUN mv src/* .',
  }
  const images = Object.entries({ web: 'COPY . .\nRUN pip install flask', ...working })
  const objects = [
    deployment('web', { container: { image: 'web' } }),
    deployment('flat', { container: { image: 'flat', resources: { limits: { cpu: '10m' } } } }),
    ...['web', 'flat'].map(name => autoscaler(name, 1)),
    service('web', 30443),
    objectOf('networking.k8s.io/v1', 'Ingress', 'web', { spec: { defaultBackend: backend } }),
  ]
  const { plan } = await init({
    'k8s/web.yaml': textOf(objects),
    'k8s/pod.yaml': pod(...Object.keys(working)),
    ...Object.fromEntries(images.map(([name, lines]) => [`${name}/Dockerfile`, dockerfile(lines)])),
    ...Object.fromEntries(images.map(([name]) => [`${name}/src/serve.py`, ''])),
  })
  const output = await plan()
  expect(new Set(output.match(/\w+ starts serve.py, but has that file at \S+py|\S+ cannot scale on cpu/g))).toEqual(
    new Set(['web starts serve.py, but has that file at src/serve.py', 'default/web cannot scale on cpu']),
  )
  expect(output).toContain('Service ingress/ingress')
})

describe('folders with the names of environments', () => {
  /** Each folder has these Deployments, in a namespace of its own. */
  const projectOf = (folders: Readonly<Record<string, readonly string[]>>): Files =>
    Object.fromEntries(
      Object.entries(folders).map(([folder, names]) => {
        const objects = names.length > 0 ? names.map(name => deployment(name)) : [service('web')]
        const namespace = folder.replace('/', '-')
        return [`k8s/${folder}/all.yaml`, textOf(objects.map(object => withMetadata(object, { namespace })))]
      }),
    )

  test.each([
    [{ dev: ['web'], prod: ['web'], qa: ['web'] }, ['dev', 'prod', 'qa']],
    [{ 'shop-dev': ['web-dev', 'db'], 'shop-prod': ['web'] }, ['shop-dev', 'shop-prod']],
    [{ common: ['db'], dev: ['web'], prod: ['web'] }, ['[common, dev]', '[common, prod]']],
    [{ 'dev/a': ['a'], 'dev/b': ['b'], 'prod/a': ['a'], 'prod/b': ['b'] }, ['dev', 'prod']],
    [{ 'a/dev': ['a'], 'a/prod': ['a'], 'b/dev': [], 'b/prod': [] }, ['[a/dev, b/dev]', '[a/prod, b/prod]']],
    [{ dev: ['web', 'redis'], test: ['load', 'redis'] }, ['./k8s']],
    [{ madrid: ['web'], devon: ['web'] }, ['./k8s']],
  ])('%j give the choices %j', async (folders, choices) => {
    const { text } = await init(projectOf(folders))
    expect(text.replaceAll('./k8s/', '').match(/(?<=manifests: ).*/g)).toEqual(choices)
  })

  test('stay together in an entry that has only folder', () => {
    const root = writeProject(projectOf({ dev: ['web'], prod: ['web'] }))
    expect(findDeployments(root).choices).toEqual([{ manifests: [join(root, 'k8s')] }])
  })
})

test('two tags with different build arguments get an entry each', async () => {
  const { entry, warnings, plan } = await init({
    'k8s/pod.yaml': pod('web:v1', 'web:v2'),
    Dockerfile: 'FROM scratch\nARG COLOR=blue\nENV COLOR=$COLOR\n',
    'README.md': 'docker build -t web:v1 --build-arg COLOR=blue .\ndocker build -t web:v2 --build-arg COLOR=green .',
  })
  expect(entry.images).toEqual({ 'web:v1': '.', 'web:v2': { context: '.', args: { COLOR: 'green' } } })
  expect(warnings + (await plan())).not.toMatch(/guess|same built image/)
})

test('the end of the plan names a forgotten separator', async () => {
  const { plan } = await init({
    'k8s/web.yaml': manifest('Service', 'web') + pod('web').replace('---\n', ''),
    Dockerfile: 'FROM scratch',
  })
  expect((await plan()).split('PLAY [').at(-1)).toContain('web.yaml:6:1: the Service above is not deployed')
})
