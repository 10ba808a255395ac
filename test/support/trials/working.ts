/** Twenty apps that work, although a verdict could doubt them. */
import { fileURLToPath } from 'node:url'
import {
  claim,
  claimSpec,
  deployment,
  job,
  objectOf,
  podSpec,
  workload,
} from '../../../kube/manifest/testing/objects.ts'
import {
  api,
  callsApi,
  envOf,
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

const pathOf = (folder: string): string => fileURLToPath(new URL(folder, import.meta.url))

/** Builds the image of all others. */
export const plain: TrialApp = { objects: web(), test: [get()], images: { trial: pathOf('image') } }

/** Debian's wrapper, which the official image runs too. */
const isReady = { exec: { command: ['/usr/bin/pg_isready', '-h', '127.0.0.1', '-U', 'student', '-d', 'postgres'] } }

export const database: TrialApp = {
  objects: [
    workload('StatefulSet', 'db', {
      spec: { serviceName: 'db', volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: claimSpec }] },
      container: {
        image: 'database',
        volumeMounts: [{ name: 'data', mountPath: '/data' }],
        readinessProbe: isReady,
        livenessProbe: { ...isReady, initialDelaySeconds: 30 },
      },
    }),
    serviceOf('db', { port: 5432 }),
  ],
  test: [{ run: 'psql -h db -d postgres -Atc "select 6 * 7"', in: 'statefulset/db', expect: { output: 42 } }],
  images: { database: pathOf('../day/database') },
}

const load = job('load', {
  container: {
    image: 'database',
    env: envOf({ PGHOST: 'db', PGDATABASE: 'postgres' }),
    command: ['sh', '-c', 'pgbench --initialize && pgbench --client 16 --time 45'],
  },
})

const finishing = partsOf({}, { container: { command: ['true'] } })
const awaitApi = 'until (: </dev/tcp/api/8080) 2>/dev/null; do echo waiting for api; sleep 3; done'
const askServer = 'exec 3<>/dev/tcp/127.0.0.1/8080; printf "GET / HTTP/1.0\\r\\nHost: pod\\r\\n\\r\\n" >&3; read <&3'

/** By the names of the apps. */
export const working: Readonly<Record<string, TrialApp>> = {
  plain,
  database: { ...database, objects: [...database.objects, load] },
  standby: {
    objects: [
      workload(
        'StatefulSet',
        'web',
        partsOf({}, { spec: { serviceName: 'web', replicas: 2 }, container: { readinessProbe: httpProbe('/leader') } }),
      ),
      serviceOf('web', {}, { type: 'NodePort' }),
    ],
    test: [get('/leader')],
  },
  'slow-start': { objects: web({ DELAY: 45 }), test: [get()] },
  'startup-probe': {
    objects: web(
      { DELAY: 35 },
      { container: { startupProbe: httpProbe('/', { failureThreshold: 30 }), livenessProbe: httpProbe('/') } },
    ),
  },
  // The probe restarts web until its slow API answers.
  recovers: {
    objects: [
      ...web(callsApi, { container: { livenessProbe: httpProbe('/api', { initialDelaySeconds: 10 }) } }),
      ...api({ DELAY: 35 }),
    ],
    test: [get('/api')],
  },
  'init-waits': {
    objects: [
      ...web(callsApi, { pod: { initContainers: [{ name: 'wait', image, command: ['bash', '-c', awaitApi] }] } }),
      ...api({ DELAY: 20 }),
    ],
    test: [get('/api')],
  },
  'crashes-first': { objects: [deployment('client', partsOf(callsApi, inMode('poll'))), ...api({ DELAY: 15 })] },
  migration: { objects: [job('migrate', finishing), ...web()], test: [get()] },
  nightly: {
    objects: [
      objectOf('batch/v1', 'CronJob', 'report', {
        spec: { schedule: '*/3 * * * *', jobTemplate: { spec: job('report', finishing).spec } },
      }),
    ],
  },
  daemon: { objects: [workload('DaemonSet', 'agent', partsOf({}, inMode('worker')))] },
  headless: {
    objects: [
      workload('StatefulSet', 'store', partsOf({}, { spec: { serviceName: 'store' } })),
      serviceOf('store', {}, { clusterIP: 'None' }),
      ...web({ API_URL: 'http://store-0.store:8080/' }),
    ],
    test: [get('/api')],
  },
  udp: {
    objects: [
      deployment('stats', partsOf({}, inMode('udp'))),
      serviceOf('stats', { port: 8125, protocol: 'UDP' }),
      ...web(),
    ],
    test: [get('/hit')],
  },
  sidecar: {
    objects: web(
      { API_URL: 'http://127.0.0.1:9000/' },
      {
        pod: {
          initContainers: [
            {
              name: 'proxy',
              image,
              restartPolicy: 'Always',
              env: envOf({ PORT: 9000 }),
              startupProbe: { tcpSocket: { port: 9000 }, periodSeconds: 3, failureThreshold: 30 },
            },
          ],
        },
      },
    ),
    test: [get('/api')],
  },
  'bare-pod': {
    objects: [
      {
        ...objectOf('v1', 'Pod', 'web', {
          spec: podSpec(partsOf({}, { container: { readinessProbe: httpProbe('/', { timeoutSeconds: 3 }) } })),
        }),
        metadata: { name: 'web', labels: { app: 'web' } },
      },
      serviceOf('web'),
    ],
    test: [get()],
  },
  notes: {
    objects: [
      claim('notes'),
      ...web(
        { NOTES: '/data/notes' },
        mounting({ persistentVolumeClaim: { claimName: 'notes' } }, { mountPath: '/data' }),
      ),
    ],
    test: [post('/notes'), { ...get('/notes'), expect: { body: { contains: 'note' } } }],
  },
  hardened: {
    objects: web(
      { NOTES: '/data/notes' },
      mounting(
        { emptyDir: { medium: 'Memory' } },
        { mountPath: '/data' },
        { securityContext: { runAsNonRoot: true, runAsUser: 1000, readOnlyRootFilesystem: true } },
      ),
    ),
    test: [post('/notes')],
  },
  lister: { objects: listerOf('lister', 'default'), test: [get('/services')] },
  fragile: {
    objects: [deployment('broker', partsOf({}, inMode('tcp'))), serviceOf('broker', {}, { type: 'NodePort' })],
  },
  // It hangs after a POST to /hang.
  hangs: {
    objects: web(
      {},
      { container: { livenessProbe: { exec: { command: ['bash', '-c', askServer] }, initialDelaySeconds: 30 } } },
    ),
    test: [get()],
  },
}
