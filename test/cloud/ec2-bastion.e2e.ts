import assert from 'node:assert'
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect } from 'vitest'
import { knownHostLine, knownName } from '../../engine/connection/known-hosts.ts'
import { makeKey } from '../../engine/connection/testing/keys.ts'
import { freePort, startSshd } from '../../engine/connection/testing/sshd.ts'
import { realClock } from '../../engine/provider/ec2/retry.ts'
import { labLayout } from '../../engine/provider/lab/layout.ts'
import { addressIn, operatorNumber } from '../../engine/provider/lab/subnet.ts'
import { accountState } from '../support/ec2/account-state.ts'
import { clientAt, environmentAt, region } from '../support/ec2/client.ts'
import { FaultProxy } from '../support/ec2/fault-proxy.ts'
import { Internet } from '../support/ec2/internet.ts'
import { LocalMachines } from '../support/ec2/machines.ts'
import { startMoto } from '../support/ec2/moto.ts'
import { nameOfThisRun } from '../support/lab-name.ts'
import { figure } from '../support/log.ts'
import { changedIds, type PlaybookResult, runPlaybook } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

/**
 * A host of EC2 behind the user's jump host: the operator's machine reaches only the jump host, and the instance, a
 * local host with cloud-init, has no public address. Its host key is read from its console output. Boots one host;
 * needs root. `npm run e2e -- ec2-bastion`.
 */

const name = nameOfThisRun('bastion')
const prepare = 'test/support/bad-input/prepare.mjs'
const folder = await mkdtemp(join(tmpdir(), 'andamio-ec2-bastion-'))
const layout = labLayout(join(folder, 'state', 'andamio', name))
const as = (host: string) => ({ knownHostsFile: layout.host(host).knownHosts, identityFile: layout.loginKey })

const moto = await startMoto()
const machines = await LocalMachines.of({ folder, name, hosts: { cp: '1G' }, as })
const { subnet } = machines.network
const internet = await Internet.open({ lab: name, subnet, served: [] })
const gateway = internet.gateway
const proxy = await FaultProxy.start(moto.url, { clock: realClock, moveSeconds: 5, machines }, gateway)
const env = environmentAt(proxy.url)
Object.assign(process.env, env)
const account = clientAt(moto.url)

/** Creates the ssh settings of the user for the jump host, which is this machine. */
async function jumpHost() {
  const ssh = join(folder, '.ssh')
  await mkdir(ssh)
  const [host, user] = [makeKey(folder, 'bastion'), makeKey(ssh, 'id_ed25519')]
  const port = await freePort()
  const sshd = await startSshd(folder, { host: [host], user }, [`ListenAddress ${gateway}:${port}`])
  await writeFile(join(ssh, 'known_hosts'), knownHostLine(knownName(gateway, port), host.publicKey))
  return { port, close: () => sshd.close() }
}
const bastion = await jumpHost()

const inventory = join(folder, 'ec2.yaml')
const { Subnets = [] } = await account.describeSubnets({})
await writeFile(
  inventory,
  `lab: ${name}
provider: ec2
ec2:
  region: ${region}
  subnet: ${Subnets[0]?.SubnetId}
  jump: ["root@${gateway}:${bastion.port}"]
  operators: ${addressIn(subnet, operatorNumber)}/32
  user: debian
  hostKeys: console
hosts:
  cp: { groups: [control-plane], type: t3.medium }
groups:
  control-plane: {}
`,
)
const run = (playbook: string, ...args: readonly string[]): Promise<PlaybookResult> => {
  const own = { HOME: folder, XDG_STATE_HOME: join(folder, 'state'), XDG_CACHE_HOME: join(folder, 'cache') }
  return runPlaybook(playbook, ['--inventory', inventory, ...args], { ...env, ...own }, internet.asOperator)
}

async function onHost(script: string): Promise<string> {
  const there = await machines.reach('cp')
  const output = await there.sh(script)
  await there.connection.close()
  return output
}

step('up creates the host, logs in through the jump host, and prepares it', async () => {
  const up = await run(prepare)
  expect(up.exit, 'exit status of up').toBe(0)
  const { Reservations = [] } = await account.describeInstances({})
  const [instance] = Reservations.flatMap(({ Instances = [] }) => Instances)
  expect(instance?.PublicIpAddress, 'its public address').toEqual(undefined)
})
step('its host key is the one that it has created itself', async () => {
  const shown = await onHost('cat /etc/ssh/ssh_host_ed25519_key.pub; cat /var/lib/cloud/instance/user-data.txt')
  const [key = ''] = /^ssh-ed25519 \S+/.exec(shown) ?? []
  expect(await readFile(layout.host('cp').knownHosts, 'utf8'), 'known_hosts').toBe(`cp ${key}\n`)
  assert(shown.includes('#cloud-config') && !shown.includes('PRIVATE'), 'the user data has no private key')
  // If known_hosts is lost, the key is read again from the console.
  await writeFile(layout.host('cp').knownHosts, '')
  const again = await run(prepare)
  expect([again.exit, changedIds(again)], 'exit status and changes').toEqual([0, ['cp ec2-running cp']])
  expect(await readFile(layout.host('cp').knownHosts, 'utf8'), 'known_hosts').toBe(`cp ${key}\n`)
})
step('the host is reachable only through the jump host', async () => {
  expect(await internet.reaches(gateway, bastion.port), 'the operator reaches the jump host').toBe(true)
  expect(
    await internet.reaches(machines.network.addresses.cp ?? '', 22),
    'the operator reaches the host directly',
  ).toBe(false)
})
step('a second up changes nothing', async () => {
  const again = await run(prepare)
  expect(again.exit, 'exit status').toBe(0)
  figure('changes of a second up', changedIds(again).length, { atMost: 0 }, 'changes')
})
step('down does not need the jump host, and leaves nothing', async () => {
  await bastion.close()
  expect((await run('down', '--yes')).exit, 'exit status of down').toBe(0)
  expect((await accountState(account)).tagged, 'things in the account with our tags').toEqual([])
  expect((await machines.found('cp'))?.is, 'the machine').toBe('absent')
})

afterAll(async () => {
  await bastion.close()
  await proxy.stop()
  await internet.close()
  await machines.remove()
  await moto.stop()
  await rm(folder, { recursive: true, force: true })
})
