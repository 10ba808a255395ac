/**
 * A whole lab on EC2 with the file manager: check, up, verify, up again, an instance that was stopped, down, nothing
 * left. Each instance is a local host. The operator uses another machine and connects to the instances' public
 * addresses, which change at each start; the security groups are enforced. Needs root; `npm run e2e -- ec2-lab`.
 */

import assert from 'node:assert'
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, vi } from 'vitest'
import { parse, stringify } from 'yaml'
import { labLayout } from '../../engine/provider/lab/layout.ts'
import { accountState } from '../support/ec2/account-state.ts'
import { region } from '../support/ec2/client.ts'
import { openCloud } from '../support/ec2/cloud.ts'
import { nameOfThisRun } from '../support/lab-name.ts'
import { figure, say } from '../support/log.ts'
import { leftOfLab } from '../support/machine-state.ts'
import { changedIds, type PlaybookResult, project, runPlaybook } from '../support/run-playbook.ts'
import { minutes, step } from '../support/step.ts'

vi.setConfig({ testTimeout: minutes(60) })

const name = nameOfThisRun('ec2lab')
const folder = await mkdtemp(join(tmpdir(), 'andamio-ec2-lab-'))
const inventory = join(folder, 'ec2.yaml')
const stateHome = join(folder, 'state')
const layout = labLayout(join(stateHome, 'andamio', name))
const hosts = { cp: '3G', worker1: '2G', worker2: '2G', worker3: '2G', nfs: '1G' }
const as = (host: string) => ({ knownHostsFile: layout.host(host).knownHosts, identityFile: layout.loginKey })
const cloud = await openCloud({ folder, name, hosts, as })

/** Runs a playbook on the operator's machine. */
const run = (playbook: string, ...args: readonly string[]): Promise<PlaybookResult> => {
  const env = { ...cloud.env, XDG_STATE_HOME: stateHome, XDG_CONFIG_HOME: join(folder, 'config') }
  return runPlaybook(playbook, ['--inventory', inventory, ...args], env, cloud.internet.asOperator)
}

/**
 * The project's inventory without what this simulated cloud does not have: Ubuntu, two processors, and upstream's own
 * keys.
 */
async function writeInventory(): Promise<void> {
  const builtin = parse(await readFile(join(project, 'inventory', 'ec2.yaml'), 'utf8'))
  const ec2 = { ...builtin.ec2, region, operators: `${cloud.internet.operator}/32`, user: 'debian', hours: 8 }
  const ours = { 'control-plane': { ignorePreflightErrors: ['NumCPU'] }, upstream: cloud.upstream.variables }
  await writeFile(inventory, stringify({ ...builtin, lab: name, ec2, vars: { ...builtin.vars, ...ours } }))
}

async function instanceOf(host: string): Promise<{ readonly id: string; readonly outside: string }> {
  const Filters = [{ Name: 'tag:andamio:host', Values: [host] }]
  const { Reservations = [] } = await cloud.otherUser.describeInstances({ Filters })
  const [found] = Reservations.flatMap(({ Instances = [] }) => Instances)
  return { id: found?.InstanceId ?? '', outside: found?.PublicIpAddress ?? '' }
}

let predicted: readonly string[] = []
let actual: readonly string[] = []

step('check on an empty account shows a plan, and creates nothing', async () => {
  const look = await run('up', '--check')
  expect(look.exit, 'exit status').toBe(3)
  predicted = changedIds(look)
  assert(predicted.length > 50, `check shows a complete plan (${predicted.length} changes)`)
  expect((await accountState(cloud.account)).tagged, 'things that check created').toEqual([])
})

step('up builds the whole lab on five instances', async () => {
  const up = await run('up')
  expect(up.exit, 'exit status').toBe(0)
  figure('up on five instances', up.seconds / 60, { atMost: 20 }, 'min')
  expect((await accountState(cloud.account)).hosts, 'hosts').toEqual(Object.keys(hosts).sort())
  actual = changedIds(up)
  const never = predicted.filter(id => !actual.includes(id))
  for (const id of never) say(`  predicted, but did not happen: ${id}`)
  figure('predicted changes that did not happen', never.length, { atMost: 0 }, 'ids')
  say(`  ${actual.length} changes, ${predicted.length} of them predicted`)
})

step('verify passes from the internet', async () => {
  const verified = await run('verify')
  expect(verified.exit, 'exit status').toBe(0)
  const checks = verified.events.filter(event => event.type === 'check.end')
  figure('checks that passed', checks.filter(({ passed }) => passed).length, { atLeast: checks.length }, 'checks')
  assert(checks.length > 5, `verify ran all checks (${checks.length})`)
})

step('ports that no rule allows are closed', async () => {
  const { outside } = await instanceOf('nfs')
  expect(
    [await cloud.internet.reaches(outside, 22), await cloud.internet.reaches(outside, 2049)],
    'ports open from the internet: SSH, NFS',
  ).toEqual([true, false])
  expect(
    await cloud.internet.reaches(cloud.machines.network.addresses.nfs ?? '', 22),
    'the host has an internal address',
  ).toBe(false)
  const refused = await cloud.firewall.refused()
  assert(
    refused.some(line => line.endsWith('tcp 2049')),
    'the firewall dropped NFS',
  )
  for (const line of refused) say(`  refused: ${line}`)
})

step('a second up changes nothing', async () => {
  const before = cloud.proxy.calls.length
  const again = await run('up')
  expect(again.exit, 'exit status').toBe(0)
  figure('changes of a second up', changedIds(again).length, { atMost: 0 }, 'changes')
  figure('API calls of a second up', cloud.proxy.calls.length - before, { atMost: 6 }, 'calls')
})

step('up starts a stopped instance, which gets another public address, and the lab is complete again', async () => {
  const before = await instanceOf('worker2')
  await cloud.otherUser.stopInstances({ InstanceIds: [before.id] })
  expect((await cloud.machines.found('worker2'))?.is, 'the machine').toBe('stopped')
  const started = await run('up')
  expect(started.exit, 'exit status').toBe(0)
  assert(changedIds(started).includes('worker2 ec2-running worker2'), 'the instance was started')
  const after = await instanceOf('worker2')
  expect(after.id, 'the instance').toEqual(before.id)
  assert(after.outside !== before.outside, `its public address has changed: ${after.outside}`)
  figure('changes of the next up', changedIds(await run('up')).length, { atMost: 0 }, 'changes')
  expect((await run('verify')).exit, 'exit status of verify').toBe(0)
})

step('down leaves nothing in the account and on this machine', async () => {
  expect((await run('down', '--yes')).exit, 'exit status').toBe(0)
  figure('things in the account with our tags', (await accountState(cloud.account)).tagged.length, { atMost: 0 }, '')
  for (const host of Object.keys(hosts))
    expect((await cloud.machines.found(host))?.is, `machine ${host}`).toBe('absent')
  const kept = (await readdir(layout.hosts, { recursive: true }).catch(() => [])).map(file => `hosts/${file}`)
  expect(kept, 'files left of its hosts').toEqual([])
})

step('check predicts a complete plan for an image that was used before', async () => {
  const look = await run('up', '--check')
  expect(look.exit, 'exit status').toBe(2)
  const plan = changedIds(look)
  const differ = [...plan.filter(id => !actual.includes(id)), ...actual.filter(id => !plan.includes(id))]
  for (const id of differ) say(`  differs: ${id}`)
  figure('predicted changes that differ from those of the first up', differ.length, { atMost: 0 }, 'ids')
})

await writeInventory()

afterAll(async () => {
  await cloud.close()
  expect(await leftOfLab(name), 'left by the local hosts').toEqual([])
  await rm(folder, { recursive: true, force: true })
})
