import { AndamioError } from '../../engine/errors.ts'
import { commandFor } from '../../engine/inventory/command-for.ts'
import { absent, present, type Resource, type WillChange } from '../../engine/resource/resource.ts'
import { cluster } from '../api/cluster.ts'
import { gatewayKindOf } from '../api/kinds.ts'
import { type AnyObject, type Node, type Pod, refOf } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import { podState } from '../api/readiness.ts'
import type { ClusterWriter, ConditionResult } from '../api/writer.ts'
import { isSchedulable } from '../nodes/labels.ts'
import { diagnosePods } from '../nodes/pods-ready.ts'
import type { Declared } from './catalog.ts'
import {
  adviseUndo,
  blockingEventPattern,
  isOwnedBy,
  isReplaceable,
  readClaimWarnings,
  readPods,
  readWarnings,
} from './diagnosis.ts'
import { readGatewayStatus } from './gateway/status.ts'
import { describeFailure, findFailure, isFaulty, type PodFailure, rankFailure } from './judge/pod-failures/cause.ts'
import type { Startup } from './judge/pod-failures/certainty.ts'
import { findCrash, type Nodes, quoteEvidence, readTime } from './judge/pod-failures/evidence.ts'
import { findRefusal } from './judge/pod-failures/refusal.ts'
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
    return { declared, live, status: live ? await readStatus(reader, live) : { ready: false, why: 'it is missing' } }
  })
  return Promise.all(all)
}

const listNodes = (reader: ClusterReader) => reader.list<Node>({ apiVersion: 'v1', kind: 'Node' })

async function readStatus(reader: ClusterReader, live: AnyObject): Promise<Status> {
  const status = (await readGatewayStatus(reader, live)) ?? statusOf(live)
  if (status.ready || !waitsOnlyForSchedulableNodes(live) || !isObserved(live)) return status
  const count = (...path: readonly string[]): number => Number(fieldAt(live, path) ?? 0)
  const schedulable = (await listNodes(reader)).filter(isSchedulable).length
  return schedulable < count('spec', 'replicas') && count('status', 'availableReplicas') >= schedulable
    ? shortOfNodes
    : status
}

interface WaitOptions {
  /** For the commands in the advice. */
  readonly inventory?: string | undefined
  readonly limitSeconds: number
  /** Shared by the waits of a run, so that the time of one counts for the next. */
  readonly startup: Startup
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
      const rollout = new Rollout(on, objects, wait)
      await on
        .until(`${stage} to be ready`, wait.limitSeconds, () => rollout.poll())
        .catch((error: unknown) => Promise.reject(rollout.explain(error)))
    },
  }
}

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

interface Failing extends PodFailure {
  readonly declared: Declared
  readonly live: AnyObject
}

/** A numbered file may depend on anything outside its stage, and a Job has its own limit of retries. */
const mayEndWait = ({ declared: { bundle, ref }, evidence, cause }: Failing): boolean =>
  cause.seconds !== undefined && !(cause.isCurable && (bundle.numbered || (ref.kind === 'Job' && evidence.crash)))

/** Follows the objects of one wait: shows each fault when it appears, and fails when waiting cannot help. */
class Rollout {
  readonly #on: ClusterWriter
  readonly #objects: readonly Declared[]
  /** When each cause was first seen. */
  readonly #seen = new Map<string, number>()
  readonly #examineFrom = performance.now() + secondsBeforeExamining * 1000
  readonly #shown = new Set<string>()
  readonly #wait: WaitOptions
  /** Since when a paused Deployment has had no pod that is starting. */
  readonly #stalled = new Map<Declared, number>()
  /** Since when only Gateways and routes have been left, one of them rejected. */
  #rejectedSince: number | undefined
  #hasFreedCapacity = false
  /** Of the last poll: the first object that was not ready, and the failures, likely causes first. */
  #unready: Declared | undefined
  #failures: readonly Failing[] = []

  constructor(on: ClusterWriter, objects: readonly Declared[], wait: WaitOptions) {
    this.#wait = wait
    this.#on = on
    this.#objects = objects
  }

  get #lab() {
    return { asked: { inventory: this.#wait.inventory } }
  }

  /** Adds to an app's timeout where the object is declared, and what is known of its failure. */
  explain(error: unknown): unknown {
    const [found] = this.#failures
    const declared = found?.declared ?? this.#unready
    if (!(error instanceof AndamioError) || error.failure.code !== 'wait-timeout') return error
    if (!declared || declared.bundle.numbered) return error
    const known = found && {
      cause: `${declared.id}: ${describeFailure(found)}`,
      stderr: quoteEvidence(found.evidence),
      next: `${found.cause.next} If it only needs more time, run the command again.`,
    }
    return new AndamioError({ ...error.failure, place: declared.place, ...known })
  }

  async poll(): Promise<ConditionResult> {
    const all = await readAll(this.#on, this.#objects)
    const unready = all.filter(({ status }) => !status.ready)
    if (unready.length === 0) return this.#checkRecovery(all)
    this.#unready = unready[0]?.declared
    this.#checkRejections(unready)
    const failed = unready.find(({ status }) => status.failed)
    if (failed?.live) await this.#fail(failed, failed.live)
    const examined = unready.slice(0, maxExamined)
    const more = unready.length > examined.length ? [`and ${unready.length - examined.length} more`] : []
    if (performance.now() < this.#examineFrom)
      return [...examined.map(({ declared, status }) => `${declared.id}: ${status.why}`), ...more].join(' | ')
    await this.#wait.unblock?.(this.#on)
    const now = await readTime(this.#on)
    const results = await Promise.all(examined.map(object => this.#examine(object, now)))
    this.#failures = results
      .flatMap(({ failing }) => failing ?? [])
      .sort((one, other) => rankFailure(one) - rankFailure(other))
    await this.#checkFailures(this.#failures)
    return [...results.map(({ reason }) => reason), ...more].join(' | ')
  }

  /** A container without a readiness probe is ready for a moment between two crashes. */
  async #checkRecovery(all: readonly Found[]): Promise<ConditionResult> {
    const crashed = this.#failures.filter(found => found.evidence.crash && found.cause.isCurable && mayEndWait(found))
    for (const { declared, live } of all) {
      if (!live || !crashed.some(found => found.declared === declared)) continue
      const [{ current }, now] = await Promise.all([readPods(this.#on, live), readTime(this.#on)])
      if (current.some(pod => findCrash(pod, now))) return `${declared.id}: it has only just restarted`
    }
    return true
  }

  async #fail({ declared, status }: Found, live: AnyObject): Promise<never> {
    const found = await findFailure(
      this.#on,
      this.#on,
      (await readPods(this.#on, live)).current,
      await readTime(this.#on),
    )
    if (!found) throw failure(declared, status.why, await readWarnings(this.#on, live), 'Correct the cause above.')
    throw failure(declared, `${status.why}; ${describeFailure(found)}`, quoteEvidence(found.evidence), found.cause.next)
  }

  async #examine({ declared, live, status }: Found, now: number): Promise<{ reason: string; failing?: Failing }> {
    if (!live) return { reason: `${declared.id}: ${status.why}` }
    const { current, outdated } = await readPods(this.#on, live)
    const pods = [...current, ...outdated]
    await this.#unblockStatefulSet(live, outdated, now)
    if (isPausedByHand(live)) this.#checkPaused(declared, status, pods, now)
    const [found, ...details] = await Promise.all([
      isPausedByHand(live) ? undefined : this.#findFailure(declared, live, current, now),
      pods.length > 0 ? diagnosePods(this.#on, pods) : readWarnings(this.#on, live),
      ...current.slice(-1).map(pod => readClaimWarnings(this.#on, pod)),
    ])
    const reason = `${declared.id}: ${[status.why, ...details.flat()].join('; ')}`
    if (!found && blockingEventPattern.test(reason)) this.#warnOnce(`${declared.id} is blocked`, reason)
    return { reason, ...(found && { failing: { ...found, declared, live } }) }
  }

  #findFailure(
    { bundle }: Declared,
    live: AnyObject,
    pods: readonly Pod[],
    now: number,
  ): Promise<PodFailure | undefined> {
    if (bundle.numbered) return findFailure(this.#on, noNodes, pods, now)
    return pods.length > 0 ? findFailure(this.#on, this.#on, pods, now) : findRefusal(this.#on, live)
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

  /** Shows each failure, and throws the first that is certain. */
  async #checkFailures(failures: readonly Failing[]): Promise<void> {
    if (failures.length === 0) return
    if (failures.some(({ cause }) => cause.needsCapacity) && !this.#hasFreedCapacity) {
      this.#hasFreedCapacity = true
      await this.#wait.freeCapacity(this.#on)
    }
    const { startup } = this.#wait
    const decidable = failures.filter(mayEndWait)
    if (decidable.length > 0) await startup.look(this.#on, this.#on)
    const certain = decidable.find(({ evidence, cause }) => startup.isCertain(evidence, cause))
    if (certain) {
      const { declared, live, evidence, cause } = certain
      const undo = adviseUndo(this.#lab, live, evidence.pod)
      throw failure(declared, describeFailure(certain), quoteEvidence(evidence), cause.next, undo)
    }
    const replaced = await this.#replaceBackedOff(decidable)
    for (const found of failures.filter(each => !replaced.includes(each))) {
      const { declared, evidence, cause } = found
      const lines = [`${declared.id}: ${describeFailure(found)}`, ...quoteEvidence(evidence), cause.next]
      this.#warnOnce(`${declared.id} ${cause.next}`, lines.join('\n'), cause.warnAfterSeconds)
    }
  }

  /** A new pod shows at once whether the cause is still there. Returns the failures whose pods it has deleted. */
  async #replaceBackedOff(failures: readonly Failing[]): Promise<readonly Failing[]> {
    const replaced: Failing[] = []
    for (const found of failures) {
      const { declared, evidence, cause } = found
      const { pod } = evidence
      if (declared.bundle.numbered || !this.#wait.startup.isInLongBackOff(evidence, cause)) continue
      if (!(await isReplaceable(this.#on, pod))) continue
      await this.#on.delete(refOf(pod), pod.metadata.uid)
      this.#on.notify('info', `Replaced pod ${pod.metadata.name}, whose next attempt could have been minutes away`)
      replaced.push(found)
    }
    return replaced
  }

  #warnOnce(key: string, text: string, afterSeconds = 0): void {
    const since = this.#seen.get(key) ?? performance.now()
    this.#seen.set(key, since)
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

const failure = (
  { id, place }: Declared,
  cause: string,
  evidence: readonly string[],
  next: string,
  alternative = '',
): AndamioError =>
  new AndamioError({
    code: 'workload-failed',
    message: `${id} cannot become ready`,
    place,
    cause,
    stderr: evidence,
    next: `${next} Then run the command again.${alternative}`,
  })
