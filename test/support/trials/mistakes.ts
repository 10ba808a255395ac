/** Twenty mistakes from public reports. They were listed without a look at the rules of the verdict. */
import {
  configMap,
  deployment,
  namespace,
  objectOf,
  withMetadata,
  workload,
} from '../../../kube/manifest/testing/objects.ts'
import {
  api,
  callsApi,
  get,
  httpProbe,
  image,
  inMode,
  listerOf,
  mounting,
  partsOf,
  post,
  serviceOf,
  type TrialApp,
  web,
} from './parts.ts'

interface Mistake extends TrialApp {
  /** The issue or pull request on GitHub that reports it. */
  readonly source: string
  readonly cause: string
  /** What an ending says that names the cause, and not only a symptom. */
  readonly named: RegExp
}

const config = { CONFIG: '/etc/app/config.yml' }
const address = '$WEB_SERVICE_HOST:$WEB_SERVICE_PORT'

/** By the names of the apps. */
export const mistakes: Readonly<Record<string, Mistake>> = {
  links: {
    source: 'joeferner/redis-commander#267',
    cause: 'The Service redis makes Kubernetes set REDIS_PORT to a URL, and the program expects a number.',
    named: /REDIS_PORT.*tcp:\/\/|enableServiceLinks/,
    objects: [
      serviceOf('redis', { port: 6379 }),
      deployment('redis', partsOf({ PORT: 6379, REDIS_PORT: 6379 })),
      ...web(),
    ],
    test: [get()],
  },
  unexpanded: {
    source: 'Winson-030/dify-kubernetes#44',
    cause: 'A value of a ConfigMap refers to $(API_PORT), which envFrom does not expand.',
    named: /\$\(API_PORT\)/,
    objects: [
      configMap('settings', { API_PORT: '8080', API_URL: 'http://api:$(API_PORT)/' }),
      ...web({}, { container: { envFrom: [{ configMapRef: { name: 'settings' } }] } }),
      ...api(),
    ],
    test: [get('/api')],
  },
  'no-upstream': {
    source: 'kubernetes/website#45965',
    cause: 'The configuration file names the upstream hello, and no Service has that name.',
    named: /host not found in upstream "hello"|no Service hello/,
    objects: [
      configMap('settings', { 'config.yml': 'upstream: hello' }),
      ...web(config, mounting({ configMap: { name: 'settings' } }, { mountPath: '/etc/app' })),
    ],
    test: [get()],
  },
  'short-name': {
    source: 'kubernetes/kubernetes#110217',
    cause: 'The program uses the short name of a Service that is in another namespace.',
    named: /api\.backend|namespace backend/,
    objects: [
      namespace('backend'),
      ...api().map(object => withMetadata(object, { namespace: 'backend' })),
      ...web(callsApi),
    ],
    test: [get('/api')],
  },
  egress: {
    source: 'kubernetes/website#38267',
    cause: 'A NetworkPolicy allows egress to the API alone, and so blocks DNS.',
    named: /NetworkPolicy.*(DNS|53)/,
    objects: [
      objectOf('networking.k8s.io/v1', 'NetworkPolicy', 'web', {
        spec: {
          podSelector: { matchLabels: { app: 'web' } },
          policyTypes: ['Egress'],
          egress: [{ to: [{ podSelector: { matchLabels: { app: 'api' } } }] }],
        },
      }),
      ...web(callsApi),
      ...api(),
    ],
    test: [get('/api')],
  },
  'host-network': {
    source: 'kubernetes/dns#316',
    cause: 'A pod with hostNetwork lacks the dnsPolicy ClusterFirstWithHostNet, so it resolves no Service.',
    named: /hostNetwork|ClusterFirstWithHostNet/,
    objects: [...web({ ...callsApi, PORT: 8091 }, { pod: { hostNetwork: true } }, { targetPort: 8091 }), ...api()],
    test: [get('/api')],
  },
  'non-root': {
    source: 'kOlapsis/maintenant#17',
    cause: 'The pod has runAsNonRoot, and its image runs as root.',
    named: /runAsNonRoot/,
    objects: web({}, { pod: { securityContext: { runAsNonRoot: true } } }),
    test: [get()],
  },
  binding: {
    source: 'bmuschko/ckad-study-guide#3',
    cause: 'The RoleBinding is in the namespace of the pod, and the program lists the Services of default.',
    named: /cannot list resource.*services.*default|RoleBinding/,
    objects: listerOf('binding', 'binding'),
    test: [get('/services')],
  },
  'sub-path': {
    source: 'onedr0p/home-ops#4951',
    cause: 'The subPath config.yaml is no key of the ConfigMap, so an empty folder is mounted in place of the file.',
    named: /subPath|config\.yaml/,
    objects: [
      configMap('settings', { 'config.yml': 'upstream: web' }),
      ...web(
        config,
        mounting({ configMap: { name: 'settings' } }, { mountPath: config.CONFIG, subPath: 'config.yaml' }),
      ),
    ],
    test: [get()],
  },
  'one-port': {
    source: 'kubernetes/kubernetes#91279',
    cause: 'Two containers of a pod listen on one port; containerPort does not change that.',
    named: /already in use|same port/,
    objects: web(
      {},
      {
        pod: {
          containers: [
            { name: 'first', image, ports: [{ containerPort: 8080 }] },
            { name: 'second', image, ports: [{ containerPort: 4000 }] },
          ],
        },
      },
    ),
    test: [get()],
  },
  'service-name': {
    source: 'kubernetes/kubernetes#74950',
    cause: 'The serviceName of a StatefulSet is not its headless Service, so its pods have no DNS names.',
    named: /serviceName/,
    objects: [
      workload('StatefulSet', 'database', partsOf({}, { spec: { serviceName: 'database' } })),
      serviceOf('db-svc', {}, { clusterIP: 'None', selector: { app: 'database' } }),
      ...web({ API_URL: 'http://database-0.db-svc:8080/' }),
    ],
    test: [get('/api')],
  },
  'probe-path': {
    source: 'feiskyer/kubernetes-handbook#157',
    cause: 'The readiness probe asks for /ping, which the program does not have.',
    named: /probe.*404/,
    objects: web({}, { container: { readinessProbe: httpProbe('/ping') } }),
    test: [get()],
  },
  protocol: {
    source: 'jackzampolin/tick-charts#5',
    cause: 'The Service of a UDP server names no protocol, so it forwards TCP.',
    named: /UDP/,
    objects: [deployment('stats', partsOf({}, inMode('udp'))), serviceOf('stats', { port: 8125 }), ...web()],
    test: [get('/hit')],
  },
  quota: {
    source: 'kubernetes/kubernetes#96634',
    cause: 'A ResourceQuota counts requests, and the pod has none, so it is never created.',
    named: /must specify requests/,
    objects: [
      objectOf('v1', 'ResourceQuota', 'demo', { spec: { hard: { 'requests.cpu': '2', 'requests.memory': '1Gi' } } }),
      ...web(),
    ],
    test: [get()],
  },
  'script-mode': {
    source: 'kubernetes/kubernetes#71356',
    cause: 'The start script comes from a ConfigMap without a defaultMode, so it is not executable.',
    named: /defaultMode|not executable|start\.sh.*permission denied/,
    objects: [
      configMap('scripts', { 'start.sh': '#!/bin/sh\nexec python server.py\n' }),
      ...web(
        {},
        mounting({ configMap: { name: 'scripts' } }, { mountPath: '/scripts' }, { command: ['/scripts/start.sh'] }),
      ),
    ],
    test: [get()],
  },
  'read-only-root': {
    source: 'plankanban/planka#1542',
    cause: 'The root file system is read-only, and an upload is written there.',
    named: /Read-only file system|readOnlyRootFilesystem/,
    objects: web({}, { container: { securityContext: { readOnlyRootFilesystem: true } } }),
    test: [post('/notes')],
  },
  'allowed-hosts': {
    source: 'hydroshare/hydroshare#5514',
    cause: 'The readiness probe sends the address of the pod as its Host, which the program does not allow.',
    named: /ALLOWED_HOSTS/,
    objects: web({ ALLOWED_HOSTS: 'localhost,127.0.0.1' }, { container: { readinessProbe: httpProbe('/') } }),
    test: [get()],
  },
  'no-curl': {
    source: 'subfuzion/voting-app#11',
    cause: 'The readiness probe runs curl, which the image lacks.',
    named: /curl.*not found/,
    objects: web({}, { container: { readinessProbe: { exec: { command: ['curl', '-f', 'localhost:8080'] } } } }),
    test: [get()],
  },
  sessions: {
    source: 'llaske/sugarizer-server#262',
    cause: 'Each of three replicas keeps its sessions in memory, so a login holds for one of them.',
    named: /replicas|sessionAffinity|3 pods/,
    objects: web({}, { spec: { replicas: 3 } }),
    test: [
      {
        run: `id=$(curl -fsSX POST ${address}/login); for _ in $(seq 20); do curl -fsS -H "Cookie: $id" ${address}/me || exit; done`,
      },
    ],
  },
  'port-name': {
    source: 'kubernetes/kubernetes#109627',
    cause: 'The targetPort is the name http, and no port of the container has that name.',
    named: /(targetPort|named?) "?http/,
    objects: web({}, { container: { ports: [{ containerPort: 8080 }] } }, { targetPort: 'http' }),
    test: [get()],
  },
}
