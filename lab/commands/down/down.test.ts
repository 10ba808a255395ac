import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import type { LabHosts } from '../../../engine/inventory/lab.ts'
import type { Step } from '../../../engine/play/plays/step.ts'
import { backupsFact } from '../../../engine/play/run/run.ts'
import { noHosts } from '../../../engine/play/steps/hosts.ts'
import { labOf, strictProvider } from '../../../engine/play/testing/lab.ts'
import { performSteps } from '../../../engine/play/testing/runs.ts'
import { htmlReporter } from '../../../engine/report/html/html.ts'
import { planReporter } from '../../../engine/report/plan.ts'
import { prettyReporter } from '../../../engine/report/pretty.ts'
import { Sink } from '../../../engine/report/samples/sink.ts'
import { operator } from '../../../engine/resource/resource.ts'
import { task } from '../../../engine/resource/task.ts'
import { useStateHome } from '../../../engine/testing/scratch.ts'
import { storeProtection } from '../../steps/hosts/protect.ts'
import { backupsOf } from '../backup/loss-prompt.ts'
import { confirmDown } from './down.ts'

const folder = useStateHome()

const names = ['cp1', 'cp2', 'cp3']
const parts = Array.from({ length: 30 }, (_, i) => ({
  attribute: `snapshot ${i}`,
  before: 1,
  after: null,
  deletes: true as const,
}))
const down = [confirmDown(), noHosts()]

/** Runs steps with `--yes` on three control planes that are stopped. */
async function run(steps: readonly Step[], lab: Partial<LabHosts> = {}, { check = false, gone = '' } = {}) {
  const removed: string[] = []
  const stream = new Sink()
  const removal = (id: string) => task({ kind: 'host', id }, operator, parts, async () => removed.push(id))
  const { exit } = await performSteps(steps, {
    lab: { ...labOf(names, { 'control-plane': names }), ...lab },
    options: { playbook: 'down', check, forks: 1, yes: true },
    reporters: [
      prettyReporter({ stream, tty: false, verbose: false, diff: false }),
      htmlReporter({ file: join(folder, 'report.html') }),
      planReporter(join(folder, 'plan.json'), {}, { say: () => undefined, stderr: stream }),
    ],
    command: 'down',
    known: { [backupsFact]: backupsOf },
    provider: async () => ({
      ...strictProvider(Object.fromEntries(names.map(name => [name, { is: name === gone ? 'absent' : 'stopped' }]))),
      destroy: () => ({ shared: [], hosts: new Map(names.map(name => [name, [removal(name)]])) }),
    }),
  })
  return { exit, removed, output: stream.text }
}

it('lists every deletion, and the losses at the end, in the report and in the plan', async () => {
  const { exit, removed, output } = await run(down, { selected: ['cp1'] }, { check: true })
  expect([exit, removed]).toEqual([2, []])
  expect(output.match(/would delete +cp1 +snapshot/g)).toHaveLength(30)
  expect(output).toMatch(
    /would destroy +cp1 +its disk, with any volumes.*\nNewest backup: none.*\n\nChecked: cp1 would be removed/,
  )
  expect(readFileSync(join(folder, 'report.html'), 'utf8')).toContain('would destroy</b><td>cp1<td>its disk')
  expect(JSON.parse(readFileSync(join(folder, 'plan.json'), 'utf8')).losses).toMatchObject([{ host: 'cp1' }])
})

it.each([
  [['cp1'], '', undefined],
  [['cp1'], 'cp1', undefined],
  [['cp1'], 'cp2', 'the quorum of etcd'],
  [['cp1', 'cp2'], '', 'the quorum of etcd'],
  [['cp1', 'cp2'], 'cp3', 'etcd'],
  [names, '', 'etcd'],
])('removing %j with "%s" gone destroys %s', async (selected, gone, loss) => {
  const { output } = await run(down, { selected }, { check: true, gone })
  expect(/would destroy +cluster +([^,]+)/.exec(output)?.[1]).toBe(loss)
})

it('stays protected for every inventory and playbook, until a real up with protect: false', async () => {
  await run([storeProtection()], { protect: true })
  await run([storeProtection()])
  await run([storeProtection()], { protect: false }, { check: true })
  for (const steps of [down, [noHosts()]])
    expect(await run(steps)).toEqual({ exit: 64, removed: [], output: expect.stringContaining('lab-protected') })
  await run([storeProtection()], { protect: false })
  expect(await run(down)).toMatchObject({ exit: 0, removed: names })
})
