import { AndamioError } from '../../engine/errors.ts'
import { commandFor } from '../../engine/inventory/command-for.ts'
import { present, type Resource, type WillChange } from '../../engine/resource/resource.ts'
import { cluster } from '../api/cluster.ts'
import { gatewayKindOf } from '../api/kinds.ts'
import { type AnyObject, type Node, type Pod, refOf } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import { podReadiness, podState } from '../api/readiness.ts'
import type { ClusterWriter, ConditionResult } from '../api/writer.ts'
import { isConditionTaint, isSchedulable } from '../nodes/labels.ts'
import { findMountFailure, mountAdvice } from '../nodes/mount-failure.ts'
import { diagnosePods } from '../nodes/pods-ready.ts'
import type { Declared } from './catalog.ts'
import {
  adviseUndo,
  blockingEventPattern,
  type Fault,
  faultOf,
  isOwnedBy,
  readClaimWarnings,
  readPodDiagnostics,
  readPods,
  readWarnings,
} from './diagnosis.ts'
import { readGatewayStatus } from './gateway/status.ts'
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
      await on.until(`${stage} to be ready`, wait.limitSeconds, () => rollout.poll())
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

/** Time for an NFS server that is still starting. The first mount that fails after it ends the wait. */
const mountSeconds = 60

/** Follows the objects of one wait: shows each fault when it appears, and fails when waiting cannot help. */
class Rollout {
  readonly #on: ClusterWriter
  readonly #objects: readonly Declared[]
  /** The last fault of each object. It stays between two crashes, while the container runs. */
  readonly #faults = new Map<Declared, { readonly fault: Fault; readonly since: number }>()
  /** When an object was last seen starting without any fault. */
  #lastProgress = performance.now()
  readonly #examineFrom = performance.now() + secondsBeforeExamining * 1000
  readonly #shown = new Set<string>()
  readonly #wait: WaitOptions
  /** Since when a paused Deployment has had no pod that is starting. */
  readonly #stalled = new Map<Declared, number>()
  /** Since when only Gateways and routes have been left, one of them rejected. */
  #rejectedSince: number | undefined
  /** The last failed mount, and since when mounts fail. One from before the wait may have been corrected since. */
  readonly #mounts = new Map<Declared, { earlier: string | undefined; since?: number }>()
  #hasFreedCapacity = false

  constructor(on: ClusterWriter, objects: readonly Declared[], wait: WaitOptions) {
    this.#wait = wait
    this.#on = on
    this.#objects = objects
  }

  get #lab() {
    return { asked: { inventory: this.#wait.inventory } }
  }

  async poll(): Promise<ConditionResult> {
    const unready = (await readAll(this.#on, this.#objects)).filter(({ status }) => !status.ready)
    if (unready.length === 0) return true
    this.#checkRejections(unready)
    if (performance.now() >= this.#examineFrom) await this.#wait.unblock?.(this.#on)
    const failed = unready.find(({ status }) => status.failed)
    const examined = failed ? [failed] : unready.slice(0, maxExamined)
    if (unready.some(({ declared }) => !this.#faults.has(declared))) this.#lastProgress = performance.now()
    const reasons = await Promise.all(examined.map(object => this.#examine(object)))
    if (unready.length > examined.length) reasons.push(`and ${unready.length - examined.length} more`)
    return reasons.join(' | ')
  }

  async #examine({ declared, live, status }: Found): Promise<string> {
    if (!live || (!status.failed && performance.now() < this.#examineFrom)) return `${declared.id}: ${status.why}`
    const { current, outdated } = await readPods(this.#on, live)
    if (status.failed) {
      const pod = current.findLast(pod => !podReadiness(pod).ready)
      const evidence = await (pod ? readPodDiagnostics(this.#on, pod) : readWarnings(this.#on, live))
      throw failure(declared, status.why, evidence, 'Correct the cause above.')
    }
    await this.#unblockStatefulSet(live, outdated)
    const faulty = current.find(faultOf)
    if (isPausedByHand(live)) this.#checkPaused(declared, status, [...current, ...outdated])
    else if (faulty) await this.#checkFault(declared, live, faulty)
    else if (current.every(pod => podState(pod).restarts === 0)) this.#faults.delete(declared)

    await this.#checkMounts(declared, current)

    const pods = [...current, ...outdated]
    const details = await Promise.all([
      pods.length > 0 ? diagnosePods(this.#on, pods) : readWarnings(this.#on, live),
      ...current.slice(-1).map(pod => readClaimWarnings(this.#on, pod)),
    ])
    const reason = `${declared.id}: ${[status.why, ...details.flat()].join('; ')}`
    if (blockingEventPattern.test(reason) && this.#isNew(declared, blockingEventPattern)) this.#warn(reason)
    return reason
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

  #checkPaused(declared: Declared, { why }: Status, pods: readonly Pod[]): void {
    const isStarting = pods.some(pod => !podState(pod).ready && !faultOf(pod))
    if (isStarting || !this.#stalled.has(declared)) this.#stalled.set(declared, performance.now())
    if (performance.now() - (this.#stalled.get(declared) ?? 0) < pausedSeconds * 1000) return
    const { namespace = '', name } = declared.ref
    const resume = commandFor(this.#lab, 'kubectl', '-n', namespace, 'rollout', 'resume', `deployment/${name}`)
    throw new AndamioError({
      code: 'workload-failed',
      message: `${declared.id} cannot become ready`,
      cause: `its rollout is paused, with ${why}`,
      next: `Resume it, then run the command again: ${resume}`,
    })
  }

  async #checkFault(declared: Declared, live: AnyObject, pod: Pod): Promise<void> {
    const fault = faultOf(pod) as Fault
    const why = `pod ${pod.metadata.name}: ${podReadiness(pod).why}`
    const known = this.#faults.get(declared)
    const since = known?.fault === fault ? known.since : performance.now()
    this.#faults.set(declared, { fault, since })
    if (await this.#isFinal(declared, fault, since))
      throw failure(
        declared,
        why,
        await readPodDiagnostics(this.#on, pod),
        fault.next,
        adviseUndo(this.#lab, live, pod),
      )
    if (fault.needsCapacity && !this.#hasFreedCapacity) {
      this.#hasFreedCapacity = true
      await this.#wait.freeCapacity(this.#on)
    }
    if (performance.now() - since >= (fault.warnAfterSeconds ?? 0) * 1000 && this.#isNew(declared, fault.pattern))
      this.#warn([`${declared.id}: ${why}`, ...(await readPodDiagnostics(this.#on, pod)), fault.next].join('\n'))
  }

  /** The bundled systems mount the lab's own export, which may be restarting. */
  async #checkMounts(declared: Declared, pods: readonly Pod[]): Promise<void> {
    if (declared.bundle.numbered) return
    const pod = pods.find(({ status }) => status.phase === 'Pending')
    const failed = pod && (await findMountFailure(this.#on, pod))
    const state = this.#mounts.get(declared) ?? { earlier: failed?.attempt }
    this.#mounts.set(declared, failed ? state : { earlier: undefined })
    if (!failed) return
    const why = `pod ${pod.metadata.name} ${failed.message}`
    if (this.#isNew(declared, /mount/)) this.#warn(`${declared.id}: ${why}`)
    if (failed.attempt === state.earlier) return
    state.earlier = failed.attempt
    state.since ??= performance.now()
    if (performance.now() - state.since >= mountSeconds * 1000) throw failure(declared, why, [], mountAdvice)
  }

  #warn(text: string): void {
    this.#on.notify('warning', text, { transient: true })
  }

  #isNew({ id }: Declared, pattern: RegExp): boolean {
    const key = `${id} ${pattern}`
    const isNew = !this.#shown.has(key)
    this.#shown.add(key)
    return isNew
  }

  async #isFinal({ bundle, ref }: Declared, { seconds, mayBeTransient }: Fault, since: number): Promise<boolean> {
    // A numbered file may depend on anything outside its stage, and a Job has its own limit of retries.
    if (seconds === undefined || (mayBeTransient && (bundle.numbered || ref.kind === 'Job'))) return false
    if (performance.now() - Math.max(since, mayBeTransient ? this.#lastProgress : 0) < seconds * 1000) return false
    return !(await listNodes(this.#on)).some(({ spec }) => spec.taints?.some(isConditionTaint))
  }

  /** A StatefulSet waits for a broken pod to become ready before replacing it, even if the template is now fixed. */
  async #unblockStatefulSet(set: AnyObject, outdated: readonly Pod[]): Promise<void> {
    const strategy = fieldAt(set, ['spec', 'updateStrategy'])
    const updatesAll =
      fieldAt(strategy, ['type']) === 'RollingUpdate' && !fieldAt(strategy, ['rollingUpdate', 'partition'])
    if (set.kind !== 'StatefulSet' || !updatesAll) return
    for (const pod of outdated)
      if (isOwnedBy(pod, set) && faultOf(pod)) await this.#on.delete(refOf(pod), pod.metadata.uid)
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
