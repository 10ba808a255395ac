import { AndamioError } from '../engine/errors.ts'
import type { CommandOptions } from './command.ts'
import type { ReleasedPrograms } from './releases/catalog.ts'

/**
 * One part of the mirror: a folder of files, built once for each set of inputs and never changed afterwards. Its path
 * is `<cache>/mirror/<name>/<key>`, and the key is a hash of everything that affects its content (see step-key.ts), so
 * an existing folder is always correct, and checking costs one `stat`.
 */
export interface MirrorStep {
  /** `[a-z][a-z0-9-]*`; names the folder. */
  readonly name: string
  /** Description for progress lines and for `--check`. */
  readonly summary: string
  /** Steps whose folders this one reads. Their cache keys are part of this step's key. */
  readonly needs: readonly MirrorStep[]
  /** Debian packages that the build machine needs. */
  readonly debianPackages: readonly string[]
  /** Whether `build` runs `go`. */
  readonly usesGo?: boolean
  /** The same programs from their makers. `build` runs only if they cannot be downloaded. */
  readonly release?: ReleasedPrograms
  /** Whether `build` runs `micromamba`. */
  readonly usesMicromamba?: boolean
  /** Set if the step's tools (make, apt) cannot handle paths with spaces or characters like `:` and `$`. */
  readonly needsPlainPath?: boolean
  /** Set if it contains Debian's packages of the day, so that `mirror --refresh` builds it again. */
  readonly fromDebian?: boolean
  /** Set if running hosts get a new build only by a restart. */
  readonly needsRestart?: boolean
  /** Set by `existingPart`. */
  readonly part?: string
  /** Build time with an empty cache on 2 cores. Used to estimate the time left, and to start long steps first. */
  readonly coldSeconds: number
  /**
   * For a step with a source that its publisher offers for a limited time: takes the current one, and records the
   * choice in the cache, where `inputs` reads it. Called before a build. Keeps its downloads in `work.scratch`, which
   * is deleted once the step is built.
   */
  chooseSource?(work: SourceContext): Promise<void>
  /**
   * Everything that affects the content, as text: versions, configuration files, and a revision that must be increased
   * if `build` itself produces something else. Must take less than 10 ms, run nothing and need no root.
   */
  inputs(cacheFolder: string): Promise<readonly string[]>
  /** Fills `work.out`. May be killed at any point and is then called again with the same `work.scratch`. */
  build(work: StepWork): Promise<void>
}

export type SourceContext = Omit<StepWork, 'out' | 'outputOf'>

export interface StepWork {
  /** Empty at the start; renamed to the step's folder after `build`. */
  readonly out: string
  /**
   * Kept between attempts with the same key, and deleted once the step is built. Files that an interrupted attempt was
   * writing may be incomplete: write to a temporary name and rename, or use tools that can handle it (make).
   */
  readonly scratch: string
  readonly cacheFolder: string
  readonly signal: AbortSignal
  /** Finished folder of the step of this name in `needs`. */
  outputOf(step: MirrorStep): string
  /**
   * Runs a program with its output in the step's log. Returns its stdout. Throws `mirror-step-failed` with its last
   * lines.
   */
  run(program: string, args: readonly string[], options?: CommandOptions): Promise<string>
  /** Prints a message once. */
  notify(text: string, level?: 'info' | 'warning'): void
  /** `detail` describes the current task: `linking kubelet`. */
  progress(detail: string, count?: { readonly done: number; readonly total?: number; readonly unit: string }): void
}

/** A step that stands for one existing build, whatever its inputs were. */
export const existingPart = (name: string, part: string): MirrorStep => ({
  name,
  part,
  summary: `The existing build ${part}`,
  needs: [],
  debianPackages: [],
  coldSeconds: 0,
  inputs: async () => [],
  async build() {
    throw new AndamioError({
      code: 'mirror-step-failed',
      message: `The lab's part ${part} could not be put back into the cache`,
      next: 'Check that the disk of the cache has room, then run the same command again.',
    })
  },
})

/** Replaces steps, also where others need them. A step that is not affected keeps its identity. */
export function replaceSteps(
  steps: readonly MirrorStep[],
  replacementOf: (step: MirrorStep) => MirrorStep | undefined,
): readonly MirrorStep[] {
  const results = new Map<string, MirrorStep>()
  function visit(original: MirrorStep): MirrorStep {
    const known = results.get(original.name)
    if (known) return known
    const step = replacementOf(original) ?? original
    const needs = step.needs.map(visit)
    const result = needs.every((need, index) => need === step.needs[index]) ? step : { ...step, needs }
    results.set(original.name, result)
    return result
  }
  return steps.map(visit)
}
