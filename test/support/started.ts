/** Records the labs, runs and users of a test. An interrupted vitest skips `afterAll`, so `npm run e2e` ends them in its place. */
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

interface StartedLab {
  readonly name: string
  readonly stateFolder: string
  /** For a lab with an inventory, whose `down` also stops the mirror's servers. */
  readonly down?: { readonly inventory: string; readonly env: Readonly<Record<string, string>> }
}

export type Started = StartedLab | { readonly processGroup: number } | { readonly userFolder: string }

/** Returns a function that deletes the record. Benchmarks have no folder for records. */
export function recordStarted(id: string | number, started: Started): () => void {
  const { ANDAMIO_E2E_FOLDER: folder, ANDAMIO_ISOLATED } = process.env
  // Nothing outlives an isolated test, and its process ids mean other processes outside it.
  if (folder === undefined || ANDAMIO_ISOLATED) return () => undefined
  const file = join(folder, `${id}.started`)
  writeFileSync(file, JSON.stringify(started))
  return () => rmSync(file, { force: true })
}

/** Deletes the records, so that no process id is used after it may have been given to another process. */
export function takeStarted(folder: string): readonly Started[] {
  const files = readdirSync(folder).flatMap(name => (name.endsWith('.started') ? join(folder, name) : []))
  const started = files.map(file => JSON.parse(readFileSync(file, 'utf8')))
  for (const file of files) rmSync(file)
  return started
}
