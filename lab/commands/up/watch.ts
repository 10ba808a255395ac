import type { Connection } from '../../../engine/connection/connection.ts'
import { isUnreachable } from '../../../engine/connection/failures.ts'
import { type ExitCode, exitCode } from '../../../engine/errors.ts'
import { onInterrupt } from '../../../engine/process/signals.ts'
import { Repeats } from '../../../engine/report/repeats.ts'
import { duration } from '../../../engine/report/text.ts'
import type { SyncPlan } from '../../apps/deploy/sync-plan.ts'
import type { SyncRound } from '../../apps/deploy/synced-files.ts'
import { FileWatch } from './file-watch.ts'
import type { Following } from './follow-app.ts'
import { describeEdit, type Edit, LiveUpdate } from './live-update.ts'

/** One run of `up --watch`. */
export interface WatchRound extends SyncRound {
  /** Aborted, with a text for the user, when a file changes: the run may be waiting for pods that the edit repairs. */
  readonly filesChanged: AbortSignal
  /** Sets the files to watch. Until it is called, the previous round's list applies. */
  watch(listFiles: () => readonly string[]): void
  /** Runs an app's commands, which may write among the watched files. No change ends the round before they have ended. */
  whileWriting(work: () => Promise<void>): Promise<void>
  /** Returns the connection to this endpoint that the previous round left open, or a new one. */
  reuseConnection(place: string, connect: () => Promise<Connection>): Promise<Connection>
  /** Whether the previous round succeeded with the same objects, so nothing is left to prune. */
  isPruned(objects: string): boolean
  /** What earlier rounds have reported. */
  readonly repeats?: Repeats
}

/** Shows what the app does between two rounds, until `filesChanged` is aborted. */
export type Follower = (round: WatchRound, following: Following) => Promise<void>

/** Keeps connections open between rounds: on a small host, a login takes longer than the rest of a round's commands. */
class ConnectionPool {
  readonly #idle = new Map<string, Connection>()

  async take(place: string, connect: () => Promise<Connection>): Promise<Connection> {
    const idle = this.#idle.get(place)
    this.#idle.delete(place)
    const connection = idle ?? (await connect())
    const initialRoundTrips = connection.roundTrips
    let isBroken = false
    const noteLoss = (error: unknown): never => {
      isBroken ||= isUnreachable(error)
      throw error
    }
    return {
      host: connection.host,
      exec: (command, options) => connection.exec(command, options).catch(noteLoss),
      forward: (address, port) => connection.forward(address, port).catch(noteLoss),
      get roundTrips() {
        return connection.roundTrips - initialRoundTrips
      },
      close: async () => {
        if (isBroken) return connection.close()
        const replaced = this.#idle.get(place)
        this.#idle.set(place, connection)
        if (replaced !== connection) await replaced?.close()
      },
    }
  }

  async close(): Promise<void> {
    const connections = [...this.#idle.values()]
    this.#idle.clear()
    await Promise.allSettled(connections.map(connection => connection.close()))
  }
}

/**
 * A file that changes while a command runs was either edited, or written by the command. So the round is repeated, but
 * only this often in a row: a command that writes in every run would never let it finish.
 */
const maxRepeats = 2

interface RoundResult {
  readonly exit: ExitCode
  /** Undefined if no round has set files to watch. */
  readonly files: FileWatch | undefined
  readonly plan: SyncPlan | undefined
  /** What has changed while it ran. */
  readonly edit: Edit | undefined
}

/**
 * Runs again whenever a file changes that cannot be synced, until an interrupt; ends at once if the first run sets no
 * files to watch.
 */
export async function repeatOnChanges(
  run: (round: WatchRound) => Promise<ExitCode>,
  print: (text: string) => void,
  follow?: Follower,
): Promise<ExitCode> {
  const interrupt = new AbortController()
  const stop = () => interrupt.abort()
  const stopListening = onInterrupt(stop)
  // The reporters of each round listen for errors of these streams.
  for (const stream of [process.stdout, process.stderr]) stream.setMaxListeners(0)
  const loop = new EditLoop(run, print, follow, interrupt.signal)
  try {
    return await loop.repeat()
  } finally {
    stop()
    stopListening()
    await loop.close()
  }
}

class EditLoop {
  readonly #run: (round: WatchRound) => Promise<ExitCode>
  readonly #print: (text: string) => void
  readonly #follow: Follower | undefined
  readonly #interrupt: AbortSignal
  readonly #pool = new ConnectionPool()
  readonly #printed = new Set<string>()
  readonly #reported = new Repeats()
  #listFiles: (() => readonly string[]) | undefined
  #files: FileWatch | undefined
  #pruned: string | undefined
  #repeats = 0
  /** Containers may have files that their images lack. */
  #hasSynced = false
  #hasRolledOut = false

  constructor(
    run: (round: WatchRound) => Promise<ExitCode>,
    print: (text: string) => void,
    follow: Follower | undefined,
    interrupt: AbortSignal,
  ) {
    this.#run = run
    this.#print = print
    this.#follow = follow
    this.#interrupt = interrupt
  }

  async repeat(): Promise<ExitCode> {
    let cause: Edit | undefined
    while (!this.#interrupt.aborted) {
      const { exit, files, plan, edit } = await this.#performRound(cause)
      if (!files || this.#interrupt.aborted || (exit === exitCode.interrupted && !edit)) {
        if (this.#hasSynced) this.#print(unfinishedSync)
        return exit
      }
      cause = edit && !plan ? edit : await this.#syncUntilRebuild(files, plan, edit)
    }
    if (!this.#hasSynced) return exitCode.interrupted
    this.#print('\nBuilding the synced files into the images. Press Ctrl+C again to leave that to the next up.')
    const { exit } = await this.#performRound(undefined)
    if (this.#hasSynced) this.#print(unfinishedSync)
    return exit === exitCode.done ? exitCode.interrupted : exit
  }

  async close(): Promise<void> {
    this.#files?.close()
    await this.#pool.close()
  }

  async #performRound(cause: Edit | undefined): Promise<RoundResult> {
    const began = Date.now()
    const outdated = new AbortController()
    let [edit, plan, objects]: [Edit?, SyncPlan?, string?] = []
    let rolledOutAt = 0
    let pause = new AbortController()
    let listening: Promise<void> | undefined
    const report = (found: Edit | undefined) => {
      edit ??= found
      if (found) outdated.abort(describeChange(found))
    }
    const listen = () => {
      pause = new AbortController()
      if (!edit) listening = this.#files?.next(AbortSignal.any([this.#interrupt, pause.signal])).then(report)
    }
    const stopListening = async () => {
      pause.abort()
      await listening
    }
    this.#files?.close()
    this.#files = undefined
    const exit = await this.#run({
      filesChanged: outdated.signal,
      repeats: this.#reported,
      watch: list => {
        this.#listFiles = list
        this.#files = new FileWatch(list, began)
        listen()
      },
      whileWriting: async work => {
        await stopListening()
        report(this.#files?.scan())
        try {
          await work()
        } finally {
          const written = this.#files?.scan()
          this.#repeats = written && this.#repeats < maxRepeats ? this.#repeats + 1 : 0
          if (this.#repeats > 0) report(written)
          listen()
        }
      },
      reuseConnection: (place, connect) => this.#pool.take(place, connect),
      isPruned: current => {
        objects = current
        return current === this.#pruned
      },
      hasOnlyImageFiles: this.#hasRolledOut && !this.#hasSynced,
      onRolledOut: given => {
        // An earlier edit may be in the images or not.
        if (!edit) plan = given
        rolledOutAt = performance.now()
        this.#hasRolledOut = true
        this.#hasSynced = false
      },
    })
    await stopListening()
    this.#pruned = exit === exitCode.done ? objects : undefined
    // Commands of a round that ended early may still be running.
    if (exit !== exitCode.done && !plan) await this.#pool.close()
    if (cause && plan && exit === exitCode.done)
      this.#print(`Deployed ${describeEdit(cause)} in ${duration((rolledOutAt - cause.noticedAt) / 1000)}.`)
    this.#files ??= this.#listFiles && new FileWatch(this.#listFiles, began)
    return { exit, files: this.#files, plan, edit }
  }

  /** Follows the app, and returns the first edit that needs a round. Undefined after an interrupt. */
  async #syncUntilRebuild(files: FileWatch, plan: SyncPlan | undefined, first?: Edit): Promise<Edit | undefined> {
    const over = new AbortController()
    const signal = AbortSignal.any([this.#interrupt, over.signal])
    let edit = first
    const live =
      plan &&
      new LiveUpdate(plan, {
        print: this.#print,
        onRebuild: obstacle => {
          if (obstacle) this.#printOnce(obstacle.text, obstacle.key)
          over.abort()
        },
      })
    if (live && edit && !live.accept(edit)) return edit
    for (const text of plan?.warnings ?? []) this.#printOnce(text)
    if (!plan && this.#hasSynced) this.#print(pausedSync)
    const following = this.#followApp(live, over.signal)
    if (!edit) this.#print('\nWatching for changes. Press Ctrl+C to stop.')
    while (!signal.aborted) {
      const next = await files.next(signal)
      edit = next ?? edit
      if (next && !live?.accept(next)) over.abort()
    }
    // Only now: the follower gets an interrupt too, and would take this for the second.
    over.abort()
    await following
    this.#hasSynced ||= live?.hasWritten ?? false
    if (!edit || this.#interrupt.aborted) return undefined
    this.#print(`\n${describeChange(edit)}`)
    return edit
  }

  async #followApp(live: LiveUpdate | undefined, signal: AbortSignal): Promise<void> {
    const round: WatchRound = {
      filesChanged: signal,
      watch: () => undefined,
      whileWriting: work => work(),
      reuseConnection: (place, connect) => this.#pool.take(place, connect),
      isPruned: () => false,
      hasOnlyImageFiles: false,
      onRolledOut: () => undefined,
    }
    await this.#follow?.(round, { live })
    if (live && this.#follow && !signal.aborted && !this.#interrupt.aborted) this.#print(lostApp)
    live?.close()
  }

  #printOnce(text: string, key = text): void {
    if (!this.#printed.has(key)) this.#print(text)
    this.#printed.add(key)
  }
}

const lostApp = 'The app can no longer be followed, so no logs and no verdict appear until the next edit.'
const pausedSync =
  'Nothing is synced until the app deploys again. A container that restarts has the files of its image.'
const unfinishedSync = 'The containers have synced files that their images lack. The next up builds them in.'

const describeChange = (edit: Edit): string =>
  `${describeEdit(edit)} ${edit.files.length > 1 ? 'have' : 'has'} changed.`
