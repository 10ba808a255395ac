/** Takes snapshots of the apps of a lab, sends their requests and runs their tests, until each has a verdict. */

import { isError } from '../../../engine/errors.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { notYet, pollUntil } from '../../../engine/process/poll.ts'
import { cluster } from '../../../kube/api/cluster.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import { clusterOf } from '../../../kube/checks/cluster-reader.ts'
import type { Catalog } from '../../../kube/manifest/catalog.ts'
import { addPorts, snapshotCluster, Watch } from '../../../kube/manifest/judge/cluster.ts'
import { lastWords, readLog } from '../../../kube/manifest/judge/pod-failures/evidence.ts'
import { type AppProblem, showProblem } from '../../../kube/manifest/judge/problem.ts'
import { appOf, narrow, type Snapshot } from '../../../kube/manifest/judge/snapshot.ts'
import { judge, toVerdict, type Verdict } from '../../../kube/manifest/judge/verdict.ts'
import { podTemplatePath } from '../../../kube/manifest/references.ts'
import { isAwaited } from '../../../kube/manifest/status.ts'
import { selectedApp } from '../../../kube/systems/system.ts'
import { labObjects, manifests } from '../../../roles/manifests/role.ts'
import { chosenSystems, systems } from '../../inventory/lab-systems.ts'
import { hasCluster } from '../../inventory/own-roles.ts'
import { type Response, sendRequests } from './addresses.ts'
import { findAnnouncementProblems, readAnnouncing } from './announcement-rules.ts'
import { AppTester, type TestScope } from './app-test/tester.ts'

export interface Judged {
  readonly verdict: Verdict
  readonly snapshot: Snapshot
  readonly responses: readonly Response[]
}

/** The apps of the inventory; with `--app`, that one. */
export const listApps = (run: Run): readonly string[] =>
  run.lab.apps && hasCluster(run.lab) && !run.lab.manualCluster
    ? chosenSystems(run, selectedApp(run.view(sharedTarget)))
        .filter(({ system, use }) => use.documents && !systems.includes(system))
        .map(({ system }) => system.name)
    : []

async function takeSnapshots(run: Run, reader: ClusterReader, catalog: Catalog, apps: readonly string[]) {
  const found = catalog.objects
    .filter(declared => apps.includes(appOf(declared)) && podTemplatePath(declared.ref) && isAwaited(declared.object))
    .map(async declared => ({ declared, live: await reader.find(declared.ref) }))
  const lab = await snapshotCluster(reader, run.hosts, { lab: run.lab, catalog }, await Promise.all(found))
  return apps.map(app => narrow(lab, app))
}

/** The verdicts on this moment. */
export async function readVerdicts(run: Run, scope: TestScope = 'reads'): Promise<readonly Judged[]> {
  const apps = listApps(run)
  if (apps.length === 0) return []
  const reader = await clusterOf(run)
  const tester = new AppTester(run, reader, scope)
  const snapshots = await addPorts(
    run.hosts,
    await takeSnapshots(run, reader, labObjects(run.view(sharedTarget)), apps),
  )
  return Promise.all(snapshots.map(async snapshot => tester.addTest(await requestAndJudge(run, reader, snapshot))))
}

/** An app gets no request while its workloads or Services are starting. */
async function requestAndJudge(run: Run, reader: ClusterReader, unasked: Snapshot): Promise<Judged> {
  const first = judge(unasked)
  if (first.state === 'starting') return { verdict: first, snapshot: unasked, responses: [] }
  const retrySeconds = first.state === 'works' && unasked.history?.hasChanged ? 5 : 0
  const responses = await sendRequests(run, reader, unasked, retrySeconds)
  const snapshot = { ...unasked, responses }
  const isReached = first.problems.every(problem => !isError(problem) || problem.yieldsToTest)
  const announced = isReached ? findAnnouncementProblems(snapshot, responses, readAnnouncing(run, snapshot.app)) : []
  const problems = [...judge(snapshot).problems, ...announced].map(problem => addLastWords(reader, problem))
  return { verdict: toVerdict(snapshot.app, await Promise.all(problems)), snapshot, responses }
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
  const reader = await clusterOf(run)
  const catalog = labObjects(view)
  const limitSeconds = view.varsOf(manifests).readySeconds
  const watch = new Watch({ limitSeconds, hasChanged: run.results.counts.values().some(({ changed }) => changed > 0) })
  const tester = new AppTester(run, reader, scope)
  const judged = new Map<string, Judged>()
  const isOpen = (app: string): boolean => (judged.get(app)?.verdict.state ?? 'starting') === 'starting'
  async function look(isLast: boolean): Promise<void> {
    const taken = await takeSnapshots(run, reader, catalog, apps.filter(isOpen))
    const verdicts = (await (isLast ? addPorts(run.hosts, taken) : watch.follow(run.hosts, taken))).map(
      async snapshot =>
        hasFailed(snapshot.app, catalog)
          ? requestAndJudge(run, reader, { ...snapshot, history: undefined })
          : tester.addTest(await requestAndJudge(run, reader, snapshot)),
    )
    for (const each of await Promise.all(verdicts)) judged.set(each.verdict.app, each)
  }
  const onChange = (why: string) => run.reach().waiting(cluster.name, 'the apps to work', limitSeconds, why)
  await pollUntil({ limitSeconds, everySeconds: 1, signal: run.signal, onChange }, async () => {
    await look(false)
    const awaited = [...judged.values()].flatMap(({ verdict }) => describeWait(verdict))
    return awaited.length === 0 || notYet(awaited.join(' | '))
  })
  if (apps.some(isOpen)) await look(true)
  return apps.flatMap(app => judged.get(app) ?? [])
}

function describeWait({ state, problems }: Verdict): readonly string[] {
  const pending = state === 'starting' ? problems.find(({ isPending }) => isPending) : undefined
  return pending ? [showProblem(pending)] : []
}
