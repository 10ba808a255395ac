/** Reads how Skaffold or Argo CD installs the chart of a project, and finds its values files. */
import { basename, dirname, relative, resolve } from 'node:path'
import type { AppEntry } from '../../../engine/inventory/app-entry.ts'
import { fieldAt } from '../../../kube/manifest/read/parsed.ts'
import { constantOf, itemsAt, readDocuments, readOrEmpty, textAt } from '../read/declared-builds.ts'
import { forEnvironment, forLabs } from '../read/manifest-search.ts'
import { isInside, listProjectFiles } from '../read/project.ts'

export interface Install {
  readonly fields: Pick<AppEntry, 'release' | 'namespace' | 'valuesFiles' | 'values'>
  /** Other values files that may be meant. */
  readonly alternatives: readonly (readonly string[])[]
  /** What the declaration has and `fields` lacks: files that the project does not have, and the keys of `--set`. */
  readonly leftOut: readonly string[]
  /** It comes from the user's own command, and is no guess. */
  readonly isGiven?: true
}

/** As it is written. Its paths are relative to one of `folders`. */
interface Declaration {
  readonly folders: readonly string[]
  readonly chart: string | undefined
  readonly release: unknown
  readonly namespace: unknown
  readonly valuesFiles: readonly string[]
  readonly keys: readonly string[]
}

/** Of several declarations, one for development wins over one for production, and otherwise the first. */
export function findInstall(root: string, chart: string): Install {
  const files = listProjectFiles(root)
  const declarations = [
    ...files.filter(file => /skaffold[^/]*\.ya?ml$/.test(file)).flatMap(readSkaffold),
    ...files.filter(file => /argo.*\.ya?ml$/i.test(relative(root, file))).flatMap(file => readArgo(file, root)),
  ]
  const installs = declarations
    .flatMap(declaration => resolveDeclaration(declaration, chart, files) ?? [])
    .sort((one, other) => rank(one, root) - rank(other, root))
  const [{ fields, leftOut } = { fields: {}, leftOut: [] }] = installs
  const mayPreferDefaults = isForProduction(fields, root) || installs.some(install => !install.fields.valuesFiles)
  const others = [
    ...installs.map(install => install.fields.valuesFiles ?? []),
    ...(!fields.valuesFiles || isForProduction(fields, root) ? listValuesFiles(root, chart, files) : []).map(file => [
      file,
    ]),
    ...(fields.valuesFiles && mayPreferDefaults ? [[resolve(chart, 'values.yaml')]] : []),
  ].filter(paths => paths.length > 0 && `${paths}` !== `${fields.valuesFiles}`)
  return { fields, leftOut, alternatives: [...new Map(others.map(paths => [`${paths}`, paths])).values()] }
}

/** YAML files with `values` or an environment in their path that are neither manifests nor a part of another chart. */
function listValuesFiles(root: string, chart: string, files: readonly string[]): readonly string[] {
  const charts = files.filter(file => basename(file) === 'Chart.yaml').map(dirname)
  const foreign = [resolve(chart, 'templates'), ...charts.filter(other => !isInside(chart, other))]
  const isNamedSo = (file: string) =>
    /values/i.test(relative(root, file)) || /^(dev|local|minikube|prod|stag|test)\w*\./.test(basename(file))
  return files
    .filter(file => /\.ya?ml$/.test(file) && file !== resolve(chart, 'values.yaml') && isNamedSo(file))
    .filter(file => !foreign.some(folder => isInside(file, folder)) && !/^apiVersion:/m.test(readOrEmpty(file)))
    .filter(file => isInside(file, chart) || fitsDefaults(file, resolve(chart, 'values.yaml')))
}

/** A project may also keep the values of others' charts, which have mostly other keys. */
function fitsDefaults(file: string, defaults: string): boolean {
  const [keys = [], known = []] = [file, defaults].map(path => Object.keys(readDocuments(path)[0] ?? {}))
  return known.length === 0 || keys.filter(key => known.includes(key)).length * 2 >= keys.length
}

type Resolved = Omit<Install, 'alternatives'>

const joinNames = ({ namespace, valuesFiles = [] }: Install['fields'], root: string): string =>
  [namespace, ...valuesFiles.map(file => relative(root, file))].join(' ')

const isForProduction = (fields: Install['fields'], root: string): boolean =>
  forEnvironment.test(joinNames(fields, root)) && !forLabs.test(joinNames(fields, root))

function rank({ fields, leftOut }: Resolved, root: string): number {
  const environment = forLabs.test(joinNames(fields, root)) ? 0 : isForProduction(fields, root) ? 2 : 1
  return environment * 4 + Number(!fields.release) * 2 + Number(leftOut.length > 0)
}

/** Undefined for a variable, a placeholder, and whatever else cannot name a release or a namespace. */
export const toName = (value: unknown): string | undefined =>
  /^[a-z0-9]([a-z0-9-]{0,51}[a-z0-9])?$/.exec(constantOf(value) ?? '')?.[0]

/** Undefined if it installs another chart. */
function resolveDeclaration(declaration: Declaration, chart: string, files: readonly string[]): Resolved | undefined {
  const folder = declaration.folders.find(each => declaration.chart && resolve(each, declaration.chart) === chart)
  if (!folder) return undefined
  const isPresent = (path: string) => files.includes(resolve(folder, path))
  const valuesFiles = declaration.valuesFiles
    .filter(isPresent)
    .map(path => resolve(folder, path))
    .filter((path, index) => index > 0 || path !== resolve(chart, 'values.yaml'))
  const [release, namespace] = [declaration.release, declaration.namespace].map(toName)
  return {
    fields: {
      ...(release && { release }),
      ...(namespace && namespace !== 'default' && { namespace }),
      ...(valuesFiles.length > 0 && { valuesFiles }),
    },
    leftOut: [
      ...declaration.valuesFiles.filter(path => !isPresent(path)).map(path => `--values ${path}`),
      ...declaration.keys.map(key => `--set ${key}`),
    ],
  }
}

const readSkaffold = (file: string): readonly Declaration[] =>
  readDocuments(file)
    .flatMap(document => [document, ...itemsAt(document, 'profiles')])
    .flatMap(document => ['deploy', 'manifests'].flatMap(section => itemsAt(document, section, 'helm', 'releases')))
    .map(release => ({
      folders: [dirname(file)],
      chart: textAt(release, 'chartPath'),
      release: textAt(release, 'name'),
      namespace: textAt(release, 'namespace'),
      valuesFiles: itemsAt(release, 'valuesFiles').map(String),
      keys: ['setValues', 'setValueTemplates', 'overrides'].flatMap(key => Object.keys(fieldAt(release, [key]) ?? {})),
    }))

const readArgo = (file: string, root: string): readonly Declaration[] =>
  readDocuments(file).flatMap(application => {
    const source = fieldAt(application, ['spec', 'source'])
    const path = textAt(source, 'path')
    if (textAt(application, 'kind') !== 'Application' || !path) return []
    return {
      folders: [resolve(root, path)],
      chart: '.',
      release: textAt(source, 'helm', 'releaseName') ?? textAt(application, 'metadata', 'name'),
      namespace: textAt(application, 'spec', 'destination', 'namespace'),
      valuesFiles: itemsAt(source, 'helm', 'valueFiles').map(String),
      keys: [
        ...itemsAt(source, 'helm', 'parameters').flatMap(parameter => textAt(parameter, 'name') ?? []),
        ...['values', 'valuesObject'].filter(key => fieldAt(source, ['helm', key])),
      ],
    }
  })
