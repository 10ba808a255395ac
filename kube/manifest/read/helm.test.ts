import { execFileSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { needs } from '../../../engine/testing/needs.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import { versions } from '../../versions.ts'
import { keepGenerated, withoutGenerated } from './generated.ts'
import { readChart } from './helm.ts'
import type { ParsedObject } from './parsed.ts'
import { configMap, serveFiles, summarize, useEmptyCache } from './testing/folder.ts'

const chartFile = (name: string) => `apiVersion: v2\nname: ${name}\nversion: 1.2.3\n`
const writeChart = (template: string, name = 'db') =>
  writeFolder({ 'Chart.yaml': chartFile(name), 'templates/a.yaml': template })

test('a chart from a repository needs an exact version', async () => {
  const reading = await readChart({ chart: 'db', repository: 'http://127.0.0.1', version: '^1.0.0', release: 'a' })
  expect(summarize(reading)).toEqual(['The chart db needs a repository and an exact version'])
})

describe.runIf(needs('helm'))('Helm', { timeout: 60_000 }, () => {
  test('templates find the CRDs of crds/ among the capabilities', async () => {
    const chart = writeFolder({
      'Chart.yaml': chartFile('db'),
      'crds/a.yaml': `apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: pools.example.org }
spec: { group: example.org, names: { kind: Pool }, versions: [{ name: v1 }] }`,
      'templates/a.yaml': `{{ if .Capabilities.APIVersions.Has "example.org/v1/Pool" }}\n${configMap('a')}{{ end }}`,
    })
    expect(summarize(await readChart({ chart, release: 'a' }))).toEqual(['pools.example.org', 'a'])
  })

  test('renders with release, namespace, values and the version of Kubernetes', async () => {
    const chart = writeChart(
      configMap(
        '{{ .Release.Name }}-{{ .Release.Namespace }}-{{ .Values.a }}{{ .Values.b }}-{{ .Capabilities.KubeVersion }}',
      ),
    )
    const valuesFiles = [join(writeFolder({ 'lab.yaml': 'a: 1\nb: 1' }), 'lab.yaml')]
    const reading = await readChart({ chart, release: 'shop', namespace: 'dev', valuesFiles, values: { b: 2 } })
    expect(summarize(reading)).toEqual([`shop-dev-12-v${versions.kubernetes.version}`])
    expect(reading.objects[0]?.place).toBe(join(chart, 'templates/a.yaml'))
    expect(summarize(await readChart({ chart, release: 'a', kubernetesVersion: '1.37.3' }))).toEqual([
      'a-default--v1.37.3',
    ])
  })

  test('explains its own errors', async () => {
    const reading = await readChart({ chart: writeChart('{{ required "set a host" .Values.host }}'), release: 'a' })
    expect(summarize(reading)).toEqual([expect.stringMatching(/^helm template failed.*a.yaml:1.*set a host/)])
  })

  test('keeps the hooks of an install, and names the others', async () => {
    const hooks = ['pre-install', 'pre-upgrade,post-install', 'test', 'pre-delete'].map(
      (events, index) =>
        `${configMap(`hook${index}`)}  annotations: { helm.sh/hook: "${events}", helm.sh/hook-weight: "-5" }\n`,
    )
    const { objects, notes } = await readChart({ chart: writeChart(hooks.join('---\n')), release: 'a' })
    expect(objects.map(({ hook }) => hook)).toEqual([
      { phase: 'pre', weight: -5 },
      { phase: 'post', weight: -5 },
    ])
    expect(notes.map(({ message }) => message)).toEqual([
      'Skipped: ConfigMap hook2, a test hook',
      'Skipped: ConfigMap hook3, a pre-delete hook',
    ])
  })

  test('a second reading with the first one installed is equal to it', async () => {
    const chart = writeChart(`${configMap('job-{{ randAlpha 8 | lower }}')}data:
  password: {{ randAscii 20 | quote }}
  url: postgres://app:{{ randAlphaNum 16 }}@db/app
  key: {{ genPrivateKey "ecdsa" | quote }}
  time: {{ now | quote }}`)
    const read = async () => (await readChart({ chart, release: 'a' })).objects[0] as ParsedObject
    const [first, second] = [await read(), await read()]
    expect(second.object).not.toEqual(first.object)
    expect(keepGenerated(second.object, second.generated, first.object)).toEqual(first.object)
    expect(withoutGenerated(second.object, second.generated)).toEqual(withoutGenerated(first.object, first.generated))
  })

  test('reads an archive and a repository, and then takes dependencies from the cache', async () => {
    useEmptyCache()
    const folder = writeFolder()
    execFileSync('helm', ['package', writeChart(configMap('remote')), '--destination', folder])
    execFileSync('helm', ['repo', 'index', folder])
    const { url, close } = await serveFiles(folder)
    expect(summarize(await readChart({ chart: join(folder, 'db-1.2.3.tgz'), release: 'a' }))).toEqual(['remote'])
    expect(summarize(await readChart({ chart: 'db', repository: url, version: '1.2.3', release: 'a' }))).toEqual([
      'remote',
    ])
    close()
    const chart = writeFolder({
      'Chart.lock': `dependencies: [{ name: db, repository: "${url}", version: 1.2.3 }]`,
      'Chart.yaml': `${chartFile('shop')}dependencies:
        - { name: db, repository: "${url}", version: 1.x }
        - { name: web, repository: "file://${writeChart(configMap('local'), 'web')}", version: 1.2.3 }`,
    })
    expect(summarize(await readChart({ chart, release: 'a' }))).toEqual(['remote', 'local'])
    expect(readdirSync(chart)).toEqual(['Chart.lock', 'Chart.yaml'])
  })
})

test.runIf(needs('helm'))(
  'the error for a chart with a folder Templates names the folder that Helm reads',
  async () => {
    const chart = writeFolder({ 'Chart.yaml': chartFile('db'), 'Templates/all.yaml': configMap('a') })
    const { mistakes } = await readChart({ chart, release: 'db' })
    expect(mistakes).toMatchObject([{ next: expect.stringContaining('templates, in lower case') }])
  },
)
