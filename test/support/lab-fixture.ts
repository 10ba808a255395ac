/** How a test file gets its lab. With `KEEP_LAB=FOLDER`, the lab stays there, and the next run goes on with it. */
import { existsSync } from 'node:fs'
import { mkdir, rename, rm } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { afterAll, afterEach, beforeEach } from 'vitest'
import { checkpointsFolder } from '../../engine/state/layout.ts'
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
 * calls `discard`, the next one starts from its checkpoint.
 */
export function useLab(): TestLab & { discard(): void } {
  const parent = KEEP_LAB ?? ANDAMIO_E2E_FOLDER
  if (parent === undefined) throw new Error('Run this test with npm run e2e.')
  const lab = new TestLab({ name: 'small', folder: resolve(parent, 'small') })
  const [checkpoints, parked] = [checkpointsFolder(lab.stateFolder), join(lab.folder, 'checkpoints')]
  let isClean = false

  async function build(): Promise<void> {
    say(`the lab was built in ${Math.round((await lab.succeed('up')).seconds)} s`)
    await lab.succeed('checkpoint', 'save', 'clean')
    await park()
  }

  /** Moves the checkpoint out of the state folder, where a test's `down` would remove it. */
  async function park(): Promise<void> {
    if (existsSync(join(checkpoints, 'clean'))) await rename(checkpoints, parked)
  }

  /** Leaves nothing of the lab but its checkpoint, for the next test or file. */
  async function remove(): Promise<void> {
    await lab.killRuns()
    await park()
    await lab.down()
  }

  async function reset(): Promise<void> {
    const began = performance.now()
    // A revert alone would keep a test's backups and kubectl settings.
    await remove()
    await rm(lab.env.XDG_DATA_HOME, { recursive: true, force: true })
    await mkdir(lab.stateFolder, { recursive: true, mode: 0o700 })
    await rename(parked, checkpoints)
    await lab.succeed('checkpoint', 'revert', 'clean')
    await park()
    await lab.succeed('up')
    say(`the lab was reset in ${Math.round((performance.now() - began) / 1000)} s`)
  }

  function discard(): void {
    isClean = false
  }

  beforeEach(async () => {
    await lab.rewrite()
    const isSaved = [checkpoints, parked].some(folder => existsSync(join(folder, 'clean')))
    if (!isClean) await (isSaved ? reset() : build())
    isClean = true
  }, firstUp)
  afterEach(({ task }) => task.result?.state === 'fail' && discard())
  afterAll(() => (KEEP_LAB ? lab.end() : remove()))
  return Object.assign(lab, { discard })
}
