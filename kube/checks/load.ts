import { setTimeout } from 'node:timers/promises'
import type { Run } from '../../engine/play/run/run.ts'
import { expect } from '../../engine/play/steps/checks.ts'
import { until } from './cluster-reader.ts'
import { type ConnectOptions, describeRequestError, readBodyPrefix, sendRequest } from './http.ts'

interface Request extends ConnectOptions {
  readonly method?: 'GET' | 'POST' | 'PUT'
  readonly url: string
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string
  /** Requests a second. Default: 10. */
  readonly rate?: number
  /** Multiplies the rate. It is called before each request. */
  rateFactor?(): number
  /** No request is sent while this many are in flight. By default the rate holds however long responses take. */
  readonly concurrency?: number
  /** Milliseconds after which a request has failed. Default: 10,000. */
  readonly limitMs?: number
  /** Gets the beginning of each response with a status below 300. An error that it throws counts as a failure. */
  answered?(text: string): void
}

/** The result of a load test. */
export interface Load {
  readonly requests: number
  readonly failed: number
  /** Number of failures of each kind, such as `status 503`. */
  readonly failures: ReadonlyMap<string, number>
  /** Longest time without a successful response. */
  readonly pauseSeconds: number
}

/**
 * Sends requests from this machine until the action has ended, each on a new connection, as new users do.
 * `https://name.lab.test` needs `ca`, and a worker's IP address as `address`.
 */
export async function underLoad(run: Run, request: Request, action: () => Promise<unknown>): Promise<Load> {
  const { rate = 10, rateFactor = () => 1, concurrency = Infinity } = request
  const failures = new Map<string, number>()
  const sent: Promise<void>[] = []
  let lastGood = performance.now()
  let pause = 0
  const endPause = () => {
    const now = performance.now()
    pause = Math.max(pause, now - lastGood)
    lastGood = now
  }
  let inFlight = 0
  const send = async () => {
    inFlight++
    const failure = await tryRequest(run, request)
    inFlight--
    if (failure === undefined) endPause()
    else failures.set(failure, (failures.get(failure) ?? 0) + 1)
  }

  const stop = new AbortController()
  const sending = (async () => {
    for (;;) {
      await setTimeout(1000 / (rate * rateFactor()), undefined, { signal: stop.signal })
      if (inFlight < concurrency) sent.push(send())
    }
  })().catch(() => undefined)
  try {
    await action()
  } finally {
    stop.abort()
    await sending
    endPause()
    await Promise.all(sent)
  }
  const failed = [...failures.values()].reduce((sum, count) => sum + count, 0)
  return { requests: sent.length, failed, failures, pauseSeconds: pause / 1000 }
}

type Writes = Load & { readonly acknowledged: readonly string[] }

/**
 * Writes before, during and after a fault. `idOf` extracts the id of an acknowledged write from its response, so that
 * the caller can verify it afterwards.
 */
export async function writeDuringFault(
  run: Run,
  { idOf, ...request }: Omit<Request, 'answered'> & { idOf(response: string): string },
  fault: () => Promise<unknown>,
): Promise<Writes> {
  const acknowledged: string[] = []
  const waitForWrites = (targetCount = acknowledged.length + 8) =>
    until(run, 'writes to be acknowledged', 600, async () =>
      acknowledged.length < targetCount ? 'too few so far' : true,
    )
  const answered = (response: string): void => void acknowledged.push(idOf(response))
  const load = await underLoad(run, { method: 'POST', ...request, answered }, async () => {
    await waitForWrites()
    await fault()
    await waitForWrites()
  })
  return { ...load, acknowledged }
}

/** Describes the writes. The check fails unless `kept` has the id of every acknowledged write. */
export function expectNoLostWrites(writes: Writes, kept: readonly string[]): string {
  const unclaimed = new Set(kept)
  // A database that has lost a row may give its number to a later one.
  const lost = writes.acknowledged.filter(id => !unclaimed.delete(id))
  const summary = `${describeLoad(writes)}; ${writes.acknowledged.length} acknowledged, ${lost.length} lost`
  expect(lost.length === 0, summary)
  return summary
}

/** Describes the load. The check fails unless requests were served, with no pause above `maxPauseSeconds`. */
export function expectServed(load: Load, maxPauseSeconds: number): string {
  const summary = describeLoad(load)
  expect(load.failed < load.requests, summary)
  expect(load.pauseSeconds <= maxPauseSeconds, `${summary}; the limit is ${maxPauseSeconds} s`)
  return summary
}

/** Sends one request, and returns the kind of its failure. */
async function tryRequest(run: Run, request: Request): Promise<string | undefined> {
  const { method = 'GET', url, body, limitMs = 10_000, answered, ...others } = request
  try {
    const response = await sendRequest(method, url, {
      ...others,
      ...(body && { body: [Buffer.from(body)] }),
      limitMs,
      run,
    })
    const text = await readBodyPrefix(response)
    if ((response.statusCode ?? 0) >= 300) return `status ${response.statusCode}`
    answered?.(text)
    return undefined
  } catch (error) {
    return describeRequestError(error).replace(`${method} ${url}: `, '')
  }
}

/** `120 requests, 3 failed (3 x status 503), longest pause 0.4 s`. */
export function describeLoad({ requests, failed, failures, pauseSeconds }: Load): string {
  const kinds = [...failures].map(([kind, count]) => `${count} x ${kind}`).join(', ')
  return `${requests} requests, ${failed} failed${kinds && ` (${kinds})`}, longest pause ${pauseSeconds.toFixed(1)} s`
}
