import { existsSync } from 'node:fs'
import { delimiter, resolve } from 'node:path'
import { TestRunner, test } from 'vitest'

/** `root`, `linux`, or a program: its absolute path, or its name on the PATH. */
export type Need = 'root' | 'linux' | (string & {})

/**
 * Whether this machine can run a test: `test.runIf(needs('root', 'nft'))(...)`. If not, prints the reason for the skip.
 * `.ci/run` installs all programs and fails on any skipped test.
 */
export function needs(...all: readonly Need[]): boolean {
  const missing = all.filter(need => !isMet(need))
  if (missing.length > 0) console.warn(`Skipping tests that need ${missing.join(' and ')}`)
  return missing.length === 0
}

/** Like `needs`, for all tests and hooks of the file or the `describe` block that calls it. */
export function suiteNeeds(...all: readonly Need[]): void {
  if (needs(...all)) return
  const { name, suite, file } = TestRunner.getCurrentSuite()
  const skipped = name && suite ? suite : file
  skipped.mode = 'skip'
  if (skipped !== file) return
  // The rest of the file may use the program while it loads. runner.ts catches this.
  const reason = `this file needs ${all.join(' and ')}`
  test.skipIf(true)(reason, () => undefined)
  throw Object.assign(new Error(reason), { code: 'unmet-need' })
}

function isMet(need: Need): boolean {
  if (need === 'linux') return process.platform === 'linux'
  if (need === 'root') return isMet('linux') && process.getuid?.() === 0
  const findIn = (path = '') => path.split(delimiter).find(folder => folder && existsSync(resolve(folder, need)))
  if (findIn(process.env.PATH)) return true
  // .ci/hide-programs takes programs off the PATH, so that a test finds only those that its file declares.
  const folder = findIn(process.env.ANDAMIO_HIDDEN_PATH)
  if (folder) process.env.PATH += delimiter + folder
  return folder !== undefined
}
