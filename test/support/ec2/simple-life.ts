import { equal, figure } from '../proof.ts'
import { accountState, createUntagged } from './account-state.ts'
import { newest } from './images.ts'
import { noError, type Rig, smallLab } from './rig.ts'

/** Without faults: up makes the planned changes, a second up changes nothing, and down leaves nothing. */
export async function simpleLife(rig: Rig): Promise<void> {
  await rig.reset({ moveSeconds: 10 })
  const api = rig.account
  await createUntagged(api)
  const before = await accountState(api)
  const plan = await rig.up(smallLab, { check: true })
  equal((await accountState(api)).tagged, [], 'things that check created')
  const up = await rig.up()
  noError(up, 'up')
  equal(up.changed.toSorted(), plan.changed.toSorted(), 'planned and actual changes')
  const made = await accountState(api)
  equal(made.hosts, ['cp', 'nfs'], 'hosts')
  const { Reservations = [] } = await api.describeInstances({ Filters: [{ Name: 'tag-key', Values: ['andamio:lab'] }] })
  for (const { ImageId } of Reservations.flatMap(({ Instances = [] }) => Instances)) equal(ImageId, newest, 'image')

  const again = await rig.up()
  noError(again, 'second up')
  figure('changes of a second up', again.changed.length, { atMost: 0 }, '')
  figure('API calls of a second up', again.calls.length, { atMost: 6 }, 'calls')

  const ids = Reservations.flatMap(({ Instances = [] }) => Instances.flatMap(({ InstanceId }) => InstanceId ?? []))
  await rig.otherUser.stopInstances({ InstanceIds: ids })
  const started = await rig.up()
  noError(started, 'up of stopped hosts')
  equal(started.changed.toSorted(), ['ec2-running cp', 'ec2-running nfs'], 'changes of the start')
  equal((await accountState(api)).tagged, made.tagged, 'things after a start')

  const down = await rig.down()
  noError(down, 'down')
  const after = await accountState(api)
  equal(after, before, 'things in the account after down')
  const second = await rig.down()
  noError(second, 'second down')
  equal(second.changed, [], 'changes of a second down')
}
