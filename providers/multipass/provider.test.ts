import { readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { parse } from 'yaml'
import { AndamioError } from '../../engine/errors.ts'
import type { Emit } from '../../engine/report/events.ts'
import { present } from '../../engine/resource/resource.ts'
import { labLayout } from '../../engine/state/layout.ts'
import { type CallTool, toolMissing } from '../shared/call-tool.ts'
import { createTestContext } from '../testing/context.ts'
import { convergePlan } from '../testing/converge-plan.ts'
import { MultipassClient } from './client.ts'
import { recordName } from './instances.ts'
import { multipassProvider } from './provider.ts'
import { gradualLaunch, size, useFakeMultipass } from './testing/setup.ts'
import { multipass } from './tool.ts'

const here = useFakeMultipass()
const { provider, simulate, calls, instanceNameOf } = here
const failed = (stderr: string) => ({ code: 2, stdout: '', stderr: `${stderr}\n` })

it('launches an instance with our key and host key, waits for its address, and changes nothing the second time', async () => {
  simulate({}, gradualLaunch())
  expect(await convergePlan(provider().create())).toEqual(['login-key test', 'host-key cp', 'multipass-instance cp'])
  const found = (await provider().find()).get('cp')
  expect(found).toMatchObject({ is: 'running', address: '192.0.2.7', endpoint: { user: 'ubuntu', hostKeyAlias: 'cp' } })
  expect(await convergePlan(provider().create())).toEqual([])

  const [launch = ''] = calls('launch')
  expect(launch).toMatch(/^launch 24\.04 --name test-cp-[0-9a-f]{8} --cpus 2 --memory 2G --disk 16G .*--cloud-init -$/)
  const { hostKey, knownHosts } = labLayout(here.state).host('cp')
  const secret = readFileSync(hostKey, 'utf8')
  expect(launch).not.toContain(secret.split('\n')[1])
  const { userData = '' } = here.standIn.fakeState.instances[instanceNameOf('cp')] ?? {}
  expect(parse(userData)).toEqual({
    hostname: 'cp',
    manage_etc_hosts: false,
    ssh_authorized_keys: [readFileSync(`${labLayout(here.state).loginKey}.pub`, 'utf8').trim()],
    ssh_pwauth: false,
    ssh_deletekeys: true,
    ssh_keys: { ed25519_private: secret, ed25519_public: readFileSync(`${hostKey}.pub`, 'utf8').trim() },
  })
  expect(readFileSync(knownHosts, 'utf8')).toMatch(/^cp ssh-ed25519 /)
  expect(statSync(join(labLayout(here.state).host('cp').folder, 'instance.json')).mode & 0o777).toBe(0o600)
})

it('keeps a lab in one zone, also after a lower one is enabled', async () => {
  here.standIn.fakeState.disabledZones = ['zone1']
  await convergePlan(provider().create())
  here.standIn.fakeState.disabledZones = []
  await convergePlan(provider({ cp: size, worker: size }).create())
  expect(calls('launch').map(call => /--zone (\S+)/.exec(call)?.[1])).toEqual(['zone2', 'zone2'])
})

it('names no zone to a driver that has none', async () => {
  here.standIn.fakeState.hasNoZones = true
  await convergePlan(provider().create())
  expect(calls('launch')).toEqual([expect.not.stringContaining('--zone')])
})

it('predicts some answers of a missing instance, unless it has another release', () => {
  const containerd = ['cp', 'apt-packages', 'containerd.io'] as const
  expect(provider().pristine(...containerd)).toEqual({ is: 'absent' })
  expect(provider({ cp: size }, { release: 'lts' }).pristine(...containerd)).toBeUndefined()
})

it('records the answers of the first instance of a release', async () => {
  simulate({}, gradualLaunch())
  const swap = ['swap', 'off'] as const
  const result = new Map([[{ kind: 'swap', id: 'off' }, present({ active: [], atBoot: true })]])
  provider().onProbed?.('cp', result)
  expect(provider().pristine('cp', ...swap)).toBeUndefined()
  const first = provider()
  await convergePlan(first.create())
  first.onProbed?.('cp', result)
  expect(provider().pristine('cp', ...swap)).toEqual(present({ active: [], atBoot: true }))
  expect(provider({ cp: size }, { release: 'lts' }).pristine('cp', ...swap)).toBeUndefined()
  expect(provider({ cp: { ...size, disk: '5G' } }).pristine('cp', ...swap)).toBeUndefined()
})

it('shows a missing instance with its size in the plan, without calling Multipass', async () => {
  const { hosts } = provider({ cp: { ...size, disk: '20G' } }).create()
  const [, instance] = hosts.get('cp') ?? []
  expect((await provider().find()).get('cp')).toEqual({ is: 'absent' })
  expect(instance?.diff({ is: 'absent' }, { change: () => false })).toEqual([
    { attribute: 'state', before: null, after: 'running' },
    { attribute: 'release', before: null, after: '24.04' },
    { attribute: 'cpus', before: null, after: 2 },
    { attribute: 'memory', before: null, after: '2G' },
    { attribute: 'disk', before: null, after: '20G' },
  ])
  expect(here.standIn.calls).toEqual([])
})

it('continues with an instance of an earlier run, and launches no second one', async () => {
  recordName(labLayout(here.state).host('cp'), 'test-cp-00c0ffee')
  simulate({ 'test-cp-00c0ffee': { state: 'Starting', ipv4: [], later: gradualLaunch().guest.later } })
  expect(await convergePlan(provider().create())).toContain('multipass-instance cp')
  expect(calls('launch')).toEqual([])
})

it.each(['Stopped', 'Suspended', 'Delayed Shutdown', 'STOPPED', 'Deleted'])('starts one that is %s', async was => {
  recordName(labLayout(here.state).host('cp'), 'test-cp-00c0ffee')
  simulate({ 'test-cp-00c0ffee': { state: was, ipv4: [] } })
  expect((await provider().find()).get('cp')).toMatchObject({ is: 'stopped' })
  expect(await convergePlan(provider().create())).toContain('multipass-instance cp')
  expect((await provider().find()).get('cp')).toMatchObject({ is: 'running' })
  expect(calls('recover').length).toBe(was === 'Deleted' ? 1 : 0)
  expect(calls('launch')).toEqual([])
})

it.each(['Unknown', 'Unavailable', 'Frobnicating'])(
  'changes nothing on one that is %s, but can remove it',
  async was => {
    recordName(labLayout(here.state).host('cp'), 'test-cp-00c0ffee')
    simulate({ 'test-cp-00c0ffee': { state: was, ipv4: [] } })
    expect((await provider().find()).get('cp')).toEqual({
      is: 'unknown',
      why:
        was === 'Unavailable'
          ? 'its zone is disabled; run: multipass enable-zones zone1'
          : `Multipass reports its state as ${was.toLowerCase()}`,
    })
    await expect(convergePlan(provider().create())).rejects.toMatchObject({ failure: { code: 'state-unknown' } })
    expect(calls('start')).toEqual([])
    expect(await convergePlan(provider().destroy())).toContain('multipass-instance cp')
  },
)

it('removes its own instances, also those of hosts that left the inventory, and nothing else', async () => {
  simulate({})
  await convergePlan(provider({ cp: size, worker1: size }).create())
  const gone = instanceNameOf('worker1')
  const theirs = { state: 'Running', ipv4: ['192.0.2.8'] }
  simulate({ ...here.standIn.fakeState.instances, cp: theirs, 'test-cp': theirs, 'test-cp-deadbeef': theirs })
  expect(await convergePlan(provider().destroy())).toEqual(
    expect.arrayContaining(['multipass-instance cp', 'multipass-instance worker1', 'host-key cp', 'login-key test']),
  )
  expect(Object.keys(here.standIn.fakeState.instances)).toEqual(['cp', 'test-cp', 'test-cp-deadbeef'])
  expect(calls(`delete --purge ${gone}`).length).toBe(1)
  expect(calls('purge')).toEqual([])
  expect(await convergePlan(provider().destroy())).toEqual([])
})

it('uses the address in the network from the inventory', async () => {
  recordName(labLayout(here.state).host('cp'), 'test-cp-00c0ffee')
  const ipv4 = ['10.244.0.1', 'N/A', '192.0.2.7']
  simulate({ 'test-cp-00c0ffee': { state: 'Running', ipv4 } })
  const found = async (settings: object) => (await provider({ cp: size }, settings).find()).get('cp')
  expect(await found({ network: '192.0.2.0/24' })).toMatchObject({ is: 'running', address: '192.0.2.7' })
  expect(await found({ network: '198.51.100.0/24' })).toEqual({
    is: 'stopped',
    isChanging: true,
    why: 'it runs, but Multipass shows no address in 198.51.100.0/24, only 10.244.0.1, 192.0.2.7',
  })
})

it('reports how the size of an instance differs', async () => {
  simulate({}, gradualLaunch())
  await convergePlan(provider().create())
  expect(await provider().unappliedDifferences?.()).toEqual([])
  const [sentence = '', ...more] = (await provider({ cp: { memory: '4G', cpus: 1 } }).unappliedDifferences?.()) ?? []
  expect(more).toEqual([])
  expect(sentence).toContain('cp keeps its size (cpus: 2, not 1; memory: 1.9 GiB, not 4G)')
  expect(sentence).toContain(`multipass set local.${instanceNameOf('cp')}.memory=4G`)
})

it('continues after a reported launch failure, shows it, and succeeds if the instance runs', async () => {
  const result = failed(
    'launch failed: The following errors occurred:\ntimed out waiting for initialization to complete',
  )
  simulate({}, { result, ...gradualLaunch() })
  const details: string[] = []
  const emit: Emit = event => event.type === 'wait' && event.detail && details.push(event.detail)
  expect(await convergePlan(provider({ cp: size }, {}, emit).create())).toContain('multipass-instance cp')
  expect(details).toContain(
    'it is starting; multipass launch: launch failed: The following errors occurred: timed out waiting for initialization to complete',
  )
})

it('reports why a launch failed, with advice; the next run uses the same name', async () => {
  const result = failed('launch failed: Unable to find an image matching "24.04" in remote "".')
  simulate({}, { result, guest: null })
  await expect(convergePlan(provider().create())).rejects.toMatchObject({
    failure: {
      code: 'tool-failed',
      message: 'multipass launch failed',
      cause: 'launch failed: Unable to find an image matching "24.04" in remote "".',
      next: expect.stringContaining('multipass find'),
    },
  })
  const name = instanceNameOf('cp')
  simulate({})
  expect(await convergePlan(provider().create())).toEqual(['multipass-instance cp'])
  expect(Object.keys(here.standIn.fakeState.instances)).toEqual([name])
})

it('refuses a lab name that others use, in upper or lower case', async () => {
  const theirs = { state: 'Running', ipv4: [] }
  simulate({ 'Test-cp-DEADBEEF': theirs, 'test-cp': theirs, 'test-cp-mine': theirs, 'x-00c0ffee': theirs })
  expect(await provider().findBlockers?.()).toMatchObject([
    { code: 'lab-name-taken', place: 'multipass list: Test-cp-DEADBEEF' },
  ])
  await expect(provider().preflight()).rejects.toMatchObject({ failure: { code: 'lab-name-taken' } })
})

it('refuses a version that is too old', async () => {
  here.standIn.fakeState.version = '1.10.1'
  expect(await provider().findBlockers?.()).toMatchObject([
    { code: 'tool-too-old', message: 'multipass 1.10.1 is too old', cause: 'its option --memory needs version 1.11' },
  ])
})

it('reports instances as unknown if Multipass is missing, and how to install it', async () => {
  await convergePlan(provider().create())
  const gone: CallTool = () => Promise.reject(new AndamioError(toolMissing(multipass)))
  const client = new MultipassClient(undefined, gone)
  const without = multipassProvider(createTestContext('multipass', { cp: size, worker1: size }, {}, here.state), {
    client,
  })
  const found = await without.find()
  expect(found.get('cp')).toEqual({ is: 'unknown', why: 'multipass is not installed on this machine' })
  expect(found.get('worker1')).toEqual({ is: 'absent' })
  expect(await without.findBlockers?.()).toMatchObject([
    { code: 'tool-missing', next: expect.stringContaining('snap install') },
  ])
})

it('gives up on an instance that gets no address, and says so', async () => {
  simulate({}, { guest: { later: [{ state: 'Running' }] } })
  const hasty = provider({ cp: size }, {}, undefined, { limit: 0.05, every: 0.01 })
  await expect(convergePlan(hasty.create())).rejects.toMatchObject({
    failure: {
      code: 'instance-did-not-run',
      cause: 'it runs, but Multipass shows no address for it',
      next: expect.stringMatching(/firewall or VPN.*bootpd/),
    },
  })
})

it('continues after a reported start failure if the instance runs, and fails if it does not', async () => {
  recordName(labLayout(here.state).host('cp'), 'test-cp-00c0ffee')
  simulate({ 'test-cp-00c0ffee': { state: 'Stopped', ipv4: [] } })
  here.standIn.fakeState.start = { state: 'Starting', later: gradualLaunch().guest.later }
  await convergePlan(provider().create())
  expect((await provider().find()).get('cp')).toMatchObject({ is: 'running' })
  simulate({ 'test-cp-00c0ffee': { state: 'Stopped', ipv4: [] } })
  here.standIn.fakeState.start = { state: 'Stopped' }
  await expect(convergePlan(provider().create())).rejects.toMatchObject({
    failure: {
      code: 'tool-failed',
      cause: 'start failed: The following errors occurred: test-cp-00c0ffee: timed out waiting for response',
    },
  })
  expect(calls('start').length).toBe(1)
})

it('stops running instances only, and starts the same ones again', async () => {
  const two = { cp: size, worker1: size }
  const stop = () => convergePlan({ shared: [], hosts: provider(two).stop?.() ?? new Map() })
  expect(await stop()).toEqual([])
  await convergePlan(provider(two).create())
  here.standIn.fakeState.instances[instanceNameOf('worker1')] = { state: 'Suspended', ipv4: [] }
  expect(await stop()).toEqual(['multipass-instance cp'])
  expect(await stop()).toEqual([])
  expect(calls('stop')).toEqual([`stop ${instanceNameOf('cp')}`])
  expect(await convergePlan(provider(two).create())).toEqual(['multipass-instance cp', 'multipass-instance worker1'])
  expect(calls('launch')).toHaveLength(2)
})
