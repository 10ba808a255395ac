import assert from 'node:assert'
import { expect } from 'vitest'
import { figure } from '../log.ts'
import { accountState, createUntagged } from './account-state.ts'
import { partialStates } from './partial-states.ts'
import { noError, type Rig, smallLab } from './rig.ts'
import { seededRuns } from './seeded-runs.ts'

const withNetwork = smallLab.replace('ec2: { ', 'ec2: { network: 10.60.0.0/24, ')

/** A network of the lab's own is created before its hosts and removed after them, also after interruptions. */
export async function ownNetwork(rig: Rig, seeds: number, states: number): Promise<void> {
  await rig.reset({ moveSeconds: 10 })
  const api = rig.account
  await createUntagged(api)
  // The lab needs nothing from the account.
  const before = await accountState(api)
  const plan = await rig.up(withNetwork, { check: true })
  expect((await accountState(api)).tagged, 'things that check created').toEqual([])
  const up = await rig.up(withNetwork)
  noError(up, 'up')
  expect(up.changed.toSorted(), 'planned and actual changes').toEqual(plan.changed.toSorted())
  await inIt(rig)

  const again = await rig.up(withNetwork)
  noError(again, 'second up')
  figure('changes of a second up in its own network', again.changed.length, { atMost: 0 }, '')
  figure('API calls of a second up in its own network', again.calls.length, { atMost: 6 }, 'calls')

  await repaired(rig)
  await elsewhere(rig)
  const down = await rig.down(withNetwork)
  noError(down, 'down')
  expect(await accountState(api), 'things in the account after down').toEqual(before)
  expect((await rig.down(withNetwork)).changed, 'changes of a second down').toEqual([])

  for (const call of making) await killedAfter(rig, call)
  await seededRuns(rig, 20_001, seeds, withNetwork)
  await partialStates(rig, states, withNetwork)
}

const making = ['CreateVpc', 'CreateSubnet', 'CreateInternetGateway', 'AttachInternetGateway', 'CreateRoute']

/**
 * After a kill before the answer to a create request, the next run finds the new thing: there is exactly one, or none.
 */
async function killedAfter(rig: Rig, call: string): Promise<void> {
  for (const then of ['up', 'down'] as const) {
    await rig.reset({ moveSeconds: 10, hiddenSeconds: () => 60 })
    const killed = await rig.up(withNetwork, { killAfter: call })
    expect([killed.killed, killed.calls.at(-1)], 'up was killed').toEqual([true, call])
    if (then === 'up') noError(await rig.up(withNetwork), `up after ${call}`)
    const parts = (await accountState(rig.account)).tagged.filter(name => /^(network|subnet|gateway) /.test(name))
    if (then === 'up')
      expect(parts.map(name => name.split(' ')[0]).sort(), call).toEqual(['gateway', 'network', 'subnet'])
    noError(await rig.down(withNetwork), `down after ${call}`)
    expect((await accountState(rig.account)).tagged, `things left after ${call}`).toEqual([])
  }
}

/** Hosts and security groups are in that network, and it has a route to the internet. */
async function inIt(rig: Rig): Promise<void> {
  const Filters = [{ Name: 'tag-key', Values: ['andamio:lab'] }]
  const [{ Vpcs = [] }, { SecurityGroups = [] }, { Reservations = [] }] = await Promise.all([
    rig.account.describeVpcs({ Filters }),
    rig.account.describeSecurityGroups({ Filters }),
    rig.account.describeInstances({ Filters }),
  ])
  const [vpc] = Vpcs
  expect([Vpcs.length, vpc?.CidrBlock], 'networks').toEqual([1, '10.60.0.0/24'])
  expect([...new Set(SecurityGroups.map(({ VpcId }) => VpcId))], 'networks of security groups').toEqual([vpc?.VpcId])
  const instances = Reservations.flatMap(({ Instances = [] }) => Instances)
  for (const { VpcId, PublicIpAddress, PrivateIpAddress } of instances) {
    expect(VpcId, 'network of an instance').toEqual(vpc?.VpcId)
    assert(PublicIpAddress !== undefined, 'the instance has a public address')
    assert(
      PrivateIpAddress?.startsWith('10.60.0.') === true,
      `its internal address is in the network: ${PrivateIpAddress}`,
    )
  }
  const { RouteTables = [] } = await rig.account.describeRouteTables({
    Filters: [{ Name: 'vpc-id', Values: [vpc?.VpcId ?? ''] }],
  })
  const routes = RouteTables.flatMap(({ Routes = [] }) => Routes)
  assert(
    routes.some(({ GatewayId, DestinationCidrBlock }) => DestinationCidrBlock === '0.0.0.0/0' && GatewayId),
    'the network has a route to the internet',
  )
}

/** Another user removes the route, or detaches the gateway: the next up restores it, and changes nothing else. */
async function repaired(rig: Rig): Promise<void> {
  const Filters = [{ Name: 'tag-key', Values: ['andamio:lab'] }]
  const { Vpcs = [] } = await rig.account.describeVpcs({ Filters })
  const VpcId = Vpcs[0]?.VpcId ?? ''
  const { RouteTables = [] } = await rig.account.describeRouteTables({ Filters: [{ Name: 'vpc-id', Values: [VpcId] }] })
  const RouteTableId = RouteTables[0]?.RouteTableId ?? ''
  await rig.account.deleteRoute({ RouteTableId, DestinationCidrBlock: '0.0.0.0/0' })
  expect((await rig.up(withNetwork)).changed, 'changes after a removed route').toEqual(['ec2-route 0.0.0.0/0'])

  const { InternetGateways = [] } = await rig.account.describeInternetGateways({ Filters })
  const InternetGatewayId = InternetGateways[0]?.InternetGatewayId ?? ''
  await rig.account.deleteRoute({ RouteTableId, DestinationCidrBlock: '0.0.0.0/0' })
  await rig.account.detachInternetGateway({ InternetGatewayId, VpcId })
  const parts = ['ec2-internet-gateway rig', 'ec2-route 0.0.0.0/0']
  expect((await rig.up(withNetwork)).changed, 'changes after a detached gateway').toEqual(parts)
  await inIt(rig)
}

/**
 * A lab does not move to another network, whether all hosts exist or one is missing: nothing is created beside the
 * existing things.
 */
async function elsewhere(rig: Rig): Promise<void> {
  const refuses = async (inventory: string) => {
    const before = (await accountState(rig.account)).tagged
    const { error } = await rig.up(inventory)
    const { failure } = (error ?? {}) as { failure?: { code: string } }
    expect(failure?.code, `up elsewhere: ${JSON.stringify(error)}`).toBe('ec2-network-differs')
    expect((await accountState(rig.account)).tagged, 'things created by an up with another network').toEqual(before)
  }
  const inSubnet = smallLab.replace('ec2: { ', `ec2: { subnet: ${await subnetOfTheAccount(rig)}, `)
  for (const inventory of [smallLab, inSubnet]) await refuses(inventory)
  const Filters = [{ Name: 'tag:andamio:host', Values: ['nfs'] }]
  const { Reservations = [] } = await rig.account.describeInstances({ Filters })
  const InstanceIds = Reservations.flatMap(({ Instances = [] }) => Instances.map(({ InstanceId = '' }) => InstanceId))
  await rig.otherUser.terminateInstances({ InstanceIds })
  for (const inventory of [smallLab, inSubnet]) await refuses(inventory)
  noError(await rig.up(withNetwork), 'up with its own network')
}

/** Returns a subnet that existed before the lab. */
async function subnetOfTheAccount(rig: Rig): Promise<string> {
  const { Subnets = [] } = await rig.account.describeSubnets({
    Filters: [{ Name: 'default-for-az', Values: ['true'] }],
  })
  return Subnets[0]?.SubnetId ?? ''
}
