import { expect } from 'vitest'
import { figure } from '../log.ts'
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
  expect((await accountState(api)).tagged, 'things that check created').toEqual([])
  const up = await rig.up()
  noError(up, 'up')
  expect(up.changed.toSorted(), 'planned and actual changes').toEqual(plan.changed.toSorted())
  const made = await accountState(api)
  expect(made.hosts, 'hosts').toEqual(['cp', 'nfs'])
  const { Reservations = [] } = await api.describeInstances({ Filters: [{ Name: 'tag-key', Values: ['andamio:lab'] }] })
  for (const { ImageId } of Reservations.flatMap(({ Instances = [] }) => Instances))
    expect(ImageId, 'image').toEqual(newest)

  const again = await rig.up()
  noError(again, 'second up')
  figure('changes of a second up', again.changed.length, { atMost: 0 }, '')
  figure('API calls of a second up', again.calls.length, { atMost: 6 }, 'calls')

  const ids = Reservations.flatMap(({ Instances = [] }) => Instances.flatMap(({ InstanceId }) => InstanceId ?? []))
  await rig.otherUser.stopInstances({ InstanceIds: ids })
  const started = await rig.up()
  noError(started, 'up of stopped hosts')
  expect(started.changed.toSorted(), 'changes of the start').toEqual(['ec2-running cp', 'ec2-running nfs'])
  expect((await accountState(api)).tagged, 'things after a start').toEqual(made.tagged)

  const down = await rig.down()
  noError(down, 'down')
  const after = await accountState(api)
  expect(after, 'things in the account after down').toEqual(before)
  const second = await rig.down()
  noError(second, 'second down')
  expect(second.changed, 'changes of a second down').toEqual([])
}
