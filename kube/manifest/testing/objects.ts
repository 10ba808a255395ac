/** Small objects for unit and e2e tests of the manifest pipeline. */
import type { AnyObject } from '../../api/objects.ts'
import { ownerLabel } from '../ownership.ts'
import { parseManifests } from '../read/parse.ts'
import { assertNoMistakes, type ParsedObject } from '../read/parsed.ts'

export const objectOf = (apiVersion: string, kind: string, name: string, fields: object = {}): AnyObject => ({
  apiVersion,
  kind,
  metadata: { name },
  ...fields,
})

export const withMetadata = (object: AnyObject, metadata: object): AnyObject => ({
  ...object,
  metadata: { ...object.metadata, ...metadata },
})

/** The metadata that the API server gives an object whose owner label this field manager wrote. */
export const labelledBy = (owner: string, manager = 'andamio') => ({
  labels: { [ownerLabel]: owner },
  managedFields: [{ manager, fieldsV1: { 'f:metadata': { 'f:labels': { [`f:${ownerLabel}`]: {} } } } }],
})

export const textOf = (objects: readonly AnyObject[]): string =>
  objects.map(object => `---\n${JSON.stringify(object)}\n`).join('')

export function documentsOf(objects: readonly AnyObject[], file = 'k8s/all.yaml'): readonly ParsedObject[] {
  const reading = parseManifests(textOf(objects), file)
  assertNoMistakes(reading.mistakes)
  return reading.objects
}

export const namespace = (name: string) => objectOf('v1', 'Namespace', name)
export const configMap = (name: string, data: object = { colour: 'blue' }) =>
  objectOf('v1', 'ConfigMap', name, { data })
export const secret = (name: string, stringData: object) => objectOf('v1', 'Secret', name, { stringData })
export const clusterRole = (name: string) =>
  objectOf('rbac.authorization.k8s.io/v1', 'ClusterRole', name, {
    rules: [{ apiGroups: [''], resources: ['pods'], verbs: ['list'] }],
  })

export const service = (name: string, nodePort?: number) =>
  objectOf('v1', 'Service', name, {
    spec: { ...(nodePort && { type: 'NodePort' }), selector: { app: name }, ports: [{ port: 80, nodePort }] },
  })

export const claimSpec = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '10Mi' } } }
export const claim = (name: string, spec: object = {}) =>
  objectOf('v1', 'PersistentVolumeClaim', name, { spec: { ...claimSpec, ...spec } })

/** Fields to add at each level. */
export interface Workload {
  readonly spec?: object
  readonly labels?: object
  readonly pod?: object
  readonly container?: object
}

export const podSpec = ({ pod, container }: Workload) => ({
  containers: [{ name: 'main', image: 'web:1', ...container }],
  ...pod,
})

export function workload(kind: string, name: string, parts: Workload = {}): AnyObject {
  const labels = { app: name, ...parts.labels }
  const template = { metadata: { labels }, spec: podSpec(parts) }
  return objectOf('apps/v1', kind, name, { spec: { selector: { matchLabels: labels }, template, ...parts.spec } })
}

export const deployment = (name: string, parts?: Workload) => workload('Deployment', name, parts)

export const job = (name: string, parts: Workload = {}) =>
  objectOf('batch/v1', 'Job', name, {
    spec: { template: { spec: { restartPolicy: 'Never', ...podSpec(parts) } }, ...parts.spec },
  })

export const autoscaler = (name: string, minReplicas: number) =>
  objectOf('autoscaling/v2', 'HorizontalPodAutoscaler', name, {
    spec: { minReplicas, maxReplicas: 5, scaleTargetRef: { apiVersion: 'apps/v1', kind: 'Deployment', name } },
  })

export function crd(group: string, scope = 'Namespaced'): AnyObject {
  const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } }
  const versions = [{ name: 'v1', served: true, storage: true, schema }]
  return objectOf('apiextensions.k8s.io/v1', 'CustomResourceDefinition', `notes.${group}`, {
    spec: { group, scope, names: { kind: 'Note', plural: 'notes' }, versions },
  })
}

export const note = (group: string, name: string, fields?: object) => objectOf(`${group}/v1`, 'Note', name, fields)

/** Routes `path` of the host `NAME.test` to a port of the Service web. */
export function ingress(name: string, { path = '/', port = 80, spec = {} } = {}): AnyObject {
  const paths = [{ path, pathType: 'Prefix', backend: { service: { name: 'web', port: { number: port } } } }]
  return objectOf('networking.k8s.io/v1', 'Ingress', name, {
    spec: { rules: [{ host: `${name}.test`, http: { paths } }], ...spec },
  })
}

export const gatewayObject = (kind: string, name: string, spec: object) =>
  objectOf('gateway.networking.k8s.io/v1', kind, name, { spec })

export const httpListener = { name: 'http', protocol: 'HTTP', port: 80 }

export const gateway = (name: string, listeners: readonly object[] = [httpListener], spec = {}) =>
  gatewayObject('Gateway', name, { gatewayClassName: 'envoy', listeners, ...spec })

/** A rule of a route that leads to a Service. */
export const ruleTo = (name: string, backend = {}) => ({ backendRefs: [{ name, port: 80, ...backend }] })

/** Routes the host `NAME.test` of the Gateway main to the Service web. */
export const route = (name: string, spec = {}, kind = 'HTTPRoute') =>
  gatewayObject(kind, name, {
    parentRefs: [{ name: 'main' }],
    hostnames: [`${name}.test`],
    rules: [ruleTo('web')],
    ...spec,
  })
