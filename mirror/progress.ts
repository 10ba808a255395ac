// How long a build takes: an estimate before it starts, and the time left while it runs.
import { availableParallelism } from 'node:os'
import type { Emit } from '../engine/report/events.ts'
import type { MirrorStep } from './step.ts'

/** Additional CPUs are mostly idle, because part of the time goes into downloads and linking. */
const maxUsefulCpus = 8

const sum = (numbers: readonly number[]): number => numbers.reduce((total, one) => total + one, 0)

/** Speed of an idle machine relative to `coldSeconds`, which assumes two CPUs. */
const expectedRate = (cpus: number): number => Math.min(cpus, maxUsefulCpus) / 2

const inMinutes = (seconds: number): number => Math.max(1, Math.round(seconds / 60))
const aboutMinutes = (seconds: number): string => `about ${inMinutes(seconds)} min`

export type Work = Pick<MirrorStep, 'coldSeconds'>

/** Estimated duration of these steps on an idle machine. */
export const expectedSeconds = (steps: readonly Work[], cpus = availableParallelism()): number =>
  sum(steps.map(({ coldSeconds }) => coldSeconds)) / expectedRate(cpus)

/** `coldSeconds` assumes a fast CPU; a busy 2 GHz one takes this many times as long. */
const slowestFactor = 2.5

/** `17 to 43 min` */
export function expectedTime(steps: readonly Work[], cpus?: number): string {
  const seconds = expectedSeconds(steps, cpus)
  const [min, max] = [inMinutes(seconds), inMinutes(seconds * slowestFactor)]
  return min === max ? aboutMinutes(seconds) : `${min} to ${max} min`
}

export const interruptHint = 'Ctrl-C keeps the finished parts'

/** Below this fraction of the work, the expected rate is blended in: the first downloads alone would predict hours. */
const minMeasuredShare = 0.15
/** A step that has compiled everything must still link or pack it. */
const maxRunningShare = 0.97

/** Shares of a step's work, from 0 to 1. */
interface Share {
  /** Left by an earlier attempt, or found in Go's cache: it says nothing about this machine's rate. */
  readonly inherited: number
  readonly done: number
}

export interface BuildProgress {
  /** Forwards the steps' events, and adds progress events for the whole build. */
  readonly emit: Emit
  end(ended: 'ok' | 'failed'): void
}

/** Reports the task `mirror`: the share of the work that is done, and the time left at the rate measured so far. */
export function trackBuild(
  steps: readonly MirrorStep[],
  emit: Emit,
  cpus = availableParallelism(),
  imageSeconds = 0,
): BuildProgress {
  // This clock stands still while a laptop sleeps.
  const began = performance.now()
  const shares = new Map<string, Share>()
  const work = (part: keyof Share) => sum(steps.map(step => step.coldSeconds * (shares.get(step.name)?.[part] ?? 0)))
  const total = sum(steps.map(({ coldSeconds }) => coldSeconds))
  const overall = () => ({ type: 'progress', task: 'mirror', seconds: (performance.now() - began) / 1000 }) as const

  function describe(seconds: number): string {
    const measured = work('done') - work('inherited')
    const assumed = Math.max(0, minMeasuredShare * (total - work('inherited')) - measured)
    const rate = (measured + assumed) / (seconds + assumed / expectedRate(cpus))
    const percent = Math.floor((100 * work('done')) / total)
    const left = aboutMinutes((total + imageSeconds - work('done')) / rate)
    return `${percent} %, ${left} left${imageSeconds > 0 ? ' with the images' : ''}; ${interruptHint}`
  }

  let reported = ''
  return {
    emit(event) {
      emit(event)
      if (event.type !== 'progress' || event.ended === 'failed') return
      const before = shares.get(event.task)
      if (event.ended) shares.set(event.task, { inherited: before?.inherited ?? 0, done: 1 })
      else if (event.done !== undefined && event.total) {
        const done = Math.max(before?.done ?? 0, (maxRunningShare * event.done) / event.total)
        shares.set(event.task, { inherited: before?.inherited ?? done, done })
      }
      const progress = overall()
      const detail = describe(progress.seconds)
      if (detail !== reported && work('done') < total) emit({ ...progress, detail })
      reported = detail
    },
    end: ended => emit({ ...overall(), ended }),
  }
}
