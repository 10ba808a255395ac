import type { Json } from '../../engine/report/events.ts'
import type * as schema from './schema.ts'

/** The metadata of an object in a manifest or a response. Unlike in the API's schema, it always has a name. */
export interface ObjectMeta {
  readonly name: string
  readonly namespace?: string
  readonly uid?: string
  /** Changes with every write. */
  readonly resourceVersion?: string
  readonly generation?: number
  readonly labels?: Readonly<Record<string, string>>
  readonly annotations?: Readonly<Record<string, string>>
  readonly creationTimestamp?: string
  readonly deletionTimestamp?: string
  readonly deletionGracePeriodSeconds?: number
  readonly ownerReferences?: readonly {
    readonly apiVersion?: string
    readonly kind: string
    readonly name: string
    readonly uid?: string
    readonly controller?: boolean
  }[]
  readonly managedFields?: readonly ManagedFields[]
}

/** A tree of fields: `f:NAME` for a field, `k:{"name":"web"}` and `v:"value"` for list items, `.` for the node itself. */
export type FieldSet = { readonly [step: string]: FieldSet }

/** The fields that one field manager owns. */
export type ManagedFields = {
  readonly manager: string
  readonly operation: 'Apply' | 'Update'
  readonly apiVersion: string
  readonly subresource?: string
  readonly fieldsV1?: FieldSet
}

export interface KubeObject {
  readonly apiVersion: string
  readonly kind: string
  readonly metadata: ObjectMeta
}

/** An object of any kind, as in a manifest or a response. */
export interface AnyObject extends KubeObject {
  readonly [field: string]: Json | ObjectMeta | undefined
}

type DeepReadonly<T> = T extends object ? { readonly [field in keyof T]: DeepReadonly<T[field]> } : T

/** An object of the API's schema as the server sends it: with a name, and with `spec` and `status` if its kind has them. */
type Served<T> = KubeObject & DeepReadonly<Omit<T, keyof KubeObject> & Required<Pick<T, keyof T & ('spec' | 'status')>>>

export type ConfigMap = Served<schema.ConfigMap>
export type CronJob = Served<schema.CronJob>
export type Deployment = Served<schema.Deployment>
export type EndpointSlice = Served<schema.EndpointSlice>
export type Event = Served<schema.Event>
export type HorizontalPodAutoscaler = Served<schema.HorizontalPodAutoscaler>
export type Ingress = Served<schema.Ingress>
export type Job = Served<schema.Job>
export type Lease = Served<schema.Lease>
export type Node = Served<schema.Node>
export type PersistentVolume = Served<schema.PersistentVolume>
export type PersistentVolumeClaim = Served<schema.PersistentVolumeClaim>
export type Pod = Served<schema.Pod> & { readonly status: { readonly phase: string } }
export type PodDisruptionBudget = Served<schema.PodDisruptionBudget>
export type Service = Served<schema.Service>
export type StorageClass = Served<schema.StorageClass>

export type Condition = DeepReadonly<schema.PodCondition>
export type ContainerStatus = DeepReadonly<schema.ContainerStatus>
export type JobSpec = DeepReadonly<schema.JobSpec>
export type Taint = DeepReadonly<schema.Taint>

/** Identifies one object. */
export interface ObjectRef {
  readonly apiVersion: string
  readonly kind: string
  readonly name: string
  readonly namespace?: string
}

/** Identifies a kind of objects. */
export type KindRef = Pick<ObjectRef, 'apiVersion' | 'kind'>

export const refOf = ({ apiVersion, kind, metadata }: KubeObject): ObjectRef => ({
  apiVersion,
  kind,
  name: metadata.name,
  ...(metadata.namespace === undefined ? {} : { namespace: metadata.namespace }),
})

/** Empty for the core group. */
export const groupOf = ({ apiVersion }: Pick<KindRef, 'apiVersion'>): string =>
  apiVersion.slice(0, Math.max(0, apiVersion.indexOf('/')))

/** An object's identity. It leaves out the version, because all versions of a group show the same objects. */
export const keyOf = (ref: ObjectRef): string => [groupOf(ref), ref.kind, ref.namespace ?? '', ref.name].join('/')

/** `Deployment default/web`; without the API group. */
export const showRef = ({ kind, name, namespace }: Pick<ObjectRef, 'kind' | 'name' | 'namespace'>): string =>
  `${kind} ${namespace === undefined ? '' : `${namespace}/`}${name}`

export const conditionOf = (conditions: readonly Condition[] | undefined, type: string): Condition | undefined =>
  conditions?.find(condition => condition.type === type)

export const internalIpOf = ({ status }: Node): string | undefined =>
  status.addresses?.find(({ type }) => type === 'InternalIP')?.address
