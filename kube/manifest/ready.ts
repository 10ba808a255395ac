import { AndamioError } from '../../engine/errors.ts'
import { commandFor } from '../../engine/inventory/command-for.ts'
import { absent, present, type Resource, type WillChange } from '../../engine/resource/resource.ts'
import { cluster } from '../api/cluster.ts'
import { gatewayKindOf } from '../api/kinds.ts'
import { type AnyObject, type Node, type Pod, refOf } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import { countReady, podState } from '../api/readiness.ts'
import type { ClusterWriter, ConditionResult } from '../api/writer.ts'
import { isSchedulable } from '../nodes/labels.ts'
import type { Catalog, Declared } from './catalog.ts'
import { blockingEventPattern, isOwnedBy, isReplaceable, readPods } from './diagnosis.ts'
import { readGatewayStatus } from './gateway/status.ts'
import { snapshotCluster, type Watch } from './judge/cluster.ts'
import { describeFailure, isFaulty } from './judge/pod-failures/cause.ts'
import { type Nodes, readTime } from './judge/pod-failures/evidence.ts'
import { type AppProblem, isFailure, showProblem } from './judge/problem.ts'
import { appOf, narrow, type Snapshot, type Workload } from './judge/snapshot.ts'
import { isInLongBackOff } from './judge/timing.ts'
import { judge, mayCause } from './judge/verdict.ts'
import { hasStandby } from './judge/workload-rules.ts'
import { fieldAt } from './read/parsed.ts'
import { isObserved, isPausedByHand, type Status, statusOf, waitsOnlyForSchedulableNodes } from './status.ts'

/** Objects that are not ready, with the reason; also those that are `shortOfNodes`. */
type Reasons = { readonly [object: string]: string }

/** Ready, until a join gives it another node: a new Node has neither the cordon nor the taints of the old one. */
const shortOfNodes: Status = { ready: true, why: 'it has a pod on each schedulable node' }

const joinsNode = (will: WillChange): boolean => will.earlier?.().some(({ kind }) => kind === 'kubeadm-join') ?? false

interface Found {
  readonly declared: Declared
  readonly live: AnyObject | undefined
  readonly status: Status
}

function readAll(reader: ClusterReader, objects: readonly Declared[]): Promise<readonly Found[]> {
  const all = objects.map(async (declared): Promise<Found> => {
    const live = await reader.find(declared.ref)
    return {
      declared,
      live,
      status: live ? await readStatus(reader, declared, live) : { ready: false, why: 'it is missing' },
    }
  })
  return Promise.all(all)
}

const listNodes = (reader: ClusterReader) => reader.list<Node>({ apiVersion: 'v1', kind: 'Node' })

async function readStatus(reader: ClusterReader, declared: Declared, live: AnyObject): Promise<Status> {
  const status = (await readGatewayStatus(reader, live)) ?? statusOf(live)
  if (status.ready || !isObserved(live)) return status
  if (!declared.bundle.numbered && countReady(live) > 0) {
    const [{ current, outdated }, now] = await Promise.all([readPods(reader, live), readTime(reader)])
    if (hasStandby({ declared, live, pods: current, outdated }, now)) return { ready: true, why: '' }
  }
  if (!waitsOnlyForSchedulableNodes(live)) return status
  const count = (...path: readonly string[]): number => Number(fieldAt(live, path) ?? 0)
  const schedulable = (await listNodes(reader)).filter(isSchedulable).length
  return schedulable < count('spec', 'replicas') && count('status', 'availableReplicas') >= schedulable
    ? shortOfNodes
    : status
}

/** When the first of the waits that share a limit has begun, by `performance.now()`. */
export interface Clock {
  began?: number
}

interface WaitOptions {
  readonly catalog: Catalog
  readonly limitSeconds: number
  readonly clock: Clock
  /** Shared by the waits of a run, so that the time of one counts for the next. */
  readonly watch: Watch
  /** Called once if a pod cannot be scheduled: a workload that is yet to be pruned may be using the capacity. */
  freeCapacity(on: ClusterWriter): Promise<void>
  /** Called while objects stay unready, to remove a cause that waiting would not resolve. */
  unblock?(on: ClusterWriter): Promise<void>
}

/** Waits until the objects of one stage are ready. */
export function manifestReady(
  stage: string,
  objects: readonly Declared[],
  wait: WaitOptions,
): Resource<Reasons, ClusterWriter> {
  return {
    kind: 'manifest-ready',
    id: stage,
    waits: true,
    probe: {
      of: 'api',
      target: cluster,
      async read(reader: ClusterReader) {
        const notable = (await readAll(reader, objects)).filter(
          ({ status }) => !status.ready || status === shortOfNodes,
        )
        return present(Object.fromEntries(notable.map(({ declared, status }) => [declared.id, status.why])))
      },
    },
    // An object that was ready at the start of the play may be unready after it is applied.
    after: objects.map(({ id }) => ({ kind: 'manifest', id })),
    diff(current, will) {
      function needsWait({ id }: Declared): boolean {
        if (current.is === 'absent' || will.change({ kind: 'manifest', id })) return true
        return current.state[id] === shortOfNodes.why ? joinsNode(will) : id in current.state
      }
      return objects.filter(needsWait).map(({ id }) => ({ attribute: id, before: 'not ready', after: 'ready' }))
    },
    async apply(on) {
      const { clock, limitSeconds } = wait
      clock.began ??= performance.now()
      const left = Math.round(limitSeconds - (performance.now() - clock.began) / 1000)
      const rollout = new Rollout(on, objects, wait)
      await on
        .until(`${stage} to be ready`, Math.max(left, Math.min(limitSeconds, leastSeconds)), () => rollout.poll())
        .catch((error: unknown) => Promise.reject(rollout.explain(error)))
    },
  }
}

/** A wait that has no time left still gets this much, to find its cause. */
const leastSeconds = 10

/** Each object that is examined costs a few requests at each poll. */
const maxExamined = 12

/** A healthy rollout is often over by then, and examining it would slow a small control plane down. */
const secondsBeforeExamining = 3

/** The controllers still scale a paused Deployment and replace its pods, which takes a moment to show. */
const pausedSeconds = 20

/** Time for an operator to create what a rejected Gateway lacks, such as its certificate. */
const rejectedSeconds = 20

/** The bundled systems are known to listen, and a small node that starts them has no CPU to spare. */
const noNodes: Nodes = { readOn: async () => absent }

/** Follows the objects of one wait: shows what the judge finds, and fails when waiting cannot help. */
class Rollout {
  readonly #on: ClusterWriter
  readonly #objects: readonly Declared[]
  readonly #wait: WaitOptions
  /** When each warning was first due. */
  readonly #seen = new Map<string, number>()
  readonly #shown = new Set<string>()
  /** Since when a paused Deployment has had no pod that is starting. */
  readonly #stalled = new Map<Declared, number>()
  /** Since when only Gateways and routes have been left, one of them rejected. */
  #rejectedSince: number | undefined
  #hasFreedCapacity = false
  /** Of the last poll: the first object that was not ready, and the problems that hold up the wait, causes first. */
  #unready: Declared | undefined
  #problems: readonly AppProblem[] = []

  constructor(on: ClusterWriter, objects: readonly Declared[], wait: WaitOptions) {
    this.#wait = wait
    this.#on = on
    this.#objects = objects
  }

  get #isOfSystem(): boolean {
    return this.#objects.some(({ bundle }) => bundle.numbered)
  }

  get #lab() {
    return { asked: { inventory: this.#wait.catalog.inventory } }
  }

  /** Adds to an app's timeout where the object is declared, and what is known of its failure. */
  explain(error: unknown): unknown {
    const [problem] = this.#problems
    const declared = problem?.declared ?? this.#unready
    if (!(error instanceof AndamioError) || error.failure.code !== 'wait-timeout') return error
    if (!declared || declared.bundle.numbered) return error
    const known = problem && {
      cause: showProblem(problem),
      stderr: problem.stderr ?? [],
      next: addSentence(problem.next, 'If it only needs more time, run the command again.'),
    }
    // This wait got only the rest of the limit.
    const message = error.failure.message.replace(/\d+/, `${this.#wait.limitSeconds}`)
    return new AndamioError({ ...error.failure, message, place: declared.place, ...known })
  }

  async poll(): Promise<ConditionResult> {
    const all = await readAll(this.#on, this.#objects)
    const unready = all.filter(({ status }) => !status.ready)
    if (unready.length === 0 && (this.#isOfSystem || this.#problems.length === 0)) return true
    this.#unready = unready[0]?.declared
    this.#checkRejections(unready)
    const failed = unready.filter(({ status }) => status.failed)
    const examined = [...new Set([...failed, ...unready])].slice(0, maxExamined)
    const isDue =
      failed.length > 0 || performance.now() - (this.#wait.clock.began ?? 0) >= secondsBeforeExamining * 1000
    const snapshot = isDue ? await this.#examine([...examined, ...all.filter(({ status }) => status.ready)]) : undefined
    const reasons = await Promise.all(examined.map(found => this.#attend(found, snapshot)))
    if (unready.length > examined.length) reasons.push(`and ${unready.length - examined.length} more`)
    if (reasons.length > 0) return reasons.join(' | ')
    // A container without a readiness probe is ready for a moment between two crashes.
    const restarted = snapshot?.workloads.find(({ failure }) => failure?.evidence.crash)
    return !restarted || `${restarted.declared.id}: it has only just restarted`
  }

  async #examine(found: readonly Found[]): Promise<Snapshot> {
    const { catalog, watch } = this.#wait
    await this.#wait.unblock?.(this.#on)
    const hosts = this.#isOfSystem ? noNodes : this.#on
    const lab = await snapshotCluster(this.#on, hosts, { lab: this.#lab, catalog }, found)
    const snapshot = narrow(lab, appOf(this.#objects[0] as Declared))
    const failing = snapshot.workloads.filter(
      ({ live, failure }) => live && !isPausedByHand(live) && (failure || statusOf(live).failed),
    )
    this.#problems = []
    // The ports and the history cost the nodes some work, and only a failure needs them.
    if (failing.length > 0) for (const seen of await watch.follow(hosts, [snapshot])) await this.#judge(seen, failing)
    return snapshot
  }

  /** Does what an object that is not ready needs, and returns why it is not. */
  async #attend({ declared, live, status }: Found, snapshot: Snapshot | undefined): Promise<string> {
    const workload = snapshot?.workloads.find(each => each.declared === declared)
    if (!snapshot || !workload || !live) return `${declared.id}: ${status.why}`
    const { pods, outdated = [], failure, reasons = [] } = workload
    await this.#unblockStatefulSet(live, outdated, snapshot.now)
    if (isPausedByHand(live)) this.#checkPaused(declared, status, pods, snapshot.now)
    const reason = `${declared.id}: ${[status.why, ...(failure ? [describeFailure(failure)] : reasons)].join('; ')}`
    if (!failure && blockingEventPattern.test(reason)) this.#warnOnce(`${declared.id} is blocked`, reason)
    return reason
  }

  /** Throws the first final problem of a failing workload, or of what it needs, and shows the others. */
  async #judge(snapshot: Snapshot, failing: readonly Workload[]): Promise<void> {
    if (failing.some(({ failure }) => failure?.cause.needsCapacity) && !this.#hasFreedCapacity) {
      this.#hasFreedCapacity = true
      await this.#wait.freeCapacity(this.#on)
    }
    const findOwner = ({ declared }: AppProblem) => failing.find(workload => workload.declared === declared)
    const findVictim = (problem: AppProblem) =>
      findOwner(problem) ?? failing.find(workload => !this.#isOfSystem && mayCause(problem, workload, snapshot))
    this.#problems = judge(snapshot).problems.filter(problem => !problem.isUnknown && findVictim(problem))
    const final = this.#problems.find(isFailure)
    const victim = final && findVictim(final)
    if (final && victim) {
      const cause = findOwner(final) ? (final.cause ?? '') : showProblem(final)
      const { stderr = [] } = this.#problems.find(({ declared }) => declared === victim.declared) ?? {}
      throw failure({ ...victim.declared, place: (final.declared ?? victim.declared).place }, cause, stderr, final.next)
    }
    for (const problem of this.#problems) {
      const { object, cause, stderr = [], next } = problem
      const workload = findOwner(problem)
      if (!workload?.failure || !cause || (await this.#replaceBackedOff(workload, snapshot))) continue
      const text = [`${workload.declared.id}: ${cause}`, ...stderr, next].join('\n')
      this.#warnOnce(`${object} ${next}`, text, workload.failure.cause.warnAfterSeconds)
    }
  }

  #checkRejections(unready: readonly Found[]): void {
    const [first, ...others] = unready.filter(({ status }) => status.rejected)
    if (!first || !unready.every(({ declared }) => gatewayKindOf(declared.ref))) {
      this.#rejectedSince = undefined
      return
    }
    this.#rejectedSince ??= performance.now()
    if (performance.now() - this.#rejectedSince < rejectedSeconds * 1000) return
    const evidence = others.map(({ declared, status }) => `${declared.id}: ${status.why}`)
    throw failure(
      first.declared,
      first.status.why,
      evidence,
      'Correct it with the help of docs/systems/platform.md#gateway-api.',
    )
  }

  #checkPaused(declared: Declared, { why }: Status, pods: readonly Pod[], now: number): void {
    const isStarting = pods.some(pod => !podState(pod).ready && !isFaulty(pod, now))
    if (isStarting || !this.#stalled.has(declared)) this.#stalled.set(declared, performance.now())
    if (performance.now() - (this.#stalled.get(declared) ?? 0) < pausedSeconds * 1000) return
    const { namespace = '', name } = declared.ref
    const resume = commandFor(this.#lab, 'kubectl', '-n', namespace, 'rollout', 'resume', `deployment/${name}`)
    throw new AndamioError({
      code: 'workload-failed',
      message: `${declared.id} cannot become ready`,
      place: declared.place,
      cause: `its rollout is paused, with ${why}`,
      next: `Resume it, then run the command again: ${resume}`,
    })
  }

  /** A new pod shows at once whether the cause is still there. Returns whether it has deleted the failing one. */
  async #replaceBackedOff({ declared, failure }: Workload, snapshot: Snapshot): Promise<boolean> {
    if (declared.bundle.numbered || failure?.cause.seconds === undefined) return false
    const { pod } = failure.evidence
    if (!isInLongBackOff(snapshot, failure) || !(await isReplaceable(this.#on, pod))) return false
    await this.#on.delete(refOf(pod), pod.metadata.uid)
    this.#on.notify('info', `Replaced pod ${pod.metadata.name}, whose next attempt could have been minutes away`)
    return true
  }

  #warnOnce(key: string, text: string, afterSeconds = 0): void {
    const since = this.#seen.getOrInsert(key, performance.now())
    if (this.#shown.has(key) || performance.now() - since < afterSeconds * 1000) return
    this.#shown.add(key)
    this.#on.notify('warning', text, { transient: true })
  }

  /** A StatefulSet waits for a broken pod to become ready before replacing it, even if the template is now fixed. */
  async #unblockStatefulSet(set: AnyObject, outdated: readonly Pod[], now: number): Promise<void> {
    const strategy = fieldAt(set, ['spec', 'updateStrategy'])
    const updatesAll =
      fieldAt(strategy, ['type']) === 'RollingUpdate' && !fieldAt(strategy, ['rollingUpdate', 'partition'])
    if (set.kind !== 'StatefulSet' || !updatesAll) return
    const isBroken = (pod: Pod): boolean =>
      !podState(pod).ready && !pod.metadata.deletionTimestamp && (pod.status.phase === 'Pending' || isFaulty(pod, now))
    for (const pod of outdated)
      if (isOwnedBy(pod, set) && isBroken(pod)) await this.#on.delete(refOf(pod), pod.metadata.uid)
  }
}

/** After the first line, unless that ends with a command. Further lines are alternatives. */
const addSentence = (advice: string, sentence: string): string =>
  /^.*\.(\n|$)/.test(advice) ? advice.replace(/$/m, ` ${sentence}`) : `${advice}\n${sentence}`

const failure = ({ id, place }: Declared, cause: string, evidence: readonly string[], next: string): AndamioError =>
  new AndamioError({
    code: 'workload-failed',
    message: `${id} cannot become ready`,
    place,
    cause,
    stderr: evidence,
    next: addSentence(next, 'Then run the command again.'),
  })
