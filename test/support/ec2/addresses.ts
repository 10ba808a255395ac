import { expect } from 'vitest'
import { noError, type Ran, type Rig, smallLab } from './rig.ts'

const hasWaited = ({ events }: Ran): boolean =>
  events.some(event => event.type === 'wait' && event.what.includes('public address'))

/** An instance may run for a moment before EC2 lists its public address. */
export async function latePublicAddress(rig: Rig): Promise<void> {
  const late = (seconds: number) => {
    const end = rig.clock.now() + seconds * 1000
    rig.proxy.setFaults({ clock: rig.clock, moveSeconds: 10, hidesPublicAddresses: () => rig.clock.now() < end })
  }
  for (const inventory of [smallLab, smallLab.replace('ec2: { ', 'ec2: { network: 10.60.0.0/24, ')]) {
    await rig.reset()
    late(40)
    const up = await rig.up(inventory)
    noError(up, 'up')
    const { Reservations = [] } = await rig.account.describeInstances({})
    const addresses = Reservations.flatMap(({ Instances = [] }) => Instances.map(one => one.PublicIpAddress))
    expect(up.contacted.toSorted(), 'addresses of the first SSH connections').toEqual(addresses.toSorted())
  }

  await rig.reset()
  late(Number.POSITIVE_INFINITY)
  const never = await rig.up()
  noError(never, 'up with private addresses, after the wait')
  expect(hasWaited(never), 'waits for an address that is expected').toBe(true)

  await rig.reset()
  late(Number.POSITIVE_INFINITY)
  for (const { SubnetId } of (await rig.account.describeSubnets({})).Subnets ?? [])
    await rig.account.modifySubnetAttribute({ SubnetId, MapPublicIpOnLaunch: { Value: false } })
  const up = await rig.up()
  noError(up, 'up in subnets without public addresses')
  expect([hasWaited(up), up.contacted.length], 'waits, and SSH connections').toEqual([false, 2])
}
