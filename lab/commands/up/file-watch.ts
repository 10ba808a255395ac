// Notices edits at once by the events of their folders. Those are lost on shared folders of virtual machines, and
// limited in number on Linux, so all files are also compared from time to time.
import { EventEmitter, once } from 'node:events'
import { type FSWatcher, lstatSync, watch } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { editorFile } from '../../../kube/images/context-files.ts'
import { isWithin } from '../../../kube/images/dockerfile.ts'
import type { Edit } from './live-update.ts'

/** Vim writes a file `4913` to see whether it may. */
const isOfEditor = (path: string): boolean => editorFile.test(basename(path)) || basename(path) === '4913'

/** An edit is complete when no file has changed for this long. */
const quietMs = {
  /** One file that was saved. */
  single: 15,
  /** A file is missing or empty, as in the middle of a save, or there are many, as in a checkout. */
  other: 250,
}
/** A file that never stops changing must not hold back the others. */
const longestEditMs = 5000

/** The part of a CPU that comparing all files may take. */
const cpuShare = { withEvents: 0.004, withoutEvents: 0.1 }
/** Each scan also wakes the garbage collector, which costs more than a small project's scan. */
const idleScanMs = 1000

interface FileState {
  readonly changedAt: number
  readonly isFolder: boolean
  readonly hasContent: boolean
}

export class FileWatch {
  readonly #listFiles: () => readonly string[]
  readonly #watchers = new Map<string, FSWatcher>()
  readonly #events = new EventEmitter()
  /** Paths that events have named since they were last compared. */
  readonly #named = new Set<string>()
  /** Each file of the edit in progress, with its state before. */
  readonly #before = new Map<string, FileState | undefined>()
  #states = new Map<string, FileState>()
  #noticedAt = 0
  /** The system has refused to watch a folder. */
  #isAtLimit = false
  /** A change was found without an event, and none has come since. */
  #hasMissedEvent = false
  /** Files may have come or gone. */
  #isListOutdated = false
  #lastScan = { cpuMs: 0, elapsedMs: 0, hasChanged: false }
  #scannedAt = 0

  /** Files that have changed since `began`, a time of `Date.now()`, are the first edit. */
  constructor(listFiles: () => readonly string[], began: number) {
    this.#listFiles = listFiles
    this.#compareAll()
    this.#before.clear()
    for (const [path, { changedAt }] of this.#states)
      if (changedAt > began + 1 && changedAt <= Date.now()) this.#noteChange(path, unknownState)
  }

  /** What has changed until now, complete or not. */
  scan(): Edit | undefined {
    this.#compareAll()
    return this.#takeEdit()
  }

  /** Resolves once no file is still changing; with undefined if aborted. */
  async next(signal: AbortSignal): Promise<Edit | undefined> {
    try {
      for (;;) {
        await this.#awaitChange(signal)
        while (performance.now() - this.#noticedAt < longestEditMs) {
          await pause(this.#quietMs(), undefined, { signal })
          if (!this.#isStillChanging()) break
        }
        const edit = this.#takeEdit()
        if (edit) return edit
      }
    } catch (error) {
      if (signal.aborted) return undefined
      throw error
    }
  }

  close(): void {
    this.#unwatch('/')
  }

  get #hasEvents(): boolean {
    return !this.#isAtLimit && !this.#hasMissedEvent
  }

  async #awaitChange(signal: AbortSignal): Promise<void> {
    while (this.#before.size === 0 && !this.#compareNamed()) {
      const wait = this.#scannedAt + this.#scanIntervalMs() - performance.now()
      if (wait > 0) {
        const timer = setTimeout(() => this.#events.emit('wake'), wait)
        await once(this.#events, 'wake', { signal }).finally(() => clearTimeout(timer))
        continue
      }
      const watched = new Set(this.#isListOutdated ? [] : this.#watchers.keys())
      if (!this.#compareAll() || ![...this.#before.keys()].some(path => watched.has(dirname(path)))) continue
      await pause(quietMs.single, undefined, { signal })
      this.#hasMissedEvent = this.#named.size === 0
    }
  }

  /** Events of ignored files may never end, and each asks for a new list. */
  #scanIntervalMs(): number {
    const { cpuMs, elapsedMs, hasChanged } = this.#lastScan
    const shortest = Math.max(50, elapsedMs / cpuShare.withoutEvents)
    if (this.#isListOutdated) return hasChanged ? 0 : shortest
    return this.#hasEvents ? Math.max(shortest, idleScanMs, cpuMs / cpuShare.withEvents) : shortest
  }

  #quietMs(): number {
    const [only = ''] = this.#before.keys()
    return this.#before.size === 1 && this.#states.get(only)?.hasContent ? quietMs.single : quietMs.other
  }

  /** Compares the listed files that events have named. Returns whether one has changed. */
  #compareNamed(): boolean {
    let hasChanged = false
    for (const path of this.#named) {
      const [before, now] = [this.#states.get(path), readState(path)]
      if (!before || before.isFolder || !now || now.isFolder) this.#isListOutdated = true
      else if (!isSame(before, now)) {
        hasChanged = true
        this.#noteChange(path, before)
        this.#states.set(path, now)
      }
    }
    this.#named.clear()
    return hasChanged
  }

  #isStillChanging(): boolean {
    return this.#compareNamed() || ((this.#isListOutdated || !this.#hasEvents) && this.#compareAll())
  }

  #compareAll(): boolean {
    const [began, cpu] = [performance.now(), process.cpuUsage()]
    const [before, now] = [this.#states, readStates(this.#listFiles)]
    this.#named.clear()
    this.#isListOutdated = false
    this.#states = now
    let hasChanged = false
    for (const paths of [now.keys(), before.keys()])
      for (const path of paths) {
        if (isSame(before.get(path), now.get(path))) continue
        hasChanged = true
        this.#noteChange(path, before.get(path), began)
      }
    this.#watchFolders()
    const { user, system } = process.cpuUsage(cpu)
    this.#scannedAt = performance.now()
    this.#lastScan = { cpuMs: (user + system) / 1000, elapsedMs: this.#scannedAt - began, hasChanged }
    return hasChanged
  }

  #noteChange(path: string, before: FileState | undefined, time = performance.now()): void {
    if (this.#before.size === 0) this.#noticedAt = time
    if (!this.#before.has(path)) this.#before.set(path, before)
  }

  /** Leaves out files that have come and gone. */
  #takeEdit(): Edit | undefined {
    const files = [...this.#before].filter(([path, state]) => !isSame(state, this.#states.get(path)))
    this.#before.clear()
    return files.length > 0 ? { files: files.map(([path]) => path), noticedAt: this.#noticedAt } : undefined
  }

  #watchFolders(): void {
    if (this.#isAtLimit) return
    for (const folder of listFolders(this.#states)) {
      if (this.#watchers.has(folder)) continue
      try {
        const watcher = watch(folder, { persistent: false }, (_, name) => this.#onEvent(join(folder, name ?? '')))
        this.#watchers.set(
          folder,
          watcher.on('error', () => this.#unwatch(folder)),
        )
        // The folder may have changed before it was watched.
        this.#isListOutdated = true
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'ENOENT') this.#isAtLimit = true
      }
    }
  }

  #onEvent(path: string): void {
    if (isOfEditor(path)) return
    // A watcher stays with a folder that is moved or replaced.
    if (this.#watchers.has(path)) this.#unwatch(path)
    this.#hasMissedEvent = false
    this.#named.add(path)
    this.#events.emit('wake')
  }

  #unwatch(top: string): void {
    for (const [folder, watcher] of this.#watchers) {
      if (!isWithin(folder, top)) continue
      watcher.close()
      this.#watchers.delete(folder)
    }
  }
}

const unknownState: FileState = { changedAt: -1, isFolder: false, hasContent: false }

/** A folder is listed only while it is empty, and its time changes with every file that an editor keeps there. */
const isSame = (one: FileState | undefined, other: FileState | undefined): boolean =>
  one?.isFolder ? other?.isFolder === true : one?.changedAt === other?.changedAt

function readState(path: string): FileState | undefined {
  try {
    const stats = lstatSync(path, { throwIfNoEntry: false })
    return stats && { changedAt: stats.ctimeMs, isFolder: stats.isDirectory(), hasContent: stats.size > 0 }
  } catch {
    // One of its folders has become a file, or cannot be read.
    return undefined
  }
}

/** A listed file that is missing has a state too, so that its folder is watched. */
function readStates(listFiles: () => readonly string[]): Map<string, FileState> {
  try {
    const paths = listFiles().filter(path => !isOfEditor(path))
    return new Map(paths.map(path => [resolve(path), readState(path) ?? unknownState]))
  } catch {
    // A folder vanished while it was listed. That counts as a change, and the run reports what is wrong.
    return new Map()
  }
}

/** The folders from the files up to the one that has them all. */
function listFolders(states: ReadonlyMap<string, FileState>): ReadonlySet<string> {
  const folders = new Set([...states].map(([path, { isFolder }]) => (isFolder ? path : dirname(path))))
  let [top = '/'] = folders
  for (const folder of folders) while (!isWithin(folder, top)) top = dirname(top)
  for (const folder of folders) if (folder !== top) folders.add(dirname(folder))
  return folders
}
