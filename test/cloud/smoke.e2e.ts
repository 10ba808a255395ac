/** `smoke` against moto removes its lab after a failure or Ctrl-C. Boots no host; `ec2-laptop --smoke` has the passing run. */
import assert from 'node:assert'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { afterAll, beforeEach, expect, test } from 'vitest'
import { parse } from 'yaml'
import { sh } from '../../engine/shell/sh.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { readTree, TestMachine } from '../../lab/testing/machine.ts'
import { realClock } from '../../providers/ec2/retry.ts'
import { errorResponse } from '../../providers/ec2/testing/error-responses.ts'
import { accountState } from '../support/ec2/account-state.ts'
import { clientAt, environmentAt } from '../support/ec2/client.ts'
import { FaultProxy } from '../support/ec2/fault-proxy.ts'
import { startMoto } from '../support/ec2/moto.ts'
import { project, runPlaybook } from '../support/run-playbook.ts'

assert(process.env.ANDAMIO_ISOLATED, 'This test needs namespaces of its own: start it with npm run e2e')
const moto = await startMoto()
// moto invents public addresses, which belong to strangers.
execFileSync('ip', ['route', 'flush', 'exact', '0/0'])
const proxy = await FaultProxy.start(moto.url, { clock: realClock })
Object.assign(process.env, environmentAt(moto.url))
afterAll(() => Promise.all([proxy.stop(), moto.stop()]))

const inventory = `lab: test
provider: ec2
protect: true
ec2: { region: eu-west-1, operators: 203.0.113.7/32 }
hosts: { cp: { type: t3.micro } }
roles: []
`
let folder: string
let expectUntouched: () => Promise<void>

// The inventory's own lab exists, and is all that exists after each test.
beforeEach(async () => {
  await moto.reset()
  folder = writeFolder({ 'lab.yaml': inventory })
  const machine = new TestMachine()
  expect(await machine.up(machine.lab('ec2'))).toMatchObject({ exit: 0 })
  const look = async () => [await accountState(clientAt(moto.url)), readTree(machine.folder)]
  const before = await look()
  expectUntouched = async () => expect(await look()).toEqual(before)
})

const args = [join(project, 'playbooks/lib/cli.mjs'), 'smoke', '-i', 'lab.yaml', '--out', 'report.md']
/** Each test has a state folder of its own. */
const readEnv = () => ({ ...process.env, ...environmentAt(proxy.url) })

/** `refuses` is asked about each call after the launch of the instance. */
function watchCalls(refuses: (action: string) => boolean): void {
  let isLaunched = false
  proxy.reset({
    clock: realClock,
    moveSeconds: 5,
    refuses(action, request) {
      if (isLaunched) return refuses(action) ? errorResponse('UnauthorizedOperation') : undefined
      isLaunched = action === 'RunInstances' && !request.has('DryRun')
      return undefined
    },
  })
}

async function smoke(flags: readonly string[], refuses: (action: string, interrupt: () => void) => boolean) {
  const child = spawn(process.execPath, [...args, ...flags], {
    cwd: folder,
    env: readEnv(),
    detached: true,
    stdio: ['ignore', 'ignore', 'pipe'],
  })
  // As a terminal does: to the whole group.
  watchCalls(action => refuses(action, () => process.kill(-Number(child.pid), 'SIGINT')))
  const [stderr, [exit]] = await Promise.all([text(child.stderr), once(child, 'close')])
  return { exit, stderr, files: readdirSync(folder).sort() }
}

const readReport = (): string => readFileSync(join(folder, 'report.md'), 'utf8')

test('without consent, it names the price and creates nothing', async () => {
  const stderr = expect.stringMatching(/cause .*this lab costs about 0\.0\d USD.*cannot-ask/s)
  expect(await smoke([], () => false)).toEqual({ exit: 64, stderr, files: ['lab.yaml'] })
  await expectUntouched()
})

test("the inventory's limit on the price is a script's consent", async () => {
  writeFileSync(join(folder, 'lab.yaml'), inventory.replace('ec2: {', 'ec2: { mostPerHour: 1,'))
  let calls = 0
  expect(await smoke([], () => calls++ === 0)).toMatchObject({ exit: 70 })
  expect(proxy.calls).toContain('TerminateInstances')
})

test('after a failure in the middle, the instance is removed', async () => {
  let calls = 0
  expect(await smoke(['--yes'], () => calls++ === 0)).toMatchObject({ exit: 70, files: ['lab.yaml', 'report.md'] })
  expect(readReport()).toMatch(
    /ec2: failed.*\| up \| failed \| 70 .*\| stop \| not run .*\| diagnose .*\| down \| passed /s,
  )
  expect(proxy.calls).toContain('TerminateInstances')
  await expectUntouched()
})

test('Ctrl-C ends up, but not down', async () => {
  let calls = 0
  const { exit, stderr } = await smoke(['--yes'], (action, interrupt) => {
    if (calls++ === 0 || action === 'TerminateInstances') interrupt()
    return false
  })
  expect([exit, stderr]).toEqual([130, expect.stringContaining('The hosts are being removed')])
  expect(readReport()).toMatch(/ec2: interrupted.*\| up \| interrupted .*The lab was removed/s)
  await expectUntouched()
})

test('a closed terminal ends up, and the report says that the lab was removed', async () => {
  const command = sh`exec ${process.execPath} ${args} --yes`
  const terminal = spawn('script', ['-qec', command, '/dev/null'], { cwd: folder, env: readEnv() })
  terminal.stdout.resume()
  watchCalls(() => {
    terminal.kill('SIGKILL')
    return false
  })
  await once(terminal, 'exit')
  await expect.poll(readReport, { timeout: 60_000 }).toMatch(/ec2: interrupted.*The lab was removed/s)
  expect(readdirSync(folder).sort()).toEqual(['lab.yaml', 'report.md'])
  await expectUntouched()
})

test('if down fails too, it says so last, with a command that works', async () => {
  const { exit, stderr, files } = await smoke(['--yes'], () => true)
  const copy = join(folder, files[0] ?? '')
  expect([exit, stderr.slice(-400)]).toEqual([70, expect.stringContaining(copy)])
  expect(readReport()).toContain('The lab was not removed')
  expect((await runPlaybook('down', ['--inventory', copy, '--yes'])).exit).toBe(0)
  await expectUntouched()
})

test("after a cancelled job has killed it, the workflow's next step removes the lab", async () => {
  const child = spawn(process.execPath, [...args, '--yes'], { cwd: folder, env: readEnv(), stdio: 'ignore' })
  watchCalls(() => {
    if (child.killed) return false
    const stages = execFileSync('ps', ['-o', 'pid=', '--ppid', String(child.pid)], { encoding: 'utf8' })
    child.kill('SIGKILL')
    for (const pid of stages.trim().split(/\s+/)) process.kill(Number(pid), 'SIGKILL')
    return false
  })
  await once(child, 'exit')
  await expect(expectUntouched()).rejects.toThrow()

  const { jobs } = parse(readFileSync(join(project, '.github/workflows/smoke-ec2.yml'), 'utf8'))
  const step = jobs.smoke.steps.find(({ name }: { name?: string }) => name === 'Remove what is left')
  symlinkSync(join(project, 'playbooks'), join(folder, 'playbooks'))
  const [exit] = await once(
    spawn('bash', ['-ec', step.run], { cwd: folder, env: readEnv(), stdio: 'inherit', timeout: 300_000 }),
    'exit',
  )
  expect([step.if, exit]).toEqual(['always()', 0])
  await expectUntouched()
})
