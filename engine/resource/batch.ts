/** A step that all members of a batch share. Resolves when it is done. */
type SharedStep = () => Promise<void>

/**
 * Runs `work` for all members concurrently, and returns when all have ended. Each may await `shared` once; it runs a
 * single time, when every member is waiting for it or has ended.
 */
export async function runBatch<M, R>(
  members: readonly M[],
  work: (member: M, shared: SharedStep) => Promise<R>,
  shared: () => Promise<unknown>,
): Promise<ReadonlyMap<M, Promise<R>>> {
  const results = new Map<M, Promise<R>>()
  let done: Promise<unknown> | undefined
  const arrivals: readonly Promise<unknown>[] = members.map(
    member =>
      new Promise(arrive => {
        async function join(): Promise<void> {
          arrive(member)
          done ??= Promise.all(arrivals).then(shared)
          await done
        }
        const result = Promise.resolve().then(() => work(member, join))
        result.then(arrive, arrive)
        results.set(member, result)
      }),
  )
  await Promise.allSettled(results.values())
  return results
}

export function takeWhile<T>(items: readonly T[], predicate: (item: T) => boolean): readonly T[] {
  const end = items.findIndex(item => !predicate(item))
  return end < 0 ? items : items.slice(0, end)
}
