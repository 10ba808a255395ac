/** What a list is converged on, and the last look at it. */
import type { UploadEntry } from '../connection/connection.ts'
import type { Change, Json } from '../report/events.ts'
import { notConverged, stateUnknown } from './converge-errors.ts'
import { splitAnswers } from './parts.ts'
import type { Probeable } from './probe-runner.ts'
import {
  type Absent,
  type Answer,
  type AnyResource,
  type AroundHooks,
  type Present,
  remainingChanges,
} from './resource.ts'

export interface ListTarget {
  readonly check: boolean
  /** In check mode: whether its answer is predicted from the disk image. */
  assumed?(resource: AnyResource): boolean
  /** Probes resources again in one round trip. */
  ask(resources: readonly AnyResource[]): Promise<ReadonlyMap<AnyResource, Answer<Json>>>
  /** Returns a writer whose next upload also writes `bundle`. */
  writerFor(resource: AnyResource, bundle: readonly UploadEntry[]): Promise<unknown>
  /** Awaited before a resource is applied. True if another run may have changed something since the last answers. */
  claim?(resource: AnyResource): Promise<boolean>
  /** Asks for consent if these changes lose data. Throws if the user declines. */
  readonly consent?: ((changes: readonly Change[]) => Promise<void>) | undefined
  /** Reads texts in one round trip; set only if diffs are shown. */
  readText?(asked: readonly Probeable[]): Promise<ReadonlyMap<Probeable, Answer<Json>>>
  /** Receives the resources that `parent` has expanded to, and returns those to converge. */
  onExpand?(parent: AnyResource, children: readonly AnyResource[]): readonly AnyResource[]
  /** Receives the parts of `whole` that have joined the list. */
  onSplit?(whole: AnyResource, parts: Iterable<AnyResource>): void
  /** Resources that earlier plays of the run have changed on this target, or would change; this list adds its own. */
  readonly changed: Set<string>
  readonly signal?: AbortSignal
  readonly surroundings?: AroundHooks
}

/** Probes everything once more after the last apply, to detect resources that were broken by later ones. */
export async function verifyAll(list: readonly AnyResource[], target: ListTarget): Promise<void> {
  const differing = await findDiffs(list, target)
  for (const [resource, { answer, changes }] of differing) {
    if (!resource.waits) continue
    await target.consent?.(changes)
    await resource.apply((await target.writerFor(resource, [])) as never, answer)
  }
  const stillDiffering = [...differing.keys()].some(({ waits }) => waits) ? await findDiffs(list, target) : differing
  for (const [resource, { changes }] of stillDiffering) throw notConverged(resource, changes)
}

type Diff = { readonly answer: Present<Json> | Absent; readonly changes: readonly Change[] }

/** Returns the resources that still differ from their desired state. */
async function findDiffs(list: readonly AnyResource[], target: ListTarget): Promise<ReadonlyMap<AnyResource, Diff>> {
  const differing = new Map<AnyResource, Diff>()
  for (const [resource, answer] of splitAnswers(await target.ask(list))) {
    if (answer.is === 'unknown') throw stateUnknown(resource, answer.why)
    const changes = remainingChanges(resource, answer)
    if (changes.length > 0) differing.set(resource, { answer, changes })
  }
  return differing
}
