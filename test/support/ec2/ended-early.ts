import assert from 'node:assert'
import { expect } from 'vitest'
import { errorResponse } from '../../../providers/ec2/testing/error-responses.ts'
import { figure } from '../log.ts'
import { accountState } from './account-state.ts'
import { type Ran, type Rig, smallLab } from './rig.ts'

/** Returns the instances that a run reports as created, and its final message about what still exists. */
const reported = ({ changed, earlyExitReminders }: Ran) => {
  const { text = '', data } = earlyExitReminders[0] ?? {}
  const made = changed.filter(id => id.startsWith('ec2-instance ')).map(id => id.replace('ec2-instance ', ''))
  return { text, made, instances: (data?.instances ?? []) as readonly { readonly id: string; readonly host: string }[] }
}

/** Whenever up ends, it has counted the instances that it launched, and reports their price and how to remove them. */
export async function endedEarly(rig: Rig): Promise<void> {
  // During the launch, with an instance that is listed at once or late; and before its first answer.
  const moments = [
    ['RunInstances', 0],
    ['RunInstances', 120],
    ['SSH', 0],
  ] as const
  let uncounted = 0
  for (const [interruptAt, hidden] of moments) {
    await rig.reset({ moveSeconds: 10, hiddenSeconds: () => hidden })
    const ran = await rig.up(smallLab, { interruptAt })
    const { hosts, tagged } = await accountState(rig.account)
    const { text, made, instances } = reported(ran)
    assert(hosts.length > 0, `${interruptAt}: instances exist`)
    uncounted += hosts.filter(host => !made.includes(host)).length
    expect(instances.map(({ host }) => host).toSorted(), `${interruptAt}: reported instances: ${text}`).toEqual(hosts)
    for (const { id } of instances) assert(tagged.includes(`instance ${id}`) && text.includes(id), `${id} is named`)
    assert(/about 0\.0[1-9] USD an hour/.test(text) && /down\.mjs$/.test(text), `the message has the price: ${text}`)
    expect((await rig.down()).error, 'down').toEqual(undefined)
  }
  figure('launched instances that an interrupted up has not counted', uncounted, { atMost: 0 }, '')

  // A quota that is reached after one host.
  let launched = 0
  const refuses = (action: string, request: URLSearchParams) =>
    action === 'RunInstances' && request.get('DryRun') !== 'true' && ++launched > 1
      ? errorResponse('VcpuLimitExceeded')
      : undefined
  await rig.reset({ refuses })
  const { text, instances } = reported(await rig.up())
  expect(
    instances.map(({ host }) => host),
    `instances left after a quota error: ${text}`,
  ).toEqual((await accountState(rig.account)).hosts)
  assert(/^1 instance of the lab rig runs/.test(text), text)
  rig.proxy.setFaults({ clock: rig.clock })
  const down = await rig.down()
  expect([down.error, down.earlyExitReminders], 'message after down').toEqual([undefined, []])
}
