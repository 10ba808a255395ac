/**
 * Thirty exercises on the default lab, each followed by `status` and `up`. They may exit 0 only if the shipped client is
 * served, and must if all that is declared works. Otherwise the advice of `status` repairs the lab in two steps.
 */

import { describe, expect, onTestFinished, test } from 'vitest'
import { expectServed, keepPodTrafficInLab } from '../support/course/clients.ts'
import { type Exercise, harmful, harmless, prelude } from '../support/course/exercises.ts'
import { causesIn, followNext } from '../support/day/student.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { say } from '../support/log.ts'
import { changedIds, type PlaybookResult } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

const lab = useNewLab({ name: 'course', from: 'local' })
const run = (script: string, host = 'cp') => lab.on(host, `${prelude}\n${script}`, 180)

async function runJudged(command: 'status' | 'up'): Promise<PlaybookResult> {
  const result = await (command === 'up' ? lab.up() : lab.run(command))
  const lines = [...causesIn(result).map(({ text }) => text), ...changedIds(result), result.end?.failure?.next]
  say(`${command}: exit ${result.exit} after ${Math.round(result.seconds)} s; ${lines.filter(Boolean).join('; ')}`)
  if (result.exit === 0) await expectServed(lab)
  return result
}

/** The deletion fails if one of the student's objects is gone. */
async function perform({ script, host, creates, undo = '' }: Exercise): Promise<void> {
  onTestFinished(async () => void (await run(`${creates ? `k delete ${creates}` : ''}\n${undo}`)), 180_000)
  await run(script, host)
}

step('the lab is built', () => lab.succeed('up').then(() => keepPodTrafficInLab(lab)), firstUp)

describe('harmless', () => {
  for (const exercise of harmless)
    test(exercise.title, async () => {
      await perform(exercise)
      expect({ status: (await runJudged('status')).exit, up: (await runJudged('up')).exit }).toEqual({
        status: 0,
        up: 0,
      })
    })
})

describe('harmful', () => {
  for (const exercise of harmful)
    test(exercise.title, async () => {
      await perform(exercise)
      const status = await runJudged('status')
      expect(status.exit, 'exit status of status').toBe(70)
      if ((await runJudged('up')).exit === 0) {
        if (/^Begin with [^:]+: npx zx playbooks\/up/.test(status.end?.failure?.next ?? ''))
          return expect((await runJudged('status')).exit, 'exit status of status after up').toBe(0)
        // Other advice needs the fault once more.
        await run(exercise.script, exercise.host)
      }
      await followNext(lab, await lab.run('status'))
      await expectServed(lab)
    })
})
