/** A random project of two apps, and random edits of it. Every state can be installed. */
import type { AnyObject } from '../../../kube/api/objects.ts'
import {
  autoscaler,
  clusterRole,
  configMap,
  deployment,
  documentsOf,
  job,
  note,
  objectOf,
  podSpec,
  type Workload,
  withMetadata,
  workload,
} from '../../../kube/manifest/testing/objects.ts'
import type { AnySystem } from '../../../kube/systems/system.ts'
import { randomFrom } from '../random.ts'
import { appOf } from './cluster.ts'

export const noteGroup = 'edits.test'

interface Context {
  readonly name: string
  /** The value of an option. It stays the same until an edit chooses it again. */
  choose<T>(option: string, values: readonly T[]): T
  /** The name of the project's first object of a kind. */
  first(kind: string): string | undefined
  /** No other Service of the project has it now, but one may have had it before. */
  readonly nodePort: number
}

const none = undefined

const keys = ({ choose }: Context) => ({ a: choose('a', [none, '1', '2']), b: choose('b', [none, '', '2']) })

function podParts({ choose, first }: Context): Workload {
  const [settings, secretName] = [
    choose('settings', [none, first('ConfigMap')]),
    choose('secret', [none, first('Secret')]),
  ]
  return {
    pod: {
      serviceAccountName: choose('account', [none, first('ServiceAccount')]),
      volumes: choose('volume', [
        none,
        [secretName ? { name: 'v', secret: { secretName } } : { name: 'v', emptyDir: {} }],
      ]),
    },
    container: {
      name: choose('container', ['main', 'main', 'web']),
      image: choose('image', ['web', 'web:1', 'web:2']),
      env: choose('env', [none, ['A'], ['A', 'B'], ['B', 'A']])?.map(name => ({ name, value: name })),
      envFrom: settings && [{ configMapRef: { name: settings } }],
      resources: choose('resources', [none, { requests: { cpu: 0.01 } }, { limits: { memory: '16Mi' } }]),
      readinessProbe: choose('probe', [none, { httpGet: { port: 80 } }, { tcpSocket: { port: 80 } }]),
    },
  }
}

const replicated = (context: Context, spec: object = {}): Workload => ({
  ...podParts(context),
  labels: { tier: context.choose('selector', [none, none, 'web']) },
  spec: { replicas: context.choose('replicas', [none, 1, 2]), ...spec },
})

const rbac = 'rbac.authorization.k8s.io'

const makers: Readonly<Record<string, (context: Context) => AnyObject>> = {
  ConfigMap: it => ({ ...configMap(it.name, keys(it)), immutable: it.choose('immutable', [none, none, true]) }),
  Secret: it =>
    objectOf('v1', 'Secret', it.name, {
      type: it.choose('type', [none, 'example.test/own']),
      ...it.choose<object>('form', [{ stringData: keys(it) }, { data: { a: 'MQ==' } }]),
    }),
  ServiceAccount: it =>
    objectOf('v1', 'ServiceAccount', it.name, { automountServiceAccountToken: it.choose('token', [none, false]) }),
  Service({ name, choose, nodePort }) {
    const type = choose<{ type?: string; clusterIP?: string }>('type', [
      {},
      { clusterIP: 'None' },
      { type: 'NodePort' },
      { type: 'LoadBalancer' },
    ])
    const port = {
      port: choose('port', [80, 81]),
      targetPort: choose('target', [none, 8080]),
      ...(type.type && { nodePort }),
    }
    return objectOf('v1', 'Service', name, {
      spec: {
        ...type,
        selector: { app: name },
        ports: [port],
        sessionAffinity: choose('affinity', [none, 'ClientIP']),
      },
    })
  },
  Endpoints: it =>
    objectOf('v1', 'Endpoints', it.name, {
      subsets: [{ addresses: [{ ip: '192.0.2.1' }], ports: [{ port: it.choose('port', [80, 81]) }] }],
    }),
  Deployment: it =>
    deployment(
      it.name,
      replicated(it, {
        strategy: it.choose('strategy', [none, { type: 'Recreate' }, { rollingUpdate: { maxSurge: 2 } }]),
      }),
    ),
  StatefulSet: it =>
    workload(
      'StatefulSet',
      it.name,
      replicated(it, {
        serviceName: it.choose('service', ['a', 'b']),
        updateStrategy: it.choose('strategy', [none, { type: 'OnDelete' }]),
      }),
    ),
  DaemonSet: it =>
    workload('DaemonSet', it.name, {
      ...podParts(it),
      spec: { updateStrategy: it.choose('strategy', [none, { type: 'OnDelete' }]) },
    }),
  ReplicaSet: it => workload('ReplicaSet', it.name, replicated(it)),
  Pod: it => objectOf('v1', 'Pod', it.name, { spec: podSpec(podParts(it)) }),
  Job: it => job(it.name, { ...podParts(it), spec: { backoffLimit: it.choose('retries', [none, 1]) } }),
  CronJob: it =>
    objectOf('batch/v1', 'CronJob', it.name, {
      spec: { schedule: '@yearly', jobTemplate: { spec: job('', podParts(it)).spec } },
    }),
  HorizontalPodAutoscaler: it => withMetadata(autoscaler(it.first('Deployment') ?? 'none', 1), { name: it.name }),
  RoleBinding: it =>
    objectOf(`${rbac}/v1`, 'RoleBinding', it.name, {
      roleRef: { apiGroup: rbac, kind: 'ClusterRole', name: it.choose('role', ['view', 'edit']) },
      subjects: [{ kind: 'ServiceAccount', name: it.first('ServiceAccount') ?? 'default' }],
    }),
  ClusterRole: it => withMetadata(clusterRole(it.name), { namespace: it.choose('namespace', [none, 'default']) }),
  Note: it => note(noteGroup, it.name, { spec: keys(it) }),
}

interface Entry {
  readonly kind: string
  /** A number from 0 to 1 for each option. */
  readonly options: Map<string, number>
  name: string
  app: string
}

export class Project {
  readonly #seed: number
  readonly #random: () => number
  readonly #entries: Entry[] = []
  #names = 0

  constructor(seed: number) {
    this.#seed = seed
    this.#random = randomFrom(seed)
    for (const kind of ['ConfigMap', 'Secret', 'ServiceAccount', 'Service', 'Deployment', none, none]) this.#add(kind)
  }

  /** Adds, removes, renames or moves an object, or changes some of its fields. */
  edit(): void {
    const entry = this.#pick(this.#entries)
    const edit =
      this.#entries.length < 3
        ? 'add'
        : this.#pick(['add', 'remove', 'rename', 'move', 'fields', 'fields', 'fields', 'fields'])
    if (edit === 'add') this.#add()
    else if (edit === 'remove') this.#entries.splice(this.#entries.indexOf(entry), 1)
    else if (edit === 'rename') entry.name = this.#newName()
    else if (edit === 'move') entry.app = entry.app === 'a' ? 'b' : 'a'
    else for (const option of entry.options.keys()) if (this.#random() < 0.4) entry.options.delete(option)
  }

  apps(): readonly AnySystem[] {
    return ['a', 'b'].flatMap(app => {
      const objects = this.#entries.filter(entry => entry.app === app).map(entry => this.#make(entry))
      return objects.length === 0
        ? []
        : [appOf(`seed${this.#seed}${app}`, documentsOf(objects), { namespace: 'edits' })]
    })
  }

  #make(entry: Entry): AnyObject {
    const { kind, name, options } = entry
    const choose = <T>(option: string, values: readonly T[]): T => {
      options.set(option, options.get(option) ?? this.#random())
      return this.#pick(values, options.get(option))
    }
    const first = (kind: string) => this.#entries.find(other => other.kind === kind)?.name
    const nodePort = 30000 + (this.#seed % 80) * 30 + this.#entries.indexOf(entry)
    const object = makers[kind]?.({ name, choose, first, nodePort }) as AnyObject
    return withMetadata(object, {
      labels: choose('labels', [none, { team: 'a' }]),
      annotations: { 'andamio.dev/wait': 'false', note: choose('annotation', [none, 'a']) },
    })
  }

  #add(kind = this.#pick(Object.keys(makers))): void {
    this.#entries.push({ kind, options: new Map(), name: this.#newName(), app: this.#pick(['a', 'b']) })
  }

  #newName(): string {
    return `seed${this.#seed}-n${this.#names++}`
  }

  #pick<T>(values: readonly T[], at = this.#random()): T {
    return values[Math.floor(at * values.length)] as T
  }
}
