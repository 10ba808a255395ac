// A checkpoint may be of a broken lab. So a start waits only for the parts of the cluster that worked at the save.
import { unlessAborted, withTimeout } from '../../../engine/connection/failures.ts'
import { AndamioError } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { parseCertificate } from '../../../engine/pki/renewal.ts'
import { failureOf } from '../../../engine/play/ending/stop.ts'
import { withPlay } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { notYet, pollUntil } from '../../../engine/process/poll.ts'
import { cluster, controlPlaneGroup, fetchAdminConf } from '../../../kube/api/cluster.ts'
import { type AnyObject, type KubeObject, type Node, type Pod, refOf, showRef } from '../../../kube/api/objects.ts'
import { type ClusterReader, listWorkloads } from '../../../kube/api/reader.ts'
import { countReady, nodeReadiness, podReadiness } from '../../../kube/api/readiness.ts'
import { type BootInfo, bootScript, findStaleStatus, parseBootInfo } from '../../../kube/nodes/node-reported.ts'
import { expectPresent } from '../../../kube/nodes/target.ts'
import { testAdmissionWebhooks, testNetwork, testSystems } from '../../steps/cluster/requests.ts'
import { readExpiries } from '../status/control-plane.ts'

/** The requests that end `up` and `status`. All other parts are objects. */
export const requestsPart = 'requests'

/** Why each part does not work; empty for one that does. */
type Problems = ReadonlyMap<string, string>

interface Observed {
  readonly nodes: readonly Node[]
  readonly pods: readonly Pod[]
  readonly workloads: readonly AnyObject[]
  /** Of the nodes whose hosts run. */
  readonly boots: ReadonlyMap<string, BootInfo>
}

/** After a boot, the API shows the earlier state until the kubelets have reported. */
export function judgeObjects({ nodes, pods, workloads, boots }: Observed): Problems {
  function judgeNode(node: Node): string {
    const { name } = node.metadata
    const [boot, own] = [boots.get(name), pods.filter(({ spec }) => spec.nodeName === name)]
    return boot ? findStaleStatus(boot, node, own) || nodeReadiness(node).why : 'its host does not run'
  }
  function judgeWorkload(workload: AnyObject): string {
    const status = (workload.status ?? {}) as { replicas?: number; desiredNumberScheduled?: number }
    const [ready, wanted] = [countReady(workload), status.replicas ?? status.desiredNumberScheduled ?? 0]
    return ready < wanted ? `${ready} of ${wanted} pods are ready` : ''
  }
  const judge = <T extends KubeObject>(objects: readonly T[], findProblem: (object: T) => string) =>
    objects.map(object => [showRef(refOf(object)), findProblem(object)] as const)
  // A pod that has failed, as one with restartPolicy: Never does at a shutdown, does not come back.
  const living = pods.filter(({ spec, status }) => status.phase !== 'Failed' && boots.has(spec.nodeName ?? ''))
  return new Map([
    ...judge(nodes, judgeNode),
    ...judge(living, pod => podReadiness(pod).why),
    ...judge(workloads, judgeWorkload),
  ])
}

const readerOf = async (run: Run): Promise<ClusterReader> =>
  expectPresent(await run.hosts.api(cluster), 'The cluster').reader

async function readProblems(run: Run): Promise<Problems> {
  const reader = await readerOf(run)
  const [nodes, pods, workloads] = await Promise.all([
    reader.list<Node>({ apiVersion: 'v1', kind: 'Node' }),
    reader.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }),
    listWorkloads(reader),
  ])
  const boots = nodes.map(async ({ metadata: { name } }) => {
    const answer = await run.reach().readOn(name, bootScript)
    return answer.is === 'present' ? [[name, parseBootInfo(answer.state)] as const] : []
  })
  return judgeObjects({ nodes, pods, workloads, boots: new Map((await Promise.all(boots)).flat()) })
}

async function findFailedRequest(run: Run): Promise<string | undefined> {
  const reader = await readerOf(run)
  const [failed] = (await Promise.all([testNetwork(run, reader), testAdmissionWebhooks(run, reader)])).flat()
  return (failed ?? (await testSystems(run))[0])?.message
}

const hasControlPlane = (run: Run): boolean =>
  run.hosts.inGroup(controlPlaneGroup).some(host => run.hosts.found.get(host)?.is === 'running')

const lookupLimitSeconds = 30

/** What does not answer in time counts as not working: a broken lab is saved too. */
export async function listWorkingParts(run: Run): Promise<readonly string[]> {
  if (run.options.check || !hasControlPlane(run)) return []
  const limit = withTimeout(run.signal, lookupLimitSeconds * 1000)
  const inTime = <T>(work: Promise<T>): Promise<T> => unlessAborted(limit, work, () => undefined)
  const working: string[] = []
  await withPlay(run, 'Note what works', [cluster.name], async () => {
    try {
      for (const [part, problem] of await inTime(readProblems(run))) if (!problem) working.push(part)
      if (!run.lab.manualCluster && !(await inTime(findFailedRequest(run)))) working.push(requestsPart)
    } catch {
      run.signal.throwIfAborted()
    }
  })
  return working
}

async function findRegression(run: Run, working: readonly string[]): Promise<string | undefined> {
  const problems = await readProblems(run)
  const part = working.find(part => problems.get(part))
  if (part) return `${part}: ${problems.get(part)}`
  return working.includes(requestsPart) ? findFailedRequest(run) : undefined
}

function describeError(error: unknown): string {
  const { message, cause } = failureOf(error)
  return cause ? `${message}: ${cause}` : message
}

/** Those of systems last 90 days. kubeadm's expire together after a year, and the API server then does not even start. */
async function haveCertificatesExpired(run: Run): Promise<boolean> {
  if ((await readExpiries(run)).some(({ at }) => at.getTime() < Date.now())) return true
  const access = await fetchAdminConf(run.reach()).catch(() => undefined)
  const certificate = access?.is === 'present' ? parseCertificate(access.state.conf.cert) : undefined
  return certificate !== undefined && Date.parse(certificate.validTo) < Date.now()
}

const isExpiry = (problem: string): boolean => /certificate (has )?expired/i.test(problem)

const limitSeconds = 600

/** Throws `lab-not-ready` if they do not come back, as happens to what relied on a setting that a boot undoes. */
export async function awaitWorkingParts(run: Run, working: readonly string[]): Promise<void> {
  if (working.length === 0 || !hasControlPlane(run)) return
  const renewal = run.lab.manualCluster ? 'kubeadm certs renew all' : commandFor(run.lab, 'up')
  const adviseRenewal = () => run.ending.remind(`The lab's certificates have expired. To renew them: ${renewal}`)
  if (await haveCertificatesExpired(run)) return adviseRenewal()
  const onChange = (problem: string) =>
    run.reach().waiting(cluster.name, 'what worked before (Ctrl-C is safe)', limitSeconds, problem)
  const problem = await withPlay(run, 'Wait for the cluster', [cluster.name], () =>
    pollUntil({ limitSeconds, everySeconds: 3, signal: run.signal, onChange }, async () => {
      const problem = (await findRegression(run, working).catch(describeError)) ?? ''
      return problem === '' || isExpiry(problem) ? problem : notYet(problem)
    }),
  )
  if (!problem) return
  if (isExpiry(problem)) return adviseRenewal()
  throw new AndamioError({
    code: 'lab-not-ready',
    message: 'The hosts run, but the cluster does not work as it did before the save',
    cause: problem,
    next: `Find the cause: ${commandFor(run.lab, 'status')}`,
  })
}

const podsLimitSeconds = 90

/**
 * Precedes a drill's fault: a stopped kubelet leaves its pods running, and a starting pod turns IP forwarding on again.
 * Gives up quietly, because the student may have broken more. Its output must not name the nodes.
 */
export async function awaitPodsOn(run: Run, nodes: readonly string[]): Promise<void> {
  async function haveStarted(): Promise<boolean> {
    const problems = await readProblems(run)
    const pods = await (await readerOf(run)).list<Pod>({ apiVersion: 'v1', kind: 'Pod' })
    const own = pods.filter(({ spec }) => nodes.includes(spec.nodeName ?? '')).map(pod => showRef(refOf(pod)))
    return [...nodes.map(name => `Node ${name}`), ...own].every(part => !problems.get(part))
  }
  await withPlay(run, 'Resume the drill', [cluster.name], () => {
    run.reach().waiting(cluster.name, 'pods to start', podsLimitSeconds)
    return pollUntil({ limitSeconds: podsLimitSeconds, everySeconds: 3, signal: run.signal }, async () =>
      (await haveStarted().catch(() => false)) ? undefined : notYet(),
    )
  })
}
