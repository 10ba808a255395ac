import { rm } from 'node:fs/promises'
import { setTimeout as pause } from 'node:timers/promises'
import { initProxyReporting } from '../connection/proxy.ts'
import { type ExitCode, exitCode } from '../errors.ts'
import type { LabHosts } from '../inventory/lab.ts'
import { measureStartup, peakMemory } from '../process/startup.ts'
import type { Provider, ProviderContext } from '../provider/provider.ts'
import type { Emit, Event, Failure, HostCount, Reporter, RunEnd } from '../report/events.ts'
import { maskUrls, redactKeepingControls } from '../shell/redact.ts'
import { cacheFolder, stateFolder } from '../state/folders.ts'
import { InProgress, type OnAnswers, type RunDependencies, type RunOptions } from './context.ts'
import { type InterruptSources, type Interrupts, listenForInterrupts } from './ending/interrupts.ts'
import { exitOf, failureOf, RunStopped } from './ending/stop.ts'
import { type Build, recordFinishedRun, recordUnfinishedRun } from './ending/unfinished-run.ts'
import { describeHolder, findLockHolder, type Holder, type LabLock, lockLab, throwIfLocked } from './locks/lab-lock.ts'
import { providedFacts, requireExcludedHostsRunning, type Step } from './plays/step.ts'
import type { FoldRule } from './roles/folds.ts'
import { Run } from './run/run.ts'
import { Watchdog } from './run/watchdog.ts'
import { sharedTarget } from './steps/hosts.ts'

interface Playbook {
  readonly name: string
  readonly steps: readonly Step[]
  /** Takes the lab's lock, because the playbook changes things. Check mode never takes it. */
  readonly exclusive: boolean
  /** Set if the playbook builds the lab: the run then ends when a host dies. Other playbooks may stop hosts. */
  readonly build?: Build | undefined
  /**
   * For a playbook that only reads. `drift`: unknown state counts as a difference, too. `findings`: changes that would
   * be made do not count.
   */
  readonly report?: 'drift' | 'findings' | undefined
  /** Called once the hosts have been found, before any is created. */
  readonly foldRuleFor?: (run: Run) => FoldRule
  /** Called if a host or a step has failed, to name the ways back to a working lab. */
  readonly adviseRecovery?: (run: Run) => Promise<void>
}

/** The lab that an inventory refers to; several labs may have the same name. */
export interface LocatedLab {
  /** Name of its state folder. */
  readonly key: string
  /** Reasons to think that the user means another lab. */
  readonly warnings: readonly string[]
  /** Asks whether to continue despite the warnings; undefined if they are only printed. */
  readonly confirm?: (() => Promise<void>) | undefined
  /** For a lab whose state folder is lost: returns a temporary one, which the run uses and then deletes. */
  recover?(): Promise<string | undefined>
  /** Called under the lock, before the first change. */
  claim?(provider: Provider): Promise<void>
  /** Called after a run that has held the lock and succeeded. */
  succeeded?(): void
}

export interface LocateContext extends Pick<RunDependencies, 'lab' | 'emit' | 'signal'> {
  /** The run will take the lab's lock. */
  readonly locks: boolean
  /** Some step concerns this lab's hosts, as opposed to the inventory alone or to all labs. */
  readonly needsLab: boolean
  providerAt(stateFolder: string): Promise<Provider>
  /** Like `providerAt`, for another inventory's provider. */
  providerOf(lab: LabHosts, stateFolder: string): Promise<Provider>
}

export interface PlaybookContext extends InterruptSources {
  readonly lab: LabHosts
  readonly options: RunOptions
  readonly reporters: readonly Reporter[]
  /** Warnings for the start of the run, e.g. that a version is near its end of support. */
  readonly warnings: readonly string[]
  /** Without it, the state folder has the lab's name. */
  locate?(search: LocateContext): Promise<LocatedLab>
  /** The command line, for the resume hint of a run that changes things. */
  readonly command: string
  /** Hosts that hold the lease of a run that changes things; a majority of them is enough. */
  readonly leaseOn?: readonly string[]
  /** Facts that roles may ask for even if no step of this run provides them; if undefined, any. */
  readonly facts?: readonly string[]
  /** Facts that are known from the start. */
  readonly known?: Readonly<Record<string, unknown>>
  provider(context: ProviderContext): Promise<Provider>
  connect(context: ProviderContext, signal: AbortSignal): RunDependencies['connect']
  readonly onAnswers?: OnAnswers
}

/** Exit statuses after which the same command resumes, if anything was begun. */
const resumable: readonly ExitCode[] = [exitCode.failed, exitCode.unreachable, exitCode.locked]

/** Exit statuses that may mean a damaged lab. */
const broken: readonly ExitCode[] = [exitCode.failed, exitCode.unreachable, exitCode.hostKeyRefused]

/** Performs a playbook's steps and sends all events to its reporters. Returns the exit status. */
export async function perform(playbook: Playbook, context: PlaybookContext): Promise<ExitCode> {
  const execution = new Execution(playbook, context)
  await execution.announce()
  let exit: ExitCode
  let failure: Failure | undefined
  try {
    const located = await execution.locateLab()
    const run = await execution.begin(located)
    exit = await execution.performSteps(run, located)
  } catch (error) {
    exit = error instanceof RunStopped ? error.exit : exitOf(error)
    if (execution.isInterrupted) exit = exitCode.interrupted
    else if (!(error instanceof RunStopped)) failure = failureOf(error)
  }
  return execution.finish(exit, failure)
}

/** The phases of `perform`, in order, and the state that `finish` cleans up. */
class Execution {
  readonly #playbook: Playbook
  readonly #context: PlaybookContext
  readonly #began = performance.now()
  readonly #inProgress = new InProgress()
  readonly #watchdog = new Watchdog()
  readonly #providerAt = memoize(folder => this.#context.provider(this.#providerContext(folder)))
  readonly #interrupts: Interrupts
  readonly #locks: boolean
  readonly #needsLab: boolean
  /** Steps that only ask the user; they are performed before the lab is locked. */
  readonly #promptSteps: readonly Step[]
  #temporaryFolder: string | undefined
  #lock: LabLock | undefined
  #run: Run | undefined
  #hasBegun = false
  #hasEnded = false
  #hasLostHost = false

  constructor(playbook: Playbook, context: PlaybookContext) {
    this.#playbook = playbook
    this.#context = context
    this.#locks = playbook.exclusive && !context.options.check
    this.#needsLab = playbook.steps.some(step => !step.offline && !step.anyLab)
    this.#promptSteps = this.#locks ? playbook.steps.filter(step => step.asks) : []
    this.#interrupts = listenForInterrupts(this.#emit, () => this.#exitAtOnce(), context)
  }

  get isInterrupted(): boolean {
    return this.#interrupts.signal.aborted
  }

  async announce(): Promise<void> {
    const { lab, options, warnings } = this.#context
    const startupPhases = await measureStartup()
    const plays = this.#playbook.steps.flatMap(step => step.plays ?? [])
    this.#emit({
      type: 'run.start',
      playbook: this.#playbook.name,
      lab: lab.name,
      inventory: lab.file,
      check: options.check,
      hosts: lab.hosts.map(({ name }) => name),
      ...(plays.length > 0 ? { plays } : {}),
      ...(startupPhases.length > 0 ? { startup: startupPhases } : {}),
    })
    initProxyReporting(text => this.#emit({ type: 'notice', level: 'warning', text, data: { check: 'proxy' } }))
    for (const text of warnings) this.#warn(text)
  }

  async locateLab(): Promise<LocatedLab> {
    const { lab, locate, provider } = this.#context
    const located = (await locate?.({
      lab,
      emit: this.#emit,
      signal: this.#interrupts.signal,
      locks: this.#locks,
      needsLab: this.#needsLab,
      providerAt: this.#providerAt,
      providerOf: (lab, folder) => provider({ ...this.#providerContext(folder), lab }),
    })) ?? { key: lab.name, warnings: [] }
    // Check the lock before prompting.
    if (located.confirm || this.#promptSteps.length > 0) await throwIfLocked(stateFolder(located.key))
    if (located.confirm) await located.confirm()
    else for (const text of located.warnings) this.#warn(text)
    this.#temporaryFolder = await located.recover?.()
    return located
  }

  /** Runs the playbook's prompts, takes the lock, and returns the run. */
  async begin({ key, warnings, confirm }: LocatedLab): Promise<Run> {
    const { name, steps, exclusive } = this.#playbook
    const { facts, leaseOn, onAnswers } = this.#context
    let isConfirmed = false
    for (const step of this.#promptSteps) {
      const run = new Run(await this.#runDependencies(key))
      await step.perform(run)
      isConfirmed ||= run.gate.isConfirmed
    }
    if (this.#locks) this.#lock = await lockLab(stateFolder(key), name)
    const heldBy = this.#lock ? undefined : await findLockHolder(stateFolder(key))
    if (heldBy) this.#emit(concurrentRunWarning(heldBy))
    this.#run = new Run({
      ...(await this.#runDependencies(key)),
      heldBy,
      facts: facts && [...facts, ...providedFacts(steps)],
      ...(this.#lock && leaseOn ? { lease: { hosts: leaseOn, stateFolderId: this.#lock.stateFolderId } } : {}),
      ...(onAnswers ? { onAnswers } : {}),
    })
    this.#run.gate.isConfirmed = isConfirmed
    // Repeat the warnings at the end, where the user will see them.
    if (exclusive && !confirm) for (const text of warnings) this.#run.ending.remind(text)
    return this.#run
  }

  async performSteps(run: Run, located: LocatedLab): Promise<ExitCode> {
    const { steps, report, build } = this.#playbook
    run.playbook = this.#playbook
    for (const step of steps.filter(step => step.offline)) await step.perform(run)
    const accessError = run.options.check && build ? await run.provider.assumeNewIfInaccessible?.() : undefined
    // A playbook that reports findings lists a name conflict as a finding instead.
    if (this.#needsLab && report !== 'findings') await run.hosts.refuseNameConflict()
    await run.hosts.find()
    run.foldRule = this.#playbook.foldRuleFor?.(run)
    requireExcludedHostsRunning(run, steps)
    if (this.#locks) await located.claim?.(run.provider)
    if (this.#locks && build) void this.#endIfHostDies(run)
    for (const step of steps.filter(step => !this.#promptSteps.includes(step) && !step.offline)) {
      if (this.isInterrupted) throw new RunStopped(exitCode.interrupted)
      if (step.judges && exitCodeOf(run, this.#playbook) === exitCode.done) this.#recordFinished(run)
      await step.perform(run)
    }
    if (accessError) throw accessError
    const exit = this.isInterrupted ? exitCode.interrupted : exitCodeOf(run, this.#playbook)
    if (!this.#locks || exit !== exitCode.done) return exit
    located.succeeded?.()
    this.#recordFinished(run)
    return exit
  }

  #recordFinished(run: Run): void {
    const { build } = this.#playbook
    if (this.#locks && build)
      recordFinishedRun(run.stateFolder, { ...build, isWhole: build.isWhole && !run.hosts.isPartial })
  }

  /** Releases the lease, the connections and the lock, and emits `run.end`. */
  async finish(result: ExitCode, failure: Failure | undefined): Promise<ExitCode> {
    this.#watchdog.stop()
    const exit = this.#hasLostHost ? exitCode.unreachable : result
    await this.#run?.lease?.release()
    if (failure) this.#run?.ending.reportedFailures.push(failure)
    this.#remind(exit)
    if (this.#run && broken.includes(exit)) await this.#playbook.adviseRecovery?.(this.#run).catch(() => undefined)
    await this.#run?.close()
    if (this.#temporaryFolder) await rm(this.#temporaryFolder, { recursive: true, force: true })
    await this.#lock?.release()
    this.#interrupts.end()
    this.#reportEnd(exit, failure)
    for (const reporter of this.#context.reporters) await reporter.close()
    return exit
  }

  readonly #emit: Emit = event => {
    if (this.#hasEnded) return
    const stamped = redactEvent({ at: new Date().toISOString(), ...event } as Event)
    this.#inProgress.on(stamped)
    this.#watchdog.on(stamped)
    if ('failure' in stamped && stamped.failure) this.#run?.ending.reportedFailures.push(stamped.failure)
    this.#hasBegun ||= makesResumable(stamped)
    if (isChange(stamped) && this.#lock && this.#playbook.build && this.#run)
      recordUnfinishedRun(this.#run.stateFolder, this.#playbook.build)
    for (const reporter of this.#context.reporters) reporter.on(stamped)
    this.#hasEnded = event.type === 'run.end'
  }

  #warn(text: string): void {
    this.#emit({ type: 'notice', level: 'warning', text })
  }

  #providerContext(stateFolder: string): ProviderContext {
    const { signal } = this.#interrupts
    return { lab: this.#context.lab, stateFolder, cacheFolder: cacheFolder(), emit: this.#emit, signal }
  }

  async #runDependencies(key: string): Promise<RunDependencies> {
    const { lab, options, known, connect } = this.#context
    const { signal } = this.#interrupts
    const folder = this.#temporaryFolder ?? stateFolder(key)
    return {
      options,
      known,
      signal,
      lab: { ...lab, key },
      emit: this.#emit,
      inProgress: this.#inProgress,
      stateFolder: folder,
      provider: await this.#providerAt(folder),
      connect: connect(this.#providerContext(folder), signal),
    }
  }

  async #endIfHostDies(run: Run): Promise<void> {
    const dead = await this.#watchdog.watch(run)
    if (!dead || this.isInterrupted) return
    this.#hasLostHost = true
    if (!run.results.failures.has(dead.host)) run.results.count(dead.host, 'unreachable')
    this.#emit({ type: 'host.unreachable', ...dead })
    this.#interrupts.abort()
  }

  /** May be called at any point of the run, so it emits all events synchronously. */
  #exitAtOnce(): void {
    if (!this.#context.options.check) for (const text of this.#inProgress.describe()) this.#warn(text)
    this.#remind(exitCode.interrupted)
    this.#reportEnd(exitCode.interrupted)
    void endProcess(this.#context.reporters)
  }

  #remind(exit: ExitCode): void {
    const run = this.#run
    if (!run) return
    const expiry = run.provider.expiryWarning?.()
    if (expiry) run.ending.remind(expiry)
    run.ending.emitReminders(!run.options.check && exit !== exitCode.done)
  }

  #reportEnd(exit: ExitCode, failure?: Failure): void {
    const { command, filesChanged } = this.#context
    const isRepeatable = !filesChanged && this.#run?.ending.isRepeatable !== false
    const isResumable = exit === exitCode.interrupted || (this.#hasBegun && resumable.includes(exit))
    this.#emit({
      type: 'run.end',
      exit,
      roundTrips: this.#run?.hosts.roundTrips() ?? 0,
      seconds: (performance.now() - this.#began) / 1000,
      memoryBytes: peakMemory(),
      ...(this.#run ? countsOf(this.#run) : { hosts: {} }),
      ...(failure ? { failure } : {}),
      ...(this.#locks && isResumable && isRepeatable ? { resume: command } : {}),
    })
  }
}

function memoize<T>(make: (key: string) => T): (key: string) => T {
  const cache = new Map<string, T>()
  return key => {
    const value = cache.get(key) ?? make(key)
    cache.set(key, value)
    return value
  }
}

/** Warns that the state may be half changed. */
const concurrentRunWarning = (holder: Holder): Parameters<Emit>[0] => {
  const { playbook, who, since, process } = holder
  return {
    type: 'notice',
    level: 'warning',
    text: `A run is changing this lab: ${describeHolder(holder)}. This report may show a state between its changes.`,
    data: { heldBy: { playbook, who, since, process: process.pid } },
  }
}

function exitCodeOf(run: Run, { report }: Playbook): ExitCode {
  const counts = [...run.results.counts.values()]
  if (counts.some(count => count.failed > 0)) return exitCode.failed
  if (!run.options.check || report === 'findings') return exitCode.done
  if (counts.some(count => count.unknown > 0))
    return report === 'drift' ? exitCode.changesFound : exitCode.unknownsFound
  return counts.some(count => count.changed > 0) ? exitCode.changesFound : exitCode.done
}

/** Restores the terminal and writes the reports, without waiting for a slow reader. */
async function endProcess(reporters: readonly Reporter[]): Promise<never> {
  const closing = Promise.allSettled(reporters.map(async reporter => reporter.close()))
  await Promise.race([closing, pause(500)])
  process.exit(exitCode.interrupted)
}

/**
 * Returns the counts of a run: hosts in the inventory's order, then those no longer in it; separately, targets that are
 * not hosts.
 */
function countsOf({ results: { counts }, hosts: { apis }, lab }: Run): Pick<RunEnd, 'hosts' | 'others'> {
  const listed = lab.hosts.map(({ name }) => name)
  const isHost = (name: string) => listed.includes(name) || !(name === sharedTarget || apis.has(name))
  const pick = (names: readonly string[]) =>
    Object.fromEntries(
      names.flatMap((name): [string, HostCount][] => {
        const count = counts.get(name)
        return count ? [[name, count]] : []
      }),
    )
  const names = [...new Set([...listed, ...counts.keys()])]
  // Parallel plays may reach their targets in any order.
  const apiNames = names.filter(name => apis.has(name) && !isHost(name)).sort()
  const others = pick([...names.filter(name => name === sharedTarget && !isHost(name)), ...apiNames])
  return { hosts: pick(names.filter(isHost)), ...(Object.keys(others).length > 0 ? { others } : {}) }
}

/**
 * Whether there is something to resume: a resource was changed or tried, or a host was lost. A run that was refused
 * before that has nothing to resume, and its error says what to do first.
 */
const makesResumable = (event: Event): boolean =>
  event.type === 'progress' ||
  event.type === 'host.unreachable' ||
  (event.type === 'resource.end' && (event.outcome === 'changed' || event.outcome === 'failed'))

const isChange = (event: Event): boolean => event.type === 'resource.end' && event.outcome === 'changed'

/** Fields that identify an event for reporters: constants and names from the inventory. They are not redacted. */
const exempt = new Set(['type', 'at', 'playbook', 'lab', 'play', 'host', 'hosts', 'role', 'kind', 'outcome', 'level'])

/** Returns the event with all known secrets masked in all of its texts, at any depth. */
export function redactEvent(event: Event): Event {
  const copy: Record<string, unknown> = { ...event }
  // What the user has asked to see, such as a program's output or a URL to open, keeps its URLs.
  const isAskedFor = event.type === 'notice' && event.level === 'info'
  const mask = isAskedFor ? redactKeepingControls : (text: string) => maskUrls(redactKeepingControls(text))
  for (const field in copy) if (!exempt.has(field)) copy[field] = redacted(copy[field], mask)
  return copy as unknown as Event
}

function redacted(value: unknown, mask: (text: string) => string): unknown {
  if (typeof value === 'string') return mask(value)
  if (Array.isArray(value)) return value.map(item => redacted(item, mask))
  if (value === null || typeof value !== 'object') return value
  return Object.fromEntries(Object.entries(value).map(([key, part]) => [mask(key), redacted(part, mask)]))
}
