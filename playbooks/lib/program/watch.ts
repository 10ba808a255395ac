import { lstatSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { type ExitCode, exitCode, usageError } from '../../../engine/errors.ts'
import { didYouMean } from '../../../engine/suggest.ts'
import { showPath } from '../../../kube/manifest/read/reading.ts'
import type { App } from '../../../roles/apps/app.ts'

/** One run of `up --watch`. */
export interface Round {
  /** Aborted, with a text for the user, when a file changes: the run may be waiting for pods that the edit repairs. */
  readonly outdated: AbortSignal
  /** Names the files that the run is made of. Until then, those of the round before count. */
  watch(listFiles: () => readonly string[]): void
}

/**
 * Runs again whenever a file changes, until an interrupt; ends at once if the first run names no files. It polls,
 * because events are lost on shared folders of virtual machines and limited in number on Linux.
 */
export async function repeatOnChanges(
  run: (round: Round) => Promise<ExitCode>,
  say: (text: string) => void,
): Promise<ExitCode> {
  let listFiles: (() => readonly string[]) | undefined
  const interrupt = new AbortController()
  const stop = () => interrupt.abort()
  process.once('SIGINT', stop).once('SIGTERM', stop)
  // The reporters of each round listen for errors of these streams.
  for (const stream of [process.stdout, process.stderr]) stream.setMaxListeners(0)
  try {
    while (!interrupt.signal.aborted) {
      const began = Date.now()
      const outdated = new AbortController()
      let change: Promise<void> | undefined
      const watch = (list: () => readonly string[]) => {
        listFiles = list
        change ??= waitForChange(list, began, interrupt.signal).then(file => {
          if (file !== undefined) outdated.abort(`${showPath(file)} has changed.`)
        })
      }
      const exit = await run({ outdated: outdated.signal, watch })
      if (!listFiles || (exit === exitCode.interrupted && !outdated.signal.aborted)) return exit
      if (outdated.signal.aborted) continue
      watch(listFiles)
      say('Watching for changes. Press Ctrl+C to stop.')
      await change
      if (!interrupt.signal.aborted) say(outdated.signal.reason)
    }
    return exitCode.interrupted
  } finally {
    stop()
    process.off('SIGINT', stop).off('SIGTERM', stop)
  }
}

/** The files that `--app NAME --watch` follows. Throws unless the inventory has that app. */
export function filesOfApp(name: string, apps: readonly App[], inventory: string): () => readonly string[] {
  const names = apps.map(({ system }) => system.name)
  const app = apps[names.indexOf(name)]
  if (app) return () => [inventory, ...app.listFiles()]
  throw usageError({
    code: 'system-unknown',
    message: `The inventory has no app ${name}`,
    place: inventory,
    next: names.length > 0 ? didYouMean(name, names, 'there are') : 'Add it under `apps:` (docs/guides/apps.md).',
  })
}

/** The time of each file's last change. */
type Snapshot = ReadonlyMap<string, number>

function takeSnapshot(listFiles: () => readonly string[]): Snapshot {
  try {
    return new Map(listFiles().map(file => [file, lstatSync(file, { throwIfNoEntry: false })?.ctimeMs ?? 0]))
  } catch {
    // A folder vanished while it was listed. That counts as a change, and the run reports what is wrong.
    return new Map()
  }
}

const findChange = (before: Snapshot, after: Snapshot): string | undefined =>
  [...after.keys(), ...before.keys()].find(file => before.get(file) !== after.get(file))

/** Resolves with a file that has changed since `began`, once all files are at rest; with undefined if aborted. */
async function waitForChange(
  listFiles: () => readonly string[],
  began: number,
  signal: AbortSignal,
): Promise<string | undefined> {
  let known = takeSnapshot(listFiles)
  let changed = [...known].find(([, time]) => time > began + 1 && time <= Date.now())?.[0]
  let scanMs = 0
  while (!signal.aborted) {
    // At most a tenth of a CPU, however large the app is.
    await pause(changed ? 50 : Math.max(150, 10 * scanMs), undefined, { signal }).catch(() => undefined)
    const start = performance.now()
    const current = takeSnapshot(listFiles)
    scanMs = performance.now() - start
    const next = findChange(known, current)
    if (changed && !next) return changed
    changed ??= next
    known = current
  }
  return undefined
}
