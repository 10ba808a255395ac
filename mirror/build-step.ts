import { mkdir, rename, rm, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { Emit } from '../engine/report/events.ts'
import { runCommand } from './command.ts'
import type { MirrorStep, SourceContext, StepWork } from './step.ts'
import { folderOf, isBuilt } from './step-key.ts'
import { lockStep } from './step-lock.ts'

export interface BuildOptions {
  /** `$XDG_CACHE_HOME/andamio`. */
  readonly cacheFolder: string
  readonly emit: Emit
  readonly signal: AbortSignal
  /** Variables for every command of a step. */
  readonly env?: Readonly<Record<string, string>>
  /** Asks whether to repeat downloads that the network has failed. */
  readonly offerRetry?: ((problem: string) => Promise<boolean>) | undefined
  /** `coldSeconds` of the images that follow this build, for the time left. */
  readonly imageSeconds?: number
}

/** Longer than the idle timeout of any command. */
const lockLimitSeconds = 5400
const minProgressIntervalMs = 1000

type Report = (fields: object) => void

/**
 * Builds one step whose dependencies are built, and returns its folder. The build also uses `KEY.out` (deleted
 * when an attempt starts), `KEY.scratch` (kept between attempts) and `KEY.lock`; `KEY.log` is kept. The files of
 * `step.chooseSource` have the name `choice` instead of a cache key.
 */
export async function buildStep(step: MirrorStep, options: BuildOptions): Promise<string> {
  const { cacheFolder, emit } = options
  if (await isBuilt(cacheFolder, step)) return folderOf(cacheFolder, step)
  const since = Date.now()
  const report: Report = fields =>
    emit({ type: 'progress', task: step.name, seconds: (Date.now() - since) / 1000, ...fields })
  try {
    const choice = join(cacheFolder, 'mirror', step.name, 'choice')
    if (step.chooseSource) await withStepLock(choice, step, options, report, async work => step.chooseSource?.(work))
    const folder = await folderOf(cacheFolder, step)
    await withStepLock(folder, step, options, report, work => build(folder, step, work, report))
    if (step.chooseSource) await rm(`${choice}.scratch`, { recursive: true, force: true })
    report({ detail: 'built', ended: 'ok' })
    return folder
  } catch (error) {
    report({ ended: 'failed' })
    throw error
  }
}

/**
 * Calls `use` under the step's lock. Does nothing if another process has built the step in the meantime.
 */
async function withStepLock(
  path: string,
  step: MirrorStep,
  { cacheFolder, emit, signal, env }: BuildOptions,
  report: Report,
  use: (work: SourceContext) => Promise<void>,
): Promise<void> {
  const [scratch, logFile] = [`${path}.scratch`, `${path}.log`]
  await mkdir(dirname(path), { recursive: true })
  const lock = await lockStep(`${path}.lock`, {
    limitSeconds: lockLimitSeconds,
    signal,
    progress: () =>
      stat(logFile).then(
        ({ size }) => size,
        () => 0,
      ),
    waiting: () => report({ detail: 'waiting for another process that is building it' }),
  })
  try {
    if (await isBuilt(cacheFolder, step)) return
    await mkdir(scratch, { recursive: true })
    await use({
      scratch,
      cacheFolder,
      signal,
      run: (program, args, more) =>
        runCommand(program, args, { step: step.name, logFile, signal, lock: lock.descriptor, env }, more),
      notify: (text, level = 'info') => emit({ type: 'notice', level, text }),
      progress: throttled(report),
    })
  } finally {
    await lock.release()
  }
}

async function build(folder: string, step: MirrorStep, work: SourceContext, report: Report): Promise<void> {
  const { cacheFolder, scratch, signal } = work
  report({ detail: step.summary })
  const out = `${folder}.out`
  await rm(out, { recursive: true, force: true })
  await mkdir(out, { recursive: true })
  const needs = new Map(await Promise.all(step.needs.map(async n => [n.name, await folderOf(cacheFolder, n)] as const)))
  await step.build({ ...work, out, outputOf: need => needs.get(need.name) ?? throwUndeclaredDependency(step, need) })
  signal.throwIfAborted()
  await rename(out, folder)
  await rm(scratch, { recursive: true, force: true })
}

function throttled(report: (fields: object) => void): StepWork['progress'] {
  let last = 0
  return (detail, count) => {
    if (Date.now() - last < minProgressIntervalMs) return
    last = Date.now()
    report({ detail, ...count })
  }
}

function throwUndeclaredDependency(step: MirrorStep, need: MirrorStep): never {
  throw new Error(`${step.name} reads ${need.name}, which it does not declare in needs`)
}
