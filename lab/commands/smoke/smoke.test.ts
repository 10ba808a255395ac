import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { parse } from 'yaml'
import { Ending } from '../../../engine/play/ending/ending.ts'
import type { Event } from '../../../engine/report/events.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import { formatReport } from './report.ts'
import { PlaybookRunner } from './runner.ts'
import { writeScratchInventory } from './scratch-inventory.ts'
import { type PlaybookRun, runStages, type Stage } from './stages.ts'

const init = { type: 'resource.end', at: '', play: '', role: '', host: 'cp', kind: 'kubeadm-init', id: 'cp' } as const
const resource = (outcome: 'changed' | 'would-change'): Event => ({ ...init, outcome, seconds: 0, changes: [] })

async function smoke(answers: Readonly<Record<string, PlaybookRun>>) {
  const runs: typeof answers = { plan: { exit: 3, events: [resource('would-change')] }, ...answers }
  const ran: string[] = []
  const run = async ({ name }: Stage) => {
    ran.push(name)
    return runs[name] ?? { exit: 0, events: [] }
  }
  const results = await runStages({ isInterrupted: false, run }, async () => void ran.push('ask'))
  return {
    ran: ran.join(', '),
    report: formatReport({ lab: 'smoke-1', provider: 'ec2', file: '', hasPriceLimit: false }, results),
  }
}

const exits = (exit: number, ...events: readonly Event[]): PlaybookRun => ({ exit, events })
const all = 'plan, ask, up, verify, second up, stop, up after stop, down'

test.each([
  ['all is well', {}, all, /ec2: passed.*was removed/s],
  ['the plan fails', { plan: exits(70) }, 'plan', /ec2: failed.*Nothing was created/s],
  ['there is no cluster', { plan: exits(2) }, all.replace('verify, ', ''), /ec2: passed.*verify \| no cluster/s],
  ['verify fails', { verify: exits(70) }, 'plan, ask, up, verify, diagnose, down', /ec2: failed.*stop \| not run/s],
  [
    'up fails',
    {
      up: exits(70),
      diagnose: exits(0, { type: 'notice', at: '', level: 'info', text: '', path: '/home/ana/logs.tar.gz' }),
    },
    'plan, ask, up, diagnose, down',
    /logs are in logs\.tar\.gz.*was removed/s,
  ],
  [
    'diagnose hangs',
    { up: exits(70), diagnose: { ...exits(70), hasTimedOut: true } },
    'plan, ask, up, diagnose, down',
    /diagnose: timed out after 180 s\n\nThe lab was removed/,
  ],
  ['up is interrupted', { up: exits(130) }, 'plan, ask, up, down', /ec2: interrupted.*was removed/s],
  ['down fails', { down: exits(70) }, all, /ec2: failed.*was not removed/s],
  [
    'the second run changes something',
    { 'second up': exits(0, resource('changed')) },
    'plan, ask, up, verify, second up, diagnose, down',
    /ec2: failed.*changed again: cp kubeadm-init cp/s,
  ],
])('the stages and the report if %s', async (_, answers, ran, report) => {
  expect(await smoke(answers)).toEqual({ ran, report: expect.stringMatching(report) })
})

test('a blocked plan ends the test before its question', async () => {
  const emit = vi.fn()
  new Ending({ emit }).reportBlocker({ code: 'tool-missing', message: 'vagrant is not installed', next: 'Install it.' })
  expect(await smoke({ plan: exits(3, ...emit.mock.calls.flat()) })).toEqual({
    ran: 'plan',
    report: expect.stringMatching(/ec2: failed.*vagrant is not installed\. Install it\..*Nothing was created/s),
  })
})

test('a stage that hangs is killed at its limit', async () => {
  const inventory = join(writeFolder(), 'never-written.yaml')
  execFileSync('mkfifo', [inventory])
  vi.spyOn(process.stderr, 'write').mockReturnValue(true)
  const runner = new PlaybookRunner(inventory)
  onTestFinished(() => runner.close())
  const run = await runner.run({ name: 'diagnose', playbook: 'diagnose', flags: [], limitSeconds: 0.05 })
  expect(run).toMatchObject({ exit: 70, hasTimedOut: true })
})

test('the report has no account, identity, address or output of commands', async () => {
  const cause = 'arn:aws:sts::123456789012:assumed-role/voclabs/ana in 123456789012 from 203.0.113.7'
  const failure = { code: 'ec2-refused', message: 'Refused', cause, stderr: ['hunter2'] }
  const { report } = await smoke({ up: exits(70, { type: 'host.unreachable', at: '', host: 'cp', failure }) })
  expect(report).toContain('- up: ec2-refused: Refused: <identity> in <account> from <address>\n')
  expect(report).not.toContain('hunter2')
})

test('the copy is beside its original, can be removed, and takes neither its name nor its addresses', async () => {
  const folder = writeFolder({
    'my.yaml':
      '{ lab: mine, provider: vagrant, protect: true, vagrant: { network: 10.1.1.0/24 }, hosts: { cp: { address: 10.1.1.5, cpus: 1 } } }',
  })
  const { lab, file } = await writeScratchInventory(join(folder, 'my.yaml'))
  expect([lab, dirname(file)]).toEqual([expect.stringMatching(/^smoke-\w{6}$/), folder])
  const copy = { lab, provider: 'vagrant', protect: false, vagrant: {}, hosts: { cp: { cpus: 1 } } }
  expect(parse(readFileSync(file, 'utf8'))).toEqual(copy)
})

test('the copy publishes no image', async () => {
  const folder = writeFolder({ 'my.yaml': 'apps: { a: &app { folder: a, publish: true }, b: *app, c: ./c }' })
  const { apps } = parse(readFileSync((await writeScratchInventory(join(folder, 'my.yaml'))).file, 'utf8'))
  expect(apps).toEqual({ a: { folder: 'a', publish: false }, b: { folder: 'a', publish: false }, c: './c' })
})

test.each([
  ['provider: static', 'hosts-stay'],
  ['{ provider: vagrant, vagrant: { folder: . } }', 'hosts-stay'],
  ['provider: [', 'inventory-invalid'],
  ['', 'inventory-invalid'],
])('refuses %j', async (text, code) => {
  const folder = writeFolder({ 'my.yaml': text })
  await expect(writeScratchInventory(join(folder, 'my.yaml'))).rejects.toMatchObject({ failure: { code } })
  expect(readdirSync(folder)).toEqual(['my.yaml'])
})
