import type { UserConsoleLog } from 'vitest'
import { MinimalReporter, type TestModule, type TestSpecification } from 'vitest/node'

const progressSeconds = 15

/** The reporter of `npm test`: progress, failures with their output, and at the end what has not run. */
export default class SummaryReporter extends MinimalReporter {
  /** What `needs` of engine/testing has found missing. */
  readonly #missing = new Set<string>()
  #progress = { done: 0, total: 0, shownAt: 0 }

  override onTestRunStart(files: readonly TestSpecification[]): void {
    super.onTestRunStart(files)
    this.#missing.clear()
    this.#progress = { done: 0, total: files.length, shownAt: performance.now() }
  }

  override onUserConsoleLog(log: UserConsoleLog, state?: Parameters<MinimalReporter['onUserConsoleLog']>[1]): void {
    super.onUserConsoleLog(log, state)
    for (const [, needs = ''] of log.content.matchAll(/^Skipping tests that need (.*)/gm))
      for (const need of needs.split(' and ')) this.#missing.add(need)
  }

  override onTestModuleEnd(module: TestModule): void {
    super.onTestModuleEnd(module)
    const progress = this.#progress
    progress.done++
    if (performance.now() - progress.shownAt < progressSeconds * 1000) return
    progress.shownAt = performance.now()
    this.log(` ${progress.done} of ${progress.total} files`)
  }

  override onTestRunEnd(...args: Parameters<MinimalReporter['onTestRunEnd']>): void {
    super.onTestRunEnd(...args)
    const incomplete = args[0].filter(module => [...module.children.allTests('skipped')].length > 0)
    if (this.#missing.size > 0) {
      const missing = [...this.#missing].sort().join(', ')
      this.log(`Skipped: tests in ${incomplete.length} of ${args[0].length} files, which need ${missing}.`)
      this.log(
        '  To run them, use a spare Debian machine with Go and micromamba: this installs an SSH server and more.',
      )
      this.log("  As root: bash -c 'source .ci/install && npm test'")
    }
    this.log('Not run: the end-to-end tests, which boot hosts.\n  To list them: npm run e2e')
  }
}
