import assert from 'node:assert'
import { expect } from 'vitest'
import { figure } from '../log.ts'
import { accountState } from './account-state.ts'
import { type Rig, smallLab } from './rig.ts'

/** Behind the user's jump hosts, the lab's hosts have no public address. */
export async function bastion(rig: Rig): Promise<void> {
  await rig.reset({ moveSeconds: 10 })
  const { Subnets = [] } = await rig.account.describeSubnets({})
  const subnet = Subnets[0]?.SubnetId ?? ''
  const settings = `subnet: ${subnet}, jump: [admin@bastion.example], `
  const inventory = smallLab.replace('ec2: { ', `ec2: { ${settings}`)
  const before = await accountState(rig.account)
  const up = await rig.up(inventory)
  assert(up.error === undefined, `up: ${JSON.stringify(up.error)}`)
  const { Reservations = [] } = await rig.account.describeInstances({})
  const instances = Reservations.flatMap(({ Instances = [] }) => Instances)
  expect(instances.length, 'instances').toBe(2)
  for (const { SubnetId, PublicIpAddress, PrivateIpAddress } of instances) {
    expect([SubnetId, PublicIpAddress], 'subnet and public address').toEqual([subnet, undefined])
    assert(PrivateIpAddress !== undefined, 'the host has an address in the subnet')
  }
  const again = await rig.up(inventory)
  figure('changes of a second up behind a jump host', again.changed.length, { atMost: 0 }, '')
  const down = await rig.down(inventory)
  assert(down.error === undefined, `down: ${JSON.stringify(down.error)}`)
  expect(await accountState(rig.account), 'things in the account after down').toEqual(before)
}
