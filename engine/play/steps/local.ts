/** A step that runs commands on this machine with zx, such as a build. It is a resource, so check mode never runs it. */
import { type SpawnOptions, spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { lastLines } from '../../connection/failures.ts'
import { AndamioError } from '../../errors.ts'
import type { Failure } from '../../report/events.ts'
import { everyRun, onOperator, present, type Resource } from '../../resource/resource.ts'
import { compare, sha256 } from '../../resources/content.ts'
import { withPipefail } from '../../shell/pipefail.ts'
import { refusePlaceholders } from '../../shell/placeholder.ts'
import { Secret } from '../../shell/secret.ts'
import { sh } from '../../shell/sh.ts'
import { cacheFolder } from '../../state/folders.ts'
import { expandHome } from '../../state/home.ts'
import { didYouMean } from '../../suggest.ts'
import { callerLocation, PlaybookError } from '../ending/playbook-error.ts'
import { playResources } from '../plays/play.ts'
import { defineStep, type Step } from '../plays/step.ts'
import type { Run } from '../run/run.ts'
import { sharedTarget } from './hosts.ts'
import {
  describeResult,
  hashSources,
  isSameResult,
  readRecord,
  type SourceHashes,
  writeRecord,
} from './local-record.ts'

/** zx's `$`. Its own declarations need types that a project may not have, so these name the usual members. */
export interface Shell {
  (pieces: TemplateStringsArray, ...values: unknown[]): ShellCommand
  (options: { readonly cwd?: string; readonly input?: string; readonly nothrow?: boolean }): Shell
}

interface ShellCommand extends Promise<{ ok: boolean; exitCode: number | null; stdout: string; stderr: string }> {
  nothrow(): ShellCommand
  pipe(pieces: TemplateStringsArray, ...values: unknown[]): ShellCommand
  text(): Promise<string>
  lines(): Promise<string[]>
  json<T = unknown>(): Promise<T>
}

/** A local step needs `always`, or any of `creates`, `sources` and `done`: it is skipped if all of those are satisfied. */
export interface LocalOptions {
  /** A path that the step creates. With `sources`, it runs again when something else has changed that path. */
  readonly creates?: string
  /** Files and folders that the step reads. It runs again when their content, its `env` or its code has changed. */
  readonly sources?: readonly string[]
  /** Returns true if the step need not run. Must change nothing, because check mode calls it too. */
  readonly done?: ($: Shell) => boolean | Promise<boolean>
  /** It runs every time, like a smoke test. */
  readonly always?: boolean
  /** Directory for the step's commands and relative paths. Default: the working directory. */
  readonly cwd?: string
  /** Further environment variables: the only way to pass a secret. */
  readonly env?: Readonly<Record<string, string | Secret>>
  /** Timeout of each command. Default 1800. */
  readonly timeoutSeconds?: number
}

export const defaultTimeoutSeconds = 1800

type Work = ($: Shell) => unknown

/** What a local step does, and how to find out whether that is needed. */
interface LocalTask extends Omit<LocalOptions, 'creates'> {
  readonly title: string
  /** The name of its resource. */
  readonly id: string
  readonly place: string | undefined
  readonly creates: readonly string[]
  /** Paths within `sources` that it does not read. */
  readonly ignores?: readonly string[]
  /** Its code: it runs again when this has changed. */
  readonly definition: string
  /** If set, sources that change while it runs give this warning, and no error. The next run then repeats it. */
  readonly warnOfChangedSources?: () => string
  /** Returns its output. */
  execute(run: Run): Promise<string>
}

export function local(title: string, options: LocalOptions, work: Work): Step {
  validate(title, options, work)
  const place = callerLocation()
  return localStep({
    ...options,
    title,
    id: title,
    place,
    creates: options.creates === undefined ? [] : [options.creates],
    definition: String(work),
    execute: () => runWork(title, options, work, place),
  })
}

export function localStep(task: LocalTask): Step {
  const { title, place } = task
  return defineStep({
    title,
    place,
    plays: [title],
    async perform(run) {
      const file = recordFile(task)
      const hasPendingFiles = run.localFiles.skippedWriter !== undefined
      const writer = run.localFiles.skippedLocal ? `local ${run.localFiles.skippedLocal}` : run.localFiles.skippedWriter
      let isDone = false
      let hasRun = false
      let warnings: readonly string[] = []
      const resource: Resource<LocalState, undefined> = {
        kind: 'local',
        id: task.id,
        ...(task.always && everyRun),
        probe: onOperator(async () => {
          const hashes = await hashInputs(task, hasPendingFiles)
          let progress = task.always ? 'due' : await judge(file, task, hashes?.inputs)
          if (hasRun && progress === 'due' && task.warnOfChangedSources) {
            warnings = [task.warnOfChangedSources()]
            progress = 'done'
          }
          isDone = progress === 'done'
          return present({ progress, sources: hashes?.portable ?? null })
        }),
        diff(current) {
          const { progress = 'due', sources = null } = current.is === 'present' ? current.state : {}
          if (progress === 'done') return []
          return [
            ...(task.always ? everyRun.diff() : compare({ done: true }, { done: false })),
            ...compare({ sources }, {}),
          ]
        },
        refuse: current =>
          current.is === 'present' && current.state.progress === 'in doubt' ? describeDoubt(title, file) : undefined,
        unsure: () => (isDone && writer ? `${writer} may change it` : undefined),
        warnings: () => warnings,
        adviseOn: () =>
          'Check that the step creates the `creates` path, makes `done` true, and changes no source. To run it every time, use always: true.',
        async adopt() {
          if ((await readRecord(file)).result === undefined) await recordResult(file, task)
        },
        async apply() {
          const output = await executeAndRecord(task, run)
          hasRun = true
          // It may have added to the results of the steps just before it, as a build adds a cache to node_modules.
          for (const accept of run.localFiles.acceptLocalResults) await accept()
          return output
        },
      }
      await playResources(run, title, sharedTarget, [{ role: '', resource }])
      run.localFiles.acceptLocalResults.push(() => recordResult(file, task))
      if (isDone || !run.options.check || (task.always && run.playbook.report === 'drift')) return
      run.localFiles.skippedLocal = title
      run.ahead.discard()
    },
  })
}

type Progress = 'done' | 'due' | 'in doubt'
type LocalState = { readonly progress: Progress; readonly sources: string | null }

const optionNames: readonly (keyof LocalOptions)[] = [
  'creates',
  'sources',
  'done',
  'always',
  'cwd',
  'env',
  'timeoutSeconds',
]

function validate(title: unknown, options: LocalOptions | undefined, work: unknown): void {
  if (typeof title !== 'string' || typeof options !== 'object' || typeof work !== 'function')
    throw new PlaybookError(
      'local takes a title, its options and a function',
      "Write local('Build', { creates: 'dist' }, $ => $`make`).",
    )
  const name = `the local step ${JSON.stringify(title)}`
  const unknownOption = Object.keys(options).find(option => !optionNames.some(known => known === option))
  if (unknownOption)
    throw new PlaybookError(
      `${name} has no option ${unknownOption}: ${didYouMean(unknownOption, optionNames, 'it has')}`,
    )
  const { creates, sources, done, always = false } = options
  if (typeof always !== 'boolean' || (always && (creates ?? done) !== undefined))
    throw new PlaybookError(`${name}: always must be true or false, and takes the place of creates and done`)
  if (!always && (creates ?? sources ?? done) === undefined)
    throw new PlaybookError(
      `${name} needs creates, sources or done, to show whether it must run (always: true runs it every time)`,
    )
  if (typeof (creates ?? '') !== 'string' || !Array.isArray(sources ?? []) || typeof (done ?? work) !== 'function')
    throw new PlaybookError(`${name}: creates must be a path, sources a list of paths, and done a function`)
}

async function judge(file: string, task: LocalTask, inputs: string | undefined): Promise<Progress> {
  const { creates, done } = task
  if (creates.length > 0 && !hasResult(task)) return 'due'
  const record = await readRecord(file)
  if (record.inputs === unfinished || (inputs && inputs !== record.inputs)) return 'due'
  if (inputs && record.result && !(await isSameResult(listResults(task), record.result))) return 'due'
  const result = done ? await done(await shellFor(task, () => undefined)) : true
  if (typeof result !== 'boolean') throw new Error('done must return true or false')
  return !result ? 'due' : record.inputs === failed ? 'in doubt' : 'done'
}

const describeDoubt = (title: string, file: string): Failure => ({
  code: 'command-in-doubt',
  message: `The local step ${title} did not finish`,
  cause: 'it has failed, so its work may be incomplete although done returns true',
  next: [
    'Do one of these, then run the same command again.',
    `To run it again:\n  ${sh`echo ${unfinished} >${file}`}`,
    `If its work is complete:\n  ${sh`rm ${file}`}`,
  ].join('\n'),
})

type Environment = Pick<LocalOptions, 'cwd' | 'env' | 'timeoutSeconds'>

const pathIn = ({ cwd = '.' }: Environment, path = '.'): string => resolve(expandHome(cwd), expandHome(path))

const listResults = (task: LocalTask): readonly string[] => task.creates.map(path => pathIn(task, path))

const hasResult = (task: LocalTask): boolean =>
  task.creates.length > 0 && listResults(task).every(path => existsSync(path))

/** A record belongs to the project, and not to a lab. */
const recordFile = (task: LocalTask): string =>
  join(cacheFolder(), 'local-steps', sha256(`${pathIn(task)}\0${task.title}\0${task.creates.join('\0')}`).slice(-32))

/** The step has failed or was killed, so what it has created may be incomplete. */
const unfinished = 'unfinished'
/** A step without `creates` has failed. The user may have made `done` true since, so it does not simply run again. */
const failed = 'failed'

/** With `mayBeMissing`, a step that check mode has skipped may create a source. */
async function hashInputs(task: LocalTask, mayBeMissing = false): Promise<SourceHashes | undefined> {
  const { sources, ignores = [], definition, env = {} } = task
  if (!sources) return undefined
  const paths = sources.map(source => pathIn(task, source))
  const missing = paths.find(path => !existsSync(path))
  if (missing && !mayBeMissing)
    throw new Error(`${missing} does not exist; sources are files and folders, not patterns`)
  const publicVariables = Object.entries(env).filter(([, value]) => !(value instanceof Secret))
  return hashSources({
    folder: pathIn(task),
    paths: paths.filter(path => existsSync(path)),
    excluded: [...listResults(task), ...ignores],
    definition: {
      inputs: JSON.stringify([definition, variablesOf(task)]),
      portable: JSON.stringify([definition, publicVariables]),
    },
  })
}

/** Records the current content of `creates` as the result of a step that has succeeded. */
async function recordResult(file: string, task: LocalTask): Promise<void> {
  if (!task.sources || !hasResult(task)) return
  const paths = listResults(task)
  const { inputs, result } = await readRecord(file)
  if (!result || !(await isSameResult(paths, result)))
    await writeRecord(file, { inputs, result: await describeResult(paths) })
}

const variablesOf = ({ env = {} }: Environment): Readonly<Record<string, string>> =>
  Object.fromEntries(
    Object.entries(env).map(([name, value]) => [name, value instanceof Secret ? value.reveal() : value]),
  )

async function executeAndRecord(task: LocalTask, run: Run): Promise<string> {
  const record = recordFile(task)
  // Hash the inputs first: the build may miss a change that is made while it runs.
  const inputs = (await hashInputs(task))?.inputs
  await writeRecord(record, { inputs: unfinished })
  const output = await task.execute(run).catch(async (error: unknown) => {
    if (task.creates.length === 0) await writeRecord(record, { inputs: failed })
    else if (!hasResult(task)) await rm(record, { force: true })
    throw error
  })
  await (inputs ? writeRecord(record, { inputs }) : rm(record, { force: true }))
  await recordResult(record, task)
  return output
}

/** Returns the output of the step's commands. */
async function runWork(title: string, options: LocalOptions, work: Work, place: string | undefined): Promise<string> {
  const chunks: Buffer[] = []
  const output = () => Buffer.concat(chunks).toString().trimEnd()
  try {
    const running = new Set<string>()
    await work(await shellFor(options, chunk => chunks.push(chunk), running))
    // zx starts a command at the next turn of the event loop.
    await setImmediate()
    if (running.size > 0) throw new Error('its function returned while a command was running: await each command')
  } catch (error) {
    throw new AndamioError({
      code: 'command-failed',
      message: `${title} failed on this machine`,
      place: place ?? 'this machine',
      cause: describeFailure(error),
      stderr: lastLines(output()),
      next: 'Fix the error above, then run the same command again.',
    })
  }
  return output()
}

/** zx throws the result of a command that has failed. */
function describeFailure(error: unknown): string {
  const { exitCode, signal, message = String(error) } = Object(error)
  if (signal) return `a command was ended by ${signal}, possibly because it timed out`
  return typeof exitCode === 'number' ? `a command ended with status ${exitCode}` : message
}

/** A `$` that prints nothing itself, so that its output is redacted like all other output. */
async function shellFor(
  options: Environment,
  onOutput: (chunk: Buffer) => void,
  running = new Set<string>(),
): Promise<Shell> {
  // The module name is a variable, so that zx stays out of the bundle that every run loads.
  const name: string = 'zx'
  const { $, quote }: typeof import('zx') = await import(name)
  return $({
    cwd: pathIn(options),
    env: { ...process.env, ...variablesOf(options) },
    timeout: (options.timeoutSeconds ?? defaultTimeoutSeconds) * 1000,
    spawn: ((script: string, args: readonly string[], settings: SpawnOptions) =>
      spawn(withPipefail(script, 'action'), args, settings)) as typeof spawn,
    quote(word) {
      refusePlaceholders(word)
      return quote(word)
    },
    log(entry) {
      if (entry.kind === 'cmd') running.add(entry.id)
      if (entry.kind === 'end') running.delete(entry.id)
      if (entry.kind === 'stdout' || entry.kind === 'stderr') onOutput(entry.data)
    },
  })
}
