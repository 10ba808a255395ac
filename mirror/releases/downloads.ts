// Downloads the parts of the mirror that have a release. A part that fails here is compiled instead.
import { withTimeout } from '../../engine/connection/failures.ts'
import { AndamioError } from '../../engine/errors.ts'
import { type ConsentFlags, confirm, decide } from '../../engine/play/consent/consent.ts'
import { toFileSystemError } from '../../engine/play/ending/stop.ts'
import type { Emit } from '../../engine/report/events.ts'
import { counted, megabytes } from '../../engine/report/text.ts'
import { type BuildOptions, buildStep } from '../build-step.ts'
import type { MirrorStep, StepWork } from '../step.ts'
import { nameOf } from './catalog.ts'
import { type FetchOptions, fetchRelease, releaseLimits, SlowDownload } from './fetch.ts'
import { findOrigins, forgetOrigin, isUnreachable, type Located, type Origin, type Unavailable } from './origins.ts'

/**
 * Downloads those of the steps that have a usable release. What the network has failed gets a second turn after the
 * others, and more if the user wants. Throws only if the run is interrupted or the disk full.
 */
export async function downloadReleases(
  steps: readonly MirrorStep[],
  options: BuildOptions,
  limits = releaseLimits,
): Promise<void> {
  const { emit, signal, offerRetry } = options
  const sizes: number[] = []

  /** Returns the failures that are worth another turn. */
  async function takeTurn(origins: readonly Origin[]): Promise<readonly Unavailable[]> {
    const failures: Unavailable[] = []
    for (const origin of origins.toSorted(imagesFirst)) {
      const result = 'files' in origin ? await tryDownload(origin, { ...options, limits }) : origin
      if (typeof result === 'number') sizes.push(result)
      else if (result.fault) failures.push(result)
      else if (!announced.includes(result)) warn(emit, `${result.release.url} is not used: ${result.reason}`, [result])
    }
    return failures
  }

  /** Locates them anew, which also renews a registry's token. */
  async function retry(failures: readonly Unavailable[], locateSeconds: number): Promise<readonly Unavailable[]> {
    emit({ type: 'notice', level: 'info', text: `Trying again: ${listNames(failures)}.` })
    failures.forEach(forgetOrigin)
    const failedSteps = failures.map(({ step }) => step)
    return takeTurn(await findOrigins(failedSteps, signal, { ...limits, locateSeconds }))
  }

  const announced = await findOrigins(steps, signal, limits)
  const seconds = announced.every(isUnreachable) ? limits.relocateOfflineSeconds : limits.relocateSeconds
  let failures = await takeTurn(announced)
  if (failures.length > 0) failures = await retry(failures, seconds)
  while (
    failures.length > 0 &&
    (await offerRetry?.(`Cannot download ${listNames(failures)} (${listReasons(failures)}).`))
  )
    failures = await retry(failures, limits.relocateSeconds)
  if (failures.length > 0) {
    warn(emit, `The download failed: ${listReasons(failures)}`, failures)
    // The advice is no part of the warning, which is repeated after the run.
    emit({ type: 'notice', level: 'info', text: 'To try the download again, press Ctrl-C and repeat the command.' })
  }
  const bytes = sizes.reduce((sum, size) => sum + size, 0)
  const text = `Downloaded and verified ${counted(sizes.length, 'release')}, ${megabytes(bytes)}.`
  if (sizes.length > 0) emit({ type: 'notice', level: 'info', text, data: { downloadedBytes: bytes } })
}

/** A registry's token expires within minutes. */
const imagesFirst = (one: Origin, other: Origin): number =>
  Number(other.release.format === 'image') - Number(one.release.format === 'image')

const listNames = (failures: readonly Unavailable[]): string =>
  failures.map(({ release }) => nameOf(release)).join(', ')
const listReasons = (failures: readonly Unavailable[]): string =>
  [...new Set(failures.map(({ reason }) => reason))].join('; ')

function warn(emit: Emit, problem: string, failures: readonly Unavailable[]): void {
  const compiled = failures.filter(({ release }) => !release.fallback)
  const consequences = [
    ...(compiled.length > 0 ? [`${listNames(compiled)} ${compiled.length > 1 ? 'are' : 'is'} compiled instead.`] : []),
    ...failures.flatMap(({ release }) => release.fallback ?? []),
  ]
  emit({ type: 'notice', level: 'warning', text: `${problem}. ${consequences.join(' ')}` })
}

/** For `BuildOptions`; undefined if nobody is asked. A first run is often left alone, so no answer counts as no. */
export function createRetryOffer(
  signal: AbortSignal,
  options: ConsentFlags = {},
  seconds = 60,
): BuildOptions['offerRetry'] {
  if (decide(options, 'offer') === 'no') return undefined
  return problem => {
    const deadline = withTimeout(signal, seconds * 1000)
    const prompt = `Compiling takes much longer, and starts in ${seconds} s. Try the download again?`
    const question = { about: 'offer', text: problem, prompt, isYesByDefault: true } as const
    return confirm({ options, signal: deadline }, question).catch((error: unknown) => {
      if (signal.aborted || !deadline.aborted) throw error
      return false
    })
  }
}

async function tryDownload(origin: Located, options: FetchOptions): Promise<number | Unavailable> {
  const { step, release } = origin
  try {
    return await downloadStep(origin, options)
  } catch (error) {
    const failure = error instanceof AndamioError ? error.failure : undefined
    if (options.signal.aborted || (failure ?? toFileSystemError(error)?.failure)?.code === 'disk-full') throw error
    const reason = failure?.cause ?? (error as Error).message
    if (!failure && !(error instanceof SlowDownload)) return { step, release, reason }
    return { step, release, reason: `${new URL(release.url).host}: ${reason}`, fault: 'transient' }
  }
}

/** Returns the size of its files. */
async function downloadStep({ step, release, files }: Located, options: FetchOptions): Promise<number> {
  // All files of a release share the progress line of their step.
  const emit: Emit = event => event.type === 'progress' && !event.ended && options.emit({ ...event, task: step.name })
  let bytes = 0
  async function build(work: StepWork): Promise<void> {
    bytes = await fetchRelease(release, files, work, { ...options, emit })
  }
  await buildStep({ ...step, summary: `${nameOf(release)} from its makers`, build }, options)
  return bytes
}
