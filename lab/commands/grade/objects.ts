// The form `get` of a check: it selects objects of the cluster and compares their fields.
import { unlessAborted } from '../../../engine/connection/failures.ts'
import { expect } from '../../../engine/play/checks.ts'
import { counted } from '../../../engine/report/text.ts'
import { closest } from '../../../engine/suggest.ts'
import { builtIn, type ServedKind } from '../../../kube/api/kinds.ts'
import { type AnyObject, showRef } from '../../../kube/api/objects.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import { compare, type Fields, hasFields, matches, readField, showExpected } from './expectations.ts'
import { NotGraded } from './marks.ts'
import type { CheckOf } from './rubric.ts'

/** Shorter than the retries of a request, so that a silent API is reported soon. */
const readySeconds = 20

export async function requireReady(reader: ClusterReader): Promise<void> {
  const limit = AbortSignal.timeout(readySeconds * 1000)
  const { ready, failing } = await unlessAborted(limit, reader.readiness(), () => undefined).catch(error => {
    throw limit.aborted ? new NotGraded(`The cluster's API does not answer within ${readySeconds} s`) : error
  })
  if (!ready) throw new NotGraded(`The cluster's API is not ready: ${failing.join(', ')}`)
}

/** The objects of a cluster. It is opened once, so that many checks wait only once for one that does not answer. */
export class ClusterObjects {
  readonly #open: () => Promise<ClusterReader>
  readonly #namespace: string
  #reader: Promise<ClusterReader> | undefined
  #kinds: Promise<ReadonlyMap<string, ServedKind>> | undefined

  /** `namespace` is for the checks that name none. */
  constructor(open: () => Promise<ClusterReader>, namespace: string) {
    this.#open = open
    this.#namespace = namespace
  }

  /** Returns the objects that are not being deleted, and words for what was asked. */
  async select({ get, namespace = this.#namespace, selector }: Query): Promise<Selection> {
    this.#reader ??= this.#open().then(reader => requireReady(reader).then(() => reader))
    const reader = await this.#reader
    const [word = '', name] = get.split('/')
    const kind = await this.#findKind(reader, word.toLowerCase())
    const scope = kind.namespaced ? { namespace } : {}
    const found =
      name === undefined
        ? await reader.list(kind, { ...scope, ...(selector && { labelSelector: selector }) })
        : [await reader.get({ ...kind, ...scope, name })]
    return {
      kind: kind.kind,
      objects: found.flatMap(object => (object && !object.metadata.deletionTimestamp ? [object] : [])),
      asked:
        name === undefined
          ? `${kind.resource}${kind.namespaced ? ` in ${namespace}` : ''}${selector ? ` with ${selector}` : ''}`
          : showRef({ kind: kind.kind, ...scope, name }),
    }
  }

  async #findKind(reader: ClusterReader, word: string): Promise<ServedKind> {
    const known = builtIn.find(({ kind, resource }) => word === resource || word === kind.toLowerCase())
    if (known) return known
    this.#kinds ??= reader.kindsByName()
    const kinds = await this.#kinds
    const kind = kinds.get(word)
    const meant = kind ? undefined : closest(word, kinds.keys())
    expect(kind !== undefined, `the cluster has no kind ${word}${meant ? `; did you mean ${meant}?` : ''}`)
    return kind
  }
}

type Query = Pick<CheckOf<'get'>, 'get' | 'namespace' | 'selector'>

export interface Selection {
  readonly kind: string
  readonly objects: readonly AnyObject[]
  /** `Deployment default/web`, `pods in default with app=web`. */
  readonly asked: string
}

/** Returns what it saw; throws `CheckFailed`. */
export function judgeObjects(check: CheckOf<'get'>, { kind, objects: all, asked }: Selection): string {
  const { where = {}, count, expect: wanted = {}, distinct = {} } = check
  const isSecret = kind === 'Secret'
  const objects = all.map(object => (isSecret ? decodeSecret(object) : object)).filter(one => hasFields(one, where))
  const number = check.where ? `${objects.length} of ${all.length} match` : `${objects.length} found`
  const existence = objects.length > 0 ? 'exists' : 'does not exist'
  const found = check.get.includes('/') && !check.where ? `${asked} ${existence}` : `${asked}: ${number}`
  expect(objects.length > 0 || count === 0, found)
  if (count !== undefined) expect(matches([objects.length], count), `${found}, expected ${showExpected(count)}`)

  // An annotation of kubectl repeats the values of a Secret.
  const isHidden = (path: string): boolean => isSecret && path !== 'type'
  const seen = objects.map(object => {
    const { passed, saw } = compare(object, wanted, isHidden)
    expect(passed, `${showRef({ kind, ...object.metadata })}: ${saw}`)
    return saw
  })
  return [found, new Set(seen).size === 1 ? seen[0] : '', ...judgeDistinct(objects, distinct)]
    .filter(Boolean)
    .join('; ')
}

function judgeDistinct(objects: readonly AnyObject[], distinct: Fields): readonly string[] {
  return Object.entries(distinct).map(([path, wanted]) => {
    const { size } = new Set(readField(objects, path).map(value => JSON.stringify(value)))
    const saw = `${path} has ${counted(size, 'distinct value')}`
    expect(matches([size], wanted), `${saw}, expected ${showExpected(wanted)}`)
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
