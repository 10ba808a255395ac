/** What must be known of the Kubernetes API to read manifests before a cluster exists. */
import { builtInKind, builtInKinds, isCustom } from '../../api/kinds.ts'
import type { AnyObject, KindRef } from '../../api/objects.ts'
import type { FieldPath } from './parsed.ts'

/** From kubernetes.io/docs/reference/using-api/deprecation-guide. The first row that matches wins. */
const removals: readonly (readonly [apiVersionAndKind: RegExp, release: string, successor?: string])[] = [
  [/^(extensions|policy)\/v1beta1 PodSecurityPolicy$/, '1.25'],
  [/^(extensions|networking\.k8s\.io)\/v1beta1 Ingress(Class)?$/, '1.22', 'networking.k8s.io/v1'],
  [/^extensions\/v1beta1 NetworkPolicy$/, '1.16', 'networking.k8s.io/v1'],
  [/^(extensions|apps)\/v1beta[12] /, '1.16', 'apps/v1'],
  [/^admissionregistration\.k8s\.io\/v1beta1 \w+WebhookConfiguration$/, '1.22'],
  [/^(apiextensions|apiregistration|rbac\.authorization)\.k8s\.io\/v1beta1 /, '1.22'],
  [/^certificates\.k8s\.io\/v1beta1 CertificateSigningRequest$/, '1.22'],
  [/^coordination\.k8s\.io\/v1beta1 Lease$/, '1.22'],
  [/^scheduling\.k8s\.io\/v1beta1 PriorityClass$/, '1.22'],
  [/^storage\.k8s\.io\/v1beta1 (CSIDriver|CSINode|StorageClass|VolumeAttachment)$/, '1.22'],
  [/^(batch|policy|(discovery|events|node)\.k8s\.io)\/v1beta1 /, '1.25'],
  [/^autoscaling\/v2beta1 /, '1.25', 'autoscaling/v2'],
  [/^autoscaling\/v2beta2 /, '1.26', 'autoscaling/v2'],
  [/^storage\.k8s\.io\/v1beta1 CSIStorageCapacity$/, '1.27'],
  [/^flowcontrol\.apiserver\.k8s\.io\/v1beta1 /, '1.26'],
  [/^flowcontrol\.apiserver\.k8s\.io\/v1beta2 /, '1.29'],
  [/^flowcontrol\.apiserver\.k8s\.io\/v1beta3 /, '1.32'],
]

export function findRemoval({ apiVersion, kind }: KindRef): { message: string; next: string } | undefined {
  const removal = removals.find(([pattern]) => pattern.test(`${apiVersion} ${kind}`))
  if (!removal) return undefined
  const [, release, successor = apiVersion.replace(/beta\d$/, '')] = removal
  const change = kind === 'PodSecurityPolicy' ? 'Use Pod Security Admission' : `Use apiVersion: ${successor}`
  return {
    message: `${kind} of ${apiVersion} was removed in Kubernetes ${release}`,
    next: `${change}. For the fields that differ, see kubernetes.io/docs/reference/using-api/deprecation-guide.`,
  }
}

/** Finds `kind: deployment`, or a Deployment of `v1` or `app/v1`. */
export function findMisspelling(ref: KindRef): { message: string; next: string } | undefined {
  const { apiVersion, kind } = ref
  if (builtInKind(ref) || !isBuiltInGroup(apiVersion)) return undefined
  const letters = kind.normalize('NFKC').replace(/\W/g, '').toLowerCase()
  const suggestion = builtInKinds.find(known => known.kind.toLowerCase() === letters || known.resource === letters)
  const isOtherVersion = suggestion?.kind === kind && suggestion.apiVersion.split('/')[0] === apiVersion.split('/')[0]
  if (!suggestion || isOtherVersion) return undefined
  return {
    message: `Kubernetes has no kind "${kind}" in ${apiVersion}`,
    next: `Write apiVersion: ${suggestion.apiVersion} and kind: ${suggestion.kind}.`,
  }
}

/** Files of kind, k3d, eksctl, kubeadm, Skaffold and kubectl look like objects, but no cluster serves them. */
export const isToolConfiguration = ({ apiVersion, kind }: KindRef): boolean =>
  /^(kind\.x-k8s\.io|k3d\.io|eksctl\.io|skaffold|(kubeadm|audit|\w+\.config)\.k8s\.io)\//.test(apiVersion) ||
  (apiVersion === 'v1' && kind === 'Config')

/** Whether no CRD can define the fields: the group of a CRD has a dot. */
export const isBuiltInGroup = (apiVersion: string): boolean =>
  !apiVersion.includes('.') || !isCustom({ apiVersion, kind: '' })

const toSet = (text: string): ReadonlySet<unknown> => new Set(text.trim().split(/\s+/))

/** Mappings in which the user chooses the keys, and all values are text. */
const textMaps = toSet(`
  annotations binaryData data labels matchLabels nodeSelector options parameters selector stringData volumeAttributes`)

/** The boolean fields that manifests set in the built-in API groups. */
const booleanFields = toSet(`
  allocateLoadBalancerNodePorts allowPrivilegeEscalation allowVolumeExpansion attachRequired
  automountServiceAccountToken blockOwnerDeletion chapAuthDiscovery chapAuthSession controller deprecated
  enableServiceLinks globalDefault hostIPC hostNetwork hostPID hostProcess hostUsers immutable insecureSkipTLSVerify
  manualSelector nullable optional paused podInfoOnMount privileged publishNotReadyAddresses readOnly
  readOnlyRootFilesystem ready requiresRepublish runAsNonRoot seLinuxMount served serving setHostnameAsFQDN
  shareProcessNamespace stdin stdinOnce storage storageCapacity suspend terminating tty unschedulable`)

/** For a built-in kind. Below a CRD's `default`, `example` or `enum`, the fields are those of the custom kind. */
export const isBooleanField = (keys: readonly string[]): boolean =>
  booleanFields.has(keys.at(-1)) &&
  !textMaps.has(keys.at(-2)) &&
  !keys.some(key => /^(default|example|enum)$/.test(key))

/** Text fields of built-in kinds in which people tend to write a number or a boolean. */
export function isTextField(path: FieldPath): boolean {
  const [grandparent, parent, key] = [path.at(-3), path.at(-2), path.at(-1)]
  return textMaps.has(parent) || parent === 'args' || parent === 'command' || (grandparent === 'env' && key === 'value')
}

/** The usual kinds whose names are DNS names. RBAC kinds, for example, allow more characters. */
const kindsWithDnsNames = toSet(`
  ConfigMap CronJob DaemonSet Deployment Ingress Job Namespace NetworkPolicy PersistentVolume PersistentVolumeClaim Pod
  ReplicaSet Secret Service ServiceAccount StatefulSet StorageClass`)

/** Whether the API server would refuse the name of a built-in object. */
export function hasInvalidName({ apiVersion, kind, metadata: { name } }: AnyObject): boolean {
  if (!isBuiltInGroup(apiVersion) || !kindsWithDnsNames.has(kind)) return false
  const isLabel = kind === 'Service' || kind === 'Namespace'
  const parts = isLabel ? [name] : name.split('.')
  return name.length > (isLabel ? 63 : 253) || !parts.every(part => /^[a-z0-9]([-a-z0-9]*[a-z0-9])?$/.test(part))
}
