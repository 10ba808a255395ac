// Reads the fields of an object by the paths of a rubric, and compares their values with Kubernetes semantics.

import { posix } from 'node:path'
import { normalizeImageName } from '../../kube/images/dockerfile.ts'
import { isSecretName, secretsInCommand } from '../../kube/manifest/passwords.ts'
import { parseQuantity } from '../../kube/manifest/quantity.ts'
import { isMapping } from '../../kube/manifest/read/parsed.ts'

export type Scalar = string | number | boolean

/** One value of an object, or the place where it is missing. */
export interface Field {
  /** For messages: `spec.containers[name=web].image`. */
  readonly path: string
  /** The path with the kind, and without item selectors: `Pod.spec.containers.image`. */
  readonly key: string
  readonly value: unknown
  /** For a missing field: the zero value that the API omits. */
  readonly omitted?: Scalar | undefined
}

export const rootField = (value: unknown, kind = ''): Field => ({ path: '', key: kind, value })

export const joinPaths = (...paths: readonly string[]): string => paths.filter(Boolean).join('.')

/** `[0]`, `[*]` or `[name=web]`. */
export const itemSelector = /\[(?:(\d+)|\*|([^\]=]+)=([^\]]*))\]/g

export const withoutItems = (path: string): string => path.replace(itemSelector, '')

/**
 * The fields at a path. A list stands for its items, and an item that lacks the field yields an undefined value. Keys
 * may contain dots, as those of labels and ConfigMaps do.
 */
export function readFields(parent: Field, path: string): readonly Field[] {
  const entries = isMapping(parent.value) ? Object.entries(parent.value) : []
  const fields = entries.flatMap(([name, value]) => {
    if (!path.startsWith(name) || value === undefined || value === null) return []
    const [whole, selector, rest] = /^(\[[^\]]*\])?(?:\.(.+))?$/.exec(path.slice(name.length)) ?? []
    if (whole === undefined || ((selector || rest) && typeof value !== 'object')) return []
    const child = { path: joinPaths(parent.path, name), key: joinPaths(parent.key, name), value }
    const items = listItems(child).filter((item, index) => !selector || isSelected(item, index, selector))
    return rest === undefined ? items : items.flatMap(item => readFields(item, rest))
  })
  if (fields.length > 0) return fields
  const omitted = omittedZeros.find(({ parents, paths }) => parents.test(parent.key) && paths.includes(path))?.zero
  const key = joinPaths(parent.key, withoutItems(path))
  return [{ path: joinPaths(parent.path, path), key, value: undefined, omitted }]
}

function listItems(list: Field): readonly Field[] {
  if (!Array.isArray(list.value)) return [list]
  return list.value.map((value, index) => {
    const label = ['name', 'type', 'key'].find(name => typeof value?.[name] === 'string')
    return { ...list, path: `${list.path}[${label ? `${label}=${value[label]}` : index}]`, value }
  })
}

function isSelected(item: Field, index: number, selector: string): boolean {
  const [[, position, path, wanted = ''] = []] = selector.matchAll(itemSelector)
  if (position !== undefined) return Number(position) === index
  return path === undefined ? selector === '[*]' : valuesOf(readFields(item, path)).some(one => equals(one, wanted))
}

/**
 * The API leaves out these fields when they are false or 0. Its schema does not tell them from fields such as
 * `allowPrivilegeEscalation` and `runAsUser`, whose absence means something else.
 */
const omittedZeros = (
  [
    [false, /(^Pod|\.template)\.spec$/, 'hostNetwork hostPID hostIPC shareProcessNamespace'],
    [false, /[cC]ontainers$/, 'stdin stdinOnce tty securityContext.privileged securityContext.readOnlyRootFilesystem'],
    [false, /[cC]ontainers\.securityContext$/, 'privileged readOnlyRootFilesystem'],
    [false, /(^mount|\.volumeMounts|\.persistentVolumeClaim|\.nfs|\.csi)$/, 'readOnly'],
    [false, /(Ref|\.volumes\.configMap|\.volumes\.secret)$/, 'optional'],
    [false, /^(ConfigMap|Secret)$/, 'immutable'],
    [false, /^Deployment\.spec$/, 'paused'],
    [false, /^Node\.spec$/, 'unschedulable'],
    [false, /^PriorityClass$/, 'globalDefault'],
    [false, /^Service\.spec$/, 'publishNotReadyAddresses'],
    [false, /^StorageClass$/, 'allowVolumeExpansion'],
    [0, /Probe$/, 'initialDelaySeconds'],
    [0, /[cC]ontainers\.ports$/, 'hostPort'],
    [0, /^(Deployment|StatefulSet|DaemonSet|ReplicaSet)\.spec$/, 'minReadySeconds'],
    [0, /^(Deployment|StatefulSet|ReplicaSet)\.status$/, 'replicas readyReplicas availableReplicas'],
    [0, /^Deployment\.status$/, 'updatedReplicas unavailableReplicas'],
    [0, /^StatefulSet\.status$/, 'updatedReplicas currentReplicas'],
    [0, /^DaemonSet\.status$/, 'updatedNumberScheduled numberAvailable numberUnavailable'],
    [0, /^HorizontalPodAutoscaler\.status$/, 'currentReplicas'],
    [0, /^Job\.status$/, 'active succeeded failed'],
  ] as const
).map(([zero, parents, paths]) => ({ zero, parents, paths: paths.split(' ') }))

export const isPresent = ({ value }: Field): boolean => value !== undefined

/** The API writes these as `{}` into every pod, whether or not its manifest has them. */
const emptyByDefault = /(\.spec\.securityContext|[cC]ontainers\.resources|\.status\.loadBalancer)$/

export const isSet = (field: Field): boolean =>
  isPresent(field) && !(emptyByDefault.test(field.key) && Object.keys(Object(field.value)).length === 0)

/** Zero values apply only if no item sets the field, or a sidecar's default would hide a privileged container. */
export function valuesOf(fields: readonly Field[]): readonly Field[] {
  if (fields.some(isPresent)) return fields.filter(isPresent)
  return fields.map(field => ({ ...field, value: field.omitted })).filter(isPresent)
}

const quantityKey = /\.(limits|requests|hard|used|capacity|allocatable|target)\./
const directoryKey = /\.(mountPath|subPath|workingDir|(hostPath|nfs|local)\.path)$/

export const normalizePath = (path: string): string => posix.normalize(path).replace(/(?<=.)\/$/, '')

export function equals({ key, value }: Field, wanted: Scalar): boolean {
  if (typeof value === 'object') return false
  const [actual, text] = [String(value), String(wanted)]
  // YAML reads `True` as a boolean.
  if (typeof wanted === 'boolean') return actual.toLowerCase() === text
  if (actual === text) return true
  if (typeof value === 'number' && text.trim() !== '' && value === Number(text)) return true
  if (/\.(maxUnavailable|maxSurge|minAvailable)$/.test(key)) return [actual, text].every(side => /^0%?$/.test(side))
  if (key.endsWith('.image')) return (normalizeImageName(actual) ?? actual) === (normalizeImageName(text) ?? text)
  if (directoryKey.test(key)) return normalizePath(actual) === normalizePath(text)
  // The API rewrites `0.5` as `500m`. Elsewhere, 1.10 is a version, and not 1.1.
  const isQuantity = quantityKey.test(key) || [actual, text].some(side => /[a-zA-Z]$/.test(side))
  return isQuantity && parseQuantity(actual) === parseQuantity(text)
}

/** kubectl's annotation repeats the whole manifest. `body` and `output` are those of `http` and `run`. */
const confidentialKey = /^Secret\.(?!type$)|\.(env|httpHeaders)\.value$|last-applied-configuration$|^(body|output)$/i
const freeTextKey = /\.(args|command)$|\.(data|annotations)\./

/** Whether a result must hide both the actual and the expected values of this field. */
export function isConfidential(key: string, values: readonly unknown[]): boolean {
  const dataKey = /\.data\.(.*)/.exec(key)?.[1]
  if (confidentialKey.test(key) || (dataKey !== undefined && isSecretName(dataKey))) return true
  if (!freeTextKey.test(key)) return false
  const texts = values.map(String)
  return secretsInCommand(texts).length > 0 || texts.some(namesSecret)
}

/** A setting in a configuration file or a list: `requirepass X`, `"token": "X"`, `["--password","X"]`. */
const namesSecret = (text: string): boolean =>
  text.matchAll(/(?<![\w.-])([\w.-]+)["']?[\s=:,]/g).some(([, name = '']) => isSecretName(name))
