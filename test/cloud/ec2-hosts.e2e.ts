/**
 * The provider `ec2` with local hosts in place of instances: their life, a jump host, host keys and expiry. Needs root.
 */

import assert from 'node:assert'
import { writeFileSync } from 'node:fs'
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { EC2 } from '@aws-sdk/client-ec2'
import { afterAll, beforeAll, describe, expect } from 'vitest'
import { stringify } from 'yaml'
import { knownHostLine, knownHostsName } from '../../engine/connection/known-hosts.ts'
import { makeKey } from '../../engine/connection/testing/keys.ts'
import { findFreePort } from '../../engine/connection/testing/port.ts'
import { startSshd } from '../../engine/connection/testing/sshd.ts'
import type { HostWriter } from '../../engine/resource/host.ts'
import { Late } from '../../engine/resource/late.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { labLayout } from '../../engine/state/layout.ts'
import { addressIn, operatorAddressIndex } from '../../engine/state/subnet.ts'
import { expiryTimer, noExpiryTimer } from '../../providers/ec2/expiry.ts'
import {
  createBootstrapKey,
  knownKeys,
  ownHostKey,
  readBootstrapKey,
  withoutComment,
} from '../../providers/ec2/host-key.ts'
import { userData } from '../../providers/ec2/launch.ts'
import { realClock } from '../../providers/ec2/retry.ts'
import { accountState } from '../support/ec2/account-state.ts'
import { clientAt, credentials, environmentAt, region } from '../support/ec2/client.ts'
import { FaultProxy } from '../support/ec2/fault-proxy.ts'
import { Internet } from '../support/ec2/internet.ts'
import { LocalMachines } from '../support/ec2/machines.ts'
import { type Moto, startMoto } from '../support/ec2/moto.ts'
import { Student } from '../support/ec2/sharing.ts'
import { useHosts } from '../support/hosts-fixture.ts'
import { firstUp } from '../support/lab-fixture.ts'
import { nameOfThisRun } from '../support/lab-name.ts'
import { RealHost } from '../support/law-host.ts'
import { figure } from '../support/log.ts'
import { changedIds, failures, type PlaybookResult, runPlaybook } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'
import { until } from '../support/until.ts'

const prepare = 'test/support/bad-input/prepare.mjs'
const cp = { groups: ['control-plane'], type: 't3.medium' }

let machines: LocalMachines
let internet: Internet
let proxy: FaultProxy
let account: EC2

/** Gives a block an empty account, and a lab of these hosts. An operator who is `isOutside` reaches only this machine. */
function useInstances(hosts: object, { isOutside = false } = {}) {
  const name = nameOfThisRun('ec2')
  const folder = join(tmpdir(), `andamio-${name}`)
  const inventory = join(folder, 'ec2.yaml')
  const layout = labLayout(join(folder, '.local/state/andamio', name))
  let moto: Moto

  beforeAll(async () => {
    await mkdir(folder, { mode: 0o700 })
    Object.assign(process.env, credentials)
    moto = await startMoto()
    account = clientAt(moto.url)
    const as = (host: string) => ({ knownHostsFile: layout.host(host).knownHosts, identityFile: layout.loginKey })
    const sizes = Object.fromEntries(Object.keys(hosts).map(host => [host, '1G']))
    machines = await LocalMachines.of({ folder, name, hosts: sizes, as })
    if (isOutside) internet = await Internet.open({ lab: name, subnet: machines.network.subnet, served: [] })
    const faults = { clock: realClock, moveSeconds: 5, machines }
    proxy = await FaultProxy.start(moto.url, faults, isOutside ? internet.gateway : undefined)
  }, firstUp)
  afterAll(async () => {
    await proxy?.stop()
    if (isOutside) await internet?.close()
    await machines?.remove()
    await moto.stop()
    await rm(folder, { recursive: true })
  })

  const declare = (settings: object): Promise<void> => {
    const [ec2, groups] = [
      { region, user: 'debian', mostPerHour: 1, ...settings },
      { 'control-plane': {}, storage: {} },
    ]
    return writeFile(inventory, stringify({ lab: name, provider: 'ec2', ec2, hosts, groups }))
  }

  function run(playbook: string, ...args: readonly string[]): Promise<PlaybookResult> {
    // An image record of moto's images must not be used by other labs.
    const own = { HOME: folder, XDG_STATE_HOME: join(folder, '.local/state'), XDG_CACHE_HOME: join(folder, 'cache') }
    const env = { ...environmentAt(proxy.url), ...own }
    return runPlaybook(playbook, ['--inventory', inventory, ...args], env, isOutside ? internet.asOperator : [])
  }

  async function expectChanges(ids: readonly string[]): Promise<void> {
    const up = await run(prepare)
    expect([up.exit, changedIds(up)], 'exit status and changes').toEqual([0, ids])
  }

  async function down(): Promise<void> {
    expect((await run('down', '--yes')).exit, 'exit status of down').toBe(0)
    expect((await accountState(account)).tagged, 'left in the account').toEqual([])
    for (const host of Object.keys(hosts)) expect((await machines.found(host))?.is, host).toBe('absent')
  }
  return { name, folder, layout, declare, run, expectChanges, down }
}

async function on(host: string, script: string): Promise<string> {
  const there = await machines.reach(host)
  return there.sh(script).finally(() => there.connection.close())
}

describe('life', () => {
  const { layout, declare, run, expectChanges, down } = useInstances({
    cp,
    nfs: { groups: ['storage'], type: 't3.micro' },
  })
  const bootId = (host: string) => on(host, 'cat /proc/sys/kernel/random/boot_id')
  beforeAll(() => declare({ operators: '203.0.113.7/32', hours: 8 }))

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
    made = changedIds(up)
    for (const host of ['cp', 'nfs'])
      for (const id of [`ec2-instance ${host}`, `own-host-key ${host}`])
        assert(made.includes(`${host} ${id}`), `${host} ${id} has changed`)
    expect(await on('cp', 'hostname'), 'host name').toBe('cp')
    const shown = (await on('cp', 'cat /etc/ssh/ssh_host_ed25519_key.pub')).split(' ').slice(0, 2).join(' ')
    expect(await on('cp', 'systemctl is-active andamio-ends.timer'), 'expiry on the host').toBe('active')
    expect(await readFile(layout.host('cp').knownHosts, 'utf8'), 'known_hosts').toBe(`cp ${shown}\n`)
    const delivered = await on('cp', 'cat /var/lib/cloud/instance/user-data.txt')
    assert(delivered.includes('ssh_keys'), 'the first host key came with the user data')
    assert(!delivered.includes(shown), 'the host has replaced that key')
  })
  step('a second up changes nothing', async () => {
    const before = proxy.calls.length
    await expectChanges([])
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
    await on('nfs', 'true')
  })
  step('down leaves nothing in the account and on this machine', down)
  step('check predicts a complete plan for an image that was used before', async () => {
    const look = await run(prepare, '--check')
    expect([look.exit, changedIds(look)], 'exit status, and what would change').toEqual([2, made])
  })
})

describe('bastion', () => {
  const { folder, layout, declare, run, expectChanges, down } = useInstances({ cp }, { isOutside: true })
  let bastion: Awaited<ReturnType<typeof startSshd>>
  let port: number

  // The jump host is this machine.
  beforeAll(async () => {
    const ssh = join(folder, '.ssh')
    await mkdir(ssh)
    const [host, user] = [makeKey(folder, 'bastion'), makeKey(ssh, 'id_ed25519')]
    port = await findFreePort()
    const address = `${internet.gateway}:${port}`
    bastion = await startSshd(folder, { host: [host], user }, [`ListenAddress ${address}`])
    await writeFile(join(ssh, 'known_hosts'), knownHostLine(knownHostsName(internet.gateway, port), host.publicKey))
    const { Subnets = [] } = await account.describeSubnets({})
    const operators = `${addressIn(machines.network.subnet, operatorAddressIndex)}/32`
    await declare({ subnet: Subnets[0]?.SubnetId, jump: [`root@${address}`], operators, hostKeys: 'console' })
  })
  afterAll(() => bastion?.close())

  step('up creates the host, logs in through the jump host, and prepares it', async () => {
    const up = await run(prepare)
    expect(up.exit, 'exit status of up').toBe(0)
    const { Reservations = [] } = await account.describeInstances({})
    const [instance] = Reservations.flatMap(({ Instances = [] }) => Instances)
    expect(instance?.PublicIpAddress, 'its public address').toEqual(undefined)
  })
  step('its host key is the one that it has created itself', async () => {
    const shown = await on('cp', 'cat /etc/ssh/ssh_host_ed25519_key.pub; cat /var/lib/cloud/instance/user-data.txt')
    const [key = ''] = /^ssh-ed25519 \S+/.exec(shown) ?? []
    expect(await readFile(layout.host('cp').knownHosts, 'utf8'), 'known_hosts').toBe(`cp ${key}\n`)
    assert(shown.includes('#cloud-config') && !shown.includes('PRIVATE'), 'the user data has no private key')
    // If known_hosts is lost, the key is read again from the console.
    await writeFile(layout.host('cp').knownHosts, '')
    await expectChanges(['cp ec2-running cp'])
    expect(await readFile(layout.host('cp').knownHosts, 'utf8'), 'known_hosts').toBe(`cp ${key}\n`)
  })
  step('the host is reachable only through the jump host', async () => {
    expect(await internet.reaches(internet.gateway, port), 'the operator reaches the jump host').toBe(true)
    expect(
      await internet.reaches(machines.network.addresses.cp ?? '', 22),
      'the operator reaches the host directly',
    ).toBe(false)
  })
  step('a second up changes nothing', () => expectChanges([]))
  step('down does not need the jump host, and leaves nothing', () => bastion.close().then(down))
})

describe('sharing', () => {
  const one = { groups: ['web'], type: 't3.micro' }
  const { name, folder, layout } = useInstances({ one })
  const ec2 = { region, user: 'debian', mostPerHour: 1, operators: ['203.0.113.7/32', '203.0.113.8/32'] }
  const inventory = { lab: name, provider: 'ec2', ec2, hosts: { one }, groups: { web: {} } }
  let first: Student
  let second: Student

  step("the first student builds the lab, and the second one's up points to the manual", async () => {
    first = new Student(folder, inventory, environmentAt(proxy.url))
    second = new Student(join(folder, 'second'), inventory, environmentAt(proxy.url))
    expect((await first.run('up')).exit, 'exit status of up').toBe(0)
    const refused = await second.run('up')
    expect(failures(refused)).toEqual(['lab-name-taken'])
    expect(refused.end?.failure?.next).toContain('#share-a-lab')
  })
  step('after the commands of the manual, neither changes anything', async () => {
    expect(await first.share(name, second, 'ec2')).toContain('Nothing to do')
    const again = await first.run('up')
    expect([again.exit, changedIds(again)]).toEqual([0, []])
    const [, loginKey = ''] = (await readFile(layout.loginKey, 'utf8')).split('\n').slice(2)
    expect(await second.type(`tar -xzOf ${name}.tgz`), 'the archive').not.toContain(loginKey)
  })
  step('the same commands share an existing server', async () => {
    const hosts = { one: { groups: ['web'], address: machines.network.addresses.one } }
    const servers = { lab: 'servers', provider: 'static', static: { user: 'debian' }, hosts, groups: { web: {} } }
    const [owner, guest] = ['owner', 'guest'].map(home => new Student(join(folder, home), servers, {})) as [
      Student,
      Student,
    ]
    await first.type('andamio ssh one -- "cat >>.ssh/authorized_keys" <owner/.ssh/id_ed25519.pub')
    expect((await owner.run('up', '--accept-new-host-keys')).exit, 'exit status of up').toBe(0)
    expect((await guest.run('up', '--accept-new-host-keys')).exit, 'exit status without a key').toBe(69)
    expect(await owner.share('servers', guest, 'static')).toContain('Nothing to do')
  })
  step('a host that the second student creates has their key', async () => {
    const { Reservations = [] } = await account.describeInstances({})
    await clientAt(proxy.url).terminateInstances({ InstanceIds: [Reservations[0]?.Instances?.[0]?.InstanceId ?? ''] })
    expect((await machines.found('one'))?.is, 'the machine').toBe('absent')
    expect((await second.run('up')).exit, 'exit status of up').toBe(0)
  })
  step('the second student removes the lab, and keeps their key', async () => {
    expect((await second.run('down', '--yes')).exit, 'exit status of down').toBe(0)
    expect((await accountState(account)).tagged, 'left in the account').toEqual([])
    await second.type('test -s .ssh/id_ed25519')
  })
})

describe('trust', () => {
  const host = 'one'
  const born = inHours(9)
  let firstKey: string
  const lab = useHosts('trust', folder => {
    createBootstrapKey(host, layout)
    const hostKey = readBootstrapKey(layout)
    assert(hostKey !== undefined, 'the key file has a key')
    firstKey = withoutComment(hostKey.public)
    writeFileSync(join(folder, 'user-data'), userData({ host: 'cp', hostKey, expires: born }))
    return { [host]: { memory: '1G', cpus: 1, image: 'cloud', userData: join(folder, 'user-data') } }
  })
  const layout = labLayout(join(lab.folder, 'ec2')).host(host)
  const resource: AnyResource = ownHostKey(host, layout)

  /** Connects as the provider does: only with the keys in this lab's known_hosts. */
  async function reach(knownHostsFile = layout.knownHosts): Promise<RealHost> {
    const found = await lab.findRunning(host)
    return RealHost.reach(host, { ...found, endpoint: { ...found.endpoint, knownHostsFile } })
  }

  function inHours(hours: number): string {
    return new Date(Date.now() + hours * 3_600_000).toISOString()
  }

  const endAt = (expires: string): readonly AnyResource[] => expiryTimer(new Late('end', () => expires))

  /** Returns when its timer fires next, in seconds since 1970. */
  async function nextEnd(real: RealHost): Promise<number> {
    const next = await real.sh('systemctl show -P NextElapseUSecRealtime andamio-ends.timer')
    return Number(await real.sh(`date -d "${next}" +%s`))
  }

  const halfAnHourBefore = (expires: string): number => Math.floor(Date.parse(expires) / 1000) - 1800

  /** Kills `own-host-key` before or after the command with number `at`. */
  async function killedAt(at: number, when: 'before' | 'after'): Promise<boolean> {
    const real = await reach()
    let orders = 0
    const writer: HostWriter = Object.assign(Object.create(real.writer) as HostWriter, {
      run: async (...order: Parameters<HostWriter['run']>) => {
        orders += 1
        if (orders === at && when === 'before') throw new Error('killed')
        const answer = await real.writer.run(...order)
        if (orders === at) throw new Error('killed')
        return answer
      },
    })
    const is = await real.converge([resource], true)
    try {
      if (is.outcomes.includes(`own-host-key ${host}: ok`)) return false
      await resource.apply(writer, { is: 'present', state: { fingerprint: '', delivered: true, settled: false } })
      return false
    } catch (error) {
      if ((error as Error).message !== 'killed') throw error
      return true
    } finally {
      await real.connection.close()
    }
  }

  step('the first login uses the host key from the user data', async () => {
    const real = await reach()
    expect(await real.sh('hostname'), 'host name from the user data').toBe('cp')
    expect(await real.sh('ls /etc/ssh/ssh_host_*_key | wc -l'), 'host keys').toBe('1')
    await real.sh('cloud-init status --wait')
    expect(await nextEnd(real), 'time of the warning on the host').toEqual(halfAnHourBefore(born))
    expect((await real.converge(endAt(born))).changes, 'changes when up sets the expiry').toEqual([])
    await real.connection.close()
  })
  step('after a kill at any point, the host can still be verified', async () => {
    let kills = 0
    for (const when of ['before', 'after'] as const)
      for (const at of [1, 2, 3]) {
        if (await killedAt(at, when)) kills++
        const real = await reach()
        await real.connection.close()
      }
    figure('kills while the host key was replaced', kills, { atLeast: 6 }, '')
  })
  step('the host replaces its key, and only the new one is trusted', async () => {
    const old = join(lab.folder, 'old')
    await writeFile(old, `${host} ${firstKey}\n`)
    const real = await reach()
    const done = await real.converge([resource])
    expect(done.outcomes, 'result of the first call').toEqual([`own-host-key ${host}: changed`])
    expect((await real.converge([resource])).outcomes, 'result of the second call').toEqual([
      `own-host-key ${host}: ok`,
    ])
    await real.connection.close()
    const again = await reach()
    expect(knownKeys(host, layout).length, 'known keys').toBe(1)
    const shown = withoutComment(await again.sh('cat /etc/ssh/ssh_host_ed25519_key.pub'))
    expect(await readFile(layout.knownHosts, 'utf8'), 'known_hosts').toBe(`${host} ${shown}\n`)
    assert(shown !== firstKey, 'the host key is a new one')
    assert(readBootstrapKey(layout) === undefined, 'the private half of the first key is deleted on this machine')
    await again.connection.close()
    const refused = await reach(old).then(
      () => 'let in',
      error => error.failure?.code,
    )
    expect(refused, 'error for a client that trusts only the key from the user data').toBe('host-key-changed')
  })
  step('the host shuts down when it expires, and not before', async () => {
    const real = await reach()
    const warned = inHours(8)
    await real.converge(endAt(warned))
    expect((await real.converge(endAt(warned))).changes, 'changes for the same expiry').toEqual([])
    expect(await nextEnd(real), 'time of the warning, half an hour before').toEqual(halfAnHourBefore(warned))
    await real.converge(noExpiryTimer())
    expect(await real.sh('systemctl list-unit-files "andamio-ends*" --no-legend || :'), 'units without an expiry').toBe(
      '',
    )
    await real.converge(endAt(inHours(20 / 3600)))
    await real.connection.close()
    await until('the host shuts down', 180, async () => (await lab.find(host))?.is !== 'running')
  })
})
