import { createHash } from 'node:crypto'
import { existsSync, readdirSync, statSync } from 'node:fs'
import { cp, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { isAbsolute, join, resolve } from 'node:path'
import { parseDocument } from 'yaml'
import { usageError } from '../../../engine/errors.ts'
import { assertNotMisnamed } from '../../../engine/inventory/near-names.ts'
import { builtInKinds } from '../../api/kinds.ts'
import { showRef } from '../../api/objects.ts'
import { versions } from '../../versions.ts'
import { readText, withFileErrors } from './files.ts'
import { findGenerated, withoutGenerated } from './generated.ts'
import { hashSuffix } from './parse.ts'
import {
  fieldAt,
  mergeParsed,
  type ParsedManifests,
  type ParsedObject,
  requireObjects,
  showPath,
  toParseFailure,
} from './parsed.ts'
import { cacheFile, findRenderer, type Progress, parseRendered, rendererError, runRenderer } from './renderers.ts'
import { assertInSubmission, runConfined, submissionFolder, submissionRefused } from './submission.ts'

interface ChartReference {
  /** The absolute path of a folder or an archive, a name in `repository`, or an `oci://` address. */
  readonly chart: string
  readonly repository?: string | undefined
  readonly version?: string | undefined
}

export interface ChartSource extends ChartReference {
  readonly release: string
  readonly namespace?: string | undefined
  /** For `.Capabilities`. Defaults to the version that andamio pins. */
  readonly kubernetesVersion?: string | undefined
  readonly valuesFiles?: readonly string[] | undefined
  /** These override `valuesFiles`. */
  readonly values?: Readonly<Record<string, unknown>> | undefined
}

interface Helm {
  readonly program: string
  /** A private folder, removed afterwards. */
  readonly scratch: string
  readonly progress: Progress | undefined
}

/** Renders a chart with `helm template`, as for its first install. No cluster is contacted. */
export async function readChart(source: ChartSource, progress?: Progress): Promise<ParsedManifests> {
  const isLocal = isAbsolute(source.chart)
  const place = isLocal ? showPath(source.chart) : source.chart
  const scratch = await mkdtemp(join(tmpdir(), 'andamio-chart-'))
  try {
    if (isLocal) withFileErrors(source.chart, statSync)
    else requirePinned(source)
    if (isLocal) assertNamedRight(source)
    for (const file of source.valuesFiles ?? []) withFileErrors(file, statSync)
    const helm = { program: await findRenderer('helm', progress), scratch, progress }
    const chart = isLocal ? await addDependencies(helm, source.chart) : await pullChart(helm, source)
    const hint = 'Helm reads only the folder templates, in lower case, and the values must enable something in it.'
    return requireObjects(await renderRelease(helm, { ...source, chart }, place), place, hint)
  } catch (error) {
    return toParseFailure(error)
  } finally {
    await rm(scratch, { recursive: true, force: true })
  }
}

/** Helm would render the chart without the defaults of a values.yml. With `valuesFiles`, it may be one of those. */
function assertNamedRight({ chart, valuesFiles }: ChartSource): void {
  assertNotMisnamed(chart, ['Chart.yaml'])
  if (!valuesFiles) assertNotMisnamed(chart, ['values.yaml'])
}

function requirePinned({ chart, repository, version = '' }: ChartReference): void {
  if (/^v?\d+\.\d+\.\d+([-+][\w.+-]+)?$/.test(version) && (repository || chart.startsWith('oci://'))) return
  throw usageError({
    code: 'manifest-render',
    message: `The chart ${chart} needs a repository and an exact version`,
    place: chart,
    next: 'Give it `repository:` (or an oci:// address) and a `version:` such as 1.2.3, so that runs are reproducible.',
  })
}

/** Downloads a chart once; later runs need no network. */
function pullChart(
  { program, progress }: Helm,
  { chart, repository = '', version = '' }: ChartReference,
): Promise<string> {
  const key = createHash('sha256').update(`${repository} ${chart} ${version}`).digest('hex')
  const isSubmitted = submissionFolder() !== undefined
  if (isSubmitted && !/^(https?|oci):\/\//.test(repository))
    throw submissionRefused(`The chart ${chart} comes from ${repository}, which is no HTTP, HTTPS or OCI repository`)
  // The user's own charts may have needed a login.
  return cacheFile(`charts/${isSubmitted ? 'anonymous-' : ''}${key}.tgz`, async folder => {
    progress?.(`Downloading the chart ${chart} ${version}`)
    const reference = repository.startsWith('oci://')
      ? [`${repository.replace(/\/$/, '')}/${chart}`]
      : [`--repo=${repository}`, '--', chart]
    const args = [`--version=${version}`, ...reference]
    if (isSubmitted) await writeFile(join(folder, 'chart.tgz'), await pullConfined(program, args, chart))
    else await runRenderer(program, ['pull', `--destination=${folder}`, ...args], chart)
    return join(folder, ...readdirSync(folder))
  })
}

async function pullConfined(program: string, args: readonly string[], chart: string): Promise<Buffer> {
  const { code, stdout, stderr } = await runConfined(program, ['pull', '--destination=chart', ...args], {
    timeoutSeconds: 300,
    env: { HELM_REGISTRY_CONFIG: 'config.json', DOCKER_CONFIG: '.' },
    // Without any entry, Helm would ask the system's keychain.
    script: `echo '{ "auths": { "none.invalid": {} } }' >config.json; mkdir chart; "$@" >&2 && cat chart/*`,
  })
  if (code !== 0) throw rendererError('helm pull failed', chart, stderr)
  return stdout
}

interface Dependency {
  readonly name: string
  readonly repository: string
  readonly version?: string
}

/** Mistakes in these files are left for Helm to report. */
function readDependencies(chart: string, files: readonly string[]): readonly Dependency[] {
  return files
    .map(file => join(chart, file))
    .filter(existsSync)
    .flatMap(file => {
      try {
        return parseDocument(readText(file), { schema: 'failsafe', logLevel: 'error' }).toJS().dependencies ?? []
      } catch {
        return []
      }
    })
    .filter(entry => typeof entry?.name === 'string' && typeof entry.repository === 'string' && entry.repository !== '')
}

/** The folders of the charts that a chart includes with `file://`. */
export const findSubcharts = (chart: string): readonly string[] =>
  readDependencies(chart, ['Chart.yaml', 'requirements.yaml'])
    .filter(({ repository }) => repository.startsWith('file://'))
    .map(({ repository }) => resolve(chart, repository.slice('file://'.length)))

/** If `charts/` lacks dependencies, returns a copy that has them: `helm dependency build` would write to the folder. */
async function addDependencies(helm: Helm, chart: string, parents: readonly string[] = []): Promise<string> {
  assertInSubmission(chart)
  const present = existsSync(join(chart, 'charts')) ? readdirSync(join(chart, 'charts')) : []
  const missing = readDependencies(chart, ['Chart.yaml', 'requirements.yaml']).filter(
    ({ name }) => !present.some(entry => entry.replace(/-v?\d+\..*tgz$/, '') === name),
  )
  if (missing.length === 0 || parents.includes(chart)) return chart
  const locked = readDependencies(chart, ['Chart.lock', 'requirements.lock'])
  const copy = await mkdtemp(join(helm.scratch, 'chart-'))
  const copyOptions = { recursive: true, dereference: true }
  await cp(chart, copy, copyOptions)
  for (const { name, repository, version } of missing) {
    const isLocal = repository.startsWith('file://')
    const path = isLocal
      ? await addDependencies(helm, resolve(chart, repository.slice('file://'.length)), [...parents, chart])
      : await pullChart(helm, {
          chart: name,
          repository,
          version: locked.find(lock => lock.name === name)?.version ?? version,
        })
    withFileErrors(path, statSync)
    await cp(path, join(copy, 'charts', hashSuffix([name, version]) + (isLocal ? '' : '.tgz')), copyOptions)
  }
  return copy
}

async function renderRelease({ program, scratch }: Helm, source: ChartSource, place: string): Promise<ParsedManifests> {
  const { release, chart, namespace = 'default', valuesFiles = [], values = {} } = source
  // Values may hold passwords, so they are not passed as arguments.
  const valuesFile = join(scratch, 'values.json')
  await writeFile(valuesFile, JSON.stringify(values), { mode: 0o600 })
  const args = [
    'template',
    release,
    chart,
    '--include-crds',
    `--namespace=${namespace}`,
    `--kube-version=${source.kubernetesVersion ?? versions.kubernetes.version}`,
    `--api-versions=${builtInKinds.map(({ apiVersion, kind }) => `${apiVersion}/${kind}`).join(',')}`,
    ...[...valuesFiles, valuesFile].map(file => `--values=${toCsvField(file)}`),
  ]
  const parsed = await renderCharts(program, args, place, [scratch])
  // `helm install` creates the CRDs in crds/ before it renders, so templates find them in `.Capabilities`.
  const served = parsed.objects.filter(({ file }) => /(?<!\/templates.*)\/crds\//.test(file)).flatMap(apiVersionsOf)
  if (served.length === 0) return parsed
  return renderCharts(program, [...args, `--api-versions=${served.join(',')}`], place, [scratch])
}

/** Helm reads the value of `--values` as a line of CSV. */
const toCsvField = (text: string): string => (/[",\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text)

function apiVersionsOf({ object: { kind, spec } }: ParsedObject): readonly string[] {
  if (kind !== 'CustomResourceDefinition') return []
  return [fieldAt(spec, ['versions']) ?? []]
    .flat()
    .map(version => `${fieldAt(spec, ['group'])}/${fieldAt(version, ['name'])}`)
    .flatMap(apiVersion => [apiVersion, `${apiVersion}/${fieldAt(spec, ['names', 'kind'])}`])
}

/** Runs Helm, or kustomize with charts, twice: what differs between the two renderings is generated. */
export async function renderCharts(
  program: string,
  args: readonly string[],
  place: string,
  inputs: readonly string[] = [],
): Promise<ParsedManifests> {
  const text = await runRenderer(program, args, place, { inputs, env: { TZ: 'UTC' } })
  // In another time zone, a timestamp differs even if both renderings fall into the same second.
  const secondText = await runRenderer(program, args, place, { inputs, env: { TZ: 'Pacific/Chatham' } })
  const first = parseChartOutput(text, place)
  if (text === secondText) return first
  const second = parseChartOutput(secondText, place)
  return { ...first, objects: first.objects.map((read, index) => markGenerated(read, second.objects[index] ?? read)) }
}

/** Helm starts each document with the name of its template: `# Source: CHART/templates/web.yaml`. */
function parseChartOutput(text: string, place: string): ParsedManifests {
  const { objects, mistakes, notes } = mergeParsed(
    text
      .split(/^---\n(?=# Source: )/m)
      .map(part => parseRendered(part, place + (/^# Source: [^/\n]*(.*)/.exec(part)?.[1] ?? ''))),
  )
  return mergeParsed([{ mistakes, notes }, ...objects.map(classifyHook)])
}

/** The cluster must match a fresh install, so only pre-install and post-install hooks are kept. */
function classifyHook(read: ParsedObject): Partial<ParsedManifests> {
  const { name, annotations } = read.object.metadata
  const events = annotations?.['helm.sh/hook']
  if (!events) return { objects: [read] }
  const phase = (['pre', 'post'] as const).find(when => events.toLowerCase().includes(`${when}-install`))
  const weight = Number(annotations['helm.sh/hook-weight']) || 0
  if (phase) return { objects: [{ ...read, hook: { phase, weight } }] }
  return {
    notes: [{ place: read.place, message: `Skipped: ${showRef({ kind: read.object.kind, name })}, a ${events} hook` }],
  }
}

/** A random name, as some Jobs have, is replaced: it would be a new object at every run. */
function markGenerated(read: ParsedObject, second: ParsedObject): ParsedObject {
  const { object } = read
  const fields = findGenerated(object, second.object)
  if (fields.length === 0) return read
  const generated = fields.filter(({ path }) => path.join('.') !== 'metadata.name')
  if (generated.length === fields.length) return { ...read, generated }
  const otherWords = second.object.metadata.name.split('-')
  const words = object.metadata.name.split('-').filter((word, index) => word === otherWords[index] && /\D/.test(word))
  const name = [...words, hashSuffix(withoutGenerated(object, fields))].join('-')
  return { ...read, generated, object: { ...object, metadata: { ...object.metadata, name } } }
}
