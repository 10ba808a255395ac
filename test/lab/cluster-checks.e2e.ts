/**
 * The checks of the cluster itself pass on the labs `ha` and `single`, which together have every system that a check
 * needs. An interrupted check leaves the lab whole, and the demo runs. Needs root.
 * `--all` repeats on `single` what `ha` has shown.
 */

import assert from 'node:assert'
import { parseArgs } from 'node:util'
import { beforeAll, describe, expect, test } from 'vitest'
import type { TestLab } from '../support/lab.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { startCommand } from '../support/run-playbook.ts'

const { values } = parseArgs({ options: { all: { type: 'boolean' } } })
const installed = { installed: true }
/** Three control planes leave a small machine no room for more systems. */
const labs = {
  ha: { 'etcd-snapshots': { keep: 2 } },
  single: { monitoring: installed, metrics: installed, policies: installed, 'small-ingress': installed },
}

/** The mildest come first. */
const onAnyLab = ['S4-10', 'S4-20-replica', 'S4-13-stop', 'S4-33']
const disruptive = [...onAnyLab, 'S4-29', 'S4-25-takeover', 'S4-24-stop', 'S4-07']

async function interrupt(lab: TestLab): Promise<void> {
  // Without npx, which would pass an interrupt on a second time.
  const command = ['node', 'playbooks/lib/cli.mjs', 'verify', '--json', '--inventory', lab.inventory]
  const running = startCommand('verify', [...command, 'cluster', '--yes', '--disturb', '--id', 'S4-13-stop'], lab.env)
  const wait = await running.until(event => event.type === 'wait' && event.what.endsWith('to be NotReady'))
  assert(wait?.type === 'wait', 'the check has stopped a kubelet')
  const [host = ''] = wait.what.split(' ')
  const readState = async () => (await lab.on(host, 'systemctl is-active kubelet || :')).trim()
  const before = await readState()
  running.kill('SIGINT')
  expect((await running.done).end?.exit, 'exit status of the interrupted run').toBe(130)
  expect([before, await readState()], `the kubelet of ${host} before and after the interrupt`).toEqual([
    'inactive',
    'active',
  ])
}

const passed: string[] = []

describe.each(Object.entries(labs))('%s', (name, vars) => {
  const lab = useNewLab({ name, from: name })
  const verify = async (...args: string[]) => passed.push(...(await lab.verify('cluster', ...args)))

  beforeAll(async () => {
    await lab.extend({ vars })
    await lab.succeed('up', '--yes')
  }, firstUp)

  test('the harmless checks pass', () => verify())
  if (name === 'single' && !values.all) return
  for (const id of name === 'ha' ? disruptive : onAnyLab) test(`${id} passes`, () => verify('--disturb', '--id', id))
  test('an interrupted check starts again what it has stopped', () => interrupt(lab))
  test('the demo runs', () => lab.succeed('demo', 'cluster', '--yes'))
})

test('every row has a check that has passed', () => {
  const rows = Array.from({ length: 34 }, (_, index) => `S4-${String(index + 1).padStart(2, '0')}`)
  expect(rows.filter(row => !passed.some(id => id.startsWith(row)))).toEqual([])
})
