// When `up --watch` asks whether the app works, and which answers it prints.
import { EventEmitter, once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import type { Failure } from '../../../engine/report/events.ts'

interface Following {
  /** Emits `health` when a pod has changed. */
  readonly pods: EventEmitter
  /** Emits `synced` when containers have got files. */
  readonly live: EventEmitter
  readonly signal: AbortSignal
  /** Undefined if the app works. */
  readFailure(): Promise<Failure | undefined>
  /** Like `readFailure`, with the checks of the app's test that may change data. Undefined if it has none. */
  readonly runTest?: (() => Promise<Failure | undefined>) | undefined
  print(failure: Failure | undefined): void
}

/** A program gets `notice` to see its files before it is asked, and `reload` to load them. */
const defaultMs = { notice: 1000, reload: 10_000, retry: 2000 }

/** Prints the verdict after each edit, and whenever it changes. */
export async function followVerdict(following: Following, ms = defaultMs): Promise<void> {
  const { pods, live, signal, readFailure, runTest, print } = following
  const causes = new EventEmitter()
  let printed: string | undefined
  let since = 0
  // The test runs after an edit until the program has had its time to reload. Its last result then stands.
  let isTestDue = false
  let testFailure: Failure | undefined
  const noteCause = () => {
    since = performance.now()
    causes.emit('cause')
  }
  pods.on('health', noteCause)
  live.on('synced', () => {
    printed = undefined
    isTestDue = true
    noteCause()
  })
  const awaitCause = () => once(causes, 'cause', { signal })
  const pauseUntil = (time: number) => pause(Math.max(0, time - performance.now()), undefined, { signal })
  await awaitCause()
  for (;;) {
    while (performance.now() < since + ms.notice) await pauseUntil(since + ms.notice)
    const [asked, hasReloaded] = [since, performance.now() > since + ms.reload]
    const appFailure = await readFailure()
    const isTested = isTestDue && !appFailure
    if (isTested) testFailure = await runTest?.()
    // The answer may be about the files before an edit.
    if (since !== asked) continue
    if (isTested && hasReloaded) isTestDue = false
    const failure = appFailure ?? testFailure
    const summary = failure?.message ?? ''
    if (summary !== printed && (!failure || hasReloaded)) {
      print(failure)
      printed = summary
    }
    if (failure) await pause(printed === summary ? 5 * ms.retry : ms.retry, undefined, { signal })
    // An early answer may come from the old process, and no pod changes if the new one fails under a supervisor.
    else await Promise.race([awaitCause(), ...(hasReloaded ? [] : [pauseUntil(since + ms.reload)])])
  }
}
