import { test } from 'vitest'

/** The step that has failed or timed out. Each test file has its own instance of this module. */
let unfinished: string | undefined

/** A test that builds on the steps before it in its file, and is skipped if one of them has failed. */
export function step(title: string, run: () => Promise<unknown>, timeout?: number): void {
  test(
    title,
    async ({ skip }) => {
      skip(unfinished !== undefined, `needs the step "${unfinished}"`)
      unfinished = title
      await run()
      unfinished = undefined
    },
    timeout,
  )
}

export const minutes = (count: number): number => count * 60_000
