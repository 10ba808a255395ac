import type { Tag } from '@aws-sdk/client-ec2'
import { backoff, notYet, pollUntil } from '../../engine/process/poll.ts'
import type { Leftovers } from '../../engine/provider/provider.ts'
import type { CachedRead } from './account.ts'
import { visibilitySeconds } from './journal.ts'
import { type Ec2Lab, filterOwned } from './lab.ts'
import { idTag, isAlive, isAutoDeleted, isGone, labFilters, type OwnedResource, readTags } from './resource-info.ts'
import { isServiceError } from './service-error.ts'

/** The lab's resources of one kind, and how to remove one. */
interface Removal<T extends OwnedResource> {
  /** For messages, and the key in the journal. */
  readonly what: string
  readonly cachedRead: CachedRead<readonly T[]>
  /** Selects the resources to remove. Default: all that belong to the lab. */
  matches?(seen: T): boolean
  remove(one: T): Promise<unknown>
}

const deletionLimitSeconds = 60

/**
 * Removes all listed resources of this kind, and requested ones that appear late. Retries if they are still listed
 * after a minute: an EC2 server that does not know a new resource yet reports nothing to remove.
 */
export async function removeAll<T extends OwnedResource>(lab: Ec2Lab, removal: Removal<T>): Promise<void> {
  const { account, journal, name: who } = lab
  const { what, cachedRead, matches = () => true, remove } = removal
  const remaining = (seen: readonly T[]): readonly T[] => filterOwned(lab, seen).filter(matches)
  const some = (seen: readonly T[]) => (remaining(seen).length > 0 ? remaining(seen) : undefined)
  const none = (seen: readonly T[]) => (remaining(seen).length === 0 ? true : undefined)
  const pendingWait = { who, what: `the requested ${what}`, limitSeconds: journal.secondsLeft(what) }
  const deadline = account.clock.monotonic() + visibilitySeconds * 1000
  let listed = await account.poll(cachedRead, some, pendingWait)
  while (listed) {
    for (const one of listed) await removeWhenFree(lab, what, () => remove(one))
    const gone = await account.poll(cachedRead, none, {
      who,
      what: `the ${what} to be gone`,
      limitSeconds: deletionLimitSeconds,
    })
    listed = gone || account.clock.monotonic() > deadline ? undefined : some(await cachedRead.get())
  }
  journal.clearRequest(what)
}

/** Network interfaces of just-terminated hosts may block removal for minutes. */
const inUseLimitSeconds = 300

/** Retries a removal until the resource is no longer in use. Throws EC2's error on timeout. */
async function removeWhenFree(lab: Ec2Lab, what: string, remove: () => Promise<unknown>): Promise<void> {
  const wait = { who: lab.name, what: `the ${what} to be free`, limitSeconds: inUseLimitSeconds }
  const polling = lab.account.polling(wait, backoff(2, 20), 'something still uses it')
  await pollUntil({ ...polling, timeoutError: error => error }, () =>
    remove().catch((error: unknown) => {
      if (!isServiceError(error, 'DependencyViolation', 'InvalidGroup.InUse')) throw error
      return notYet(error)
    }),
  )
}

interface Leftover extends OwnedResource {
  readonly description: string
}

/** Lists all resources still tagged with the lab's name, ours or not. Bypasses the cache. */
export async function listLeftovers(lab: Ec2Lab): Promise<Leftovers> {
  const { account, name, journal } = lab
  const { network } = account
  for (const cachedRead of [account.instances, account.groups, account.keys, network]) cachedRead.invalidate()
  const Filters = labFilters(name)
  const [instances, groups, keys, vpcs, subnets, gateways, volumes, interfaces] = await Promise.all([
    account.instances.get(),
    account.groups.get(),
    account.keys.get(),
    network.vpcs.get(),
    network.subnets.get(),
    network.gateways.get(),
    account.pages('describeVolumes', (api, next) => api.describeVolumes({ Filters, ...next })),
    account.pages('describeNetworkInterfaces', (api, next) => api.describeNetworkInterfaces({ Filters, ...next })),
  ])
  const isTerminated = (id: string) => instances.some(one => one.id === id && isGone(one))
  const describe = (what: string, resources: readonly OwnedResource[]): readonly Leftover[] =>
    resources.map(({ id, lab }) => ({ id, lab, description: `${what} ${id}` }))
  const remaining: readonly Leftover[] = [
    ...instances
      .filter(isAlive)
      .map(({ id, lab, host, state }) => ({ id, lab, description: `instance ${id} (${host || 'no host'}, ${state})` })),
    ...groups.map(({ id, lab, group }) => ({ id, lab, description: `security group ${id} (${group || 'no group'})` })),
    ...describe('key pair', keys),
    ...volumes.flatMap(({ Volumes = [] }) =>
      Volumes.flatMap(({ VolumeId: id = '', State, Attachments = [], Tags }) =>
        isAutoDeleted(State, Attachments, isTerminated)
          ? []
          : { id, lab: idOf(Tags), description: `volume ${id} (${State})` },
      ),
    ),
    ...interfaces.flatMap(({ NetworkInterfaces = [] }) =>
      describe(
        'network interface',
        NetworkInterfaces.flatMap(({ NetworkInterfaceId: id = '', Attachment, TagSet }) =>
          isAutoDeleted(undefined, Attachment ? [Attachment] : [], isTerminated) ? [] : { id, lab: idOf(TagSet) },
        ),
      ),
    ),
    ...describe('network', vpcs),
    ...describe('subnet', subnets),
    ...describe('internet gateway', gateways),
  ]
  const ours = filterOwned(lab, remaining)
  return {
    ours: [
      ...ours.map(({ description }) => description),
      ...journal.pendingResources.map(what => `${what}, requested but not listed yet`),
    ],
    others: remaining.filter(one => !ours.includes(one)).map(one => `${one.description}, ${describeOwner(one)}`),
  }
}

const idOf = (tags: readonly Tag[] | undefined): string | undefined => readTags(tags)[idTag]

const describeOwner = ({ lab }: OwnedResource): string =>
  lab === undefined ? `which belongs to no lab (no ${idTag})` : `of lab id ${lab}`
