/** What an object needs, read from its fields. No schema has checked the objects yet, so any field may be malformed. */
import type { Json } from '../../engine/report/events.ts'
import { builtInKinds, gatewayKindOf, kindOf } from '../api/kinds.ts'
import { type AnyObject, type KindRef, keyOf, type ObjectRef } from '../api/objects.ts'
import { type FieldPath, fieldAt, type Mapping } from './read/parsed.ts'

/** The values at a path such as `spec.volumes.name`, where a list stands for each of its items. */
export function valuesAt(root: unknown, path: string): readonly Json[] {
  let values = [root as Json]
  for (const name of path.split('.')) {
    const children: Json[] = []
    for (const value of values) {
      const child = (value as Mapping | null)?.[name]
      if (Array.isArray(child)) for (const item of child) children.push(item)
      else if (child !== undefined && child !== null) children.push(child)
    }
    values = children
  }
  return values
}

export const stringsAt = (root: unknown, ...paths: readonly string[]): readonly string[] =>
  paths.flatMap(path => valuesAt(root, path)).filter(value => typeof value === 'string')

export interface Field {
  readonly value: Json
  readonly path: FieldPath
}

export const rootOf = (object: AnyObject): Field => ({ value: object as Json, path: [] })

/** Like `valuesAt`, with the path of each value. */
export function fieldsAt(roots: readonly Field[], dotted: string): readonly Field[] {
  let fields = roots
  for (const name of dotted.split('.')) {
    if (fields.length === 0) break
    const children: Field[] = []
    for (const { value, path } of fields) {
      const child = (value as Mapping | null)?.[name]
      if (Array.isArray(child))
        for (const [index, item] of child.entries()) children.push({ value: item, path: [...path, name, index] })
      else if (child !== undefined && child !== null) children.push({ value: child, path: [...path, name] })
    }
    fields = children
  }
  return fields
}

const podTemplatePaths: Readonly<Record<string, readonly string[]>> = {
  Pod: [],
  Deployment: ['spec', 'template'],
  StatefulSet: ['spec', 'template'],
  DaemonSet: ['spec', 'template'],
  ReplicaSet: ['spec', 'template'],
  ReplicationController: ['spec', 'template'],
  Job: ['spec', 'template'],
  CronJob: ['spec', 'jobTemplate', 'spec', 'template'],
}

/** Where a workload has the `metadata` and `spec` of its pods; undefined for any other kind. */
export const podTemplatePath = (kind: KindRef): readonly string[] | undefined => podTemplatePaths[kindOf(kind)]

export function podSpecOf(object: AnyObject): Json | undefined {
  const path = podTemplatePath(object)
  return path && fieldAt(object, [...path, 'spec'])
}

export const containerLists = ['initContainers', 'containers'] as const

/** The spec of a workload's pods; none for any other kind. */
export function podFields(object: AnyObject): readonly Field[] {
  const value = podSpecOf(object)
  return value ? [{ value, path: [...(podTemplatePath(object) ?? []), 'spec'] }] : []
}

export const containerFields = (object: AnyObject): readonly Field[] =>
  podFields(object).flatMap(pod => containerLists.flatMap(list => fieldsAt([pod], list)))

/** The `nfs` of a PersistentVolume, or of each NFS volume of a workload's pods. */
export const nfsFields = (object: AnyObject): readonly Field[] =>
  kindOf(object) === 'PersistentVolume'
    ? fieldsAt([rootOf(object)], 'spec.nfs')
    : fieldsAt(podFields(object), 'volumes.nfs')

/** A claim itself, or the claim templates of a StatefulSet. */
export const claimFields = (object: AnyObject): readonly Field[] =>
  kindOf(object) === 'PersistentVolumeClaim'
    ? [rootOf(object)]
    : fieldsAt([rootOf(object)], 'spec.volumeClaimTemplates')

/**
 * How an object depends on one that it names.
 * - `needs`: it is refused or does not become ready without the other, which is applied first.
 * - `reads`: the same, and its pods are replaced when the other changes.
 * - `prefers`: the other is applied first, but need not exist.
 * - `names`: it does not work without the other, but their order does not matter.
 */
type Dependence = 'needs' | 'reads' | 'prefers' | 'names'

/** `at`: path of a mapping. `name`: its field with the target's name, next to `namespace`, `optional`, keys, ports. */
type Row = readonly [at: string, name: string, kind: string, dependence: Dependence]

/** For rows without a default kind: the reference's own `kind` field decides. */
const anyKind = '*'

const bindingRows: readonly Row[] = [
  ['roleRef', 'name', anyKind, 'needs'],
  ['subjects', 'name', anyKind, 'names'],
]
const routeRows: readonly Row[] = [['spec.rules.backendRefs', 'name', 'Service', 'needs']]
const webhookRows: readonly Row[] = [['webhooks.clientConfig.service', 'name', 'Service', 'names']]

/** Every field that names another object, by the kind or the part of an object that has it. */
const table: Readonly<Record<string, readonly Row[]>> = {
  object: [['metadata', 'namespace', 'Namespace', 'needs']],
  claim: [
    ['spec', 'storageClassName', 'StorageClass', 'prefers'],
    ['spec', 'volumeName', 'PersistentVolume', 'needs'],
  ],
  pod: [
    ['', 'priorityClassName', 'PriorityClass', 'needs'],
    ['', 'runtimeClassName', 'RuntimeClass', 'needs'],
    ['', 'serviceAccountName', 'ServiceAccount', 'needs'],
    ['', 'serviceAccount', 'ServiceAccount', 'needs'],
    ['volumes.configMap', 'name', 'ConfigMap', 'reads'],
    ['volumes.projected.sources.configMap', 'name', 'ConfigMap', 'reads'],
    ['volumes.secret', 'secretName', 'Secret', 'reads'],
    ['volumes.projected.sources.secret', 'name', 'Secret', 'reads'],
    ['imagePullSecrets', 'name', 'Secret', 'needs'],
    ['volumes.persistentVolumeClaim', 'claimName', 'PersistentVolumeClaim', 'needs'],
  ],
  container: [
    ['env.valueFrom.configMapKeyRef', 'name', 'ConfigMap', 'reads'],
    ['envFrom.configMapRef', 'name', 'ConfigMap', 'reads'],
    ['env.valueFrom.secretKeyRef', 'name', 'Secret', 'reads'],
    ['envFrom.secretRef', 'name', 'Secret', 'reads'],
  ],
  StatefulSet: [['spec', 'serviceName', 'Service', 'prefers']],
  Secret: [['metadata.annotations', 'kubernetes.io/service-account.name', 'ServiceAccount', 'needs']],
  ServiceAccount: [['imagePullSecrets', 'name', 'Secret', 'names']],
  Ingress: [
    ['spec', 'ingressClassName', 'IngressClass', 'names'],
    ['spec.defaultBackend.service', 'name', 'Service', 'names'],
    ['spec.rules.http.paths.backend.service', 'name', 'Service', 'names'],
    ['spec.tls', 'secretName', 'Secret', 'names'],
    ['metadata.annotations', 'nginx.ingress.kubernetes.io/auth-secret', 'Secret', 'names'],
  ],
  Gateway: [['spec.listeners.tls.certificateRefs', 'name', 'Secret', 'needs']],
  HTTPRoute: routeRows,
  GRPCRoute: routeRows,
  TLSRoute: routeRows,
  HorizontalPodAutoscaler: [['spec.scaleTargetRef', 'name', anyKind, 'names']],
  RoleBinding: bindingRows,
  ClusterRoleBinding: bindingRows,
  MutatingWebhookConfiguration: webhookRows,
  ValidatingWebhookConfiguration: webhookRows,
  ValidatingAdmissionPolicyBinding: [['spec', 'policyName', 'ValidatingAdmissionPolicy', 'names']],
  APIService: [['spec.service', 'name', 'Service', 'names']],
  CustomResourceDefinition: [['spec.conversion.webhook.clientConfig.service', 'name', 'Service', 'names']],
}

export interface Reference {
  readonly ref: ObjectRef
  readonly dependence: Dependence
  /** The path of the field with the name. */
  readonly path: FieldPath
  /** The mapping that has this field. */
  readonly holder: Field
}

const kindsByName = new Map(builtInKinds.map(kind => [kind.kind, kind]))

/** All references of an object to objects of built-in kinds. */
export function listReferences(object: AnyObject): readonly Reference[] {
  const root = [rootOf(object)]
  const references: Reference[] = []
  function collect(part: string, fields: readonly Field[]): void {
    if (fields.length === 0) return
    for (const [at, field, kind, dependence] of table[part] ?? [])
      for (const holder of at === '' ? fields : fieldsAt(fields, at)) {
        const ref = readRef(holder.value, field, kind, object)
        if (ref) references.push({ ref, dependence, holder, path: [...holder.path, field] })
      }
  }
  collect('object', root)
  collect('claim', claimFields(object))
  collect('pod', podFields(object))
  collect('container', containerFields(object))
  collect(gatewayKindOf(object) ?? kindOf(object), root)
  return references
}

function readRef(holder: Json, field: string, kind: string, { metadata }: AnyObject): ObjectRef | undefined {
  const written = fieldAt(holder, [field])
  const served = kindsByName.get(String((field === 'name' && fieldAt(holder, ['kind'])) || kind))
  if (!served || typeof written !== 'string' || written === '') return undefined
  // Annotations write `namespace/name`.
  const [name = '', prefix] = written.split('/').reverse()
  const namespace = String(prefix || fieldAt(holder, ['namespace']) || metadata.namespace || 'default')
  return { apiVersion: served.apiVersion, kind: served.kind, ...(served.namespaced && { namespace }), name }
}

function selectRefs(object: AnyObject, test: (reference: Reference) => boolean): readonly ObjectRef[] {
  const selected = listReferences(object).filter(test)
  return [...new Map(selected.map(({ ref }) => [keyOf(ref), ref])).values()]
}

export const namespaceRef = (name: string): ObjectRef => ({ apiVersion: 'v1', kind: 'Namespace', name })

/** The objects that are applied before this one. */
export const referencesOf = (object: AnyObject): readonly ObjectRef[] =>
  selectRefs(object, ({ dependence }) => dependence !== 'names')

/** The ConfigMaps and Secrets that a workload's containers read. */
export const configsOf = (object: AnyObject): readonly ObjectRef[] =>
  selectRefs(object, ({ dependence }) => dependence === 'reads')

/** The ServiceAccounts to which a RoleBinding or ClusterRoleBinding grants its role. */
export const subjectsOf = (binding: AnyObject): readonly ObjectRef[] =>
  binding.subjects ? selectRefs(binding, ({ ref }) => ref.kind === 'ServiceAccount') : []

export const minReplicasOf = (autoscaler: AnyObject): number =>
  Number(fieldAt(autoscaler, ['spec', 'minReplicas']) ?? 1)

/** The workload that a HorizontalPodAutoscaler scales, as `showRef` names it; undefined for any other object. */
export function scaleTargetOf(object: AnyObject): string | undefined {
  if (kindOf(object) !== 'HorizontalPodAutoscaler') return undefined
  const [kind, name] = stringsAt(object, 'spec.scaleTargetRef.kind', 'spec.scaleTargetRef.name')
  return `${kind} ${object.metadata.namespace}/${name}`
}

/** `group/Kind` of the objects that a CRD defines; undefined for any other object. */
export const definedKindOf = (object: AnyObject): string | undefined =>
  kindOf(object) === 'CustomResourceDefinition'
    ? stringsAt(object, 'spec.group', 'spec.names.kind').join('/')
    : undefined

/** Whether a role or binding may let an operator install CRDs that no manifest declares. */
export const managesCrds = (object: AnyObject): boolean =>
  stringsAt(object, 'rules.resources', 'roleRef.name').some(name =>
    ['customresourcedefinitions', '*', 'cluster-admin'].includes(name),
  )

/** A StatefulSet calls its claims `TEMPLATE-SET-ORDINAL`. */
export const isClaimOf = (set: AnyObject, claim: ObjectRef): boolean =>
  claim.namespace === set.metadata.namespace &&
  stringsAt(set, 'spec.volumeClaimTemplates.metadata.name').some(
    template => /^(.*)-\d+$/.exec(claim.name)?.[1] === `${template}-${set.metadata.name}`,
  )
