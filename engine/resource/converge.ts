import { AndamioError } from '../errors.ts'
import type { Change, Failure, FolderPart, Json, Outcome } from '../report/events.ts'
import { runBatch, takeWhile } from './batch.ts'
import { findFolderEnd, lookAhead, uploadGroupOf } from './bundle.ts'
import { isRescuable, notConverged, stateUnknown } from './converge-errors.ts'
import { type ListTarget, verifyAll } from './list-target.ts'
import { ListedParts, refsOf } from './parts.ts'
import { keyOf, outdatedBy, ProbeAges } from './probe-ages.ts'
import {
  type Absent,
  type Answer,
  type AnyResource,
  isCondition,
  type Present,
  type Ref,
  remainingChanges,
  type WillChange,
} from './resource.ts'
import { hasUndetectedChange, Stamps, sinceLastChange, stampPath } from './stamp.ts'
import { type AddTextDiffs, readTexts } from './text-diffs.ts'

export interface ConvergeResult {
  /** `failed` only if the run continues after the failure. */
  readonly outcome: Outcome
  readonly failure?: Failure
  readonly changes: readonly Change[]
  readonly by?: string
  readonly why?: string
  /** Output of a user's command. */
  readonly output?: string
  /** The failure of a resource within an `attempt`, which does not fail the run. */
  readonly ignored?: Failure
  readonly warnings?: readonly string[] | undefined
  readonly folder?: FolderPart
}

/** What `converge` needs from the enclosing list, including ways to probe again. */
interface ListContext {
  readonly check: boolean
  /** Whether the answer is predicted from the disk image, because the host does not exist yet. */
  assumed?(resource: AnyResource): boolean
  /** The probe result at the play's start. */
  initialAnswer(resource: AnyResource): Answer<Json>
  /** Current probe result: from the play's start if nothing was applied since, else a new probe. */
  currentAnswer(resource: AnyResource): Promise<Answer<Json>>
  /** Probes `resource` again after it was applied, and the resources that depend on it in the same round trip. */
  probeAgain(resource: AnyResource): Promise<Answer<Json>>
  /** Which earlier resources have changed, or would change in check mode. */
  readonly will: WillChange
  /** The applied resource that declares that it alters this one. */
  alteredBy(resource: AnyResource): Ref | undefined
  writerFor(resource: AnyResource): Promise<unknown>
  readonly consent?: ListTarget['consent']
}

const noEarlierChanges: WillChange = { change: () => false }

/**
 * Brings one resource to its desired state, or reports what would change. The only caller of `apply`.
 *
 * Reports all changes since the play's start, including side effects of other resources: a unit that a package started
 * counts as changed, although nothing is left to apply. So check mode and a real run report the same changes.
 */
export async function converge(resource: AnyResource, context: ListContext): Promise<ConvergeResult> {
  const start = context.initialAnswer(resource)
  if (context.check) {
    if (start.is === 'unknown') return { outcome: 'unknown', changes: [], why: start.why }
    const why = resource.unsure?.(start, context.will)
    if (why !== undefined) return { outcome: 'unknown', changes: [], why }
    const changes = resource.diff(start, context.will)
    const refused = refusal(resource, start, changes, context.will)
    if (refused) return refused
    await context.consent?.(changes)
    return {
      outcome: changes.length > 0 ? 'would-change' : context.assumed?.(resource) ? 'assumed' : 'ok',
      changes,
      warnings: resource.warnings?.(start, changes, context.will),
      ...attributeTo(context.alteredBy(resource), changes),
    }
  }

  const now = await context.currentAnswer(resource)
  if (now.is === 'unknown') throw stateUnknown(resource, now.why)
  const will = sinceLastChange(resource, context.will)
  const isPredictable = start.is !== 'unknown' && resource.unsure?.(start, will) === undefined
  const changes = isPredictable ? resource.diff(start, will) : resource.diff(now, noEarlierChanges)
  const undetectedChanges = hasUndetectedChange(resource, now, changes, will) ? will : noEarlierChanges
  const pending = resource.diff(now, undetectedChanges)
  if (pending.length === 0) {
    // Already in its desired state. Differences from the start were applied by earlier resources.
    const warnings = resource.warnings?.(isPredictable ? start : now, changes)
    const outcome = changes.length > 0 ? 'changed' : 'ok'
    return { outcome, changes, warnings, ...attributeTo(context.alteredBy(resource), changes) }
  }

  const refused = refusal(resource, now, pending, noEarlierChanges)
  if (refused) return refused
  await context.consent?.(pending)
  const output = (await resource.apply(await context.writerFor(resource), now, undetectedChanges)) || undefined
  const after = await context.probeAgain(resource)
  if (after.is === 'unknown') throw stateUnknown(resource, after.why)
  const remaining = remainingChanges(resource, after)
  if (remaining.length > 0) throw notConverged(resource, remaining, output)
  const warnings = resource.warnings?.(now, pending)
  // The condition held at the start and holds again, e.g. a health check after a restart, so nothing changed.
  if (isCondition(resource) && changes.length === 0) return { outcome: 'ok', changes, warnings }
  return { outcome: 'changed', changes: changes.length > 0 ? changes : pending, warnings, ...(output && { output }) }
}

/** Converges an already probed resource inside another resource's `apply`. Returns whether it was applied. */
export async function convergeNested(
  resource: AnyResource,
  current: Present<Json> | Absent,
  on: unknown,
): Promise<boolean> {
  const hasChanges = differs(resource, current)
  const failure = hasChanges && resource.refuse?.(current, noEarlierChanges)
  if (failure) throw new AndamioError(failure)
  await (hasChanges ? resource.apply(on, current) : resource.adopt?.(async () => on, current))
  return hasChanges
}

/** Returns a failed verdict if the resource refuses the change, or throws if the host cannot continue. */
function refusal(
  resource: AnyResource,
  current: Present<Json> | Absent,
  changes: readonly Change[],
  will: WillChange,
): ConvergeResult | undefined {
  const failure = changes.length > 0 ? resource.refuse?.(current, will) : undefined
  if (failure && !resource.goesOn?.(current)) throw new AndamioError(failure)
  return failure && { outcome: 'failed', failure, changes: [] }
}

const attributeTo = (by: Ref | undefined, changes: readonly Change[]): { by?: string } =>
  by && changes.length > 0 ? { by: `${by.kind} ${by.id}` } : {}

interface ListListener {
  onStart(resource: AnyResource): void
  onEnd(resource: AnyResource, verdict: ConvergeResult, seconds: number): void
}

export { keyOf }

const refOf = (key: string): Ref => ({ kind: key.slice(0, key.indexOf('\0')), id: key.slice(key.indexOf('\0') + 1) })

/**
 * Converges the resources of one target and play, in order. One round trip probes all of them; if nothing needs to
 * change, it is the only one. Throws the first failure; earlier changes stay.
 */
export async function convergeList(
  list: readonly AnyResource[],
  target: ListTarget,
  listener: ListListener,
): Promise<void> {
  await new ListRun(target, listener).converge(list)
}

const refersTo = (refs: readonly Ref[] | undefined, { kind, id }: Ref): boolean =>
  refs?.some(ref => ref.kind === kind && ref.id === id) ?? false

const differs = (resource: AnyResource, current: Present<Json> | Absent): boolean =>
  resource.diff(current, noEarlierChanges).length > 0

/** One pass over a list, with what is known about each resource so far. */
class ListRun {
  readonly #target: ListTarget
  readonly #listener: ListListener
  readonly #will: WillChange
  #list: readonly AnyResource[] = []
  readonly #start = new Map<AnyResource, Answer<Json>>()
  readonly #latest = new Map<AnyResource, Answer<Json>>()
  readonly #addTextDiffs = new Map<AnyResource, AddTextDiffs>()
  readonly #ages = new ProbeAges()
  readonly #parts = new ListedParts()
  /** Resources with an unknown outcome: they may have the same effects as changed ones. */
  readonly #unknown: Ref[] = []
  /** By key: the last changed resource that declares that it alters this one. */
  readonly #alteredBy = new Map<string, Ref>()
  readonly #stamps = new Stamps(resource => this.#target.writerFor(resource, []))
  /** Resources that were written in a bundle, and stamped with it. */
  readonly #bundled = new Set<AnyResource>()
  readonly #attempts = new Map<symbol, 'failed' | 'may fail'>()
  readonly #failedAlone: AnyResource[] = []
  /** The resource at which the last attempt has failed. */
  #toRescue: AnyResource | undefined
  /** Results of batch members, held until their turn in the list to be reported. */
  readonly #batch = new Map<AnyResource, Promise<ConvergeResult>>()

  constructor(target: ListTarget, listener: ListListener) {
    this.#target = target
    this.#listener = listener
    this.#will = {
      change: other => refsOf(other).some(ref => target.changed.has(keyOf(ref))),
      earlier: () => [...this.#unknown, ...[...target.changed].map(refOf)],
    }
  }

  async converge(list: readonly AnyResource[]): Promise<void> {
    const { surroundings, check } = this.#target
    await this.#insert(0, list)
    const reached: AnyResource[] = []
    // The list grows when a resource expands.
    for (let index = 0; index < this.#list.length; index++) {
      const resource = this.#list[index] as AnyResource
      if (this.#target.signal?.aborted) {
        await this.#reportRestOfBatch()
        throw this.#target.signal.reason
      }
      await surroundings?.advanceTo(resource)
      if (this.#isSkipped(resource)) continue
      const began = performance.now()
      if (resource.parts) await this.#split(resource)
      this.#listener.onStart(resource)
      const verdict = await this.#attempt(resource, index).catch(async (error: unknown) => {
        this.#batch.delete(resource)
        // The listener attributes the error to the resource that started last.
        if (await this.#reportRestOfBatch()) this.#listener.onStart(resource)
        throw error
      })
      this.#batch.delete(resource)
      if (check) await surroundings?.predict(resource, verdict.outcome)
      if (verdict.outcome === 'unknown') this.#unknown.push(resource)
      else if (verdict.outcome !== 'failed' && !verdict.ignored) {
        await this.#followUp(resource, index, verdict)
        if (!resource.expand) reached.push(resource)
      }
      const path = resource.folder
      const folder = path !== undefined && { folder: { path, isLast: this.#list[index + 1]?.folder !== path } }
      this.#report(resource, { ...verdict, ...folder }, (performance.now() - began) / 1000)
    }
    // A fallback may have undone the first steps of its attempt.
    const lasting = reached.filter(resource => !this.#isSkipped(resource) && !this.#isVerified(resource))
    if (this.#ages.hasApplied) await verifyAll(lasting, this.#target)
    await surroundings?.advanceTo(undefined)
  }

  /** A folder takes long to read, so it is not read twice after the last change. */
  #isVerified(resource: AnyResource): boolean {
    return resource.folder !== undefined && !resource.around && !this.#ages.isStale(resource)
  }

  #report(resource: AnyResource, verdict: ConvergeResult, seconds: number): void {
    const changes = this.#addTextDiffs.get(resource)?.(resource, verdict.changes) ?? verdict.changes
    this.#listener.onEnd(resource, { ...verdict, changes }, seconds)
  }

  /** Reports the batch members that were already applied when a list ends early. Returns whether there were any. */
  async #reportRestOfBatch(): Promise<boolean> {
    let hasReported = false
    for (const [member, result] of this.#batch) {
      const verdict = await result.catch((error: unknown): ConvergeResult | undefined =>
        isRescuable(error) ? { outcome: 'failed', failure: error.failure, changes: [] } : undefined,
      )
      if (!verdict) continue
      this.#listener.onStart(member)
      this.#report(member, verdict, 0)
      hasReported = true
    }
    return hasReported
  }

  /** Adds resources to the list, and probes them in one round trip. */
  async #insert(index: number, resources: readonly AnyResource[]): Promise<void> {
    this.#list = [...this.#list.slice(0, index), ...resources, ...this.#list.slice(index)]
    this.#stamps.watch(this.#list, resources)
    await this.#recordStart(await this.#target.ask(resources))
    for (const resource of resources) if (resource.parts) await this.#split(resource)
  }

  /** Adds the parts that differ to the list: at the start, and again at the turn of their whole. */
  async #split(whole: AnyResource): Promise<void> {
    if (this.#ages.isAffected(whole)) await this.#refresh([whole])
    const isAltered = (part: Ref): boolean => this.#alteredBy.size > 0 && this.#alteredBy.has(keyOf(part))
    const { list, added } = this.#parts.add(this.#list, whole, this.#answerOf(whole), isAltered)
    this.#list = list
    this.#stamps.watch(list, [])
    this.#target.onSplit?.(whole, added.keys())
    const unprobed = [...added.keys()].filter(part => !added.get(part))
    const answers = unprobed.length > 0 ? await this.#target.ask(unprobed) : new Map()
    await this.#recordStart(new Map([...added].map(([part, found]) => [part, found ?? answers.get(part)])))
  }

  async #recordStart(answers: ReadonlyMap<AnyResource, Answer<Json>>): Promise<void> {
    const explain = this.#target.readText && (await readTexts(answers, this.#target.readText))
    for (const [resource, answer] of answers) {
      this.#start.set(resource, answer)
      this.#latest.set(resource, answer)
      this.#ages.recordProbe(resource)
      if (explain) this.#addTextDiffs.set(resource, explain)
    }
  }

  /** Skips what a failure blocks, the rest of a failed attempt, and the fallback of one that has not failed. */
  #isSkipped({ attempt, isBlockedBy }: AnyResource): boolean {
    if (isBlockedBy && this.#failedAlone.some(isBlockedBy)) return true
    const state = attempt && this.#attempts.get(attempt.block)
    return attempt?.isFallback ? state === undefined : state === 'failed'
  }

  async #attempt(resource: AnyResource, index: number): Promise<ConvergeResult> {
    const { attempt } = resource
    const { check } = this.#target
    if (attempt?.isFallback && this.#attempts.get(attempt.block) === 'may fail')
      return { outcome: 'unknown', changes: [], why: 'it is applied only if its attempt fails' }
    if (resource.batch !== undefined && !check && !this.#batch.has(resource) && this.#needsChange(resource))
      await this.#convergeBatch(resource, index)
    if (!attempt || attempt.isFallback)
      return (
        this.#batch.get(resource) ??
        this.#convergeOne(resource, index).catch((error: unknown) => this.#failAlone(resource, error))
      )
    try {
      const verdict = await this.#convergeOne(resource, index)
      if (check && verdict.outcome !== 'ok') this.#attempts.set(attempt.block, 'may fail')
      return verdict
    } catch (error) {
      if (!isRescuable(error)) throw error
      this.#attempts.set(attempt.block, 'failed')
      this.#toRescue = resource
      if (!check) await this.#refresh(this.#list.slice(index + 1))
      return { outcome: 'ok', changes: [], ignored: error.failure }
    }
  }

  #failAlone(resource: AnyResource, error: unknown): ConvergeResult {
    if (!(error instanceof AndamioError && resource.failsAlone?.(error.failure))) throw error
    this.#failedAlone.push(resource)
    return { outcome: 'failed', failure: error.failure, changes: [] }
  }

  async #convergeOne(resource: AnyResource, index: number): Promise<ConvergeResult> {
    const target = this.#target
    let companions: readonly AnyResource[] = []
    const verdict = await converge(resource, {
      check: target.check,
      consent: target.consent,
      assumed: asked => target.assumed?.(asked) ?? false,
      will: this.#will,
      initialAnswer: () => this.#start.get(resource) as Answer<Json>,
      currentAnswer: () => this.#currentAnswer(resource, index),
      probeAgain: async () => {
        const bundled = companions.length > 0 ? [resource, ...companions] : []
        await this.#stamps.write(bundled, index)
        for (const member of bundled) this.#bundled.add(member)
        return this.#probeAfterApply(index, [resource, ...companions])
      },
      alteredBy: other => this.#alteredBy.get(keyOf(other)),
      writerFor: async () => {
        // The `before` of an `around` may have changed this host too.
        if (await target.surroundings?.prepareChange(resource)) await this.#refresh(this.#list.slice(index + 1))
        const bundle = uploadGroupOf(this.#list, index, {
          toChange: other => this.#stateToChange(other),
          isInOrder: other => !this.#needsChange(other) && !this.#ages.isAffected(other),
        })
        companions = bundle.map(companion => companion.resource)
        for (const companion of companions) await this.#claimEarly(companion)
        this.#bundled.delete(resource)
        await this.#stamps.writeBefore([resource, ...companions], index)
        const entries = bundle.map(({ entry }) => entry)
        return target.writerFor(resource, entries)
      },
    })
    const cause = target.check && resource.site && verdict.outcome === 'ok' && this.#unpredictableCause(resource)
    return cause ? { outcome: 'unknown', changes: [], why: `${cause.kind} ${cause.id} may change it` } : verdict
  }

  /** Converges the rest of a batch, up to a resource that is refused or unknown, with one probe before and one after. */
  async #convergeBatch(first: AnyResource, index: number): Promise<void> {
    const members = takeWhile(this.#list.slice(index), ({ batch }) => batch === first.batch)
    await this.#refresh(members.filter(member => this.#ages.isStale(member) && this.#needsChange(member)))
    for (const [offset, member] of members.entries()) await this.#currentAnswer(member, index + offset)
    const accepted = takeWhile(members, member => {
      const current = this.#answerOf(member)
      return current.is !== 'unknown' && !member.refuse?.(current, noEarlierChanges)
    })
    const changing = accepted.filter(member => this.#needsChange(member))
    const convergeMember = (member: AnyResource, probeAll: () => Promise<void>) =>
      converge(member, {
        check: false,
        consent: this.#target.consent,
        will: this.#will,
        initialAnswer: () => this.#start.get(member) as Answer<Json>,
        currentAnswer: async () => this.#answerOf(member),
        probeAgain: () => probeAll().then(() => this.#answerOf(member)),
        alteredBy: other => this.#alteredBy.get(keyOf(other)),
        writerFor: () => this.#target.writerFor(member, []),
      })
    const results = await runBatch(changing, convergeMember, () => this.#probeAfterApply(index, [first, ...changing]))
    for (const [member, result] of results) this.#batch.set(member, result)
  }

  /** A dependency whose outcome is unknown, or a command that declares that it alters the resource. */
  #unpredictableCause(resource: AnyResource): Ref | undefined {
    const by = this.#alteredBy.get(keyOf(resource))
    return by?.kind === 'command' ? by : this.#unknown.find(other => refersTo(resource.after, other))
  }

  /** Passes the outcome of a resource on to those after it. */
  async #followUp(resource: AnyResource, index: number, { outcome }: ConvergeResult): Promise<void> {
    const target = this.#target
    const current = this.#answerOf(resource) as Present<Json> | Absent
    if (outcome === 'changed' || outcome === 'would-change') await this.#recordChange(resource, index)
    else if (!target.check) await resource.adopt?.(() => target.writerFor(resource, []), current)
    const children = resource.expand?.(current) ?? []
    if (children.length > 0) await this.#insert(index + 1, target.onExpand?.(resource, children) ?? children)
    const [{ attempt }, failed] = [resource, this.#toRescue]
    const endsRescue = attempt?.isFallback && this.#list[index + 1]?.attempt?.block !== attempt.block
    if (endsRescue && !target.check)
      await failed?.onRescued?.(await target.writerFor(failed, []), this.#answerOf(failed))
  }

  async #recordChange(resource: AnyResource, index: number): Promise<void> {
    const { changed, check } = this.#target
    // Keep the set ordered by most recent change.
    changed.delete(keyOf(resource))
    changed.add(keyOf(resource))
    for (const ref of resource.alters ?? []) this.#alteredBy.set(keyOf(ref), resource)
    if (!this.#stamps.isNeeded(resource, index)) return
    changed.add(keyOf({ kind: 'file', id: stampPath(resource) }))
    if (check) return
    if (!this.#bundled.has(resource)) await this.#stamps.write([resource], index)
    this.#ages.recordStamp(resource)
  }

  /** One that was in order at the start is reported with what differs now, as if it were written in its turn. */
  async #claimEarly(companion: AnyResource): Promise<void> {
    await this.#target.claim?.(companion)
    if (!this.#hasDiffered(companion)) this.#start.set(companion, this.#answerOf(companion))
  }

  async #currentAnswer(resource: AnyResource, index: number): Promise<Answer<Json>> {
    if (this.#ages.isAffected(resource)) await this.#refresh([resource, ...this.#affectedAfter(index)])
    if (this.#ages.isStale(resource) && (this.#needsChange(resource) || this.#isUnsure(resource)))
      await this.#refresh([resource])
    if (this.#answerOf(resource).is === 'unknown') await this.#refresh([resource])
    if (this.#needsChange(resource) && (await this.#target.claim?.(resource)))
      await this.#refresh(this.#list.slice(index))
    return this.#answerOf(resource)
  }

  /** Probes what was applied, the next resource, and those that may have been altered, in one round trip. */
  async #probeAfterApply(index: number, applied: readonly [AnyResource, ...AnyResource[]]): Promise<Answer<Json>> {
    for (const resource of applied) this.#ages.recordApply(resource)
    await this.#refresh([
      ...new Set([...this.#list.slice(index, index + 2), ...this.#affectedAfter(index), ...applied]),
    ])
    return this.#answerOf(applied[0])
  }

  /**
   * Later resources to probe in advance, which saves their round trips. One that is far ahead and not of the same folder,
   * depends on a large folder, or follows another change, waits for its turn: otherwise the time would be quadratic.
   */
  #affectedAfter(index: number): readonly AnyResource[] {
    const later = this.#list.slice(index + 1, Math.max(index + 2 * lookAhead, findFolderEnd(this.#list, index)))
    const isOutdatedSoon = outdatedBy(later, other => this.#needsChange(other))
    return later.filter(
      (other, at) => (other.after?.length ?? 0) <= lookAhead && this.#ages.isAffected(other) && !isOutdatedSoon(at),
    )
  }

  async #refresh(resources: readonly AnyResource[]): Promise<void> {
    for (const [resource, answer] of await this.#target.ask(resources)) {
      this.#latest.set(resource, answer)
      this.#ages.recordProbe(resource)
    }
  }

  #answerOf(resource: AnyResource): Answer<Json> {
    return this.#latest.get(resource) as Answer<Json>
  }

  #isUnsure(resource: AnyResource): boolean {
    const answer = this.#answerOf(resource)
    return answer.is === 'unknown' || resource.unsure?.(answer, this.#will) !== undefined
  }

  #needsChange(resource: AnyResource): boolean {
    const answer = this.#answerOf(resource)
    return answer.is === 'unknown' || differs(resource, answer)
  }

  #hasDiffered(resource: AnyResource): boolean {
    const before = this.#start.get(resource) as Answer<Json>
    return before.is !== 'unknown' && differs(resource, before)
  }

  #stateToChange(resource: AnyResource): Present<Json> | Absent | undefined {
    const now = this.#answerOf(resource)
    if (now.is === 'unknown' || (resource.folder === undefined && !this.#hasDiffered(resource))) return undefined
    return differs(resource, now) && !this.#ages.isAffected(resource) ? now : undefined
  }
}
