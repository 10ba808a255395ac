// Rubric checks with `get`: they select objects of the cluster and compare their fields.
import { unlessAborted } from '../../engine/connection/failures.ts'
import { failureOf } from '../../engine/play/ending/stop.ts'
import { CheckFailed, expect } from '../../engine/play/steps/checks.ts'
import { counted } from '../../engine/report/text.ts'
import { closest } from '../../engine/suggest.ts'
import { builtInKinds, type ServedKind } from '../../kube/api/kinds.ts'
import { type AnyObject, showRef } from '../../kube/api/objects.ts'
import type { ClusterReader } from '../../kube/api/reader.ts'
import { ownerLabel } from '../../kube/manifest/ownership.ts'
import { stringsAt } from '../../kube/manifest/references.ts'
import { withoutSafeguards } from '../../kube/manifest/safeguards.ts'
import { labRegistry } from '../../kube/registry/identity.ts'
import { compare, type Expected, listPaths, matchesCount, showExpected } from './expectations.ts'
import { findUnknownFields, type OpenApi } from './field-names.ts'
import { type Field, isPresent, itemSelector, joinPaths, readFields, rootField, withoutItems } from './fields.ts'
import type { CheckOf } from './forms.ts'
import { NotGraded, type Warn } from './forms.ts'
import { selectServing } from './serving.ts'
import { type Claims, checkMount, checkRollout } from './workloads.ts'

/** Shorter than the retries of a request, so that an unresponsive API is reported soon. */
const readySeconds = 20

export async function requireReady(reader: ClusterReader): Promise<void> {
  const limit = AbortSignal.timeout(readySeconds * 1000)
  const { ready, failing } = await unlessAborted(limit, reader.readiness(), () => undefined).catch(error => {
    throw limit.aborted ? new NotGraded(`The cluster's API does not answer within ${readySeconds} s`) : error
  })
  if (!ready) throw new NotGraded(`The cluster's API is not ready: ${failing.join(', ')}`)
}

/** Reads a cluster's objects. Connects once, so that an unreachable cluster causes only one timeout. */
export class ClusterObjects {
  /** The default for checks without a namespace. */
  readonly namespace: string
  readonly #open: () => Promise<ClusterReader>
  readonly #schemas = new Map<string, Promise<OpenApi>>()
  #reader: Promise<ClusterReader> | undefined
  #kinds: Promise<ReadonlyMap<string, ServedKind>> | undefined

  constructor(open: () => Promise<ClusterReader>, namespace = 'default') {
    this.#open = open
    this.namespace = namespace
  }

  reader(): Promise<ClusterReader> {
    this.#reader ??= this.#open().then(reader => requireReady(reader).then(() => reader))
    return this.#reader
  }

  /** Runs the check and returns a summary. Throws `CheckFailed`. */
  async evaluate(check: CheckOf<'get'>, warn: Warn): Promise<string> {
    const [kindName = ''] = check.get.split('/')
    // Only a group-qualified name can refer to a CRD that is not installed; other unknown names are probably a typo.
    if (permitsNone(check.count) && kindName.includes('.') && !(await this.#findKind(kindName))) {
      warn(await this.#describeUnknownKind(kindName))
      return `${kindName}: 0 found`
    }
    const selection = await this.#selectForPort(check, await this.select(check))
    for (const warning of await this.#checkFieldNames(check, await this.requireKind(kindName), selection)) warn(warning)
    return checkObjects(check, { ...selection, claims: await this.#readClaims(check) }, warn)
  }

  async #selectForPort({ serves, namespace }: CheckOf<'get'>, selection: Selection): Promise<Selection> {
    if (serves === undefined) return selection
    const list = async (get: string) => (await this.select({ get, namespace })).objects
    const [services, pods] = await Promise.all([list('services'), list('pods')])
    return { ...selection, ...selectServing(serves, selection, { services, pods }) }
  }

  /** Volumes are read only if the check asks about them, because that takes rights in the whole cluster. */
  async #readClaims({ mounts, namespace }: CheckOf<'get'>): Promise<Claims | undefined> {
    if (!mounts) return undefined
    const { objects: claims } = await this.select({ get: 'persistentvolumeclaims', namespace })
    const needsVolumes = Object.values(mounts)
      .flatMap(listPaths)
      .some(path => /^persistentVolume\b/.test(path))
    const volumes = needsVolumes ? (await this.select({ get: 'persistentvolumes' })).objects : []
    const volumeOf = (claim: AnyObject) =>
      volumes.find(({ metadata }) => stringsAt(claim, 'spec.volumeName').includes(metadata.name))
    return new Map(claims.map(claim => [claim.metadata.name, volumeOf(claim)]))
  }

  /** Returns the objects that are not being deleted, and a description of the query. */
  async select({ get, namespace = this.namespace, selector }: Query): Promise<Selection> {
    const reader = await this.reader()
    const [kindName = '', name] = get.split('/')
    const kind = await this.requireKind(kindName)
    const scope = kind.namespaced ? { namespace } : {}
    const found =
      name === undefined
        ? await reader.list(kind, { ...scope, ...(selector && { labelSelector: selector }) })
        : [await reader.get({ ...kind, ...scope, name })]
    return {
      kind: kind.kind,
      objects: found.flatMap(object =>
        object && !object.metadata.deletionTimestamp ? [withoutSafeguards(object)] : [],
      ),
      asked:
        name === undefined
          ? `${kind.resource}${kind.namespaced ? ` in ${namespace}` : ''}${selector ? ` with ${selector}` : ''}`
          : showRef({ kind: kind.kind, ...scope, name }),
    }
  }

  /** Finds a kind by any name that kubectl accepts. Throws `CheckFailed`. */
  async requireKind(kindName: string): Promise<ServedKind> {
    const kind = await this.#findKind(kindName)
    if (kind) return kind
    throw new CheckFailed(await this.#describeUnknownKind(kindName))
  }

  async #findKind(kindName: string): Promise<ServedKind | undefined> {
    const name = kindName.toLowerCase()
    const known = builtInKinds.find(({ kind, resource }) => name === resource || name === kind.toLowerCase())
    return known ?? (await this.#discover()).get(name)
  }

  async #describeUnknownKind(kindName: string): Promise<string> {
    const suggestion = closest(kindName.toLowerCase(), (await this.#discover()).keys())
    return `the cluster has no kind ${kindName}${suggestion ? `; did you mean ${suggestion}?` : ''}`
  }

  #discover(): Promise<ReadonlyMap<string, ServedKind>> {
    this.#kinds ??= this.reader().then(reader => reader.kindsByName())
    return this.#kinds
  }

  /** An API group's schema is megabytes in size, so it is read only for paths that no object has. */
  async #checkFieldNames(check: CheckOf<'get'>, kind: ServedKind, { objects }: Selection): Promise<readonly string[]> {
    const paths = [check.where, check.expect, check.distinct]
      .flatMap(listPaths)
      .flatMap(listNamedFields)
      .filter(path => !objects.some(object => readFields(rootField(object), path).some(isPresent)))
    if (paths.length === 0) return []
    const { apiVersion } = kind
    const schema = this.#schemas.get(apiVersion) ?? this.reader().then(reader => reader.openApi<OpenApi>(apiVersion))
    this.#schemas.set(apiVersion, schema)
    return schema.then(
      document => findUnknownFields(document, kind, paths),
      error => [`field names were not checked: ${failureOf(error).message}`],
    )
  }
}

/** `env[name=A].value` names `env.value` and `env.name`. */
const listNamedFields = (path: string): readonly string[] => [
  withoutItems(path),
  ...[...path.matchAll(itemSelector)].flatMap(({ index, 2: field }) =>
    field === undefined ? [] : joinPaths(withoutItems(path.slice(0, index)), field),
  ),
]

/** A check has failed for this object, whose name stands for `{name}` in a hint. */
export class ObjectFailed extends CheckFailed {
  readonly objectName: string
  constructor(observed: string, objectName: string) {
    super(observed)
    this.objectName = objectName
  }
}

type Query = Pick<CheckOf<'get'>, 'get' | 'namespace' | 'selector'>

export interface Selection {
  readonly kind: string
  readonly objects: readonly AnyObject[]
  /** Describes the query: `Deployment default/web`, `pods in default with app=web`. */
  readonly asked: string
  /** For `mounts`. */
  readonly claims?: Claims | undefined
}

const permitsNone = (count: Expected | undefined): boolean =>
  count === 0 || (Object(count).anyOf as readonly Expected[] | undefined)?.includes(0) === true

/** Returns a summary of the matching objects. Throws `CheckFailed`. */
export function checkObjects(check: CheckOf<'get'>, selection: Selection, warn: Warn): string {
  const { kind, objects: all, asked } = selection
  const { where = {}, count, distinct = {} } = check
  const candidates = all
    .map(object => (kind === 'Secret' ? decodeSecret(object) : object))
    .map(object => ({ object, ...compare(object, where, kind) }))
  const objects = candidates.flatMap(({ object, passed }) => (passed ? [object] : []))
  const failFor = ({ metadata }: AnyObject, saw: string, before = '') =>
    new ObjectFailed(`${before}${showRef({ kind, ...metadata })}: ${saw}`, metadata.name)
  const countText = check.where ? `${objects.length} of ${all.length} match` : `${objects.length} found`
  const existence = objects.length > 0 ? 'exists' : 'does not exist'
  const found = check.get.includes('/') && !check.where ? `${asked} ${existence}` : `${asked}: ${countText}`
  if (objects.length === 0 && !permitsNone(count)) {
    if (count !== undefined && matchesCount(0, count))
      warn(`an empty selection fails; to permit it, write count: { anyOf: [0, ${showExpected(count)}] }`)
    const [nearest] = candidates.toSorted((one, other) => one.wrong.length - other.wrong.length)
    throw nearest ? failFor(nearest.object, nearest.saw, `${found}; `) : new CheckFailed(found)
  }
  if (count !== undefined) expect(matchesCount(objects.length, count), `${found}, expected ${showExpected(count)}`)

  const summaries = objects.map(object => {
    try {
      return checkObject(check, object, selection, warn)
    } catch (error) {
      if (!(error instanceof CheckFailed)) throw error
      throw failFor(object, error.message)
    }
  })
  return [found, new Set(summaries).size === 1 ? summaries[0] : '', ...checkDistinct(objects, distinct)]
    .filter(Boolean)
    .join('; ')
}

function checkObject(
  check: CheckOf<'get'>,
  object: AnyObject,
  { kind, claims = new Map() }: Selection,
  warn: Warn,
): string {
  const { passed, saw, wrong, warnings } = compare(object, check.expect ?? {}, kind)
  const rewrites = object.metadata.labels?.[ownerLabel] ? wrong.flatMap(describeRewrite) : []
  for (const warning of passed ? warnings : rewrites) warn(warning)
  expect(passed, saw)
  const mounts = Object.entries(check.mounts ?? {}).map(([path, wanted]) =>
    checkMount(object, path, wanted, claims, warn),
  )
  return [saw, ...mounts, check.rollout && checkRollout(object)].filter(Boolean).join('; ')
}

/** What `up` writes into an app's objects in place of the submitted values; see lab/apps/read/platform.ts. */
const rewritten: Readonly<Record<string, (value: string) => boolean>> = {
  storageClassName: value => ['local', 'nfs'].includes(value),
  ingressClassName: value => value.startsWith('traefik'),
  imagePullPolicy: value => value === 'IfNotPresent',
  image: value => value.startsWith(`${labRegistry.name}/`),
}

function describeRewrite({ key, value }: Field): readonly string[] {
  const [name] = Object.entries(rewritten).find(([one, test]) => key.endsWith(`.${one}`) && test(`${value}`)) ?? []
  if (name === undefined) return []
  const remedy =
    name === 'image' ? 'do not grade the name of a built image' : `accept both: { oneOf: [YOURS, ${value}] }`
  return [`up may have replaced the submitted ${name} by ${value}; ${remedy}`]
}

function checkDistinct(objects: readonly AnyObject[], distinct: Readonly<Record<string, Expected>>): readonly string[] {
  return Object.entries(distinct).map(([path, wanted]) => {
    const values = objects.flatMap(object => readFields(rootField(object), path)).filter(isPresent)
    const { size } = new Set(values.map(({ value }) => JSON.stringify(value)))
    const saw = `${path} has ${counted(size, 'distinct value')}`
    expect(matchesCount(size, wanted), `${saw}, expected ${showExpected(wanted)}`)
    return saw
  })
}

function decodeSecret(secret: AnyObject): AnyObject {
  const entries = Object.entries((secret.data ?? {}) as Readonly<Record<string, string>>)
  return {
    ...secret,
    data: Object.fromEntries(entries.map(([key, value]) => [key, `${Buffer.from(value, 'base64')}`])),
  }
}
