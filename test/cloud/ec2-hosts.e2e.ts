/**
 * The provider `ec2` with local hosts in place of instances: created, stopped, terminated and removed. Needs root.
 * npm run e2e -- ec2-hosts
 */

import assert from 'node:assert'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect } from 'vitest'
import { realClock } from '../../engine/provider/ec2/retry.ts'
import { labLayout } from '../../engine/provider/lab/layout.ts'
import { accountState } from '../support/ec2/account-state.ts'
import { clientAt, environmentAt, region } from '../support/ec2/client.ts'
import { FaultProxy } from '../support/ec2/fault-proxy.ts'
import { LocalMachines } from '../support/ec2/machines.ts'
import { startMoto } from '../support/ec2/moto.ts'
import { figure } from '../support/log.ts'
import { changedIds, type PlaybookResult, runPlaybook } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

const name = 'ec2hosts'
const prepare = 'test/support/bad-input/prepare.mjs'
const folder = await mkdtemp(join(tmpdir(), 'andamio-ec2-hosts-'))
const inventory = join(folder, 'ec2.yaml')
await writeFile(
  inventory,
  `lab: ${name}
provider: ec2
ec2: { region: ${region}, operators: 203.0.113.7/32, user: debian, hours: 8 }
hosts:
  cp: { groups: [control-plane], type: t3.medium }
  nfs: { groups: [storage], type: t3.micro }
groups:
  control-plane: {}
  storage: {}
`,
)

const moto = await startMoto()
const layout = labLayout(join(folder, 'state', 'andamio', name))
const as = (host: string) => ({ knownHostsFile: layout.host(host).knownHosts, identityFile: layout.loginKey })
const machines = await LocalMachines.of({ folder, name, hosts: { cp: '1G', nfs: '1G' }, as })
const proxy = await FaultProxy.start(moto.url, { clock: realClock, moveSeconds: 5, machines })
const account = clientAt(moto.url)
const shared = environmentAt(proxy.url)
Object.assign(process.env, shared)
const env = {
  ...shared,
  XDG_STATE_HOME: join(folder, 'state'),
  // An image record of moto's images must not be used by other labs.
  XDG_CACHE_HOME: join(folder, 'cache'),
}
const run = (playbook: string, ...args: string[]): Promise<PlaybookResult> =>
  runPlaybook(playbook, ['--inventory', inventory, ...args], env)

/** Changes of the first up. */
let made: readonly string[] = []

async function idOf(host: string): Promise<string> {
  const Filters = [{ Name: 'tag:andamio:host', Values: [host] }]
  const { Reservations = [] } = await account.describeInstances({ Filters })
  return Reservations[0]?.Instances?.[0]?.InstanceId ?? ''
}

step('up creates the instances, logs in, and prepares the hosts', async () => {
  const up = await run(prepare)
  expect(up.exit, 'exit status of up').toBe(0)
  const changed = changedIds(up)
  made = changed
  for (const host of ['cp', 'nfs'])
    for (const id of [`ec2-instance ${host}`, `own-host-key ${host}`])
      assert(changed.includes(`${host} ${id}`), `${host} ${id} has changed`)
  const there = await machines.reach('cp')
  expect(await there.sh('hostname'), 'host name').toBe('cp')
  const shown = (await there.sh('cat /etc/ssh/ssh_host_ed25519_key.pub')).split(' ').slice(0, 2).join(' ')
  expect(await there.sh('systemctl is-active andamio-ends.timer'), 'expiry on the host').toBe('active')
  expect(await readFile(layout.host('cp').knownHosts, 'utf8'), 'known_hosts').toBe(`cp ${shown}\n`)
  const delivered = await there.sh('cat /var/lib/cloud/instance/user-data.txt')
  assert(delivered.includes('ssh_keys'), 'the first host key came with the user data')
  assert(!delivered.includes(shown), 'the host has replaced that key')
  await there.connection.close()
})
step('a second up changes nothing', async () => {
  const before = proxy.calls.length
  const again = await run(prepare)
  expect([again.exit, changedIds(again)], 'exit status and changes').toEqual([0, []])
  figure('API calls of a second up', proxy.calls.length - before, { atMost: 6 }, 'calls')
  expect((await run(prepare, '--check')).exit, 'exit status of a check').toBe(0)
})
step('a stopped instance is started, and remains the same host', async () => {
  const [id, boot] = [await idOf('nfs'), await bootId('nfs')]
  await clientAt(proxy.url).stopInstances({ InstanceIds: [id] })
  expect((await machines.found('nfs'))?.is, 'the machine').toBe('stopped')
  const started = await run(prepare)
  expect([started.exit, await idOf('nfs')], 'exit status and instance').toEqual([0, id])
  expect(changedIds(started), 'changes when it is started').toEqual(['nfs ec2-running nfs'])
  assert((await bootId('nfs')) !== boot, 'it has booted again')
})
step('a terminated instance is replaced by one with another host key', async () => {
  const [id, key] = [await idOf('nfs'), await readFile(layout.host('nfs').knownHosts, 'utf8')]
  await clientAt(proxy.url).terminateInstances({ InstanceIds: [id] })
  expect((await machines.found('nfs'))?.is, 'the machine').toBe('absent')
  expect((await run(prepare)).exit, 'exit status of up').toBe(0)
  assert((await readFile(layout.host('nfs').knownHosts, 'utf8')) !== key, 'the host key is a new one')
  await (await machines.reach('nfs')).connection.close()
})
step('down leaves nothing in the account and on this machine', async () => {
  const down = await run('down', '--yes')
  expect(down.exit, 'exit status of down').toBe(0)
  expect((await accountState(account)).tagged, 'things in the account with our tags').toEqual([])
  for (const host of ['cp', 'nfs']) expect((await machines.found(host))?.is, `machine ${host}`).toBe('absent')
})
step('check predicts a complete plan for an image that was used before', async () => {
  const look = await run(prepare, '--check')
  expect([look.exit, changedIds(look)], 'exit status, and what would change').toEqual([2, made])
})

afterAll(async () => {
  await machines.remove()
  await proxy.stop()
  await moto.stop()
  await rm(folder, { recursive: true, force: true })
})

async function bootId(host: string): Promise<string> {
  const there = await machines.reach(host)
  const id = await there.sh('cat /proc/sys/kernel/random/boot_id')
  await there.connection.close()
  return id
}
