import { AndamioError } from '../../engine/errors.ts'
import { type Answer, absent, onOperator, present, type Resource, unknown } from '../../engine/resource/resource.ts'
import { type Ec2Lab, foreign, mine, ours } from './lab.ts'
import { type HostSpec, launch, whatOf } from './launch.ts'
import { diskTag, isAlive, type SeenInstance } from './seen.ts'
import { isService } from './service-error.ts'
import { dropIneligibleTypes } from './student-accounts.ts'

/** Instances of a host that have not ended. Normally there is one. */
export const alive = (lab: Ec2Lab, seen: readonly SeenInstance[], host: string): readonly SeenInstance[] =>
  ours(lab, seen.filter(isAlive)).filter(one => one.host === host)

/** Instances of exactly this lab, including ended ones; see `mine`. */
export const mineOf = (
  lab: Pick<Ec2Lab, 'journal'>,
  seen: readonly SeenInstance[],
  host: string,
): readonly SeenInstance[] => mine(lab, seen).filter(one => one.host === host)

/** Looks at a host's only instance. Unknown if there are two, or if another lab has instances of this name. */
export async function lookAt<S>(
  lab: Ec2Lab,
  host: string,
  find: (instance: SeenInstance) => Answer<S>,
): Promise<Answer<S>> {
  const instances = await lab.account.instances.now()
  const why = foreign(lab, instances.filter(isAlive))
  if (why !== undefined) return unknown(why)
  const [found, second] = alive(lab, instances, host)
  if (!found) return absent
  if (second) return unknown(`two instances are ${host}: ${found.id} and ${second.id}; end the one that is not wanted`)
  return find(found)
}

/**
 * An instance of a host. It exists, and costs money, as soon as AWS has accepted the request, so a run that ends before
 * the instance runs has still made it. `ec2-running` covers that it runs and answers.
 */
export function instance(lab: Ec2Lab, spec: HostSpec): Resource<string, undefined> {
  return {
    kind: 'ec2-instance',
    id: spec.name,
    probe: onOperator(() => lookAt(lab, spec.name, ({ id }) => present(id))),
    diff(is) {
      if (is.is === 'present') return []
      const place = lab.network.subnet
      const zones = lab.zonesOf.get(spec.name)?.slice(0, 1) ?? spec.zones
      const after = spec.expiry && { late: `in ${spec.expiry.hours} hours` }
      return [
        { attribute: 'instance', before: null, after: dropIneligibleTypes(lab, spec).type },
        { attribute: 'disk', before: null, after: `${spec.disk} GiB` },
        ...(zones.length === 0 ? [] : [{ attribute: 'zone', before: null, after: zones.join(' or ') }]),
        ...(place === undefined ? [] : [{ attribute: 'subnet', before: null, after: place }]),
        ...(after ? [{ attribute: 'expires', before: null, after }] : []),
      ]
    },
    async apply() {
      const [there] = alive(lab, await lab.account.instances.now(), spec.name)
      if (there) return
      const made = await launch(lab, spec)
      lab.fresh.add(spec.name)
      // AWS's answer may lack the tags from the request.
      lab.account.launched({ ...made, host: spec.name, lab: lab.journal.id })
    },
  }
}

type GoneState = { readonly ids: readonly string[] }

const endLimitSeconds = 900
const terminated = (seen: SeenInstance): boolean => seen.state === 'terminated'

/** Terminates a host's instance and any other instance of the lab with its name. The disk is deleted with it. */
export function noInstance(lab: Ec2Lab, host: string): Resource<GoneState, undefined> {
  const { account, journal } = lab
  const what = whatOf(host)
  return {
    kind: 'ec2-instance',
    id: host,
    probe: onOperator(async () => {
      // Include instances that are shutting down: until they have ended they hold resources that are removed next.
      const seen = mineOf(lab, await account.instances.now(), host).filter(one => !terminated(one))
      const ids = seen.map(({ id }) => id)
      return ids.length === 0 && !journal.mayCome(what) ? absent : present({ ids })
    }),
    diff: is =>
      is.is === 'absent'
        ? []
        : [{ attribute: 'instance', before: is.state.ids.join(', ') || 'asked for, not seen yet', after: null }],
    async apply() {
      const come = await idsOf(lab, host)
      if (come.length > 0)
        await account
          .call('terminateInstances', api => api.terminateInstances({ InstanceIds: [...come] }))
          .catch(error => {
            throw isService(error, 'OperationNotPermitted') ? protectedFromUs(lab, host, error.said) : error
          })
      const gone = (seen: readonly SeenInstance[]) => (mineOf(lab, seen, host).every(terminated) ? true : undefined)
      const wait = { who: host, what: 'its instance to end', limitSeconds: endLimitSeconds }
      if (!(await account.poll(account.instances, gone, wait))) throw stays(lab, host)
      journal.settled(what)
    },
  }
}

/** Ids to terminate. Waits for an instance that was requested and is not listed yet: it would outlive the lab. */
async function idsOf(lab: Ec2Lab, host: string): Promise<readonly string[]> {
  const { account, journal } = lab
  const here = (seen: readonly SeenInstance[]) => {
    const left = mineOf(lab, seen, host).filter(one => !terminated(one))
    const ids = left.filter(isAlive).map(({ id }) => id)
    const ending = left.length > ids.length
    return ids.length > 0 || ending ? ids : undefined
  }
  const wait = { who: host, what: 'the instance that was asked for', limitSeconds: journal.secondsLeft(whatOf(host)) }
  return (await account.poll(account.instances, here, wait)) ?? []
}

const protectedFromUs = (lab: Ec2Lab, host: string, cause: string): AndamioError =>
  new AndamioError({
    code: 'ec2-instance-stays',
    message: `The instance of ${host} is protected against termination`,
    place: `EC2 in ${lab.account.region}`,
    cause,
    next: 'Remove the protection (in the AWS console: Actions, Instance settings), then run the same command again.',
  })

const stays = (lab: Ec2Lab, host: string): AndamioError =>
  new AndamioError({
    code: 'ec2-instance-stays',
    message: `The instance of ${host} has not ended within ${endLimitSeconds / 60} minutes`,
    place: `EC2 in ${lab.account.region}`,
    next: 'Check in the AWS console why it does not end, then run the same command again.',
  })

/**
 * Describes how existing instances differ from the inventory, and how to change them: one sentence each. Any type that
 * the inventory allows is fine. Uses only what the run has read already.
 */
export async function inventoryDifferences(
  lab: Pick<Ec2Lab, 'account' | 'journal'>,
  specs: readonly HostSpec[],
  up: string,
): Promise<readonly string[]> {
  const there = mine(lab, await lab.account.instances.now()).filter(isAlive)
  const where = `--region ${lab.account.region}`
  return specs.flatMap(spec => {
    const seen = there.find(({ host }) => host === spec.name)
    return seen
      ? [...typeOf(spec, seen, where, up), ...diskOf(spec, seen, where), ...zoneOf(spec, seen, where, up)]
      : []
  })
}

function typeOf({ name, type, otherTypes }: HostSpec, seen: SeenInstance, where: string, up: string) {
  if ([type, ...otherTypes].includes(seen.type)) return []
  return [
    `${name} stays ${seen.type}; the inventory says ${type}. To change it, with its disk kept: ` +
      `aws ec2 stop-instances ${where} --instance-ids ${seen.id} - and when it has stopped: ` +
      `aws ec2 modify-instance-attribute ${where} --instance-id ${seen.id} --instance-type Value=${type} && ${up}`,
  ]
}

/** Compares with the tag from its creation. Hosts made by earlier versions have none. */
function diskOf({ name, disk }: HostSpec, { id, disk: was, volume }: SeenInstance, where: string) {
  if (was === undefined || was === disk) return []
  const says = `${name} has the disk of ${was} GiB that it was made with; the inventory says ${disk}.`
  if (disk < was) return [`${says} Disks cannot shrink: correct the inventory, or recreate the host.`]
  return [
    `${says} To enlarge it: aws ec2 modify-volume ${where} --volume-id ${volume ?? `VOLUME_OF_${id}`} --size ${disk} && ` +
      `aws ec2 create-tags ${where} --resources ${id} --tags Key=${diskTag},Value=${disk} - and on the host, as root: ` +
      'growpart and resize2fs, or a reboot.',
  ]
}

function zoneOf({ name, zones }: HostSpec, { id, zone }: SeenInstance, where: string, up: string) {
  if (zone === undefined || zones.length === 0 || zones.includes(zone)) return []
  return [
    `${name} stays in ${zone}; the inventory says ${zones.join(', ')}. Hosts cannot move: to recreate it there, ` +
      `with all data on it lost: aws ec2 terminate-instances ${where} --instance-ids ${id} && ${up}`,
  ]
}
