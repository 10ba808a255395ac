import { writeFileSync } from 'node:fs'
import type { Reporter, TestModule } from 'vitest/node'

/**
 * A reporter for CI, where every program is installed: fails the run if a test was skipped. With
 * `ANDAMIO_SKIPPED_FILES`, it lists the files of those tests there instead, for root to run.
 */
export default class NoSkips implements Reporter {
  onTestRunEnd(modules: readonly TestModule[]): void {
    const skipped = modules
      .flatMap(module => [...module.children.allTests()])
      .filter(test => !['passed', 'failed'].includes(test.result().state))
    const list = process.env.ANDAMIO_SKIPPED_FILES
    if (list) {
      writeFileSync(list, [...new Set(skipped.map(test => `${test.module.relativeModuleId}\n`))].join(''))
      return
    }
    for (const test of skipped) console.error(`Skipped in CI: ${test.module.relativeModuleId} > ${test.fullName}`)
    if (skipped.length > 0) process.exitCode = 1
  }
}
