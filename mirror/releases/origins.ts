// Asks the makers' servers which parts of the mirror can be downloaded.
import { setTimeout as sleep } from 'node:timers/promises'
import { areDownloadsOff } from '../../engine/connection/downloads-setting.ts'
import { withTimeout } from '../../engine/connection/failures.ts'
import { explainRequestError } from '../../engine/connection/proxy.ts'
import { megabytes } from '../../engine/report/text.ts'
import { RegistryError } from '../../kube/registry/client.ts'
import type { MirrorStep } from '../step.ts'
import { nameOf, type ReleasedPrograms, readPins } from './catalog.ts'
import { releaseLimits } from './fetch.ts'
import { locateRelease, type ReleaseFile, UnusableRelease } from './locate.ts'

type Released = { readonly step: MirrorStep; readonly release: ReleasedPrograms }

/** Why a release cannot be used. */
export interface Unavailable extends Released {
  readonly reason: string
  readonly next?: string
  /** Set if a later attempt may succeed. `unreachable` means that no connection was made, or none was answered. */
  readonly fault?: 'unreachable' | 'transient' | undefined
}

export type Located = Released & { readonly files: readonly ReleaseFile[] }

/** Where a part that has a release comes from: these files, or the compiler. */
export type Origin = Located | Unavailable

export const isUnreachable = (origin: Origin): boolean => 'reason' in origin && origin.fault === 'unreachable'

/** The announcement and the build share one answer, so a silent network costs its timeout once. */
const origins = new WeakMap<ReleasedPrograms, Promise<Origin>>()

export const forgetOrigin = ({ release }: Pick<Origin, 'release'>): void => void origins.delete(release)

/** Node resolves two names at a time, and cannot exit before a queued lookup has had its turn. */
const serversAtOnce = 2

const serverOf = ({ url }: ReleasedPrograms): string => new URL(url).host

/**
 * Asks the makers' servers for the releases of these steps. Those that save the least time are asked only after
 * another has answered or failed. Changes nothing.
 */
export function findOrigins(
  steps: readonly MirrorStep[],
  signal: AbortSignal,
  limits = releaseLimits,
): Promise<readonly Origin[]> {
  const limit = { ...limits, signal, deadline: withTimeout(signal, limits.locateSeconds * 1000) }
  const released = steps.flatMap(step => (step.release ? { step, release: step.release } : []))
  const longestFirst = released.toSorted((one, other) => other.step.coldSeconds - one.step.coldSeconds)
  const firstServers = [...new Set(longestFirst.map(({ release }) => serverOf(release)))].slice(0, serversAtOnce)
  function ask({ step, release }: Released, turn?: Promise<unknown>): Promise<Origin> {
    const origin = origins.get(release) ?? findOrigin({ step, release }, limit, turn)
    origins.set(release, origin)
    return origin
  }
  const first = released.filter(({ release }) => firstServers.includes(serverOf(release))).map(one => ask(one))
  // The caller gets the error of an interrupted run from `Promise.all`.
  const turn = Promise.race(first).catch(() => undefined)
  return Promise.all(released.map(one => ask(one, turn)))
}

type Limit = typeof releaseLimits & { readonly signal: AbortSignal; readonly deadline: AbortSignal }

async function findOrigin(released: Released, limit: Limit, turn?: Promise<unknown>): Promise<Origin> {
  const { release } = released
  const { signal, deadline, locateSeconds, attempts, pauseSeconds } = limit
  if (areDownloadsOff()) return { ...released, reason: 'ANDAMIO_DOWNLOADS is off' }
  const end = performance.now() + locateSeconds * 1000
  await turn
  signal.throwIfAborted()
  if (deadline.aborted)
    return { ...released, fault: 'unreachable', reason: `${serverOf(release)}: not asked, as no other server responds` }
  const pin = release.checksum ?? readPins()[nameOf(release)]?.checksum
  let failure: Unavailable | undefined
  for (let attempt = 1; ; attempt++) {
    try {
      return { ...released, files: (await locateRelease(release, pin, deadline)).files }
    } catch (error) {
      signal.throwIfAborted()
      if (deadline.aborted) return failure ?? explain(released, new Error(`no response within ${locateSeconds} s`))
      failure = explain(released, error)
      const pauseMs = 1000 * Math.max(retryAfterOf(error), pauseSeconds * 2 ** (attempt - 1))
      if (failure.fault !== 'transient' || attempt === attempts || performance.now() + pauseMs > end) return failure
      await sleep(pauseMs, undefined, { signal }).catch(() => signal.throwIfAborted())
    }
  }
}

const retryAfterOf = (error: unknown): number => (error instanceof RegistryError ? error.retryAfterSeconds : 0)

function explain(released: Released, error: unknown): Unavailable {
  const { cause, next } = explainRequestError(
    error instanceof RegistryError ? new Error(`HTTP status ${error.status}`) : error,
  )
  const minutes = Math.ceil(retryAfterOf(error) / 60)
  const reason = `${serverOf(released.release)}: ${cause}${minutes > 0 ? `, retry after ${minutes} min` : ''}`
  return { ...released, reason, fault: classify(error), ...(minutes === 0 && { next }) }
}

function classify(error: unknown): Unavailable['fault'] {
  if (error instanceof UnusableRelease) return undefined
  if (error instanceof RegistryError)
    return [408, 429].includes(error.status) || error.status >= 500 ? 'transient' : undefined
  return ['ECONNRESET', 'EPIPE'].includes((error as NodeJS.ErrnoException).code ?? '') ? 'transient' : 'unreachable'
}

/** The steps that are left to build after these downloads. */
export const withoutDownloads = (steps: readonly MirrorStep[], origins: readonly Origin[]): readonly MirrorStep[] =>
  steps.filter(step => !origins.some(origin => origin.step === step && 'files' in origin))

/** Sentences that say what is downloaded, and why anything else is compiled. */
export function describeOrigins(origins: readonly Origin[]): readonly string[] {
  const downloads = origins.filter(origin => 'files' in origin)
  const compiled = origins.filter(origin => 'reason' in origin)
  const list = (some: readonly Origin[]) => [...new Set(some.map(({ release }) => release.product))].join(', ')
  const bytes = downloads.flatMap(({ files }) => files).reduce((sum, file) => sum + file.bytes, 0)
  const reasons = [...new Set(compiled.map(({ reason }) => reason))].join('; ')
  const next = compiled.find(origin => origin.next)?.next
  const retry = compiled.some(({ fault }) => fault) ? ', unless a second attempt succeeds' : ''
  const advice = next ? ` A download is much quicker. ${next}` : ''
  return [
    ...(downloads.length > 0
      ? [`To download from their makers${bytes ? ` (${megabytes(bytes)})` : ''}: ${list(downloads)}.`]
      : []),
    ...(compiled.length > 0 ? [`To compile: ${list(compiled)} (${reasons})${retry}.${advice}`] : []),
  ]
}
