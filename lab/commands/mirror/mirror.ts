import { resolve } from 'node:path'
import { exitCode, usageError } from '../../../engine/errors.ts'
import { calledAs } from '../../../engine/inventory/called-as.mjs'
import { onInterrupt } from '../../../engine/process/signals.ts'
import type { Emit, Progress } from '../../../engine/report/events.ts'
import { counted, megabytes } from '../../../engine/report/text.ts'
import { cacheFolder, stateFolder } from '../../../engine/state/folders.ts'
import { buildMirror, stepsToBuild } from '../../../mirror/build-mirror.ts'
import { expectedTime } from '../../../mirror/progress.ts'
import { findGoCaches, findStaleParts, removeParts, type StalePart } from '../../../mirror/prune.ts'
import { refreshMirror } from '../../../mirror/refresh.ts'
import { createRetryOffer } from '../../../mirror/releases/downloads.ts'
import { describeOrigins, findOrigins, withoutDownloads } from '../../../mirror/releases/origins.ts'
import type { MirrorStep } from '../../../mirror/step.ts'
import { firstLabSteps, stepsOfAllVersions } from '../../../mirror/steps.ts'
import { listKeys } from '../../identity/record.ts'
import { readOrInferParts } from '../../migrations/02-parts-record.ts'
import type { Call } from '../command.ts'

export async function manageMirror(call: Call): Promise<number> {
  const { values, extra } = call.options
  if (values.export !== undefined) return transfer(call, 'exportMirror', values.export)
  if (values.import !== undefined) return transfer(call, 'importMirror', values.import)
  if (values.inventory !== undefined)
    throw usageError({ message: 'Only --export and --import take an inventory', next: 'up builds what a lab needs.' })
  if (extra.prune) return prune(extra.check === true)
  if (values.source === 'upstream') {
    console.log('Packages and images come from pkgs.k8s.io, registry.k8s.io and ghcr.io: there is nothing to build.')
    return exitCode.done
  }
  return extra.check ? reportMissing() : build(extra.refresh === true)
}

/** Loads the lab, because the inventory and its systems decide which images belong to it. */
async function transfer(call: Call, step: 'exportMirror' | 'importMirror', file: string): Promise<number> {
  const steps = await import('./archive.ts')
  const inventory = call.options.values.inventory ?? (process.env.ANDAMIO_INVENTORY || 'local')
  const options = { ...call.options, inventory, isNamedInventory: true }
  return call.onLab({ readOnly: true }, () => [steps[step](resolve(file))], { options })
}

/** Returns the steps that cannot be downloaded. */
async function printOrigins(missing: readonly MirrorStep[], signal: AbortSignal): Promise<readonly MirrorStep[]> {
  const origins = await findOrigins(missing, signal)
  for (const line of describeOrigins(origins)) console.log(line)
  return withoutDownloads(missing, origins)
}

async function reportMissing(): Promise<number> {
  const missing = await stepsToBuild(cacheFolder(), firstLabSteps)
  for (const step of missing) console.log(`would build ${step.name}: ${step.summary}`)
  const toBuild = await printOrigins(missing, new AbortController().signal)
  const built = `${firstLabSteps.length - missing.length} of ${firstLabSteps.length} parts are built`
  console.log(missing.length > 0 ? `${built}; the others take ${expectedTime(toBuild)} on this machine` : built)
  return missing.length > 0 ? exitCode.changesFound : exitCode.done
}

async function prune(check: boolean): Promise<number> {
  const labs = listKeys().map(key => stateFolder(key))
  const parts = [
    ...(await findStaleParts(cacheFolder(), stepsOfAllVersions, labs, lab => readOrInferParts(cacheFolder(), lab))),
    ...(await findGoCaches(cacheFolder())),
  ]
  const unused = parts.filter(({ usedBy }) => usedBy === undefined)
  if (!check) await removeParts(cacheFolder(), unused, new AbortController().signal)
  for (const part of parts) console.log(partLine(part, check ? 'would remove' : 'removed'))
  const bytes = unused.reduce((total, part) => total + part.bytes, 0)
  console.log(
    `${counted(unused.length, 'part')} of earlier versions, ${megabytes(bytes)}${check ? ' to free' : ' freed'}`,
  )
  return check && unused.length > 0 ? exitCode.changesFound : exitCode.done
}

async function build(refresh: boolean): Promise<number> {
  const since = Date.now()
  const interrupted = new AbortController()
  const stop = () => interrupted.abort()
  const stopListening = onInterrupt(() => (interrupted.signal.aborted ? process.exit(exitCode.interrupted) : stop()))
  process.once('SIGHUP', stop)
  try {
    const emit = progressPrinter(line => console.log(line), process.stdout.isTTY ? 10 : 30)
    const options = {
      cacheFolder: cacheFolder(),
      emit,
      signal: interrupted.signal,
      offerRetry: createRetryOffer(interrupted.signal),
    }
    if (refresh) await refreshMirror(options, stepsOfAllVersions)
    await printOrigins(await stepsToBuild(cacheFolder(), firstLabSteps), options.signal)
    await buildMirror(options, firstLabSteps)
    const seconds = ((Date.now() - since) / 1000).toFixed(1)
    console.log(`The mirror is in ${cacheFolder()}/mirror: ${firstLabSteps.length} parts, ${seconds} s.`)
    if (refresh)
      console.log(
        `New labs get these parts, and so do a lab's new hosts after ${calledAs('up')} --update. Existing hosts keep their packages: run apt-get upgrade on them.`,
      )
    return exitCode.done
  } catch (error) {
    if (!interrupted.signal.aborted) throw error
    console.error('Interrupted. The same command resumes.')
    return exitCode.interrupted
  } finally {
    stopListening()
    process.off('SIGHUP', stop)
  }
}

/** Plain lines: one when a task starts and ends, and one after each wait of `quietSeconds`, however many tasks run. */
export function progressPrinter(print: (line: string) => void, quietSeconds: number): Emit {
  const started = new Set<string>()
  let [lastLine, overall] = [0, '']
  return event => {
    if (event.type === 'notice') print(event.text)
    if (event.type !== 'progress') return
    if (event.task === 'mirror') overall = event.detail ?? ''
    const isRunning = started.has(event.task) && !event.ended
    if (isRunning && performance.now() - lastLine < quietSeconds * 1000) return
    started.add(event.task)
    lastLine = performance.now()
    print(progressLine(event) + (isRunning && overall && event.task !== 'mirror' ? `; in all ${overall}` : ''))
  }
}

/** `kernel            62 s  compiling, 410 of 1370 objects`. */
export function progressLine(progress: Omit<Progress, 'at'>): string {
  const { task, detail = '', done, total, unit = '', seconds, ended } = progress
  const count = done === undefined ? '' : `, ${done}${total === undefined ? '' : ` of ${total}`} ${unit}`
  const what = ended === 'failed' ? 'failed' : `${detail}${count}`
  return `${task.padEnd(18)} ${String(Math.round(seconds)).padStart(5)} s  ${what}`.trimEnd()
}

/** `removed       kernel/5270220720227ef5           74 MB`. */
export function partLine({ name, bytes, usedBy }: StalePart, actionLabel: string): string {
  const line = `${(usedBy ? 'kept' : actionLabel).padEnd(12)}  ${name.padEnd(36)} ${megabytes(bytes).padStart(9)}`
  return usedBy ? `${line}  in use by ${usedBy}` : line
}
