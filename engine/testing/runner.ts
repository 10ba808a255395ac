import { TestRunner } from 'vitest'

/** Lets `suiteNeeds` end the loading of a file that it skips. */
export default class Runner extends TestRunner {
  override async importFile(...args: Parameters<TestRunner['importFile']>): Promise<void> {
    try {
      await super.importFile(...args)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'unmet-need') throw error
    }
  }
}
