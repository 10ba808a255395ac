// Takes one submission at a time through `init`, `up`, `grade` and `down`.

import { existsSync, mkdirSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { parse } from 'yaml'
import { AndamioError, exitCode, usageError } from '../../../../engine/errors.ts'
import { commandFor } from '../../../../engine/inventory/command-for.ts'
import { requireConsent } from '../../../../engine/play/consent/consent.ts'
import { notYet, pollUntil } from '../../../../engine/process/poll.ts'
import type { Failure } from '../../../../engine/report/events.ts'
import { clip, duration } from '../../../../engine/report/text.ts'
import { readJson, readStored } from '../../../../engine/state/atomic.ts'
import { submissionVariables } from '../../../../kube/manifest/read/submission.ts'
import { NotGraded } from '../../../../lab/checks/forms.ts'
import { listLabsNamed } from '../../../../lab/identity/record.ts'
import { projectInventory } from '../../../../lab/inventory/default-inventory.ts'
import { findPlannedPrice, questionAboutPrice } from '../../../../lab/inventory/planned-price.ts'
import type { Mark } from '../marks.ts'
import type { Result } from '../result.ts'
import type { Rubric } from '../rubric.ts'
import {
  blameFailure,
  describeFailure,
  describeReplacements,
  findGuesses,
  findLabFault,
  hasStartingPod,
  isLabFailure,
} from './blame.ts'
import { type CommandOutcome, createEnvironments, type RunCommand } from './commands.ts'
import { confineApps, confineSources } from './confinement.ts'
import type { FileTree } from './files.ts'
import type { LabInventory } from './inventory.ts'
import { findWrapper } from './projects.ts'

export interface GraderOptions {
  readonly rubric: Rubric
  /** The rubric's file, and flags. */
  readonly gradeArgs: readonly string[]
  readonly inventory: LabInventory
  /** Time limit for `init`, `up` and `grade` together. */
  readonly limitSeconds: number
  /** A scratch folder, which is emptied for each submission. */
  readonly scratch: string
  /** `--yes` accepts the price of the labs. */
  readonly yes?: boolean
  readonly signal: AbortSignal
  readonly run: RunCommand
  progress(text: string): void
}

/** One outcome for all checks. */
export const markAll = ({ checks }: Rubric, outcome: Mark['outcome'], saw: string): readonly Mark[] =>
  checks.map(({ id, title, points }) => ({ id, title, points, outcome, saw }))

const withheldHint = 'After that guess, the check failed: '

/** A check that fails after a guess is not graded: the guess may be the cause. */
const withhold = (mark: Mark, [guess]: readonly string[]): Mark =>
  guess && mark.outcome === 'failed'
    ? { ...mark, outcome: 'not-graded', saw: guess, hint: withheldHint + mark.saw }
    : mark

export const isWithheld = ({ hint }: Mark): boolean => hint?.startsWith(withheldHint) === true

/** Whether a check only reads what the manifests declare, and does not need the app to work. */
const isStatic = ({ checks }: Rubric, { id }: Mark): boolean =>
  checks.some(check => check.id === id && ('as' in check || ('get' in check && !check.rollout)))

const settleSeconds = 120

export class Grader {
  /** The duration of each command that has run. */
  readonly seconds: Record<string, number> = {}
  /** What the teacher should know about the marks. */
  readonly notes: string[] = []
  /** Apart from `notes`, because only a guessed replacement can excuse a failure. */
  readonly replacements: string[] = []
  /** Set if `up` failed for a reason that is independent of the submission. */
  labFailure: Failure | undefined
  readonly #setup: GraderOptions
  readonly #log: string
  readonly #cwd: string
  readonly #env: ReturnType<typeof createEnvironments>
  readonly #deadline: AbortSignal
  /** The copy of the submission. */
  #root: string

  constructor(setup: GraderOptions, log: string) {
    this.#setup = setup
    this.#log = log
    this.#cwd = join(setup.scratch, 'files')
    this.#root = this.#cwd
    rmSync(setup.scratch, { recursive: true, force: true })
    mkdirSync(this.#cwd, { recursive: true })
    this.#env = createEnvironments(join(setup.scratch, 'home'))
    this.#deadline = AbortSignal.timeout(Math.ceil(setup.limitSeconds * 1000))
  }

  /** Throws if the teacher's inventory has errors, which would fail every submission. Asks about its price. */
  async checkInventory(): Promise<void> {
    const { inventory, signal } = this.#setup
    inventory.write()
    const { exit, failures, events } = await this.#run(['up', '--check', ...this.#labFlags], signal)
    if (exit === exitCode.usage && failures[0]) throw usageError(failures[0])
    if (exit === exitCode.failed && failures[0]) throw new AndamioError(failures[0])
    const price =
      findPlannedPrice(events) ?? (inventory.isBilled ? 'The plan has no price for these hosts.' : undefined)
    if (price === undefined) return
    await requireConsent(
      { options: this.#setup, signal },
      { ...questionAboutPrice(price, inventory.hasPriceLimit), prompt: 'Create such a lab for each submission?' },
      { message: 'Nothing was graded', next: 'Answer yes, or use --inventory single, which is free.' },
    ).catch((error: unknown) => {
      // After an interrupt, the caller reports what has been graded.
      if (!signal.aborted) throw error
    })
  }

  /** `leftOut` describes files omitted from `tree`. The caller must call `removeLab`. Throws `NotGraded`. */
  async grade(tree: FileTree, leftOut: readonly string[]): Promise<readonly Mark[]> {
    const { rubric, inventory, scratch } = this.#setup
    const wrapper = findWrapper(tree)
    const root = join(this.#cwd, wrapper ?? rubric.name)
    this.#root = root
    tree.write(wrapper ? dirname(root) : root)
    this.notes.push(...leftOut, ...confineSources(root))
    if (existsSync(join(root, projectInventory))) this.notes.push(`its ${projectInventory} was not used`)

    const draftFile = join(scratch, 'draft.yaml')
    const init = await this.#runWithTimeout(['init', root, '--from', 'single', '--out', draftFile, '--json'])
    if (init.exit !== exitCode.done) return this.#markFailure(init, root, [])
    const draft = readStored(draftFile) ?? ''
    const found = confineApps(parse(draft).apps, scratch, root)
    // An app's name is also its Helm release name, and so appears in the object names that the rubric checks.
    const apps = Object.keys(found).length === 1 ? { app: Object.values(found)[0] } : found
    const shorten = (notes: readonly string[]) => notes.map(note => note.replaceAll('./files/', ''))
    const guessed = findGuesses(init.events)
    const choices = shorten(guessed.choices)
    const doubts = shorten(guessed.doubts)
    this.notes.unshift(...choices, ...doubts)
    this.replacements.push(...describeReplacements(found))
    inventory.write(apps)

    const up = await this.#runWithTimeout(['up', '--yes', ...this.#labFlags])
    const guesses = [...choices, ...doubts]
    if (up.exit === exitCode.done)
      return (await this.#mark()).map(mark => withhold(mark, isStatic(rubric, mark) ? choices : guesses))
    this.labFailure = up.failures.find(isLabFailure)
    return (await this.#markFailure(up, root, Object.keys(apps))).map(mark => withhold(mark, guesses))
  }

  /** Removes the lab, even one left by a killed run. Throws `lab-remains`: the next student must not get it. */
  async removeLab(): Promise<void> {
    const { inventory } = this.#setup
    for (const stored of listLabsNamed(inventory.lab)) {
      const file = stored.inventory && existsSync(stored.inventory) ? stored.inventory : inventory.file
      if (!existsSync(file)) inventory.write()
      const { exit, failures } = await this.#run(['down', '--yes', '--json', '--inventory', file])
      if (exit !== exitCode.done || listLabsNamed(inventory.lab).some(({ key }) => key === stored.key))
        throw new AndamioError({
          code: 'lab-remains',
          message: `The lab ${inventory.lab} could not be removed, so no other submission was graded`,
          place: this.#log,
          ...(failures[0] && { cause: failures[0].message }),
          next: `Run the same command again, or first: ${commandFor({ asked: { inventory: file } }, 'down')}`,
        })
    }
    inventory.remove()
  }

  get #labFlags(): readonly string[] {
    return ['--json', '--inventory', this.#setup.inventory.file]
  }

  async #mark(): Promise<readonly Mark[]> {
    const { gradeArgs, inventory, scratch } = this.#setup
    const out = join(scratch, 'result.json')
    const commandResult = await this.#runWithTimeout([
      'grade',
      ...gradeArgs,
      '--yes',
      '--inventory',
      inventory.file,
      '--out',
      out,
    ])
    const result = readJson<Result>(out)
    if (result === undefined) throw new NotGraded(commandResult.failures[0]?.message)
    return result.checks
  }

  async #requireHealthyLab(secondsForPods: number): Promise<void> {
    const events = await pollUntil({ limitSeconds: secondsForPods, everySeconds: 5 }, async () => {
      const { events } = await this.#runWithTimeout(['status', ...this.#labFlags])
      return hasStartingPod(events) ? notYet(events) : events
    })
    const trouble = findLabFault(events)
    if (trouble) throw new NotGraded(`the lab has failed: ${trouble}`)
  }

  /** Throws `NotGraded` unless the submission caused all failures. */
  async #markFailure({ failures }: CommandOutcome, root: string, apps: readonly string[]): Promise<readonly Mark[]> {
    const blames = failures.map(failure => blameFailure(failure, root, apps))
    const failure = (failures[blames.indexOf('unknown')] ?? failures[0]) as Failure
    const note = describeFailure(failure).replaceAll(`${this.#cwd}/`, '')
    const isRejected = blames.includes('rejected')
    // A rejection may be caused by omitted files or by a guess of `init`, which the notes record.
    if (blames.includes('unknown') || (isRejected && this.notes.length > 0))
      throw new NotGraded(this.notes.length > 0 ? clip(note, 180) : note)
    this.notes.unshift(note)
    if (isRejected) return markAll(this.#setup.rubric, 'failed', note)
    // `up` has not waited for the other workloads after one has failed.
    await this.#requireHealthyLab(failure.code === 'workload-failed' ? settleSeconds : 0)
    return this.#mark()
  }

  async #runWithTimeout(args: readonly string[]): Promise<CommandOutcome> {
    const { signal, limitSeconds } = this.#setup
    const commandResult = await this.#run(args, AbortSignal.any([signal, this.#deadline]))
    if (signal.aborted) throw new NotGraded('interrupted')
    if (this.#deadline.aborted) throw new NotGraded(`${args[0]} ran past the --time-limit of ${duration(limitSeconds)}`)
    return commandResult
  }

  async #run(args: readonly string[], signal?: AbortSignal): Promise<CommandOutcome> {
    const { run, progress } = this.#setup
    const [command = ''] = args
    const began = performance.now()
    const isPlan = args.includes('--check')
    if (!isPlan) progress(command)
    const commandResult = await run(args, {
      cwd: this.#cwd,
      env: { ...this.#env[command === 'init' ? 'init' : 'lab'], ...submissionVariables(this.#root) },
      log: this.#log,
      signal,
      onEvent: event => command === 'up' && !isPlan && event.type === 'play.start' && progress(`up: ${event.play}`),
    })
    this.seconds[command] = Math.round(performance.now() - began) / 1000
    return commandResult
  }
}
