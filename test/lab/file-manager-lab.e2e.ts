/**
 * The file manager on a lab of five hosts: a second `up` changes nothing, uploads are almost as fast as a plain copy,
 * no acknowledged file is lost when servers are deleted, the variant can be changed, and all acceptance checks pass.
 * Needs root.
 * npm run e2e -- file-manager-lab [--kills NUMBER]
 */

import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { afterAll, beforeAll, expect } from 'vitest'
import { killUnderLoad } from '../support/file-manager-lab/kills.ts'
import { Stage } from '../support/file-manager-lab/stage.ts'
import { compareWithPlainCopy } from '../support/file-manager-lab/throughput.ts'
import { switchVariants } from '../support/file-manager-lab/variants.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { figure, say } from '../support/log.ts'
import { minutes, step } from '../support/step.ts'

const { values } = parseArgs({ options: { kills: { type: 'string', default: '6' } } })
const scratch = await mkdtemp(join(tmpdir(), 'andamio-users-'))
const lab = useNewLab({ name: 'files', from: 'local' })
const stage = new Stage(lab)

/** The acceptance checks up to this number pass. */
async function expectPassed(last: number, ...args: readonly string[]): Promise<void> {
  const ids = Array.from({ length: last }, (_, index) => `S1-A${index + 1}`)
  expect(await lab.verify(...args)).toEqual(expect.arrayContaining(ids))
}

beforeAll(() => lab.succeed('up', '--yes'), firstUp)

step('up again changes nothing', async () => {
  const changed = await stage.changes()
  for (const each of changed) say(`  changed: ${each}`)
  figure('changes of a second up', changed.length, { atMost: 0 }, 'changes')
})

step('verify passes', () => expectPassed(18))

step('uploads are almost as fast as a plain copy', () => compareWithPlainCopy(stage, scratch))

step(
  'deleting servers under load loses no file',
  () => killUnderLoad(stage, scratch, Number(values.kills)),
  minutes(30),
)

step(
  'the variant can be changed in any order',
  () => switchVariants(stage, scratch, ['basic', 'advanced1', 'advanced2']),
  minutes(30),
)

step(
  'verify passes when it deletes servers, stops a worker and restarts everything, and leaves the lab unchanged',
  async () => {
    await expectPassed(23, '--disturb')
    figure('changes of the next up', (await stage.changes()).length, { atMost: 0 }, 'changes')
    await lab.succeed('verify')
  },
  minutes(30),
)

afterAll(() => rm(scratch, { recursive: true, force: true }))
