import assert from 'node:assert'
import { execFile } from 'node:child_process'
import { mkdtemp, rm, symlink } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect } from 'vitest'
import { hostTag, labFilters, readTags } from '../../../providers/ec2/resource-info.ts'
import { errorResponse } from '../../../providers/ec2/testing/error-responses.ts'
import { accountOf } from '../dry-run/score.ts'
import { project } from '../run-playbook.ts'
import { accountState } from './account-state.ts'
import { noError, type Ran, type Rig, smallLab } from './rig.ts'

const ownNetwork = 'network: 10.60.0.0/24,'
/** Settings under `ec2` for the region's default network, and for one of the lab's own. */
const networks = ['', ownNetwork]

/** The small lab with these control planes. */
const labWith = (settings: string, ...names: readonly string[]): string =>
  smallLab
    .replace('ec2: {', `ec2: { ${settings}`)
    .replace(/ {2}cp:(.*\n)/, (_, fields) => names.map(name => `  ${name}:${fields}`).join(''))
const three = ['cp', 'cp2', 'cp3']

async function listInstances(rig: Rig) {
  const Filters = [...labFilters('rig'), { Name: 'instance-state-name', Values: ['pending', 'running'] }]
  const { Reservations = [] } = await rig.account.describeInstances({ Filters })
  return Reservations.flatMap(({ Instances = [] }) =>
    Instances.map(instance => ({ ...instance, host: readTags(instance.Tags)[hostTag] ?? '' })),
  ).sort((one, other) => one.host.localeCompare(other.host))
}

/** The letter of each control plane's zone, by the subnet that it is in. */
async function readZones(rig: Rig): Promise<string> {
  const { Subnets = [] } = await rig.account.describeSubnets({})
  const members = (await listInstances(rig)).filter(({ host }) => host.startsWith('cp'))
  return members
    .map(one => Subnets.find(({ SubnetId }) => SubnetId === one.SubnetId)?.AvailabilityZone?.at(-1))
    .join('')
}

const countSubnets = async (rig: Rig): Promise<number> =>
  (await accountState(rig.account)).tagged.filter(name => name.startsWith('subnet ')).length

async function terminate(rig: Rig, name: string): Promise<void> {
  const InstanceIds = (await listInstances(rig)).flatMap(({ host, InstanceId }) => (host === name && InstanceId) || [])
  await rig.otherUser.terminateInstances({ InstanceIds })
}

const warningsOf = ({ events }: Ran): string =>
  events.flatMap(event => (event.type === 'notice' && event.level === 'warning' ? event.text : [])).join('\n')

/** Checks, runs and runs again. Returns the first run. */
async function upAsPlanned(rig: Rig, inventory: string): Promise<Ran> {
  const before = await accountState(rig.account)
  const plan = await rig.up(inventory, { check: true })
  expect(await accountState(rig.account), 'things in the account after the check').toEqual(before)
  const up = await rig.up(inventory)
  noError(up, 'up')
  expect(accountOf(up.events).changes, 'actual and planned changes').toEqual(accountOf(plan.events).changes)
  const instances = await listInstances(rig)
  for (const change of accountOf(plan.events).changes) {
    const [, name, zone] = /ec2-instance (cp\d?): zone null -> "(.*)"/.exec(change) ?? []
    if (name)
      expect(instances.find(({ host }) => host === name)?.Placement?.AvailabilityZone, `zone of ${name}`).toEqual(zone)
  }
  const again = await rig.up(inventory)
  expect([again.changed, again.reminders, warningsOf(again)], 'changes and messages of a second up').toEqual([
    [],
    [],
    '',
  ])
  assert(again.calls.length <= 6, `a second up needs no further calls: ${again.calls}`)
  return up
}

async function downLeavesNothing(rig: Rig, inventory: string): Promise<void> {
  noError(await rig.down(inventory), 'down')
  expect((await accountState(rig.account)).tagged, 'things left after down').toEqual([])
}

/** A new lab of three control planes, a lost one, a renamed one, and growth to five. */
export async function spreadOverZones(rig: Rig): Promise<void> {
  for (const network of networks) {
    await rig.reset({ moveSeconds: 10 })
    expect(warningsOf(await upAsPlanned(rig, labWith(network, ...three))), 'warnings').toBe('')
    expect([await readZones(rig), await countSubnets(rig)], 'zones, and subnets of the lab').toEqual([
      'abc',
      network ? 3 : 0,
    ])
    await terminate(rig, 'cp2')
    await upAsPlanned(rig, labWith(network, ...three))
    expect(await readZones(rig), 'zones after a replacement').toBe('abc')
    await upAsPlanned(rig, labWith(network, 'cp', 'cp2', 'cp4'))
    expect(await readZones(rig), 'zones of a host that has left the inventory, and of its successor').toBe('abcc')
    await terminate(rig, 'cp3')
    const five = labWith(network, ...three, 'cp4', 'cp5')
    await upAsPlanned(rig, five)
    expect(await readZones(rig), 'zones of five').toBe('abacb')
    await downLeavesNothing(rig, five)
  }
}

/** The inventory, the account or AWS's capacity leaves fewer zones. */
export async function withFewerZones(rig: Rig): Promise<void> {
  for (const network of networks) {
    await rig.reset()
    const two = await upAsPlanned(rig, labWith(`${network} zones: [eu-west-1c, eu-west-1a],`, ...three))
    expect(await readZones(rig), 'zones with two in the inventory').toBe('cac')
    assert(warningsOf(two).includes('2 of the 3 hosts of control-plane will be in one zone'), 'a majority is reported')

    await rig.reset()
    const one = await upAsPlanned(rig, labWith(`${network} zones: [eu-west-1b],`, ...three))
    expect([await readZones(rig), warningsOf(one)], 'zones and warnings with one in the inventory').toEqual(['bbb', ''])

    await rig.reset({ noRoom: (_, zone) => zone === 'eu-west-1c' })
    const full = await rig.up(labWith(network, ...three))
    noError(full, 'up without capacity in one zone')
    expect(await readZones(rig), 'zones without capacity in one').toBe('aba')
    assert(warningsOf(full).includes('no capacity for t3.medium in eu-west-1c'), 'the missing capacity is reported')
  }

  // The policy for a lab without a network of its own lacks this permission.
  await rig.reset({
    refuses: action =>
      action === 'DescribeInstanceTypeOfferings' ? errorResponse('UnauthorizedOperation') : undefined,
  })
  await upAsPlanned(rig, labWith('', ...three))
  expect(await readZones(rig), 'zones if the types that they offer are not known').toBe('abc')

  await rig.reset()
  const [subnet] = (await rig.account.describeSubnets({})).Subnets ?? []
  const inSubnet = await upAsPlanned(rig, labWith(`subnet: ${subnet?.SubnetId},`, ...three))
  assert(warningsOf(inSubnet).includes('are not spread over zones'), "a subnet of the user's is reported")
}

/** Growth from one control plane to three is killed at each call that creates something, which is listed late. */
export async function killedWhileSpreading(rig: Rig): Promise<void> {
  const inventory = labWith(ownNetwork, ...three)
  for (const killAfter of ['AssociateVpcCidrBlock', 'CreateSubnet', 'RunInstances'])
    for (const resumes of [true, false]) {
      await rig.reset({ moveSeconds: 10, hiddenSeconds: () => 60 })
      noError(await rig.up(labWith(ownNetwork, 'cp')), 'up')
      assert((await rig.up(inventory, { killAfter })).killed, `up is killed after ${killAfter}`)
      if (resumes) {
        noError(await rig.up(inventory), `up after ${killAfter}`)
        expect([await readZones(rig), await countSubnets(rig)], `zones and subnets after ${killAfter}`).toEqual([
          'abc',
          3,
        ])
      }
      await downLeavesNothing(rig, inventory)
    }
}

/** A lab that a release has created needs no change, gets no subnet for a further host, and grows over the zones. */
export async function growsFromRelease(rig: Rig, commit: string): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), 'andamio-release-'))
  try {
    await promisify(execFile)('sh', ['-c', 'git -C "$1" archive "$2" | tar -x -C "$3"', 'sh', project, commit, folder])
    await symlink(join(project, 'node_modules'), join(folder, 'node_modules'))
    const { Rig: ReleasedRig } = await import(join(folder, 'test/e2e/ec2/rig.ts'))
    for (const network of networks) {
      await rig.reset({ moveSeconds: 10 })
      const released: Rig = new ReleasedRig(rig.moto, rig.proxy, rig.stateFolder)
      released.clock = rig.clock
      noError(await released.up(labWith(network, 'cp')), `up of ${commit}`)
      expect((await upAsPlanned(rig, labWith(network, 'cp'))).changed, 'changes of this version').toEqual([])
      const grown = await upAsPlanned(rig, `${labWith(network, 'cp')}  nfs2: { groups: [storage], type: t3.micro }`)
      expect(grown.changed, 'changes for a further host').toEqual(['ec2-instance nfs2', 'ec2-running nfs2'])
      await upAsPlanned(rig, labWith(network, ...three))
      expect([...(await readZones(rig))].sort().join(''), 'zones after the growth').toBe('abc')
      await downLeavesNothing(rig, labWith(network, ...three))
    }
  } finally {
    await rm(folder, { recursive: true })
  }
}
