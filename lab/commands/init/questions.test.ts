// What `init` asks about the blockers of its own draft, and what it does without a terminal.
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, test } from 'vitest'
import { parse } from 'yaml'
import { typeAnswers } from '../../../engine/play/testing/terminal.ts'
import { needs } from '../../../engine/testing/needs.ts'
import { deployment, objectOf, service, textOf } from '../../../kube/manifest/testing/objects.ts'
import { emptyImage, type Files, manifest, pod, writeProject } from '../../apps/testing/project.ts'
import { init, useInit } from '../../testing/init-project.ts'
import { answerOnTerminal } from '../../testing/init-terminal.ts'

useInit()

/** Fails unless `init` asks exactly as many questions. */
async function answer(files: Files, ...answers: readonly string[]) {
  const questions = typeAnswers(...answers)
  const result = await init(files)
  expect(questions).toHaveLength(answers.length)
  return { ...result, questions }
}

const unbuildable = { 'k8s/a.yaml': pod('ana/tally:1'), 'tally/Dockerfile': 'FROM scratch\nCOPY tally.jar /\n' }

describe('an image that cannot be built', () => {
  test('is pulled by default, and then has a plan', async () => {
    const { entry, questions, warnings, up } = await answer(unbuildable, '')
    expect(questions[0]).toMatch(/ana\/tally cannot be built yet.*copies tally.jar/)
    expect([entry.pull, entry.images, warnings]).toEqual([['ana/tally'], undefined, ''])
    expect(await up({ entry })).toMatchObject({ exit: 2, advice: [] })
  })

  test('stays a build without a terminal, with the line to write', async () => {
    const { entry, warnings } = await init(unbuildable)
    expect([entry.pull, entry.images]).toEqual([undefined, { 'ana/tally': './tally' }])
    expect(warnings).toContain('`pull: [ana/tally]`')
  })

  test('is no question if no registry can have it', async () => {
    expect((await answer({ ...unbuildable, 'k8s/a.yaml': pod('tally') })).entry.images).toEqual({ tally: './tally' })
  })
})

test('an image that no Dockerfile fits is built from the one that the user names', async () => {
  const files = { 'a.yaml': pod('ana/x', 'ana/y'), 'one/Dockerfile': emptyImage, 'two/Dockerfile': emptyImage }
  const { entry, up } = await answer(files, '7', '3', '')
  expect(entry).toMatchObject({ images: { 'ana/x': './two' }, pull: ['ana/y'] })
  expect(await up({ entry })).toMatchObject({ exit: 2, advice: [] })
})

const signing = manifest('Secret', 'signing', { stringData: { KEY: 'x' } })
const signer = textOf([deployment('web', { container: { envFrom: [{ secretRef: { name: 'signing' } }] } })])

describe('a Secret outside the chosen folder', () => {
  const files = { 'k8s/web.yaml': signer, 'extras/signing.yaml': signing }

  test('is added without a terminal', async () => {
    const { entry, text, up } = await init(files)
    expect(entry.manifests).toEqual(['./k8s', './extras/signing.yaml'])
    expect(text).toContain('# ./extras/signing.yaml is added for Secret default/signing')
    expect(text).not.toContain('left out')
    expect((await up({ entry })).fatal).toEqual([])
  })

  test('stays out if the user says so', async () => {
    expect((await answer(files, '2')).entry.manifests).toBe('./k8s')
  })

  test.each<[string, Files, string]>([
    ['an example', { 'extras/signing.example.yaml': signing }, './extras/signing.example.yaml'],
    ['one for production', { 'prod/signing.yaml': signing }, './prod/signing.yaml'],
    ['an old one', { 'old/signing.yaml': signing }, './old/signing.yaml'],
    ['one of two', { 'a/s.yaml': signing, 'b/s.yaml': signing }, './a/s.yaml or ./b/s.yaml'],
  ])('is only named if it is %s', async (_, others, named) => {
    const { entry, warnings } = await init({ 'k8s/web.yaml': signer, ...others })
    expect(entry.manifests).toBe('./k8s')
    expect(warnings).toContain(`add ${named} to \`manifests\``)
  })

  test.each([
    ['is in another namespace', signing.replace('name: signing', 'name: signing\n  namespace: other')],
    ['comes with a second version of the app', signing + textOf([deployment('web')]).replace(/^(---\n)?/, '---\n')],
  ])('is no question if it %s', async (_, text) => {
    expect((await answer({ ...files, 'extras/signing.yaml': text })).entry.manifests).toBe('./k8s')
  })
})

test('objects without a namespace join those that they need, if the user agrees', async () => {
  const files = { 'a.yaml': signer, 'b.yaml': signing.replace('name: signing', 'name: signing\n  namespace: store') }
  const { entry, up } = await answer(files, '')
  expect([entry.namespace, (await up({ entry })).fatal]).toEqual(['store', []])
  expect((await answer(files, '2')).entry).not.toHaveProperty('namespace')
})

test('the only Service of a workload is added if the user agrees', async () => {
  const files = { 'k8s/web.yaml': textOf([deployment('web')]), 'net/web.yaml': textOf([service('web')]) }
  expect((await answer(files, '')).entry.manifests).toEqual(['./k8s', './net/web.yaml'])
})

describe.each([
  ['Application', objectOf('argoproj.io/v1alpha1', 'Application', 'shop', { spec: {} })],
  [
    'NetworkPolicy/deny',
    objectOf('networking.k8s.io/v1', 'NetworkPolicy', 'deny', { spec: { podSelector: {}, policyTypes: ['Ingress'] } }),
  ],
])('%s, which keeps the app from working,', (pattern, object) => {
  const files = { 'k8s/all.yaml': textOf([deployment('web'), service('web', 30080), object]) }

  test('is left out by default', async () => {
    const { entry, up } = await answer(files, '')
    expect(entry.omit).toEqual([pattern])
    expect(await up({ entry })).toMatchObject({ exit: 2, fatal: [] })
  })

  test('stays without a terminal, with the line to write', async () => {
    const { entry, warnings } = await init(files)
    expect(entry).not.toHaveProperty('omit')
    expect(warnings).toContain(`\`omit: [${pattern}]\``)
  })
})

test('an object whose Secret the app needs is kept by default', async () => {
  const sealed = manifest('SealedSecret', 'signing', { spec: {} }, 'bitnami.com/v1alpha1')
  expect((await answer({ 'a.yaml': signer, 'b.yaml': sealed }, '')).entry).not.toHaveProperty('omit')
})

const monitor = manifest('ServiceMonitor', 'web', { spec: {} }, 'monitoring.coreos.com/v1')
const chart = {
  'chart/Chart.yaml': 'apiVersion: v2\nname: web\nversion: 0.1.0',
  'chart/templates/a.yaml': `${pod('nginx')}{{- if .Values.monitor }}\n${monitor}{{- end }}`,
  'chart/values.yaml': 'monitor: true',
  'chart/values-big.yaml': 'monitor: true',
  'chart/values-small.yaml': 'monitor: false',
}

describe.runIf(needs('helm'))('a chart whose default values have a blocker', () => {
  test('gets the values file that cures it without a terminal', async () => {
    const { entry, warnings } = await init(chart)
    expect([entry.valuesFiles, entry.omit, warnings]).toEqual(['./chart/values-small.yaml', undefined, ''])
  })

  test('only names values for production without a terminal', async () => {
    const { 'chart/values-small.yaml': values, ...others } = chart
    const { entry, warnings } = await init({ ...others, 'chart/values-prod.yaml': values })
    expect(entry).not.toHaveProperty('valuesFiles')
    expect(warnings).toContain('`valuesFiles: ./chart/values-prod.yaml`')
  })

  test('gets a second question if the user keeps them', async () => {
    const { entry, questions } = await answer(chart, '2', '')
    expect(questions[0]).toMatch(/ServiceMonitor.*\n {2}1\) with .\/chart\/values-small.yaml\n {2}2\) with its default/)
    expect([entry.valuesFiles, entry.omit]).toEqual([undefined, ['ServiceMonitor']])
  })

  test('follows --helm, also beside plain manifests, and copies no password', async () => {
    const command = 'helm install mall ./chart -n store --set monitor=false --set password=hunter2'
    const { entry, text, warnings, up } = await init({ ...chart, 'k8s/a.yaml': pod('redis') }, '--helm', command)
    expect(entry).toMatchObject({ chart: './chart', release: 'mall', namespace: 'store', values: { monitor: false } })
    expect(warnings).toContain('the entry lacks --set password')
    expect(text + warnings).not.toContain('hunter2')
    expect(await up({ entry })).toMatchObject({ exit: 2, fatal: [] })
  })
})

describe.runIf(needs('docker-compose'))('of a Compose file', () => {
  const files = {
    'compose.yaml': 'services: { web: { image: ana/web, build: web, ports: [80] }, seed: { build: seed } }',
    'web/Dockerfile': 'FROM scratch\nCOPY dist /\n',
    'seed/Dockerfile': 'FROM scratch\nCMD ["/seed"]\n',
  }

  test.each([
    ['', /^kind: Deployment/m],
    ['2', /^kind: Job/m],
    ['3', /^$/],
  ])('a published image is pulled, and a service without a port follows the answer %j', async (choice, kind) => {
    const { entry, folder, warnings } = await answer(files, '', choice)
    const seed = join(folder, 'k8s/seed.yaml')
    expect(existsSync(seed) ? readFileSync(seed, 'utf8') : '').toMatch(kind)
    expect([entry.pull, warnings]).toEqual([['ana/web'], ''])
  })
})

describe.runIf(needs('linux', 'script', 'helm'))('on a real terminal', () => {
  const cli = fileURLToPath(new URL('../../../playbooks/lib/cli.mjs', import.meta.url))

  async function type(files: Files, ...keys: readonly string[]) {
    const cwd = writeProject(files)
    const left = [...keys]
    const command = [process.execPath, cli, 'init', '--from', 'single']
    const run = await answerOnTerminal(command, { cwd, env: process.env }, () => left.shift() ?? '\x03')
    return { ...run, file: join(cwd, 'andamio.yaml') }
  }

  test('a wrong command is asked for again, and one of several lines is read whole', async () => {
    const pasted = 'helm upgrade --install mall chart \\\r  -n store \\\r  --set monitor=false\r'
    const { exit, questions, file } = await type(chart, 'helm install mall ./other\r', pasted)
    expect([exit, questions[1]]).toEqual([0, expect.stringContaining('./other is not the folder of the chart')])
    const { shop } = parse(readFileSync(file, 'utf8')).apps
    expect(shop).toMatchObject({ release: 'mall', namespace: 'store', values: { monitor: false } })
  }, 120_000)

  test('Ctrl-C writes nothing', async () => {
    const { exit, screen, file } = await type(unbuildable)
    expect([exit, existsSync(file), screen]).toEqual([130, false, expect.stringContaining('Nothing was written')])
  }, 120_000)
})
