/** How a test file gets its lab. With `KEEP_LAB=FOLDER`, the lab stays there, and the next run goes on with it. */
import { existsSync } from 'node:fs'
import { rename, rm } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { afterAll, afterEach, beforeEach } from 'vitest'
import { runTool } from '../../kube/images/tool.ts'
import { type LabOptions, TestLab } from './lab.ts'
import { say } from './log.ts'
import { minutes } from './step.ts'

const { KEEP_LAB, ANDAMIO_E2E_FOLDER } = process.env

/** The timeout of a first `up`, which may have to build the mirror. */
export const firstUp = minutes(90)

/** A lab that does not exist yet, for tests that build it themselves. */
export function useNewLab(options: LabOptions): TestLab {
  const lab = new TestLab({ ...options, folder: KEEP_LAB && resolve(KEEP_LAB, options.name) })
  afterEach(({ task }) => task.result?.state === 'fail' && lab.killRuns())
  afterAll(() => lab.end())
  return lab
}

/**
 * The small lab, up and healthy before each test. It is built once for all files of a run. After a test that fails or
 * calls `discard`, the next one gets a copy of the stopped disks.
 */
export function useLab(): TestLab & { discard(): void } {
  const parent = KEEP_LAB ?? ANDAMIO_E2E_FOLDER
  if (parent === undefined) throw new Error('Run this test with npm run e2e.')
  const lab = new TestLab({ name: 'small', folder: resolve(parent, 'small') })
  const snapshot = join(lab.folder, 'snapshot')
  const copy = (from: string, to: string) =>
    runTool('cp', ['-aT', '--sparse=always', '--reflink=auto', from, to], { timeoutSeconds: 600 })
  let isClean = false

  async function build(): Promise<void> {
    say(`the lab was built in ${Math.round((await lab.succeed('up')).seconds)} s`)
    await lab.succeed('stop')
    await copy(lab.env.XDG_STATE_HOME, `${snapshot}.new`)
    await rename(`${snapshot}.new`, snapshot)
    await lab.succeed('up')
  }

  async function reset(): Promise<void> {
    const began = performance.now()
    await lab.down()
    await rm(lab.env.XDG_DATA_HOME, { recursive: true, force: true })
    await copy(snapshot, lab.env.XDG_STATE_HOME)
    await lab.succeed('up')
    say(`the lab was reset in ${Math.round((performance.now() - began) / 1000)} s`)
  }

  function discard(): void {
    isClean = false
  }

  beforeEach(async () => {
    await lab.rewrite()
    if (!isClean) await (existsSync(snapshot) ? reset() : build())
    isClean = true
  }, firstUp)
  afterEach(({ task }) => task.result?.state === 'fail' && discard())
  afterAll(() => (KEEP_LAB ? lab.end() : lab.down()))
  return Object.assign(lab, { discard })
}
