import type { Reporter, TestModule } from 'vitest/node'

/** A reporter for CI, where every program is installed: fails the run if a test was skipped. */
export default class NoSkips implements Reporter {
  onTestRunEnd(modules: readonly TestModule[]): void {
    for (const module of modules)
      for (const test of module.children.allTests()) {
        if (['passed', 'failed'].includes(test.result().state)) continue
        console.error(`Skipped in CI: ${module.relativeModuleId} > ${test.fullName}`)
        process.exitCode = 1
      }
  }
}
