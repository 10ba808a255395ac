/** What the trial apps are made of. All their containers run image/server.py, whose variables say how it behaves. */
import type { AnyObject } from '../../../kube/api/objects.ts'
import { deployment, objectOf, type Workload, withMetadata } from '../../../kube/manifest/testing/objects.ts'

/** An app has a namespace of its own name. */
export interface TrialApp {
  readonly objects: readonly AnyObject[]
  readonly test?: readonly object[]
  /** The contexts of the images that it builds. */
  readonly images?: Readonly<Record<string, string>>
}

export const image = 'trial:1'

type Variables = Readonly<Record<string, string | number>>

export const envOf = (variables: Variables) =>
  Object.entries(variables).map(([name, value]) => ({ name, value: `${value}` }))

export const partsOf = (variables: Variables = {}, { container, ...rest }: Workload = {}): Workload => ({
  ...rest,
  container: { image, env: envOf(variables), ...container },
})

export const serviceOf = (name: string, port: object = {}, spec: object = {}): AnyObject =>
  objectOf('v1', 'Service', name, { spec: { selector: { app: name }, ports: [{ port: 8080, ...port }], ...spec } })

/** A Deployment behind the NodePort `web`. */
export const web = (variables?: Variables, parts?: Workload, port?: object): readonly AnyObject[] => [
  deployment('web', partsOf(variables, parts)),
  serviceOf('web', port, { type: 'NodePort' }),
]

/** A Deployment behind the inner Service `api`. */
export const api = (variables?: Variables): readonly AnyObject[] => [
  deployment('api', partsOf(variables)),
  serviceOf('api'),
]

export const callsApi = { API_URL: 'http://api:8080/' }

export const inMode = (mode: string): Workload => ({ container: { command: ['python', 'server.py', mode] } })

export const mounting = (volume: object, mount: object, container: object = {}): Workload => ({
  pod: { volumes: [{ name: 'files', ...volume }] },
  container: { volumeMounts: [{ name: 'files', ...mount }], ...container },
})

export const httpProbe = (path: string, fields: object = {}) => ({ httpGet: { path, port: 8080 }, ...fields })

export const get = (path = '/') => ({ http: 'service/web', path })
export const post = (path: string) => ({ ...get(path), method: 'POST' })

const rbac = 'rbac.authorization.k8s.io'

/** Lets the account `lister` of an app list the Services of one namespace. */
export const listerOf = (app: string, namespace: string): readonly AnyObject[] => [
  objectOf('v1', 'ServiceAccount', 'lister'),
  objectOf(`${rbac}/v1`, 'ClusterRole', app, {
    rules: [{ apiGroups: [''], resources: ['services'], verbs: ['list'] }],
  }),
  withMetadata(
    objectOf(`${rbac}/v1`, 'RoleBinding', app, {
      roleRef: { apiGroup: rbac, kind: 'ClusterRole', name: app },
      subjects: [{ kind: 'ServiceAccount', name: 'lister', namespace: app }],
    }),
    { namespace },
  ),
  ...web({}, { pod: { serviceAccountName: 'lister' } }),
]
