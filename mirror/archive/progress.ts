import pLimit from 'p-limit'
import type { BuildOptions } from '../build-step.ts'

interface Task {
  readonly task: string
  /** What the items are called in the progress line. */
  readonly unit: string
  readonly concurrency: number
}

/** Calls `work` for each item, and reports the progress. After a failure, waits for the calls under way, and throws. */
export async function forEachWithProgress<Item extends string | { readonly name: string }>(
  { task, unit, concurrency }: Task,
  items: readonly Item[],
  { emit }: Pick<BuildOptions, 'emit'>,
  work: (item: Item) => Promise<unknown>,
): Promise<void> {
  const began = performance.now()
  const progress = () => ({ type: 'progress', task, seconds: (performance.now() - began) / 1000 }) as const
  const errors: unknown[] = []
  let done = 0
  await pLimit(concurrency).map(items, async item => {
    if (errors.length > 0) return
    emit({ ...progress(), detail: typeof item === 'string' ? item : item.name, done, total: items.length, unit })
    await work(item).catch(error => errors.push(error))
    done++
  })
  emit({ ...progress(), ended: errors.length > 0 ? 'failed' : 'ok' })
  if (errors.length > 0) throw errors[0]
}
