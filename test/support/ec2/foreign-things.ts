import assert from 'node:assert'
import { expect } from 'vitest'
import { idTag, labTag, toTagSpecifications } from '../../../providers/ec2/resource-info.ts'
import { figure } from '../log.ts'
import { accountState } from './account-state.ts'
import { noError, type Rig, smallLab } from './rig.ts'

const withNetwork = smallLab.replace('ec2: { ', 'ec2: { network: 10.60.0.0/24, ')

/** Creates one thing of each kind that a lab has, as a user or a tool that copies tags would do it. */
async function createForeignThings({ account }: Rig, id?: string): Promise<void> {
  const tags = { [labTag]: 'rig', ...(id === undefined ? {} : { [idTag]: id }) }
  const { Vpc } = await account.createVpc({
    CidrBlock: '10.99.0.0/24',
    TagSpecifications: toTagSpecifications(tags, 'vpc'),
  })
  const subnet = {
    CidrBlock: '10.99.0.0/24',
    VpcId: Vpc?.VpcId,
    TagSpecifications: toTagSpecifications(tags, 'subnet'),
  }
  const { Subnet } = await account.createSubnet(subnet)
  await account.createInternetGateway({ TagSpecifications: toTagSpecifications(tags, 'internet-gateway') })
  await account.createKeyPair({ KeyName: `theirs-${id}`, TagSpecifications: toTagSpecifications(tags, 'key-pair') })
  const group = { GroupName: 'theirs', Description: 'theirs', VpcId: Vpc?.VpcId }
  await account.createSecurityGroup({ ...group, TagSpecifications: toTagSpecifications(tags, 'security-group') })
  const instance = { ImageId: 'ami-00000000000000001', MinCount: 1, MaxCount: 1, SubnetId: Subnet?.SubnetId }
  await account.runInstances({ ...instance, TagSpecifications: toTagSpecifications(tags, 'instance', 'volume') })
}

/**
 * Things with the lab's name that this lab has not created are kept by down, do not prevent its success, and are named
 * in its output.
 */
export async function foreignThings(rig: Rig): Promise<void> {
  let touched = 0
  for (const id of [undefined, 'theirs'])
    for (const inventory of [smallLab, withNetwork]) {
      await rig.reset({ moveSeconds: 10 })
      noError(await rig.up(inventory), 'up')
      const ours = (await accountState(rig.account)).tagged
      await createForeignThings(rig, id)
      const theirs = (await accountState(rig.account)).tagged.filter(name => !ours.includes(name))
      const down = await rig.down(inventory)
      noError(down, 'down')
      const left = (await accountState(rig.account)).tagged
      touched += theirs.filter(name => !left.includes(name)).length
      expect(left, 'things left after down').toEqual(theirs)
      const output = down.events.flatMap(event => (event.type === 'notice' ? event.text : [])).join('\n')
      for (const name of theirs.filter(name => !/^(key|card)/.test(name))) {
        const [, thing = ''] = name.split(' ')
        assert(output.includes(thing), `${name} is named: ${output}`)
      }
      assert(output.includes(id === undefined ? 'no andamio:id' : 'lab id theirs'), output)
    }
  figure("things of others with the lab's name that down has changed", touched, { atMost: 0 }, '')

  // Without a lab of ours, up creates nothing beside them.
  await rig.reset()
  await createForeignThings(rig)
  const before = await accountState(rig.account)
  const { error } = await rig.up()
  assert(/no andamio:id/.test(JSON.stringify(error)), `up beside things of others: ${JSON.stringify(error)}`)
  expect(await accountState(rig.account), 'things created by an up beside things of others').toEqual(before)
  noError(await rig.down(), 'down beside things of others')
}
