import type { Run } from '../engine/play/run/run.ts'
import type { Json } from '../engine/report/events.ts'
import type { KindRef, ObjectRef, Pod } from '../kube/api/objects.ts'
import type { ClusterWriter, ConditionResult } from '../kube/api/writer.ts'
import { deleteAndWait, until, writerOf } from '../kube/checks/cluster-reader.ts'
import { limitSeconds } from '../kube/checks/namespace.ts'
import { runKubectl } from '../kube/checks/scene.ts'
import { diagnosePods } from '../kube/nodes/pods-ready.ts'
import type { CheckedLab } from '../kube/systems/system.ts'
import { imageOf } from '../roles/images/role.ts'

export const sandboxNamespace = (name: string): string => `verify-${name}`

type Fields = { readonly [field: string]: Json }

/**
 * Calls `work` with a namespace of its own for one check, and deletes the namespace afterwards with all that is in it.
 * The system of the check must have `toolbox` among its images.
 */
export async function inSandbox<T>(run: Run, name: string, work: (sandbox: Sandbox) => Promise<T>): Promise<T> {
  const sandbox = new Sandbox(run, await writerOf(run), sandboxNamespace(name))
  // An interrupted check may have left the namespace behind.
  await sandbox.end()
  try {
    await sandbox.begin()
    return await work(sandbox)
  } finally {
    await sandbox.end()
  }
}

/** A namespace for several checks or scenes: the first call creates it, and the end of the run deletes it. */
export function createSharedSandbox(
  { run, atEnd }: Pick<CheckedLab, 'run' | 'atEnd'>,
  name: string,
): () => Promise<Sandbox> {
  async function begin(): Promise<Sandbox> {
    const sandbox = new Sandbox(run, await writerOf(run), sandboxNamespace(name))
    atEnd(() => sandbox.end())
    await sandbox.end()
    await sandbox.begin()
    return sandbox
  }
  let pending: Promise<Sandbox> | undefined
  return () => (pending ??= begin())
}

/** A namespace for a check, with pods that run the commands of images/toolbox. */
export class Sandbox {
  readonly run: Run
  readonly writer: ClusterWriter
  readonly namespace: string

  constructor(run: Run, writer: ClusterWriter, namespace: string) {
    this.run = run
    this.writer = writer
    this.namespace = namespace
  }

  async begin(): Promise<void> {
    // `privileged` is the Kubernetes default, but a hardened cluster enforces a stricter level.
    const labels = { 'pod-security.kubernetes.io/enforce': 'privileged' }
    await this.writer.create({ ...namespaceKind, metadata: { name: this.namespace, labels } })
    const account = this.ref({ apiVersion: 'v1', kind: 'ServiceAccount' }, 'default')
    // The API rejects pods until the default ServiceAccount exists.
    await this.until(`the service account of ${this.namespace}`, async () =>
      (await this.writer.get(account)) ? true : 'it is not there yet',
    )
  }

  end(): Promise<void> {
    return deleteAndWait(this.run, { ...namespaceKind, name: this.namespace })
  }

  /** Waits until `condition` returns true, and returns the seconds it took. */
  until(what: string, condition: () => Promise<ConditionResult>): Promise<number> {
    return until(this.run, what, limitSeconds, condition)
  }

  ref(kind: KindRef, name: string): ObjectRef {
    return { ...kind, name, namespace: this.namespace }
  }

  create(kind: KindRef, name: string, fields: Fields): Promise<void> {
    return this.writer.create({ ...kind, metadata: { name, namespace: this.namespace }, ...fields })
  }

  /** Template of a pod that runs a command of the toolbox, with the label `app`. */
  podTemplate(app: string, command: readonly string[], { container = {}, ...spec }: Fields = {}) {
    return {
      metadata: { labels: { app } },
      spec: {
        automountServiceAccountToken: false,
        enableServiceLinks: false,
        terminationGracePeriodSeconds: 0,
        containers: [
          {
            name: 'toolbox',
            image: imageOf(this.run, 'toolbox'),
            args: command,
            ...(container as Fields),
          },
        ],
        ...spec,
      },
    }
  }

  /** Creates an idle pod in which `exec` can run commands. */
  async createPod(name: string, spec: Fields = {}): Promise<void> {
    const { metadata, ...rest } = this.podTemplate(name, ['serve'], spec)
    await this.writer.create({
      ...podKind,
      metadata: { ...metadata, name, namespace: this.namespace },
      ...rest,
    })
  }

  deletePod(name: string): Promise<void> {
    return deleteAndWait(this.run, this.ref(podKind, name))
  }

  /** Waits until at least one pod has this `app` label and all such pods are ready. */
  async untilReady(app: string): Promise<readonly Pod[]> {
    let found: readonly Pod[] = []
    await this.until(`pods ${app}`, async () => {
      found = await this.writer.list<Pod>(podKind, { namespace: this.namespace, labelSelector: `app=${app}` })
      const problems = await diagnosePods(this.writer, found)
      return found.length === 0 ? `there is no pod ${app}` : problems.join('; ') || true
    })
    return found
  }

  /** Output of a command of the toolbox in a pod; the check fails if the command does. */
  exec(podName: string, ...command: readonly string[]): Promise<string> {
    return runKubectl(this.run, ['-n', this.namespace, 'exec', podName, '--', '/toolbox', ...command], 60)
  }
}

const namespaceKind: KindRef = { apiVersion: 'v1', kind: 'Namespace' }
const podKind: KindRef = { apiVersion: 'v1', kind: 'Pod' }
