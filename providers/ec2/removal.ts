import type { Tag } from '@aws-sdk/client-ec2'
import type { Remains } from '../../engine/provider/provider.ts'
import type { Reading } from './account.ts'
import { visibilitySeconds } from './journal.ts'
import { type Ec2Lab, mine } from './lab.ts'
import { goesByItself, idTag, isAlive, isGone, type Marked, ofLab, readTags } from './seen.ts'
import { isService } from './service-error.ts'

/** Things of one kind that the lab has made, and how to remove one of them. */
interface Removal<T extends Marked> {
  /** For messages, and the key in the journal. */
  readonly what: string
  readonly reading: Reading<readonly T[]>
  /** Selects some of them. Default: all that belong to the lab. */
  is?(seen: T): boolean
  remove(one: T): Promise<unknown>
}

const goneSeconds = 60

/**
 * Removes all things of this kind that the account shows, and requested ones that appear late. Tries again if they are
 * still listed after a minute: an EC2 server that does not know a new thing yet answers that there is nothing to
 * remove.
 */
export async function removeAll<T extends Marked>(lab: Ec2Lab, removal: Removal<T>): Promise<void> {
  const { account, journal, name: who } = lab
  const { what, reading, is = () => true, remove } = removal
  const left = (seen: readonly T[]): readonly T[] => mine(lab, seen).filter(is)
  const some = (seen: readonly T[]) => (left(seen).length > 0 ? left(seen) : undefined)
  const none = (seen: readonly T[]) => (left(seen).length === 0 ? true : undefined)
  const late = { who, what: `the ${what} that was asked for`, limitSeconds: journal.secondsLeft(what) }
  const deadline = account.clock.now() + visibilitySeconds * 1000
  let shown = await account.poll(reading, some, late)
  while (shown) {
    for (const one of shown) await removeWhenFree(lab, what, () => remove(one))
    const gone = await account.poll(reading, none, { who, what: `the ${what} to be gone`, limitSeconds: goneSeconds })
    shown = gone || account.clock.now() > deadline ? undefined : some(await reading.now())
  }
  journal.settled(what)
}

/** Network interfaces of hosts that have just ended may block the removal for minutes. */
const heldSeconds = 300

/** Retries a removal until the thing is no longer in use. Throws EC2's error if that takes too long. */
async function removeWhenFree(lab: Ec2Lab, what: string, remove: () => Promise<unknown>): Promise<void> {
  const { account } = lab
  const deadline = account.clock.now() + heldSeconds * 1000
  for (let pause = 2; ; pause = Math.min(pause * 1.5, 20)) {
    try {
      await remove()
      return
    } catch (error) {
      const held = isService(error, 'DependencyViolation', 'InvalidGroup.InUse')
      if (!held || account.clock.now() > deadline) throw error
      const wait = { type: 'wait', host: lab.name, limitSeconds: heldSeconds, seconds: 0 } as const
      lab.emit({ ...wait, what: `the ${what} to be free`, detail: 'something still uses it' })
      await account.clock.sleep(pause * 1000, lab.signal)
    }
  }
}

interface Left extends Marked {
  readonly words: string
}

/** Lists everything that still carries the lab's name, its own things and others'. Ignores earlier readings. */
export async function whatRemains(lab: Ec2Lab): Promise<Remains> {
  const { account, name, journal } = lab
  const { network } = account
  for (const reading of [account.instances, account.groups, account.keys, network]) reading.outdated()
  const Filters = ofLab(name)
  const [instances, groups, keys, vpcs, subnets, gateways, volumes, cards] = await Promise.all([
    account.instances.now(),
    account.groups.now(),
    account.keys.now(),
    network.vpcs.now(),
    network.subnets.now(),
    network.gateways.now(),
    account.pages('describeVolumes', (api, next) => api.describeVolumes({ Filters, ...next })),
    account.pages('describeNetworkInterfaces', (api, next) => api.describeNetworkInterfaces({ Filters, ...next })),
  ])
  const ended = (id: string) => instances.some(one => one.id === id && isGone(one))
  const called = (what: string, things: readonly Marked[]): readonly Left[] =>
    things.map(({ id, lab }) => ({ id, lab, words: `${what} ${id}` }))
  const left: readonly Left[] = [
    ...instances
      .filter(isAlive)
      .map(({ id, lab, host, state }) => ({ id, lab, words: `instance ${id} (${host || 'no host'}, ${state})` })),
    ...groups.map(({ id, lab, group }) => ({ id, lab, words: `security group ${id} (${group || 'no group'})` })),
    ...called('key pair', keys),
    ...volumes.flatMap(({ Volumes = [] }) =>
      Volumes.flatMap(({ VolumeId: id = '', State, Attachments = [], Tags }) =>
        goesByItself(State, Attachments, ended) ? [] : { id, lab: idOf(Tags), words: `volume ${id} (${State})` },
      ),
    ),
    ...cards.flatMap(({ NetworkInterfaces = [] }) =>
      called(
        'network interface',
        NetworkInterfaces.flatMap(({ NetworkInterfaceId: id = '', Attachment, TagSet }) =>
          goesByItself(undefined, Attachment ? [Attachment] : [], ended) ? [] : { id, lab: idOf(TagSet) },
        ),
      ),
    ),
    ...called('network', vpcs),
    ...called('subnet', subnets),
    ...called('internet gateway', gateways),
  ]
  const ours = mine(lab, left)
  return {
    ours: [...ours.map(({ words }) => words), ...journal.awaited.map(what => `${what}, asked for and not seen yet`)],
    others: left.filter(one => !ours.includes(one)).map(one => `${one.words}, ${whose(one)}`),
  }
}

const idOf = (tags: readonly Tag[] | undefined): string | undefined => readTags(tags)[idTag]

const whose = ({ lab }: Marked): string =>
  lab === undefined ? `which belongs to no lab (no ${idTag})` : `of lab id ${lab}`
