/** What an object needs, read from its fields. No schema has checked the objects yet, so any field may be malformed. */
import type { Json } from '../../engine/report/events.ts'
import { kindOf } from '../api/kinds.ts'
import type { AnyObject, KindRef, ObjectRef } from '../api/objects.ts'
import { fieldAt } from './read/reading.ts'

/** The values at a path such as `spec.volumes.name`, where a list stands for each of its items. */
export const valuesAt = (root: unknown, path: string): readonly Json[] =>
  path
    .split('.')
    .reduce<Json[]>((values, name) => values.flatMap(value => fieldAt(value, [name]) ?? []), [root as Json])

export const stringsAt = (root: unknown, ...paths: readonly string[]): readonly string[] =>
  paths.flatMap(path => valuesAt(root, path)).filter(value => typeof value === 'string')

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

const inContainers = (...paths: readonly string[]) =>
  containerLists.flatMap(list => paths.map(path => `${list}.${path}`))

const configPaths = {
  ConfigMap: [
    'volumes.configMap.name',
    'volumes.projected.sources.configMap.name',
    ...inContainers('env.valueFrom.configMapKeyRef.name', 'envFrom.configMapRef.name'),
  ],
  Secret: [
    'volumes.secret.secretName',
    'volumes.projected.sources.secret.name',
    ...inContainers('env.valueFrom.secretKeyRef.name', 'envFrom.secretRef.name'),
  ],
}

/** Objects of the core group in the namespace of `object`. */
const siblings = ({ metadata: { namespace = 'default' } }: AnyObject, kind: string, names: readonly string[]) =>
  [...new Set(names)].map((name): ObjectRef => ({ apiVersion: 'v1', kind, namespace, name }))

export const namespaceRef = (name: string): ObjectRef => ({ apiVersion: 'v1', kind: 'Namespace', name })

/** The ConfigMaps and Secrets that a workload's containers read. */
export function configsOf(object: AnyObject): readonly ObjectRef[] {
  const pod = podSpecOf(object)
  if (!pod) return []
  return Object.entries(configPaths).flatMap(([kind, paths]) => siblings(object, kind, stringsAt(pod, ...paths)))
}

/** A claim itself, or the claim templates of a StatefulSet. */
export const claimsIn = (object: AnyObject): readonly unknown[] =>
  kindOf(object) === 'PersistentVolumeClaim' ? [object] : valuesAt(object, 'spec.volumeClaimTemplates')

/** The objects that this one names, and without which it is refused or does not become ready. */
export function referencesOf(object: AnyObject): readonly ObjectRef[] {
  const pod = podSpecOf(object)
  const claims = claimsIn(object)
  const clusterWide = (apiVersion: string, kind: string, names: readonly string[]) =>
    names.map(name => ({ apiVersion, kind, name }))
  return [
    ...stringsAt(object, 'metadata.namespace').map(namespaceRef),
    ...clusterWide('storage.k8s.io/v1', 'StorageClass', stringsAt({ claims }, 'claims.spec.storageClassName')),
    ...clusterWide('v1', 'PersistentVolume', stringsAt({ claims }, 'claims.spec.volumeName')),
    ...clusterWide('scheduling.k8s.io/v1', 'PriorityClass', stringsAt(pod, 'priorityClassName')),
    ...clusterWide('node.k8s.io/v1', 'RuntimeClass', stringsAt(pod, 'runtimeClassName')),
    ...accountsOf(object),
    ...configsOf(object),
    ...siblings(object, 'Secret', stringsAt(pod, 'imagePullSecrets.name')),
    ...siblings(object, 'PersistentVolumeClaim', stringsAt(pod, 'volumes.persistentVolumeClaim.claimName')),
    ...siblings(object, 'Service', pod ? stringsAt(object, 'spec.serviceName') : []),
    ...roleOf(object),
  ]
}

/** The ServiceAccount of a workload's pods, or of a Secret with its token. */
export function accountsOf(object: AnyObject): readonly ObjectRef[] {
  const ofToken = kindOf(object) === 'Secret' && object.metadata.annotations?.['kubernetes.io/service-account.name']
  const names = ofToken ? [ofToken] : stringsAt(podSpecOf(object), 'serviceAccountName', 'serviceAccount')
  return siblings(object, 'ServiceAccount', names)
}

function roleOf(binding: AnyObject): readonly ObjectRef[] {
  const [kind, name] = stringsAt(binding, 'roleRef.kind', 'roleRef.name')
  if (!kind || !name) return []
  const { namespace = 'default' } = binding.metadata
  return [{ apiVersion: binding.apiVersion, kind, name, ...(kind === 'Role' && { namespace }) }]
}

/** The ServiceAccounts to which a RoleBinding or ClusterRoleBinding grants its role. */
export const subjectsOf = (binding: AnyObject): readonly ObjectRef[] =>
  valuesAt(binding, 'subjects').flatMap(subject => {
    const [kind, name, namespace = binding.metadata.namespace] = stringsAt(subject, 'kind', 'name', 'namespace')
    return kind === 'ServiceAccount' && name && namespace ? [{ apiVersion: 'v1', kind, name, namespace }] : []
  })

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

/** Whether a role or binding may let an operator install CRDs that no file has. */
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
