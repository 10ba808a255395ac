/** Applies the `before` and `afterwards` of `around` on their hosts, as one host applies its resources. */
import { exitCode } from '../../errors.ts'
import type { Outcome } from '../../report/events.ts'
import { type AnyResource, type AroundHooks, absent, isCondition, type Surround } from '../../resource/resource.ts'
import { removal } from '../../resources/content.ts'
import { RunStopped } from '../ending/stop.ts'
import type { Run } from '../run/run.ts'

/** Converges resources on `host`, under the role that declares `cause`. A failure counts for `host`. */
type Play = (host: string, resources: readonly AnyResource[], cause: AnyResource) => Promise<void>

/** An `around` block that the list has entered and not yet left. */
interface Block {
  readonly surround: Surround
  readonly first: AnyResource
  /** `may change` only in check mode. */
  state: 'unchanged' | 'may change' | 'changing'
}

export class HostAroundHooks implements AroundHooks {
  readonly #run: Run
  readonly #host: string
  readonly #play: Play
  /** Outermost first. */
  readonly #open: Block[] = []

  constructor(run: Run, host: string, play: Play) {
    this.#run = run
    this.#host = host
    this.#play = play
  }

  async advanceTo(resource: AnyResource | undefined): Promise<void> {
    const surrounds = resource?.around ?? []
    for (const block of this.#open.toReversed()) {
      if (surrounds.includes(block.surround)) break
      await this.#leave(block)
      this.#open.pop()
    }
    if (!resource) return
    for (const surround of surrounds.slice(this.#open.length))
      this.#open.push({ surround, first: resource, state: 'unchanged' })
  }

  async prepareChange(resource: AnyResource): Promise<boolean> {
    const unprepared = isCondition(resource) ? [] : this.#open.filter(({ state }) => state !== 'changing')
    for (const block of unprepared) {
      block.state = 'changing'
      this.#run.ending.remindIfEndedEarly(() =>
        this.#open.includes(block) ? this.#describeUnfinished(block) : undefined,
      )
      await this.#apply(block, block.surround.before)
    }
    return unprepared.length > 0
  }

  async predict(resource: AnyResource, outcome: Outcome): Promise<void> {
    if (outcome === 'would-change') await this.prepareChange(resource)
    if (outcome !== 'unknown' || isCondition(resource)) return
    for (const block of this.#open) if (block.state === 'unchanged') block.state = 'may change'
  }

  async #leave(block: Block): Promise<void> {
    const { before, afterwards } = block.surround
    if (block.state === 'may change') {
      const unsure = () => `it depends on whether ${this.#host} changes`
      for (const list of [before, afterwards])
        await this.#apply(
          block,
          list.map(resource => ({ ...resource, unsure })),
        )
      return
    }
    const isPredicted = this.#run.options.check && block.state === 'changing'
    await this.#apply(block, isPredicted ? afterwards.map(resource => predictUndo(before, resource)) : afterwards)
  }

  /** The hosts of a batch take turns, because they may edit the same file. */
  async #apply({ surround, first }: Block, resources: readonly AnyResource[]): Promise<void> {
    const run = this.#run
    for (const host of resources.length > 0 ? surround.on : []) {
      await run.hosts.inTurn(`around on ${host}`, async () => {
        if (!run.results.failures.has(host)) await this.#play(host, resources, first)
      })
      run.signal.throwIfAborted()
      if (run.lease?.refused) throw run.lease.refused
      if (run.results.failures.has(host)) throw new RunStopped(exitCode.failed)
    }
  }

  #describeUnfinished({ surround: { on, before } }: Block): { readonly text: string } {
    const namesOf = (list: readonly AnyResource[]) =>
      list.flatMap(resource => (isCondition(resource) ? [] : `${resource.kind} "${resource.id}"`)).join(', ')
    return {
      text:
        `${this.#host} did not finish, so ${on.join(', ')} may be left with ${namesOf(before)}. ` +
        `The next run in which ${this.#host} succeeds undoes that.`,
    }
  }
}

/** In check mode `before` was not applied, so the resource that undoes it still looks converged. */
const predictUndo = (before: readonly AnyResource[], resource: AnyResource): AnyResource => ({
  ...resource,
  diff(current, will) {
    const changes = resource.diff(current, will)
    const isUndone = before.some(other => !isCondition(other) && will.change(other))
    if (changes.length > 0 || !isUndone || isCondition(resource) || resource.expand) return changes
    const fromAbsent = resource.diff(absent, will)
    return fromAbsent.length > 0 ? fromAbsent : removal()
  },
})
