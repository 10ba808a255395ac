import { expect, test, vi } from 'vitest'
import type { AppEntry } from '../../../engine/inventory/app-entry.ts'
import { apps } from '../../../engine/inventory/apps.ts'
import { needs } from '../../../engine/testing/needs.ts'
import { writeLabProject } from '../../testing/plan-project.ts'
import { readApps } from '../read/app.ts'
import { manifest, pod, writeProject } from '../testing/project.ts'
import { effectChecks, findIdleSettings } from './idle-settings.ts'

vi.setConfig({ testTimeout: 60_000 })

const files = {
  'k8s/a.yaml': pod('ana/web:1', 'ana/web:2', 'redis:7').replace('name: main', 'name: main\n  namespace: own'),
  'web/Dockerfile': 'ARG BASE=scratch\nFROM $BASE\n',
  'k8s/c.yaml': manifest('Pod', 'reader', {
    metadata: { name: 'reader', namespace: 'own' },
    spec: {
      containers: [{ image: 'redis', envFrom: [{ secretRef: { name: 'db' } }, { configMapRef: { name: 'conf' } }] }],
    },
  }),
  'notes/a.txt': 'A=b',
}

async function check(entry: AppEntry, more: Record<string, string> = {}): Promise<string> {
  const root = writeProject({ ...files, ...more })
  const lab = { apps: { shop: { folder: '.', ...entry } }, file: `${root}/andamio.yaml`, groups: new Map() }
  const [app] = await readApps(lab)
  expect(app?.mistakes).toEqual([])
  return (app ? findIdleSettings(app, lab.file, [app]) : [])
    .map(({ place, message, next }) => [place, message, next])
    .join('\n')
}

const idle: readonly (readonly [AppEntry, string])[] = [
  [{ omit: ['Pod/mian'] }, 'did you mean Pod/main?'],
  [{ pull: ['redis', 'ana/absent'] }, 'names ana/absent'],
  [{ images: { 'ana/wbe': { context: 'web' } } }, 'did you mean ana/web?'],
  [{ images: { web: { context: 'web' } } }, 'names web,'],
  [{ images: { 'ana/web:3': { context: 'web' } } }, 'names ana/web:3,'],
  [
    { images: { 'ana/web': { context: 'web', args: { BASE: 'scratch', MODE: 'a', http_proxy: '' } } } },
    'sets MODE, for',
  ],
  [{ replace: { old: 'text/new' } }, 'has old,'],
  [{ replace: { '10.0.0.2': 'keep' } }, 'has 10.0.0.2,'],
  [{ publicFiles: ['./wbe/.env'] }, 'names ./wbe/.env, which does not exist'],
  [{ secrets: { db: { envFile: ['notes/a.txt'], namespace: 'onw' } } }, 'namespace onw, but the app needs it in own'],
  [{ configMaps: { conf: { files: ['notes'], namespace: 'onw' } } }, 'needs it in own'],
  [{ secrets: { bd: { envFile: ['notes/a.txt'], namespace: 'own' } } }, 'did you mean db?'],
  [{ configMaps: { confg: { files: ['notes'], namespace: 'own' } } }, 'did you mean conf?'],
  [{ broker: 'hub' }, 'service/hub'],
  [{ ingress: 'nginx' }, 'no Ingress'],
  [{ loadRestrictor: 'LoadRestrictionsNone' }, 'no kustomization'],
  [{ namespace: 'shop' }, 'its own: own'],
  [{ sync: ['./wbe/**/*.py'] }, 'does not exist'],
  [{ sync: ['./notes'] }, 'context of no build'],
  [{ test: [{ http: 'service/web' }] }, 'service/web, which the app does not have'],
  [{ release: 'a' }, 'only for a chart'],
  [{ repository: 'a' }, 'only for a chart'],
  [{ version: '1.0.0' }, 'only for a chart'],
  [{ values: { a: 1 } }, 'only for a chart'],
  [{ valuesFiles: ['a.yaml'] }, 'only for a chart'],
]

test('each field of the schema has a case here, or a reason why it always has an effect', () => {
  const covered = [
    ...idle.flatMap(([entry]) => Object.keys(entry)),
    ...Object.entries(effectChecks).flatMap(([field, check]) => (typeof check === 'string' ? field : [])),
  ]
  expect(new Set(covered)).toEqual(new Set(Object.keys(apps.valueType.out.shape)))
})

test.each(idle)('%j is refused', async (entry, cause) => {
  const errors = await check(entry)
  expect(errors).toContain(cause)
  expect(errors.match(/apps\.shop\.\w+/g)).toEqual([`apps.shop.${Object.keys(entry)}`])
})

test.each<AppEntry>([
  { omit: ['pod'], images: { 'ana/web': { context: 'web' } }, pull: ['redis'], replace: { redis: 'text/valkey' } },
  { images: { 'started-by-kubectl': { context: 'web' } }, broker: false, sync: ['./web/**/*.{css,js}'] },
  { namespace: 'other', secrets: { 'read-by-a-program': { files: ['notes'] } } },
  { replace: { redis: 'keep', scratch: 'keep' }, images: { 'ana/web': { context: 'web' } } },
  { publicFiles: ['./web/.env', '/etc/absent', 'notes'], images: { 'ana/web': { context: 'web' } } },
  {
    secrets: { db: { files: ['notes'], namespace: 'own' }, 'for-a-system': { files: ['notes'], namespace: 'ingress' } },
  },
])('%j has an effect, or is for omitted objects', async entry => {
  expect(await check(entry, { 'k8s/b.yaml': manifest('ConfigMap', 'b') })).toBe('')
})

test.runIf(needs('helm'))('a value that the chart never reads is refused', async () => {
  const chart = {
    'c/Chart.yaml': 'apiVersion: v2\nname: c\nversion: 1.0.0',
    'c/values.yaml': 'replicas: 1\nport: 80',
    'c/templates/a.yaml': `${pod('redis')}# {{ .Values.replicas }} {{ .Values.ports }}`,
  }
  const errors = await check({ chart: 'c', values: { replica: 2, port: 1, ports: [], global: {} } }, chart)
  expect(errors.match(/did you mean .*/g)).toEqual(['did you mean replicas?'])
})

test('the plan refuses such a field, and a playbook that applies no manifests does not', async () => {
  const { up } = writeLabProject(files)
  const entry = { omit: ['Ingress'], values: {} }
  expect(await up({ entry })).toMatchObject({
    exit: 64,
    output: expect.stringMatching(/`values` is only.*`omit` names/),
  })
  expect(await up({ entry, steps: () => [] })).toMatchObject({ exit: 0 })
})

test('the plan refuses an app that requires itself', async () => {
  expect(await writeLabProject(files).up({ entry: { requires: ['shop'] } })).toMatchObject({
    exit: 64,
    output: expect.stringContaining('shop -> shop'),
  })
})

test('an image that is both built and pulled is an error', async () => {
  expect(
    await writeLabProject(files).up({ entry: { images: { 'ana/web': 'web' }, pull: ['ana/web:2'] } }),
  ).toMatchObject({
    exit: 64,
    output: expect.stringContaining('ana/web:2 is under both `images` and `pull`'),
  })
})
