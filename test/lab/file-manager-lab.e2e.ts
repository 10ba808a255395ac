/**
 * The file manager on a lab of five hosts: a second `up` changes nothing, uploads are almost as fast as a plain copy,
 * no acknowledged file is lost when servers are deleted, the variant can be changed, and all acceptance checks pass.
 * Needs root; about an hour and a half on two cores.
 * npm run e2e -- file-manager-lab [--in FOLDER --name LAB] [PART...]
 * With a folder, the lab is kept, and later runs reuse it. Parts: again, verify, throughput, kills, variants, disturb.
 */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { killUnderLoad } from '../support/file-manager-lab/kills.ts'
import { Stage } from '../support/file-manager-lab/stage.ts'
import { compareWithPlainCopy } from '../support/file-manager-lab/throughput.ts'
import { switchVariants } from '../support/file-manager-lab/variants.ts'
import { nameOfThisRun } from '../support/lab-name.ts'
import { equal, figure, holds, proof, prove, say } from '../support/proof.ts'
import type { PlaybookResult } from '../support/run-playbook.ts'

const { values, positionals } = parseArgs({
  options: { in: { type: 'string' }, name: { type: 'string' }, kills: { type: 'string' } },
  allowPositionals: true,
})
const scratch = await mkdtemp(join(tmpdir(), 'andamio-users-'))
const stage = await Stage.make(values.name ?? nameOfThisRun('e2e-fm'), values.in)

const always = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18]
const disturbing = [19, 20, 21, 22, 23]

/** Returns which of the acceptance checks with these numbers have failed or did not run. */
function notPassed({ events }: PlaybookResult, numbers: readonly number[]): readonly string[] {
  const ids = numbers.map(number => `S1-A${number}`)
  const passed = events.flatMap(event => (event.type === 'check.end' && event.passed ? [event.id] : []))
  return ids.filter(id => !passed.includes(id))
}

const parts: Readonly<Record<string, readonly [title: string, act: () => Promise<void>]>> = {
  again: [
    'up again changes nothing',
    async () => {
      const changed = await stage.changes()
      for (const each of changed) say(`  changed: ${each}`)
      figure('changes of a second up', changed.length, { atMost: 0 }, 'changes')
    },
  ],
  verify: [
    'verify passes',
    async () => {
      const result = await stage.verify()
      equal(notPassed(result, always), [], 'checks that failed')
      equal(result.exit, 0, 'exit status of verify')
    },
  ],
  throughput: ['uploads are almost as fast as a plain copy', () => compareWithPlainCopy(stage, scratch)],
  kills: [
    'deleting servers under load loses no file',
    () => killUnderLoad(stage, scratch, values.kills === undefined ? undefined : Number(values.kills)),
  ],
  variants: [
    'the variant can be changed in any order',
    () => switchVariants(stage, scratch, ['basic', 'advanced1', 'advanced2']),
  ],
  disturb: [
    'verify passes when it deletes servers, stops a worker and restarts everything, and leaves the lab unchanged',
    async () => {
      const result = await stage.verify('--disturb', '--yes')
      equal(notPassed(result, [...always, ...disturbing]), [], 'checks that failed')
      equal(result.exit, 0, 'exit status of verify')
      figure('changes of the next up', (await stage.changes()).length, { atMost: 0 }, 'changes')
      equal((await stage.verify()).exit, 0, 'exit status of the next verify')
    },
  ],
}
const unknown = positionals.filter(name => !(name in parts))
holds(unknown.length === 0, `${unknown} is among ${Object.keys(parts)}`)

await proof(
  'the file manager on a lab',
  async () => {
    await prove('up builds the lab, with the file manager', async () => {
      await stage.up()
    })
    for (const [name, [title, act]] of Object.entries(parts))
      if (positionals.length === 0 || positionals.includes(name)) await prove(title, act)
  },
  async () => {
    await stage.end()
    await rm(scratch, { recursive: true, force: true })
    if (values.in === undefined) say('nothing is left')
  },
)
