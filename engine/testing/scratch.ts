/** Temporary folders. Their paths are short, because a Unix socket's path has at most 107 characters. */
import { mkdirSync, mkdtempSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeEach, onTestFinished, vi } from 'vitest'
import { type Files, writeFiles } from './files.ts'

const create = (): string => mkdtempSync(join(tmpdir(), 'andamio-'))
const remove = (folder: string): Promise<void> => rm(folder, { recursive: true, force: true })

/** One folder for all tests of a file or `describe` block. It outlives the `afterAll` hooks that follow this call. */
export function useSharedFolder(): string {
  const folder = create()
  afterAll(() => remove(folder))
  return folder
}

/**
 * A folder that is empty at the start of each test, and outlives all `afterEach` hooks. Its path stays the same: for
 * modules, which Node caches by path, use `writeFolder`.
 */
export function useEmptyFolder(): string {
  const folder = join(tmpdir(), `andamio-${crypto.randomUUID().slice(0, 8)}`)
  beforeEach(() => {
    mkdirSync(folder, { mode: 0o700 })
    onTestFinished(() => remove(folder))
  })
  return folder
}

/** Like `useEmptyFolder`. Runs keep the state of their labs in it, instead of the user's home. */
export function useStateHome(): string {
  const folder = useEmptyFolder()
  beforeEach(() => void vi.stubEnv('XDG_STATE_HOME', folder))
  return folder
}

/** A new folder with these files, for the running test. */
export function writeFolder(files: Files = {}): string {
  const folder = create()
  onTestFinished(() => remove(folder))
  writeFiles(folder, files)
  return folder
}
