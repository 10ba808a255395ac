// Decides which parts of the mirror are downloaded, and downloads them. A part that fails here is compiled instead.
import { areDownloadsOff } from '../../engine/connection/downloads-setting.ts'
import { withTimeout } from '../../engine/connection/failures.ts'
import { explainRequestError } from '../../engine/connection/proxy.ts'
import { AndamioError } from '../../engine/errors.ts'
import { toFileSystemError } from '../../engine/play/stop.ts'
import type { Emit } from '../../engine/report/events.ts'
import { counted, megabytes } from '../../engine/report/text.ts'
import { type BuildOptions, buildStep } from '../build-step.ts'
import type { MirrorStep, StepWork } from '../step.ts'
import { nameOf, type ReleasedPrograms, readPins } from './catalog.ts'
import { type FetchOptions, fetchRelease, releaseLimits } from './fetch.ts'
import { locateRelease, type ReleaseFile } from './locate.ts'

type Released = { readonly step: MirrorStep; readonly release: ReleasedPrograms }

/** Where a part that has a release comes from: these files, or the compiler, for this reason. */
export type Origin = Released &
  ({ readonly files: readonly ReleaseFile[] } | { readonly reason: string; readonly next?: string })

/** The announcement and the build share one answer, so a silent network costs its timeout once. */
const origins = new WeakMap<ReleasedPrograms, Promise<Origin>>()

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
  const seconds = limits.locateSeconds
  const limit = { signal, seconds, deadline: withTimeout(signal, seconds * 1000) }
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

async function findOrigin(
  { step, release }: Released,
  { signal, deadline, seconds }: { signal: AbortSignal; deadline: AbortSignal; seconds: number },
  turn?: Promise<unknown>,
): Promise<Origin> {
  if (areDownloadsOff()) return { step, release, reason: 'ANDAMIO_DOWNLOADS is off' }
  await turn
  signal.throwIfAborted()
  if (deadline.aborted) return { step, release, reason: `${serverOf(release)}: not asked, as no other server responds` }
  try {
    const pin = release.checksum ?? readPins()[nameOf(release)]?.checksum
    return { step, release, files: (await locateRelease(release, pin, deadline)).files }
  } catch (error) {
    signal.throwIfAborted()
    const { cause, next } = explainRequestError(error)
    const reason = `${serverOf(release)}: ${deadline.aborted ? `no response within ${seconds} s` : cause}`
    return { step, release, reason, next }
  }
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
  const advice = next ? ` A download is much quicker. ${next}` : ''
  return [
    ...(downloads.length > 0
      ? [`To download from their makers${bytes ? ` (${megabytes(bytes)})` : ''}: ${list(downloads)}.`]
      : []),
    ...(compiled.length > 0 ? [`To compile: ${list(compiled)} (${reasons}).${advice}`] : []),
  ]
}

/** Downloads those of the steps that have a usable release. Throws only if the run is interrupted or the disk full. */
export async function downloadReleases(
  steps: readonly MirrorStep[],
  options: BuildOptions,
  limits = releaseLimits,
): Promise<void> {
  const { emit, signal } = options
  const downloads = (await findOrigins(steps, signal, limits)).filter(origin => 'files' in origin)
  const sizes: number[] = []
  // A registry's token expires within minutes, so images come first.
  const rank = ({ release }: Origin): number => (release.format === 'image' ? 0 : 1)
  const queue = downloads.sort((one, other) => rank(one) - rank(other))
  const { length: firstAttempts } = queue
  for (const [index, origin] of queue.entries()) {
    const { step, release, files } = origin
    try {
      sizes.push(await downloadStep(step, release, files, { ...options, limits }))
    } catch (error) {
      const failure = error instanceof AndamioError ? error.failure : undefined
      if (signal.aborted || (failure ?? toFileSystemError(error)?.failure)?.code === 'disk-full') throw error
      // A failed transfer gets a second turn after the others, when the network may be back.
      if (failure && index < firstAttempts) queue.push(origin)
      else reportFallback(emit, release, failure?.cause ?? (error as Error).message)
    }
  }
  const bytes = sizes.reduce((sum, size) => sum + size, 0)
  const text = `Downloaded and verified ${counted(sizes.length, 'release')}, ${megabytes(bytes)}.`
  if (sizes.length > 0) emit({ type: 'notice', level: 'info', text, data: { downloadedBytes: bytes } })
}

/** The advice is no part of the warning, which is repeated after the run. */
function reportFallback(emit: Emit, release: ReleasedPrograms, cause: string): void {
  const text = `${release.url} is not used: ${cause}. ${nameOf(release)} is compiled instead.`
  emit({ type: 'notice', level: 'warning', text })
  emit({ type: 'notice', level: 'info', text: 'To try the download again, press Ctrl-C and repeat the command.' })
}

/** Returns the size of its files. */
async function downloadStep(
  step: MirrorStep,
  release: ReleasedPrograms,
  files: readonly ReleaseFile[],
  options: FetchOptions,
): Promise<number> {
  // All files of a release share the progress line of their step.
  const emit: Emit = event => event.type === 'progress' && !event.ended && options.emit({ ...event, task: step.name })
  let bytes = 0
  async function build(work: StepWork): Promise<void> {
    bytes = await fetchRelease(release, files, work, { ...options, emit })
  }
  await buildStep({ ...step, summary: `${nameOf(release)} from its makers`, build }, options)
  return bytes
}
