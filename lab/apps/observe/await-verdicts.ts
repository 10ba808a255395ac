/** Observes the apps of a lab until each has a verdict. */

import { isError } from '../../../engine/errors.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { notYet, pollUntil } from '../../../engine/process/poll.ts'
import { cluster } from '../../../kube/api/cluster.ts'
import type { Pod } from '../../../kube/api/objects.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import { clusterOf } from '../../../kube/checks/cluster-reader.ts'
import type { Catalog } from '../../../kube/manifest/catalog.ts'
import type { PodFailure } from '../../../kube/manifest/judge/pod-failures/cause.ts'
import { Startup } from '../../../kube/manifest/judge/pod-failures/certainty.ts'
import { lastWords, readLog, settleSeconds } from '../../../kube/manifest/judge/pod-failures/evidence.ts'
import { hasOperators } from '../../../kube/manifest/pipeline.ts'
import { selectedApp } from '../../../kube/systems/system.ts'
import { labObjects, manifests } from '../../../roles/manifests/role.ts'
import { chosenSystems, systems } from '../../inventory/lab-systems.ts'
import { hasCluster } from '../../inventory/own-roles.ts'
import { isServerError, sendRequests } from './addresses.ts'
import { readAnnouncing } from './announcement-rules.ts'
import { AppTester, type TestScope } from './app-test/tester.ts'
import { type History, type Observation, observe } from './observation.ts'
import type { AppProblem } from './problem.ts'
import { judge, type Verdict } from './verdict.ts'

export interface Judged {
  readonly verdict: Verdict
  readonly observation: Observation
}

/** The apps of the inventory; with `--app`, that one. */
const listApps = (run: Run): readonly string[] =>
  run.lab.apps && hasCluster(run.lab) && !run.lab.manualCluster
    ? chosenSystems(run, selectedApp(run.view(sharedTarget)))
        .filter(({ system, use }) => use.documents && !systems.includes(system))
        .map(({ system }) => system.name)
    : []

/** The verdicts on this moment. */
export async function readVerdicts(run: Run, scope: TestScope = 'reads'): Promise<readonly Judged[]> {
  const apps = listApps(run)
  if (apps.length === 0) return []
  const reader = await clusterOf(run)
  const observations = await observe(run, reader, labObjects(run.view(sharedTarget)), apps)
  const tester = new AppTester(run, reader, scope)
  return Promise.all(
    observations.map(async seen => tester.addTest(await requestAndJudge(run, reader, seen, undefined))),
  )
}

/** An app gets no request while its workloads or Services are starting. */
async function requestAndJudge(
  run: Run,
  reader: ClusterReader,
  seen: Observation,
  history: Watch | undefined,
): Promise<Judged> {
  const first = judge(seen, history)
  if (first.state === 'starting') return { verdict: first, observation: seen }
  const retrySeconds = first.state === 'works' && history?.hasChanged ? 5 : 0
  const responses = await sendRequests(run, reader, seen, retrySeconds)
  const observation = { ...seen, responses, announcing: readAnnouncing(run, seen.app) }
  if (responses.some(({ outcome }) => isServerError(outcome))) await history?.survey()
  const verdict = judge(observation, history)
  const problems = await Promise.all(verdict.problems.map(problem => addLastWords(reader, problem)))
  return { verdict: { ...verdict, problems }, observation }
}

async function addLastWords(reader: ClusterReader, problem: AppProblem): Promise<AppProblem> {
  const { pod } = problem
  const container = pod?.spec.containers[0]?.name
  if (!pod || !container || !isError(problem)) return problem
  return { ...problem, stderr: lastWords(container, await readLog(reader, pod, container)) }
}

/** Waits for apps that are starting, but not for those that `hasFailed` already. */
export async function awaitVerdicts(
  run: Run,
  scope: TestScope,
  hasFailed: (app: string, catalog: Catalog) => boolean,
): Promise<readonly Judged[]> {
  const apps = listApps(run)
  if (apps.length === 0) return []
  const view = run.view(sharedTarget)
  const [reader, catalog] = [await clusterOf(run), labObjects(view)]
  const limitSeconds = view.varsOf(manifests).readySeconds
  const watch = new Watch(run, reader, catalog, limitSeconds)
  const tester = new AppTester(run, reader, scope)
  const judged = new Map<string, Judged>()
  const isOpen = (app: string): boolean => (judged.get(app)?.verdict.state ?? 'starting') === 'starting'
  async function look(isPatient: boolean): Promise<void> {
    const observations = await observe(run, reader, catalog, apps.filter(isOpen))
    await watch.record(observations)
    const verdicts = observations.map(async seen => {
      if (hasFailed(seen.app, catalog)) return requestAndJudge(run, reader, seen, undefined)
      const history = isPatient ? watch : undefined
      return tester.addTest(await requestAndJudge(run, reader, seen, history), history)
    })
    for (const each of await Promise.all(verdicts)) judged.set(each.verdict.app, each)
  }
  const onChange = (why: string) => run.reach().waiting(cluster.name, 'the apps to work', limitSeconds, why)
  await pollUntil({ limitSeconds, everySeconds: 1, signal: run.signal, onChange }, async () => {
    await look(true)
    const awaited = [...judged.values()].flatMap(({ verdict }) => describeWait(verdict))
    return awaited.length === 0 || notYet(awaited.join(' | '))
  })
  if (apps.some(isOpen)) await look(false)
  return apps.flatMap(app => judged.get(app) ?? [])
}

function describeWait({ state, problems }: Verdict): readonly string[] {
  const pending = state === 'starting' ? problems.find(({ isPending }) => isPending) : undefined
  return pending ? [[pending.message, pending.cause].filter(Boolean).join(': ')] : []
}

class Watch implements History {
  readonly startSeconds: number
  readonly hasChanged: boolean
  readonly #startup: Startup
  readonly #look: () => Promise<void>
  /** By uid. */
  readonly #idleSeconds = new Map<string | undefined, number>()
  #began: number | undefined
  #now = 0
  #surveyed: Promise<void> | undefined

  constructor(run: Run, reader: ClusterReader, catalog: Catalog, startSeconds: number) {
    this.startSeconds = startSeconds
    this.hasChanged = [...run.results.counts.values()].some(({ changed }) => changed > 0)
    this.#startup = new Startup({ startSeconds, hasOperators: hasOperators(catalog) })
    this.#look = () => this.#startup.look(reader, run.hosts)
  }

  async record(observations: readonly Observation[]): Promise<void> {
    const { now = this.#now, pods = [], listeners } = observations[0] ?? {}
    this.#now = now
    this.#began ??= now
    this.#surveyed = undefined
    for (const pod of pods) {
      const found = listeners?.get(pod.metadata.uid)
      if (found) this.#idleSeconds.set(pod.metadata.uid, this.#startup.measureIdleSeconds(pod, found, now))
    }
    const isSilent = (pod: Pod): boolean =>
      listeners?.get(pod.metadata.uid)?.open.length === 0 && this.idleSeconds(pod) >= settleSeconds
    const hasFailure = observations.some(({ workloads }) => workloads.some(({ failure }) => failure))
    if (hasFailure || pods.some(isSilent)) await this.survey()
  }

  /** Reads what is starting in the whole cluster, at most once in a round. Only a failure needs that. */
  survey(): Promise<void> {
    this.#surveyed ??= this.#look()
    return this.#surveyed
  }

  get waitedSeconds(): number {
    return this.#now - (this.#began ?? this.#now)
  }

  isCertain({ evidence, cause }: PodFailure): boolean {
    return this.#startup.isCertain(evidence, cause)
  }

  idleSeconds({ metadata }: Pod): number {
    return this.#idleSeconds.get(metadata.uid) ?? 0
  }

  quietSeconds(pod: Pod): number {
    return this.#now - this.#startup.quietSince(pod)
  }
}
