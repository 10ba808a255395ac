/** An input for each limit of docs/reference/inventory.md#size-limits, in any size. */
import { truncateSync } from 'node:fs'
import { join } from 'node:path'
import { resultFormat } from '../../course/commands/grade/result.ts'
import type { Files } from '../../engine/testing/files.ts'
import { andamio, playSite, siteOf } from '../sandbox.ts'

export interface Input {
  readonly command: readonly string[]
  files(size: number): Files
  /** Changes the project after its files were written. */
  finish?(project: string, size: number): void
  /** A size past the limit, and what the refusal must say. */
  readonly past?: readonly [size: number, refusal: RegExp]
  /** A generous usual size. Ten times as much is below the limit. */
  readonly usual?: number
}

const [kibibyte, mebibyte, gibibyte] = [2 ** 10, 2 ** 20, 2 ** 30]

const times = <T>(count: number, make: (index: number) => T): T[] => Array.from({ length: count }, (_, at) => make(at))
const lines = (count: number, line: (index: number) => string): string => `${times(count, line).join('\n')}\n`
/** At least this many bytes. */
const fill = (bytes: number, line: (index: number) => string): string => lines(Math.ceil(bytes / line(0).length), line)
const emptyFiles = (folder: string, count: number): Files =>
  Object.fromEntries(times(count, index => [`${folder}/${Math.floor(index / 500)}/${index}.jpg`, '']))

const deployment = (name: string): string => `---
apiVersion: apps/v1
kind: Deployment
metadata: { name: ${name} }
spec:
  selector: { matchLabels: { app: ${name} } }
  template:
    metadata: { labels: { app: ${name} } }
    spec: { containers: [{ name: main, image: ${name} }] }
`
const configMap = (name: string, data: string): string =>
  `---\napiVersion: v1\nkind: ConfigMap\nmetadata: { name: ${name} }\ndata:\n${data}`
const settings = lines(30, index => `  SETTING_${index}: value of ${index}`)
const nested = (levels: number): string => `${'['.repeat(levels)}${']'.repeat(levels)}`

const dockerfile = 'FROM debian:13-slim\nCOPY . /app\nCMD ["sleep", "infinity"]\n'
const sources = { 'k8s/web.yaml': deployment('web'), Dockerfile: dockerfile }
const lab =
  'lab: shop\nprovider: local\ngroups:\n  cluster: { children: [control-plane, workers] }\nhosts:\n  cp: { groups: [control-plane, workers, storage, registry], memory: 4G, cpus: 2 }\n'

/** `fields` are further lines of the app's entry. */
const app = (files: Files, fields = '', images = '{ web: . }'): Files => ({
  ...sources,
  'andamio.yaml': `${lab}apps:\n  shop:\n    folder: .\n    manifests: ./k8s\n    images: ${images}\n${fields}`,
  ...files,
})

const rubric = (checks: string): string => `name: shop\nchecks:\n${checks}`
const check = (index: number): string =>
  `  - { id: c${index}, points: 1, get: deployment/web, hint: Create the Deployment web. }`
const student = (index: number): string => `Ana${index},García López,ana${index}@example.org`

const plan = [...andamio, 'up', '--check']
const init = [...andamio, 'init', '--from', 'single']
const collect = [...andamio, 'grade', '--collect', 'results', '--roster', 'class.csv', '--out', 'out.csv']
const result = JSON.stringify({
  format: resultFormat,
  selfReported: true,
  student: 'ana0@example.org',
  rubric: { name: 'shop', sha256: '0'.repeat(64) },
  target: 'shop',
  time: '2027-01-01T00:00:00Z',
  version: '0.10.0',
  total: { earned: 1, possible: 1, notGraded: 0 },
  checks: [{ id: 'web', points: 1, outcome: 'passed', saw: 'it exists' }],
})

export const inputs: Readonly<Record<string, Input>> = {
  'bytes of an inventory': {
    command: plan,
    files: size => app({}, `    values:\n${fill(size, index => `      setting${index}: value of ${index}`)}`),
    past: [64 * mebibyte, /1 MiB/],
  },
  'nesting of an inventory': {
    command: plan,
    files: size => app({}, `    values: { deep: ${nested(size)} }\n`),
    past: [100_000, /40 levels/],
  },
  hosts: {
    command: [...andamio, 'render'],
    files: size =>
      app({
        'andamio.yaml': `${lab}${lines(size, index => `  w${index}: { groups: [workers], memory: 2G, cpus: 1 }`)}apps: { shop: . }\n`,
      }),
    usual: 10,
    past: [251, /more than 250/],
  },
  images: {
    command: plan,
    files: size =>
      app(
        { 'k8s/web.yaml': lines(size, index => deployment(`web${index}`)) },
        '',
        `{ ${times(size, index => `web${index}: .`).join(', ')} }`,
      ),
    usual: 20,
    past: [201, /more than 200/],
  },
  'keys of replace': {
    command: plan,
    files: size =>
      app(
        {
          'k8s/old.yaml': configMap(
            'old',
            lines(size, index => `  URL_${index}: http://old${index}.example.org/`),
          ),
        },
        `    replace:\n${lines(size, index => `      old${index}.example.org: public`)}`,
      ),
    usual: 100,
    past: [1001, /more than 1000/],
  },
  'bytes of a manifest': {
    command: plan,
    files: size => app({ 'k8s/settings.yaml': fill(size, index => configMap(`settings${index}`, settings)) }),
    usual: 200 * kibibyte,
    past: [17 * mebibyte, /16 MiB/],
  },
  'nesting of a manifest': {
    command: plan,
    files: size => app({ 'k8s/deep.yaml': configMap('deep', `  deep: ${nested(size)}\n`) }),
    past: [1_000_000, /200 levels/],
  },
  'bytes of a data file': {
    command: init,
    files: size => ({
      ...sources,
      'books.json': `{"kind": "books", "items": [\n${fill(size, index => `{"id": ${index}, "tags": ["a"]},`)}{}]}`,
    }),
    usual: 10 * mebibyte,
  },
  'bytes of an env file': {
    command: plan,
    files: size =>
      app({ 'web.env': fill(size, index => `SETTING_${index}=value`) }, '    secrets: { web: { envFile: web.env } }\n'),
    usual: 50 * kibibyte,
    past: [15 * mebibyte, /1 MiB/],
  },
  "bytes of a ConfigMap's file": {
    command: plan,
    files: () => app({ 'dump.sql': '' }, '    configMaps: { dump: { files: { dump.sql: dump.sql } } }\n'),
    finish: (project, size) => truncateSync(join(project, 'dump.sql'), size),
    usual: 100 * kibibyte,
    past: [2 * gibibyte, /1 MiB/],
  },
  'bytes of a Compose file': {
    command: init,
    files: size => ({
      'compose.yaml': `services:\n${fill(size, index => `  web${index}:\n    image: nginx\n    environment:\n${settings.replace(/^ /gm, '     ')}`)}`,
    }),
    usual: 10 * kibibyte,
    past: [16 * mebibyte, /1 MiB/],
  },
  'bytes of a Dockerfile': {
    command: plan,
    files: size => app({ Dockerfile: dockerfile + fill(size, index => `RUN echo step ${index} >>/log`) }),
    usual: 10 * kibibyte,
    past: [16 * mebibyte, /1 MiB/],
  },
  'bytes of a .dockerignore': {
    command: plan,
    files: size => app({ ...emptyFiles('photos', 1000), '.dockerignore': fill(size, index => `**/*.tmp${index}`) }),
    usual: kibibyte,
    past: [16 * mebibyte, /1 MiB/],
  },
  "entries of a project's folder": {
    command: init,
    files: size => ({ ...sources, ...emptyFiles('photos', size) }),
    usual: 4000,
    past: [50_001, /50000 entries/],
  },
  'entries of a build context': {
    command: plan,
    files: size => app({ 'web/Dockerfile': dockerfile, ...emptyFiles('web/.photos', size) }, '', '{ web: ./web }'),
    usual: 3000,
    past: [200_001, /200000 files/],
  },
  'bytes of a build context': {
    command: plan,
    files: () => app({ 'model.bin': '' }),
    finish: (project, size) => truncateSync(join(project, 'model.bin'), size),
    usual: 100 * mebibyte,
    past: [11 * gibibyte, /10 GiB/],
  },
  'bytes of a rubric': {
    command: [...andamio, 'grade', 'rubric.yaml'],
    files: size => app({ 'rubric.yaml': rubric(fill(size, check)) }),
    usual: 5 * kibibyte,
    past: [16 * mebibyte, /1(\.0)? MB/],
  },
  'bytes of a roster': {
    command: collect,
    files: size => ({
      'results/ana.json': result,
      'class.csv': `Nombre,Apellidos,Dirección de correo\n${fill(size, student)}`,
    }),
    usual: 20 * kibibyte,
    past: [16 * mebibyte, /1(\.0)? MB/],
  },
  'resources of a role': {
    command: [...playSite, '--check'],
    files: size =>
      siteOf(`Array.from({ length: ${size} }, (_, index) => resources.file({ path: '/srv/' + index, content: '' }))`),
    usual: 1000,
    past: [20_001, /20,?000/],
  },
  "bytes of a read's output": {
    command: playSite,
    files: size => siteOf(`[resources.read({ id: 'log', script: 'head -c ${size} /dev/zero | tr -c x x' }, () => [])]`),
    usual: mebibyte,
    past: [17 * mebibyte, /15 MiB/],
  },
  "bytes of a command's output": {
    command: playSite,
    files: size =>
      siteOf(`[resources.command({ id: 'log', always: true, run: 'head -c ${size} /dev/zero | tr -c x x | fold' })]`),
    usual: 10 * mebibyte,
  },
}
