/** What an app's entry changes about its objects: `omit`, `secrets` and `configMaps`. */
import { isUtf8 } from 'node:buffer'
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { basename, join } from 'node:path'
import { usageError } from '../../../engine/errors.ts'
import type { AppEntry, DataEntry } from '../../../engine/inventory/app-entry.ts'
import { adviseOnMissing } from '../../../engine/inventory/near-names.ts'
import { ageSecrets } from '../../../engine/play/secrets/age-secrets.ts'
import { counted } from '../../../engine/report/text.ts'
import { Secret } from '../../../engine/shell/secret.ts'
import { kindOf } from '../../../kube/api/kinds.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { isFolder } from '../../../kube/images/context.ts'
import { convertScript } from '../../../kube/images/windows-scripts.ts'
import { withField } from '../../../kube/manifest/normalize.ts'
import { suppliedAnnotation } from '../../../kube/manifest/ownership.ts'
import { isSecretName } from '../../../kube/manifest/passwords.ts'
import { withFileErrors } from '../../../kube/manifest/read/files.ts'
import { isMapping, type ParsedObject, showPath, toParseFailure } from '../../../kube/manifest/read/parsed.ts'
import { hasInvalidName } from '../../../kube/manifest/read/schema.ts'
import { listReferences } from '../../../kube/manifest/references.ts'
import { findExample, readEnvFile } from './env-file.ts'
import type { Findings } from './project.ts'

/** As `omit` may name an object. */
export const namesOf = ({ kind, metadata }: AnyObject): readonly string[] => [kind, `${kind}/${metadata.name}`]

export const isOmittedBy = (pattern: string, object: AnyObject): boolean =>
  namesOf(object).some(name => name.toLowerCase() === pattern.toLowerCase())

/** Separates the objects that `omit` names. */
export function omitObjects(
  documents: readonly ParsedObject[],
  { omit = [] }: AppEntry,
  { notes }: Findings,
): { readonly kept: readonly ParsedObject[]; readonly omitted: readonly AnyObject[] } {
  const omitted = new Set<AnyObject>()
  for (const pattern of omit) {
    const matching = documents.filter(({ object }) => isOmittedBy(pattern, object))
    for (const { object } of matching) omitted.add(object)
    notes.push(`omits ${pattern}: ${counted(matching.length, 'object')}`)
  }
  return { kept: documents.filter(({ object }) => !omitted.has(object)), omitted: [...omitted] }
}

/** Makes a path of the inventory absolute. */
type Resolve = (path: string) => string

const kinds = { secrets: 'Secret', configMaps: 'ConfigMap' } as const
const maxBytes = 2 ** 20

/**
 * Adds the entry's Secrets and ConfigMaps to each namespace whose objects refer to them. An object that the manifests
 * also define keeps its other keys. An unreadable source is an error, so the cluster's object is neither emptied nor
 * pruned.
 */
export async function addSecretsAndConfigMaps(
  documents: readonly ParsedObject[],
  entry: AppEntry,
  resolve: Resolve,
  findings: Findings,
): Promise<readonly ParsedObject[]> {
  const all = [...documents]
  const namespaceOf = ({ object }: ParsedObject) => object.metadata.namespace || entry.namespace || 'default'
  for (const field of ['secrets', 'configMaps'] as const)
    for (const [name, source] of Object.entries(entry[field] ?? {})) {
      const [kind, place] = [kinds[field], `${findings.place}.${field}.${name}`]
      const blank = { apiVersion: 'v1', kind, metadata: { name } }
      const data = await readData(blank, source, entry.folder, resolve, { ...findings, place }).catch(error => {
        findings.mistakes.push(...toParseFailure(error).mistakes)
      })
      if (!data) continue
      if (kind === 'Secret') maskInLogs(data, JSON.stringify([documents, place, resolve('.')]))
      const hasSameName = ({ object }: ParsedObject) => kindOf(object) === kind && object.metadata.name === name
      const referrers = documents.filter(({ object }) =>
        listReferences(object).some(({ ref }) => ref.kind === kind && ref.name === name),
      )
      const namespaces = source.namespace
        ? [source.namespace]
        : (referrers.length > 0 ? referrers : documents.filter(hasSameName)).map(namespaceOf)
      for (const namespace of new Set(namespaces.length > 0 ? namespaces : [entry.namespace ?? 'default'])) {
        const index = all.findLastIndex(document => hasSameName(document) && namespaceOf(document) === namespace)
        // Beside pods that name no namespace, kubectl must put a rendered object into that of its context too.
        const isImplied =
          !source.namespace && !entry.namespace && !referrers.some(({ object }) => object.metadata.namespace)
        const base = all[index] ?? {
          object: isImplied ? blank : { ...blank, metadata: { name, namespace } },
          file: `${field}.${name}`,
          place,
        }
        all[index < 0 ? all.length : index] = withData(base, data, source)
        findings.notes.push(`supplies ${counted(data.size, 'key')} of ${kind} ${namespace}/${name}`)
      }
    }
  return all
}

function withData(
  { object, generated, ...document }: ParsedObject,
  data: ReadonlyMap<string, Buffer>,
  { type, envFile }: DataEntry,
): ParsedObject {
  let filled = type ? { ...object, type } : object
  if (object.kind === 'Secret' || envFile)
    filled = withField(filled, ['metadata', 'annotations', suppliedAnnotation], 'true')
  const supplied = [...data].map(([key, bytes]) => {
    const isText = object.kind === 'ConfigMap' && isUtf8(bytes)
    const field = isText || object.kind === 'Secret' ? 'data' : 'binaryData'
    return { field, entry: [key, bytes.toString(isText ? 'utf8' : 'base64')] as const }
  })
  for (const field of ['data', 'stringData', 'binaryData']) {
    const written = object[field]
    const kept = Object.entries(isMapping(written) ? written : {}).filter(([key]) => !data.has(key))
    const added = supplied.filter(each => each.field === field).map(({ entry }) => entry)
    if (isMapping(written) || added.length > 0) filled = { ...filled, [field]: Object.fromEntries([...kept, ...added]) }
  }
  return {
    ...document,
    object: filled,
    ...(generated && { generated: generated.filter(({ path }) => !data.has(String(path[1]))) }),
  }
}

/** Words of andamio's own messages. A mask in place of one would garble the message, and give the value away. */
const commonWord =
  /^(password|passphrase|secret|token|credentials|database|cluster|service|server|client|storage|volume|registry|container|kubernetes|docker|default|example|private|public|admin|andamio)s?$/i

/**
 * Plans and diffs never show a Secret's data, but a failing pod may log it. An env file also has values such as `true` or
 * `postgres`, and masking those would garble the names of objects and files.
 */
function maskInLogs(data: ReadonlyMap<string, Buffer>, publicText: string): void {
  for (const [key, bytes] of data) {
    const value = bytes.toString().trim()
    const minLength = isSecretName(key) ? 6 : 16
    const isPublic = publicText.includes(value) || commonWord.test(value)
    if (value.length >= minLength && isUtf8(bytes) && !isPublic) new Secret(value).reveal()
  }
}

const splitAgePath = (path: string): readonly (string | undefined)[] => /^(.+\.age)#(.+)$/.exec(path)?.slice(1) ?? []

/** Paths by key. A folder stands for its files, as with `kubectl create --from-file`. */
function listKeys({ files = [] }: DataEntry, resolve: Resolve): readonly (readonly [key: string, path: string])[] {
  if (!Array.isArray(files)) return Object.entries(files).map(([key, path]) => [key, resolve(path)])
  const expand = (folder: string) =>
    withFileErrors(folder, path => readdirSync(path))
      .map(name => join(folder, name))
      .filter(path => !isFolder(path))
  return files
    .map(resolve)
    .flatMap(path => (isFolder(path) ? expand(path) : [path]))
    .map(path => [splitAgePath(path)[1] ?? basename(path), path])
}

const listSources = (source: DataEntry, resolve: Resolve): readonly string[] => [
  ...(source.envFile ?? []).map(resolve),
  ...listKeys(source, resolve).map(([, path]) => splitAgePath(path)[0] ?? path),
]

export const listSuppliedFiles = ({ secrets = {}, configMaps = {} }: AppEntry, resolve: Resolve): readonly string[] =>
  [...Object.values(secrets), ...Object.values(configMaps)].flatMap(source => listSources(source, resolve))

async function readData(
  object: AnyObject,
  source: DataEntry,
  folder: string | undefined,
  resolve: Resolve,
  { place, warnings }: Findings,
): Promise<ReadonlyMap<string, Buffer>> {
  const { kind, metadata } = object
  const invalid = (message: string, next: string) => usageError({ code: 'app-invalid', message, place, next })
  if (hasInvalidName(object))
    throw invalid(`${metadata.name} is not a valid name for a ${kind}`, 'Use lower-case letters, digits and dashes.')
  for (const path of listSources(source, resolve)) {
    if (!existsSync(path)) {
      const example = findExample(path)
      const create =
        adviseOnMissing(path) ??
        (example
          ? `Copy ${showPath(example)} to it and fill it in.`
          : 'Create it; paths are relative to the inventory.')
      throw invalid(
        `${showPath(path)} does not exist`,
        `${create} If the cluster has this ${kind}, it is unchanged: use the same values, which \`kubectl get ${kind} ${metadata.name} -o yaml\` shows${kind === 'Secret' ? ' in base64' : ''}.`,
      )
    }
    const stats = statSync(path)
    if (!stats.isFile() || stats.size > maxBytes)
      throw invalid(
        `${showPath(path)} is not a file of at most 1 MiB`,
        `A ${kind} cannot hold it: put it into the image or a volume.`,
      )
  }
  let variables = {}
  for (const path of source.envFile ?? []) {
    const scope = { folder, earlier: variables, warn: (warning: string) => warnings.push(warning) }
    variables = { ...variables, ...readEnvFile(resolve(path), scope) }
  }
  const data = new Map(Object.entries<string>(variables).map(([key, value]) => [key, Buffer.from(value) as Buffer]))
  for (const [key, path] of listKeys(source, resolve)) {
    const [file, name] = splitAgePath(path)
    if (data.has(key)) throw invalid(`Two sources have the key ${key}`, 'Choose the keys with `files: { KEY: PATH }`.')
    if (path.endsWith('.age')) throw invalid(`${showPath(path)} is encrypted`, 'Select a value: FILE.age#NAME.')
    if (file && kind !== 'Secret')
      throw invalid('A ConfigMap would expose the decrypted value', 'Move it to `secrets`.')
    data.set(key, file && name ? Buffer.from((await ageSecrets(file))(name).reveal()) : withFileErrors(path, readValue))
  }
  if (data.size === 0)
    throw invalid(`The ${kind} ${metadata.name} would be empty`, 'Give an `envFile` with NAME=value lines, or `files`.')
  return data
}

function readValue(path: string): Buffer {
  const content = readFileSync(path)
  return convertScript(path, content) ?? content
}
