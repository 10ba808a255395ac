import { resolve } from 'node:path'
import { Option } from 'commander'
import { exitCode, usageError } from '../engine/errors.ts'
import { calledAs } from '../engine/inventory/called-as.mjs'
import { onInterrupt } from '../engine/process/signals.ts'
import type { Emit, Progress } from '../engine/report/events.ts'
import { counted, megabytes } from '../engine/report/text.ts'
import { cacheFolder, stateFolder } from '../engine/state/folders.ts'
import { listKeys } from '../lab/identity/record.ts'
import { buildMirror, stepsToBuild } from '../mirror/build-mirror.ts'
import { expectedTime } from '../mirror/progress.ts'
import { findGoCaches, findStaleParts, removeParts, type StalePart } from '../mirror/prune.ts'
import { refreshMirror } from '../mirror/refresh.ts'
import { createRetryOffer } from '../mirror/releases/downloads.ts'
import { describeOrigins, findOrigins, withoutDownloads } from '../mirror/releases/origins.ts'
import type { MirrorStep } from '../mirror/step.ts'
import { firstLabSteps, stepsOfAllVersions } from '../mirror/steps.ts'
import { runScript, scriptCommand } from './program.ts'

const about = {
  examples: [
    '                  build what is missing; a second call does nothing',
    '--check           list what is missing',
    '--export lab.tar  build all that the lab needs, images too, and write it to one file',
    '--import lab.tar  take it from that file, without Go or a compiler',
    "--refresh         take Debian's updates, for hosts and images that are made afterwards",
    '--prune --check   list what earlier versions have left, and its size',
  ],
  exits: [0, 2, 64, 70, 130],
} as const

interface MirrorOptions {
  readonly source: 'mirror' | 'upstream'
  readonly check?: boolean
  readonly prune?: boolean
  readonly refresh?: boolean
  readonly export?: string
  readonly import?: string
  readonly inventory?: string
}

const archiveConflicts = ['source', 'check', 'prune', 'refresh']

/** Main program of scripts/mirror.mjs. Returns its exit status. */
export function mirrorProgram(args: readonly string[]): Promise<number> {
  const program = scriptCommand('mirror', 'Also the kernel and the host image; each is built once.')
    .addOption(
      new Option('--source <source>', 'source of the packages and images')
        .choices(['mirror', 'upstream'])
        .default('mirror'),
    )
    .option('-C, --check', 'list what is missing (with --prune, what would be removed), and change nothing')
    .option('--prune', "remove Go's caches and the earlier parts that no lab uses, instead of building")
    .addOption(
      new Option('--refresh', "build the parts that contain Debian's packages again").conflicts([
        'source',
        'check',
        'prune',
      ]),
    )
    .addOption(
      new Option('--export <file>', 'write the mirror and the built images to an archive').conflicts([
        ...archiveConflicts,
        'import',
      ]),
    )
    .addOption(
      new Option('--import <file>', 'add the contents of such an archive to the cache').conflicts(archiveConflicts),
    )
    .option('-i, --inventory <name|file>', 'the lab that the archive is for (default: $ANDAMIO_INVENTORY, else local)')
  return runScript(program, about, args, async () => {
    const options = program.opts<MirrorOptions>()
    if (options.export !== undefined) return transfer('exportMirror', options.export, options.inventory)
    if (options.import !== undefined) return transfer('importMirror', options.import, options.inventory)
    if (options.inventory !== undefined)
      throw usageError({ message: '--inventory requires --export or --import', next: 'up builds what a lab needs.' })
    if (options.prune) return prune(options.check ?? false)
    if (options.source === 'upstream') {
      console.log('Packages and images come from pkgs.k8s.io, registry.k8s.io and ghcr.io: there is nothing to build.')
      return exitCode.done
    }
    return options.check ? reportMissing() : build(options.refresh ?? false)
  })
}

/** Runs as a playbook, because the inventory and its systems decide which images belong to a lab. */
async function transfer(
  step: 'exportMirror' | 'importMirror',
  file: string,
  inventory = process.env.ANDAMIO_INVENTORY || 'local',
): Promise<number> {
  const [{ statusOf }, steps] = await Promise.all([
    import('../lab/program/playbook.ts'),
    import('../lab/commands/mirror/archive.ts'),
  ])
  const read = { values: { inventory }, args: [] }
  return statusOf('mirror', { summary: step, readOnly: true }, read, () => [steps[step](resolve(file))], process)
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
  const parts = [
    ...(await findStaleParts(
      cacheFolder(),
      stepsOfAllVersions,
      listKeys().map(key => stateFolder(key)),
    )),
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
