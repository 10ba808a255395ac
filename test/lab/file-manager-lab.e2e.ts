/**
 * The file manager on a lab of five hosts: a second `up` changes nothing, uploads are almost as fast as a plain copy,
 * no acknowledged file is lost when servers are deleted, the variant can be changed, and all acceptance checks pass.
 * Needs root; about an hour and a half on two cores.
 * npm run e2e -- file-manager-lab [--kills NUMBER]
 */

import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { afterAll, beforeAll, expect, vi } from 'vitest'
import { killUnderLoad } from '../support/file-manager-lab/kills.ts'
import { Stage } from '../support/file-manager-lab/stage.ts'
import { compareWithPlainCopy } from '../support/file-manager-lab/throughput.ts'
import { switchVariants } from '../support/file-manager-lab/variants.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { figure, say } from '../support/log.ts'
import type { PlaybookResult } from '../support/run-playbook.ts'
import { minutes, step } from '../support/step.ts'

vi.setConfig({ testTimeout: minutes(60) })

const { values } = parseArgs({ options: { kills: { type: 'string' } } })
const scratch = await mkdtemp(join(tmpdir(), 'andamio-users-'))
const stage = new Stage(useNewLab({ name: 'files', from: 'local' }))

const always = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18]
const disturbing = [19, 20, 21, 22, 23]

/** Returns which of the acceptance checks with these numbers have failed or did not run. */
function notPassed({ events }: PlaybookResult, numbers: readonly number[]): readonly string[] {
  const ids = numbers.map(number => `S1-A${number}`)
  const passed = events.flatMap(event => (event.type === 'check.end' && event.passed ? [event.id] : []))
  return ids.filter(id => !passed.includes(id))
}

beforeAll(() => stage.up(), firstUp)

step('up again changes nothing', async () => {
  const changed = await stage.changes()
  for (const each of changed) say(`  changed: ${each}`)
  figure('changes of a second up', changed.length, { atMost: 0 }, 'changes')
})

step('verify passes', async () => {
  const result = await stage.verify()
  expect(notPassed(result, always), 'checks that failed').toEqual([])
  expect(result.exit, 'exit status of verify').toBe(0)
})

step('uploads are almost as fast as a plain copy', () => compareWithPlainCopy(stage, scratch))

step('deleting servers under load loses no file', () =>
  killUnderLoad(stage, scratch, values.kills === undefined ? undefined : Number(values.kills)),
)

step('the variant can be changed in any order', () =>
  switchVariants(stage, scratch, ['basic', 'advanced1', 'advanced2']),
)

step(
  'verify passes when it deletes servers, stops a worker and restarts everything, and leaves the lab unchanged',
  async () => {
    const result = await stage.verify('--disturb', '--yes')
    expect(notPassed(result, [...always, ...disturbing]), 'checks that failed').toEqual([])
    expect(result.exit, 'exit status of verify').toBe(0)
    figure('changes of the next up', (await stage.changes()).length, { atMost: 0 }, 'changes')
    expect((await stage.verify()).exit, 'exit status of the next verify').toBe(0)
  },
)

afterAll(() => rm(scratch, { recursive: true, force: true }))
