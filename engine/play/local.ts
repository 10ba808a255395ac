/** A step that runs commands on this machine with zx, such as a build. It is a resource, so check mode never runs it. */
import { createHash } from 'node:crypto'
import { createReadStream, existsSync } from 'node:fs'
import { lstat, mkdir, readdir, readFile, realpath, rm, writeFile } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { lastLines } from '../connection/failures.ts'
import { AndamioError } from '../errors.ts'
import { onOperator, present, type Resource } from '../resource/resource.ts'
import { compare, sha256 } from '../resources/content.ts'
import { refusePlaceholders } from '../shell/placeholder.ts'
import { Secret } from '../shell/secret.ts'
import { expandHome } from '../state/home.ts'
import { didYouMean } from '../suggest.ts'
import { cacheFolder } from './folders.ts'
import { sharedTarget } from './hosts.ts'
import { playResources } from './play.ts'
import { callerLocation, PlaybookError } from './playbook-error.ts'
import { defineStep, type Step } from './step.ts'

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

/** A local step needs `creates`, `sources` or `done`. It is skipped if all the given conditions are satisfied. */
export interface LocalOptions {
  /** A path that the step creates. */
  readonly creates?: string
  /** Files and folders that the step reads. It runs again when their content, its `env` or its code has changed. */
  readonly sources?: readonly string[]
  /** Returns true if the step need not run. Must change nothing, because check mode calls it too. */
  readonly done?: ($: Shell) => boolean | Promise<boolean>
  /** Directory for the step's commands and relative paths. Default: the working directory. */
  readonly cwd?: string
  /** Further environment variables: the only way to pass a secret. */
  readonly env?: Readonly<Record<string, string | Secret>>
  /** Timeout of each command. Default 1800. */
  readonly timeoutSeconds?: number
}

type Work = ($: Shell) => unknown

export function local(title: string, options: LocalOptions, work: Work): Step {
  validate(title, options, work)
  const place = callerLocation()
  return defineStep({
    title,
    place,
    plays: [title],
    async perform(run) {
      let isDone = false
      const resource: Resource<boolean, undefined> = {
        kind: 'local',
        id: title,
        probe: onOperator(async () => {
          isDone = await isSatisfied(title, options, work)
          return present(isDone)
        }),
        diff: current => compare({ done: true }, { done: current.is === 'present' && current.state }),
        unsure: () => (isDone && run.skippedLocal ? `local ${run.skippedLocal} may change it` : undefined),
        adviseOn: () => 'Check that the step creates the `creates` path, makes `done` true, and changes no source.',
        apply: () => execute(title, options, work, place),
      }
      await playResources(run, title, sharedTarget, [{ role: '', resource }])
      if (isDone) return
      run.skippedLocal = title
      run.ahead.discard()
    },
  })
}

const optionNames: readonly (keyof LocalOptions)[] = ['creates', 'sources', 'done', 'cwd', 'env', 'timeoutSeconds']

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
  const { creates, sources, done } = options
  if ((creates ?? sources ?? done) === undefined)
    throw new PlaybookError(`${name} needs creates, sources or done, to show whether it must run`)
  if (typeof (creates ?? '') !== 'string' || !Array.isArray(sources ?? []) || typeof (done ?? work) !== 'function')
    throw new PlaybookError(`${name}: creates must be a path, sources a list of paths, and done a function`)
}

async function isSatisfied(title: string, options: LocalOptions, work: Work): Promise<boolean> {
  const { creates, sources, done } = options
  const inputs = sources && (await hashInputs(options, work))
  if (creates !== undefined && !hasResult(options)) return false
  const recorded = await readFile(recordFile(title, options), 'utf8').catch(() => '')
  if (recorded === unfinished || (inputs && inputs !== recorded)) return false
  const result = done ? await done(await shellFor(options, () => undefined)) : true
  if (typeof result !== 'boolean') throw new Error('done must return true or false')
  return result
}

const pathIn = ({ cwd = '.' }: LocalOptions, path = '.'): string => resolve(expandHome(cwd), expandHome(path))

const hasResult = (options: LocalOptions): boolean =>
  options.creates !== undefined && existsSync(pathIn(options, options.creates))

/** Holds the hash of the inputs at the last success, or `unfinished`. It belongs to the project, and not to a lab. */
const recordFile = (title: string, options: LocalOptions): string =>
  join(cacheFolder(), 'local-steps', sha256(`${pathIn(options)}\0${title}\0${options.creates ?? ''}`).slice(-32))

/** The step has failed or was killed, so what it has created may be incomplete. */
const unfinished = 'unfinished'

async function hashInputs(options: LocalOptions, work: Work): Promise<string> {
  const hash = createHash('sha256').update(JSON.stringify([String(work), variablesOf(options)]))
  // Skip the step's own output, and visited folders, because symlinks may form a loop.
  const skipped = new Set(hasResult(options) ? [await realpath(pathIn(options, options.creates))] : [])
  async function add(path: string): Promise<void> {
    const target = await realpath(path).catch(() => path)
    if (skipped.has(target)) return
    const found = await lstat(target)
    hash.update(`\0${path}\0${found.mode}\0`)
    if (found.isFile()) for await (const chunk of createReadStream(target)) hash.update(chunk)
    if (!found.isDirectory()) return
    skipped.add(target)
    for (const name of (await readdir(target)).sort()) await add(join(path, name))
  }
  for (const path of (options.sources ?? []).map(source => pathIn(options, source))) {
    if (!existsSync(path)) throw new Error(`${path} does not exist; sources are files and folders, not patterns`)
    await add(path)
  }
  return hash.digest('hex')
}

const variablesOf = ({ env = {} }: LocalOptions): Readonly<Record<string, string>> =>
  Object.fromEntries(
    Object.entries(env).map(([name, value]) => [name, value instanceof Secret ? value.reveal() : value]),
  )

/** Returns the output of the step's commands. */
async function execute(title: string, options: LocalOptions, work: Work, place: string | undefined): Promise<string> {
  // Hash the inputs first: the build may miss a change that is made while it runs.
  const [record, inputs] = [recordFile(title, options), options.sources && (await hashInputs(options, work))]
  await mkdir(dirname(record), { recursive: true })
  await writeFile(record, unfinished, { mode: 0o600 })
  const chunks: Buffer[] = []
  const output = () => Buffer.concat(chunks).toString().trimEnd()
  try {
    const running = new Set<string>()
    await work(await shellFor(options, chunk => chunks.push(chunk), running))
    // zx starts a command at the next turn of the event loop.
    await setImmediate()
    if (running.size > 0) throw new Error('its function returned while a command was running: await each command')
  } catch (error) {
    if (!hasResult(options)) await rm(record, { force: true })
    throw new AndamioError({
      code: 'command-failed',
      message: `${title} failed on this machine`,
      place: place ?? 'this machine',
      cause: describeFailure(error),
      stderr: lastLines(output()),
      next: 'Fix the error above, then run the same command again.',
    })
  }
  await (inputs ? writeFile(record, inputs) : rm(record, { force: true }))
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
  options: LocalOptions,
  onOutput: (chunk: Buffer) => void,
  running = new Set<string>(),
): Promise<Shell> {
  // The module name is a variable, so that zx stays out of the bundle that every run loads.
  const name: string = 'zx'
  const { $, quote }: typeof import('zx') = await import(name)
  return $({
    cwd: pathIn(options),
    env: { ...process.env, ...variablesOf(options) },
    timeout: (options.timeoutSeconds ?? 1800) * 1000,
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
