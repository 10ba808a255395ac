import { join } from 'node:path'
import { expect, test } from 'vitest'
import { defineStep } from '../../engine/play/plays/step.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { setsClocksFact } from '../../roles/base/clock.ts'
import { runInProcess } from '../testing/in-process.ts'

test.each([
  ['static', 'address: 127.0.0.1', false],
  ['local', 'memory: 3G, cpus: 1', true],
])('up may set the clocks of %s hosts with %s: %s', async (provider, field, expected) => {
  const folder = writeFolder({ 'lab.yaml': `lab: clocks\nprovider: ${provider}\nhosts:\n  web: { ${field} }\n` })
  const seen: unknown[] = []
  const look = defineStep({
    title: 'Look',
    perform: async run => void seen.push(run.view('web').lab.fact(setsClocksFact).value),
  })
  const { stdout } = await runInProcess(
    'up',
    ['--inventory', join(folder, 'lab.yaml'), '--check'],
    { XDG_STATE_HOME: folder },
    () => [look],
  )
  expect(seen, stdout).toEqual([expected])
})
