import { setImmediate as nextTurn } from 'node:timers/promises'
import type { ApiClient } from './client.ts'
import { ApiRefusal, isAlreadyExists, isNotFound, isUnknownKind } from './errors.ts'
import { builtInKinds, groupPath, pathOf, type ServedKind } from './kinds.ts'
import type { AnyObject, KindRef, KubeObject, ObjectRef, Pod } from './objects.ts'
import type { SubjectAccessReviewSpec } from './schema.ts'

/** Field manager of the fields that we apply. */
export const fieldManager = 'andamio'

/** The API server's own limit. A small host may need most of it to validate a CRD of a megabyte. */
export const applyTimeoutSeconds = 60

export interface ListOptions {
  readonly namespace?: string | undefined
  readonly labelSelector?: string
  readonly fieldSelector?: string
}

/** Whether the API server reports itself ready; if not, which of its checks fail. */
export interface Readiness {
  readonly ready: boolean
  readonly failing: readonly string[]
}

/** Names and labels only, which is all that a search needs. */
const metadataOnly = 'application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json'
const aggregatedDiscovery = 'application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList'

/** From this number of objects on, listing their collection is cheaper than getting each. */
const minNamesForList = 8

/** Reads of one kind in one namespace that have not been sent yet. */
interface PendingReads {
  readonly names: Set<string>
  readonly found: Promise<ReadonlyMap<string, AnyObject>>
}

/** Read access to the cluster. It includes dry runs, because they persist nothing. */
export class ClusterReader {
  protected readonly client: ApiClient
  readonly #pending = new Map<string, PendingReads>()

  constructor(client: ApiClient) {
    this.client = client
  }

  /** The cluster's certificate authority, PEM. */
  get ca(): string {
    return this.client.endpoint.ca
  }

  /** Undefined if the API answers 404. */
  async get<T extends KubeObject = AnyObject>(ref: ObjectRef): Promise<T | undefined> {
    const kind = await this.client.servedKind(ref)
    try {
      return await this.client.call<T>({ method: 'GET', path: pathOf(kind, ref) })
    } catch (error) {
      if (isNotFound(error)) return undefined
      throw error
    }
  }

  /** Like `get`, but calls that are made together share requests, and a kind that is not served has no objects. */
  async find(ref: ObjectRef): Promise<AnyObject | undefined> {
    const collection = [ref.apiVersion, ref.kind, ref.namespace].join(' ')
    let reads = this.#pending.get(collection)
    if (!reads) {
      const names = new Set<string>()
      const found = nextTurn().then(() => {
        this.#pending.delete(collection)
        return this.#findAll(ref, [...names])
      })
      reads = { names, found }
      this.#pending.set(collection, reads)
    }
    reads.names.add(ref.name)
    return (await reads.found).get(ref.name)
  }

  async #findAll(sample: ObjectRef, names: readonly string[]): Promise<ReadonlyMap<string, AnyObject>> {
    try {
      const objects = await (names.length < minNamesForList
        ? Promise.all(names.map(name => this.get({ ...sample, name })))
        : this.list(sample, { namespace: sample.namespace }))
      return new Map(objects.flatMap(object => (object ? [[object.metadata.name, object]] : [])))
    } catch (error) {
      if (isUnknownKind(error) || isNotFound(error)) return new Map()
      throw error
    }
  }

  async list<T extends KubeObject = AnyObject>(of: KindRef, where: ListOptions = {}): Promise<readonly T[]> {
    const kind = await this.client.servedKind(of)
    return this.#items<T>(kind, where)
  }

  /** The pods of a node, as its kubelet reports them. */
  async listKubeletPods(node: string): Promise<readonly Pod[]> {
    const path = `/api/v1/nodes/${node}/proxy/pods`
    return (await this.client.call<{ items: readonly Pod[] | null }>({ method: 'GET', path })).items ?? []
  }

  /** Objects of a kind, metadata only. */
  listMetadata(kind: ServedKind, where: ListOptions): Promise<readonly KubeObject[]> {
    return this.#items<KubeObject>(kind, where, metadataOnly)
  }

  async #items<T extends KubeObject>(kind: ServedKind, where: ListOptions, accept?: string): Promise<readonly T[]> {
    const { namespace, labelSelector, fieldSelector } = where
    const { items } = await this.client.call<{ items: readonly T[] | null }>({
      method: 'GET',
      path: pathOf(kind, { namespace }),
      query: { labelSelector, fieldSelector },
      ...(accept ? { accept } : {}),
    })
    // In a list, the API omits apiVersion and kind from the items.
    return (items ?? []).map(item => ({ ...item, apiVersion: kind.apiVersion, kind: kind.kind }))
  }

  /** Result of a server-side apply of this object, as a dry run; undefined if its namespace does not exist. */
  async dryRun(object: AnyObject): Promise<AnyObject | undefined> {
    const kind = await this.client.servedKind(object)
    try {
      return await this.client.call<AnyObject>({
        method: 'PATCH',
        path: pathOf(kind, object.metadata),
        query: { fieldManager, force: 'true', fieldValidation: 'Strict', dryRun: 'All' },
        contentType: 'application/apply-patch+yaml',
        body: object,
        timeoutSeconds: applyTimeoutSeconds,
      })
    } catch (error) {
      if (isNotFound(error)) return undefined
      throw error
    }
  }

  /** Throws the API's refusal if the object could not be created, even after deleting the one that has its name. */
  async dryRunCreate(object: AnyObject, { noRetry = false } = {}): Promise<void> {
    const path = pathOf(await this.client.servedKind(object), { namespace: object.metadata.namespace })
    const query = { fieldManager, fieldValidation: 'Strict', dryRun: 'All' }
    try {
      await this.client.call({
        method: 'POST',
        path,
        query,
        body: object,
        timeoutSeconds: applyTimeoutSeconds,
        noRetry,
      })
    } catch (error) {
      // The name is checked last, after validation and admission.
      if (!isAlreadyExists(error)) throw error
    }
  }

  /**
   * Kinds outside `builtInKinds` whose objects a manifest may have created: everything that the API lists and
   * deletes. One request finds them, because CustomResourceDefinitions come and go, in groups of any name.
   */
  async otherKinds(): Promise<readonly ServedKind[]> {
    return (await this.#discover('/apis')).flatMap(kindsOfGroup)
  }

  /** Every kind by the names that kubectl takes for it: `deploy`, `deployment`, `deployments`, `deployments.apps`. */
  async kindsByName(): Promise<ReadonlyMap<string, ServedKind>> {
    const groups = await Promise.all([this.#discover('/api'), this.#discover('/apis')])
    // If names collide, the first wins: the API lists groups and versions by preference.
    return new Map(groups.flat().flatMap(namesOfGroup).reverse())
  }

  async #discover(path: '/api' | '/apis'): Promise<readonly DiscoveredGroup[]> {
    const call = { method: 'GET', path, accept: aggregatedDiscovery } as const
    return (await this.client.call<{ items: readonly DiscoveredGroup[] }>(call)).items
  }

  /** The OpenAPI 3 document of a group's version. */
  openApi<T>(apiVersion: string): Promise<T> {
    return this.client.call<T>({ method: 'GET', path: `/openapi/v3${groupPath(apiVersion)}`, noRetry: true })
  }

  /** Whether a subject may make a request. Within a namespace, its administrator may ask this, too. */
  async isAllowed(spec: SubjectAccessReviewSpec): Promise<boolean> {
    const apiVersion = 'authorization.k8s.io/v1'
    const namespace = spec.resourceAttributes?.namespace
    const kind = namespace ? 'LocalSubjectAccessReview' : 'SubjectAccessReview'
    const resource = `${kind.toLowerCase()}s`
    const { status } = await this.client.call<{ status: { allowed: boolean } }>({
      method: 'POST',
      path: pathOf({ apiVersion, kind, resource, namespaced: Boolean(namespace) }, { namespace }),
      query: { dryRun: 'All' },
      body: { apiVersion, kind, metadata: { namespace }, spec },
    })
    return status.allowed
  }

  async readiness(): Promise<Readiness> {
    // Retried like any read: on a busy machine a check of etcd sometimes fails for a moment.
    const { status, body } = await this.client.send({ method: 'GET', path: '/readyz', query: { verbose: '' } })
    if (status === 200) return { ready: true, failing: [] }
    if (status === 401) throw new ApiRefusal('GET /readyz', status, { message: body })
    const failing = [...body.matchAll(/^\[-\](\S+)/gm)].map(([, check]) => check as string)
    return { ready: false, failing: failing.length > 0 ? failing : [`/readyz answers ${status}`] }
  }

  /** Time of the API server's clock; ours may be wrong. */
  async now(): Promise<Date> {
    const { headers } = await this.client.send({ method: 'GET', path: '/version' })
    const time = Date.parse(String(headers.date))
    if (Number.isNaN(time)) throw new Error('the API server sent no valid time')
    return new Date(time)
  }

  /** The last lines of a container's log; with `previous`, of the container before its last restart. */
  async logs(
    namespace: string,
    pod: string,
    container: string,
    lines: number,
    { previous = false }: { readonly previous?: boolean } = {},
  ): Promise<string> {
    const path = `/api/v1/namespaces/${encodeURIComponent(namespace)}/pods/${encodeURIComponent(pod)}/log`
    const { status, body } = await this.client.send({
      method: 'GET',
      path,
      query: { container, tailLines: String(lines), previous: previous ? 'true' : undefined },
      accept: '*/*',
    })
    if (status >= 400) throw new ApiRefusal(`GET ${path}`, status, { message: body })
    return body
  }

  /** A container's log as it is written. `query` has the fields of PodLogOptions. */
  streamLog({ namespace, name }: KubeObject['metadata'], query: Readonly<Record<string, string>>) {
    return this.client.stream(`/api/v1/namespaces/${namespace}/pods/${name}/log`, query)
  }

  /** One line for each pod of a namespace, and then one for each change of a pod. */
  watchPods(namespace: string) {
    return this.client.stream(`/api/v1/namespaces/${namespace}/pods`, { watch: 'true' })
  }

  /** A token of a ServiceAccount. The API does not store the token, and may shorten its lifetime. */
  async createToken(
    { namespace, name }: { readonly namespace: string; readonly name: string },
    expirationSeconds: number,
  ): Promise<{ readonly token: string; readonly expirationTimestamp: string }> {
    const { status } = await this.client.call<{ status: { token: string; expirationTimestamp: string } }>({
      method: 'POST',
      path: `/api/v1/namespaces/${namespace}/serviceaccounts/${name}/token`,
      body: { apiVersion: 'authentication.k8s.io/v1', kind: 'TokenRequest', spec: { expirationSeconds } },
    })
    return status
  }

  /** The KubeletConfiguration in effect on a node, from its kubelet's `/configz`. */
  async kubeletConfig(node: string): Promise<Readonly<Record<string, unknown>>> {
    const path = `/api/v1/nodes/${encodeURIComponent(node)}/proxy/configz`
    const call = { method: 'GET', path, noRetry: true } as const
    return (await this.client.call<{ kubeletconfig: Record<string, unknown> }>(call)).kubeletconfig
  }

  /** Sends a GET to a pod through the API server's proxy. Returns the response body, whatever the status. */
  async getFromPod(namespace: string, pod: string, port: number, path: string): Promise<string> {
    const to = `/api/v1/namespaces/${encodeURIComponent(namespace)}/pods/${encodeURIComponent(pod)}:${port}/proxy${path}`
    return (await this.client.send({ method: 'GET', path: to, accept: '*/*' })).body
  }
}

interface DiscoveredGroup {
  readonly metadata?: { readonly name?: string }
  readonly versions: readonly {
    readonly version: string
    readonly resources?: readonly {
      readonly resource: string
      readonly shortNames?: readonly string[]
      readonly responseKind?: { readonly kind: string }
      readonly scope: 'Namespaced' | 'Cluster'
      readonly verbs: readonly string[]
    }[]
  }[]
}

/** Kinds that only the cluster creates, often in large numbers. */
const neverInManifests = new Set(['events.k8s.io Event', 'apps ControllerRevision', 'storage.k8s.io CSINode'])

/** The preferred version comes first; the others show the same objects. */
function kindsOfGroup({ metadata, versions }: DiscoveredGroup): readonly ServedKind[] {
  const group = metadata?.name ?? ''
  const seen = new Set(
    builtInKinds.filter(({ apiVersion }) => apiVersion.startsWith(`${group}/`)).map(({ kind }) => kind),
  )
  return versions.flatMap(({ version, resources }) =>
    (resources ?? []).flatMap(({ resource, responseKind: { kind } = {}, scope, verbs }) => {
      if (!kind || seen.has(kind) || neverInManifests.has(`${group} ${kind}`)) return []
      if (!verbs.includes('list') || !verbs.includes('delete')) return []
      seen.add(kind)
      return [{ apiVersion: `${group}/${version}`, kind, resource, namespaced: scope === 'Namespaced' }]
    }),
  )
}

function namesOfGroup({ metadata, versions }: DiscoveredGroup): readonly (readonly [string, ServedKind])[] {
  const group = metadata?.name
  return versions.flatMap(({ version, resources = [] }) =>
    resources.flatMap(({ resource, shortNames = [], responseKind: { kind } = {}, scope }) => {
      if (!kind) return []
      const apiVersion = group ? `${group}/${version}` : version
      const served = { apiVersion, kind, resource, namespaced: scope === 'Namespaced' }
      return [resource, kind.toLowerCase(), ...shortNames]
        .flatMap(name => (group ? [name, `${name}.${group}`] : [name]))
        .map(name => [name, served] as const)
    }),
  )
}

/** Lists the Deployments, StatefulSets and DaemonSets of all namespaces. */
export async function listWorkloads(reader: ClusterReader): Promise<readonly AnyObject[]> {
  const lists = ['Deployment', 'StatefulSet', 'DaemonSet'].map(kind => reader.list({ apiVersion: 'apps/v1', kind }))
  return (await Promise.all(lists)).flat()
}
