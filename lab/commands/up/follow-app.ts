// What `up --watch` does between two rounds: it follows the app's pods for the live update, and prints their logs and
// the verdict. It takes no lock.
import { EventEmitter, once } from 'node:events'
import { addAbortSignal } from 'node:stream'
import { setTimeout as pause } from 'node:timers/promises'
import { unlessAborted } from '../../../engine/connection/failures.ts'
import { failureOf } from '../../../engine/play/ending/stop.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import type { Failure } from '../../../engine/report/events.ts'
import { failureText, type Output } from '../../../engine/report/failures.ts'
import { redactKeepingControls } from '../../../engine/shell/redact.ts'
import type { AnyObject, KindRef, KubeObject, Pod } from '../../../kube/api/objects.ts'
import type { ClusterReader, ListOptions } from '../../../kube/api/reader.ts'
import { clusterOf } from '../../../kube/checks/cluster-reader.ts'
import { toError } from '../../../kube/manifest/judge/verdict.ts'
import { ContainerWriter, idOf } from '../../../kube/nodes/container-files.ts'
import { containersIn, keyFor } from '../../../kube/systems/images.ts'
import { buildsOf, selectedAppFact } from '../../../kube/systems/system.ts'
import type { TestScope } from '../../apps/observe/app-test/tester.ts'
import { readVerdicts } from '../../apps/observe/await-verdicts.ts'
import { onlyReads, readTest } from '../../apps/read/test-field.ts'
import { objectsOf } from '../../inventory/lab-apps.ts'
import { findPods, type LogOptions, printLogs } from '../logs/logs.ts'
import { followVerdict } from './follow-verdict.ts'
import type { LiveUpdate, RunningContainer } from './live-update.ts'

export interface Following {
  /** Undefined after a round that has failed. A verdict would then be on the previous sources. */
  readonly live: LiveUpdate | undefined
}

interface Terminal {
  readonly logs: Output
  readonly status: Output
  readonly env: NodeJS.ProcessEnv
}

/** Which lines of the logs are printed. */
type LogSelection = Pick<LogOptions, 'since' | 'progress' | 'isHidden'>

export const followApp = (app: string, { live }: Following, selection: LogSelection, terminal: Terminal): Step =>
  defineStep({
    title: 'Follow the app',
    async perform(run) {
      const { signal } = run
      const printTo = (stream: Output) => (text: string) => {
        if (!signal.aborted) stream.write(`${redactKeepingControls(text)}\n`)
      }
      const print = printTo(terminal.status)
      run.facts.set(selectedAppFact, app)
      const owners = objectsOf(run, app)
      const pods = new WatchedPods(await clusterOf(run))
      const namespaces = new Set(owners.flatMap(({ metadata }) => metadata.namespace ?? []))
      const output = { line: printTo(terminal.logs), status: print, signal }
      const tasks = [
        ...[...namespaces].map(namespace => pods.watch(namespace, signal)),
        printLogs(pods, owners, { pod: '', tail: 20, follow: true, ...selection }, output),
        ...(live
          ? [followContainers(run, app, owners, pods, live), printVerdicts(run, app, pods, live, print, terminal)]
          : []),
      ]
      try {
        await unlessAborted(signal, Promise.all(tasks), () => undefined)
      } finally {
        live?.close()
      }
    },
  })

const retryMs = 2000

/** Repeats a request for a list only after a pod has changed, so that an idle app costs nothing. Emits `change`. */
class WatchedPods extends EventEmitter {
  readonly #reader: ClusterReader
  readonly #lists = new Map<string, Promise<readonly KubeObject[]>>()
  readonly #lastAnswers = new Map<string, readonly KubeObject[]>()

  constructor(reader: ClusterReader) {
    super()
    this.#reader = reader
  }

  /** While the API does not answer, the last list stands: the nodes may still be there. */
  async list<T extends KubeObject = AnyObject>(of: KindRef, where: ListOptions = {}): Promise<readonly T[]> {
    const key = `${of.kind} ${where.namespace}`
    const list = this.#lists.get(key) ?? this.#reader.list(of, where).catch(() => this.#lastAnswers.get(key) ?? [])
    this.#lists.set(key, list)
    this.#lastAnswers.set(key, await list)
    return list as Promise<readonly T[]>
  }

  streamLog(pod: KubeObject['metadata'], query: Readonly<Record<string, string>>) {
    return this.#reader.streamLog(pod, query)
  }

  async watch(namespace: string, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      try {
        for await (const _ of addAbortSignal(signal, await this.#reader.watchPods(namespace))) {
          this.#lists.clear()
          this.emit('change')
        }
      } catch {
        // The next watch begins with all pods.
      }
      await pause(retryMs, undefined, { signal })
    }
  }
}

/** Returns a function that waits for an event, unless there was one since its last call. */
function subscribe(emitter: EventEmitter, event: string, signal: AbortSignal): () => Promise<void> {
  let hasOccurred = false
  emitter.on(event, () => {
    hasOccurred = true
  })
  return async () => {
    if (!hasOccurred) await once(emitter, event, { signal })
    hasOccurred = false
  }
}

async function followContainers(
  run: Run,
  app: string,
  owners: readonly AnyObject[],
  pods: WatchedPods,
  live: LiveUpdate,
): Promise<void> {
  const builds = buildsOf(run.view(sharedTarget), app)
  const openWriter = async (node: string) => new ContainerWriter((await run.hosts.session(node)).connection)
  const awaitChange = subscribe(pods, 'change', run.signal)
  for (let last: string | undefined; ; await awaitChange()) {
    const found = await Promise.all(owners.map(async owner => ({ owner, pods: await findOwnPods(pods, owner) })))
    const containers = found.flatMap(({ owner, pods }) => listRunning(owner, pods, Object.keys(builds)))
    live.follow(containers, openWriter)
    const state = JSON.stringify(found.flatMap(({ pods }) => pods.map(summarize)))
    if (last !== undefined && state !== last) pods.emit('health')
    last = state
  }
}

const findOwnPods = async (pods: WatchedPods, owner: AnyObject): Promise<readonly Pod[]> =>
  containersIn(owner).length > 0 ? (await findPods(pods, [owner])).filter(pod => !pod.metadata.deletionTimestamp) : []

const summarize = ({ status }: Pod) => [
  status.conditions?.map(({ status }) => status),
  status.containerStatuses?.map(({ containerID }) => containerID),
]

/** The containers of a workload's pods that run one of the app's own images. */
function listRunning(owner: AnyObject, pods: readonly Pod[], builds: readonly string[]): readonly RunningContainer[] {
  const declared = new Map(containersIn(owner).map(({ name, image }) => [name, image]))
  return pods.flatMap(({ metadata, spec, status }) =>
    [...(status.initContainerStatuses ?? []), ...(status.containerStatuses ?? [])].flatMap(container => {
      const written = declared.get(container.name) ?? ''
      const [image, id] = [keyFor(written, builds), idOf(container)]
      if (!image || !id || !container.state?.running) return []
      const used = [...(spec.initContainers ?? []), ...spec.containers].find(
        ({ name }) => name === container.name,
      )?.image
      return { id, image, pod: metadata.name, node: spec.nodeName ?? '', pinned: used === written ? undefined : used }
    }),
  )
}

function printVerdicts(
  run: Run,
  app: string,
  pods: WatchedPods,
  live: LiveUpdate,
  print: (text: string) => void,
  { status, env }: Terminal,
): Promise<void> {
  return followVerdict({
    pods,
    live,
    signal: run.signal,
    readFailure: () => readFailure(run, app, 'reads'),
    runTest: readTest(run.lab.apps?.[app]).every(onlyReads) ? undefined : () => readFailure(run, app, 'all'),
    print: failure => print(failure ? failureText(failure, status, env).trimEnd() : `The app ${app} works.`),
  })
}

async function readFailure(run: Run, app: string, scope: TestScope): Promise<Failure | undefined> {
  try {
    const [judged] = await readVerdicts(run, scope)
    return judged && judged.verdict.state !== 'works' ? toError(judged.verdict).failure : undefined
  } catch (error) {
    return {
      ...failureOf(error),
      message: `It is unknown whether the app ${app} works`,
      cause: (error as Error).message,
    }
  }
}
