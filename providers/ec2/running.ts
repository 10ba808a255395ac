import { AndamioError } from '../../engine/errors.ts'
import type { Change } from '../../engine/report/events.ts'
import { type Answer, onOperator, present, type Resource } from '../../engine/resource/resource.ts'
import { expiryFrom, needsExpiryUpdate } from './expiry.ts'
import { isHostKeyKnown, pinKeyFromConsole } from './host-key.ts'
import { liveInstancesOf, probeInstance } from './instance.ts'
import { visibilitySeconds } from './journal.ts'
import { type Ec2Lab, requireOwned, waitUntilListed } from './lab.ts'
import { describeInstance, type HostSpec } from './launch.ts'
import { waitForInstanceSsh } from './login.ts'
import { atEndTag, expiresTag, type InstanceInfo, isGone, tagList } from './resource-info.ts'
import { isServiceError, type ServiceError } from './service-error.ts'
import { setShutdownBehavior } from './stop.ts'

/** State of an instance that should run. A type, not an interface, because it must be JSON. */
type RunningState = {
  readonly id: string
  readonly state: string
  /** Security groups by their names in the lab; foreign ones by their ids. */
  readonly groups: readonly string[]
  /** `tokens required, hops 1`. */
  readonly metadata: string
  /** When the host shuts itself down: ISO 8601; null: never. */
  readonly expires: string | null
  /** The expiry differs from the inventory, or is near. */
  readonly expiryDue: boolean
  /** This machine knows the host's key. */
  readonly known: boolean
}

const stateLimitSeconds = 600

/** A host's instance runs and accepts SSH connections. A stopped instance is started, never replaced. */
export function runningInstance(lab: Ec2Lab, spec: HostSpec): Resource<RunningState, undefined> {
  return {
    kind: 'ec2-running',
    id: spec.name,
    probe: onOperator(() => readState(lab, spec)),
    diff(current) {
      const toRun = { attribute: 'running', before: false, after: true }
      if (current.is === 'absent') return [toRun]
      const { state, known, expiryDue, expires: before } = current.state
      const after = spec.expiry ? { late: `in ${spec.expiry.hours} hours` } : null
      return [
        ...(state === 'running' ? [] : [toRun]),
        ...diffSecuritySettings(spec, current.state),
        ...(expiryDue ? [{ attribute: 'expires', before, after }] : []),
        ...(known ? [] : [{ attribute: 'host key known', before: false, after: true }]),
      ]
    },
    async apply() {
      const { id } = await requireInstance(lab, spec)
      await ensureRunning(lab, spec, id)
      await waitForPublicAddress(lab, spec, id)
      await correctSecuritySettings(lab, spec, id)
      await correctExpiry(lab, spec, id)
      await pinKeyFromConsole(lab, spec, id)
      await waitForInstanceSsh(lab, spec, id)
    },
  }
}

/** The host's instance. Throws if it was terminated after launch. */
async function requireInstance(lab: Ec2Lab, spec: HostSpec): Promise<InstanceInfo> {
  const seen = await lab.account.instances.get()
  const [existing] = liveInstancesOf(lab, seen, spec.name)
  if (existing) return existing
  const ended = seen.findLast(({ lab: id, host }) => id === lab.journal.id && host === spec.name)
  throw notRunningError(lab, spec, ended?.id ?? 'that was made', ended)
}

/** Waits until the instance runs and has its addresses. Starts a stopped one. Throws if it ends instead. */
async function ensureRunning(lab: Ec2Lab, spec: HostSpec, id: string): Promise<void> {
  const { account } = lab
  const wait = { who: spec.name, what: `instance ${id} to run`, limitSeconds: visibilitySeconds + stateLimitSeconds }
  for (;;) {
    const settled = await account.poll(
      account.instances,
      seen => seen.find(one => one.id === id && isSettled(one)),
      wait,
    )
    // The ended instance is listed, so the next run requests a new one.
    if (settled && isGone(settled)) lab.journal.clearRequest(describeInstance(spec.name))
    if (!settled || isGone(settled)) throw notRunningError(lab, spec, id, settled)
    if (settled.state === 'running') return lab.journal.clearRequest(describeInstance(spec.name))
    // The old expiry timer must not terminate the instance before this run has renewed the timer.
    if (settled.atEnd === 'terminate') await setShutdownBehavior(lab, id, 'stop')
    await account
      .call('startInstances', api => api.startInstances({ InstanceIds: [id] }))
      .catch(error => {
        throw isServiceError(error, /Capacity/) ? noCapacityToStart(error, id) : error
      })
    const started = (seen: readonly InstanceInfo[]) => seen.find(one => one.id === id && one.state !== 'stopped')
    await account.poll(account.instances, started, wait)
  }
}

const publicAddressLimitSeconds = 120

/** EC2 may list a running instance before its public address. If none comes, SSH is tried at the private one. */
async function waitForPublicAddress(lab: Ec2Lab, spec: HostSpec, id: string): Promise<void> {
  const { account } = lab
  const find = (seen: readonly InstanceInfo[]) => seen.find(one => one.id === id)
  const instance = find(await account.instances.get())
  if (!spec.publicAddress || instance?.publicAddress || !(await givesPublicAddresses(lab, instance?.subnet))) return
  const wait = { who: spec.name, what: `the public address of ${id}`, limitSeconds: publicAddressLimitSeconds }
  await account.poll(account.instances, seen => find(seen)?.publicAddress, wait)
}

/** A request that names a subnet asks for the address itself. In the default VPC, the subnet's setting decides. */
async function givesPublicAddresses({ account, network, once }: Ec2Lab, subnet: string | undefined): Promise<boolean> {
  if ((network.subnet ?? network.own) !== undefined || subnet === undefined) return true
  try {
    const read = () => account.call('describeSubnets', api => api.describeSubnets({ SubnetIds: [subnet] }))
    const { Subnets = [] } = await once(subnet, read)
    return Subnets[0]?.MapPublicIpOnLaunch !== false
  } catch (error) {
    // A narrower policy than the published one still gets its lab.
    if (isServiceError(error, 'UnauthorizedOperation')) return true
    throw error
  }
}

/** A stopped instance keeps its zone and type, so changing the inventory does not help. */
const noCapacityToStart = ({ failure }: ServiceError, id: string): AndamioError =>
  new AndamioError({
    ...failure,
    next: `Run the same command again later; or give ${id} another type while it is stopped: aws ec2 modify-instance-attribute.`,
  })

const isSettled = (seen: InstanceInfo): boolean =>
  (seen.state === 'running' && seen.address !== undefined) || seen.state === 'stopped' || isGone(seen)

const notRunningError = (lab: Ec2Lab, { name }: HostSpec, id: string, seen: InstanceInfo | undefined): AndamioError =>
  new AndamioError({
    code: 'ec2-instance-ended',
    message: `Instance ${id} of ${name} does not run`,
    place: `EC2 in ${lab.account.region}, ${id}`,
    cause: seen ? `it is ${seen.state}: ${seen.reason ?? 'AWS does not say why'}` : 'AWS does not show it running',
    next: 'Fix the cause above (a volume quota, an encryption key), then run the same command again.',
  })

async function readState(lab: Ec2Lab, { name, expiry }: HostSpec): Promise<Answer<RunningState>> {
  const groups = await lab.account.groups.get()
  const nameOf = (id: string) => groups.find(group => group.id === id)?.group ?? id
  return probeInstance(lab, name, ({ id, state, groups, metadata, expires, atEnd }) =>
    present({
      id,
      state,
      groups: groups.map(nameOf).sort(),
      expires: expires ?? null,
      metadata: `tokens ${metadata.tokens}, hops ${metadata.hops}`,
      expiryDue: needsExpiryUpdate(expires, atEnd, expiry, lab.account.clock.now()),
      known: isHostKeyKnown(lab, name),
    }),
  )
}

/** IMDSv2 with hop limit 1: pods behind a bridge cannot reach the metadata service. */
const safeMetadata = 'tokens required, hops 1'

/** Security settings of an instance that differ from the required ones. */
const diffSecuritySettings = ({ groups }: HostSpec, current: RunningState): readonly Change[] => {
  const desired = [...groups].sort()
  const same = desired.join() === current.groups.join()
  return [
    ...(same ? [] : [{ attribute: 'security groups', before: current.groups, after: desired }]),
    ...(current.metadata === safeMetadata
      ? []
      : [{ attribute: 'metadata', before: current.metadata, after: safeMetadata }]),
  ]
}

async function correctSecuritySettings(lab: Ec2Lab, spec: HostSpec, id: string): Promise<void> {
  const { account } = lab
  const [instances, securityGroups] = await Promise.all([account.instances.get(), account.groups.get()])
  const seen = instances.find(one => one.id === id)
  if (!seen) return
  const Groups = spec.groups.flatMap(
    group => requireOwned(lab, securityGroups).find(one => one.group === group)?.id ?? [],
  )
  const sameGroups = [...Groups].sort().join() === [...seen.groups].sort().join()
  const safe = seen.metadata.tokens === 'required' && seen.metadata.hops === 1
  if (!sameGroups)
    await account.call('modifyInstanceAttribute', api => api.modifyInstanceAttribute({ InstanceId: id, Groups }))
  if (!safe) {
    const options = { InstanceId: id, HttpTokens: 'required', HttpPutResponseHopLimit: 1 } as const
    await account.call('modifyInstanceMetadataOptions', api => api.modifyInstanceMetadataOptions(options))
  }
  if (sameGroups && safe) return
  const corrected = (one: (typeof instances)[number]) =>
    [...one.groups].sort().join() === [...Groups].sort().join() &&
    one.metadata.tokens === 'required' &&
    one.metadata.hops === 1
  const isListed = (now: typeof instances) => now.some(one => one.id === id && corrected(one))
  await waitUntilListed(lab, account.instances, isListed, `security settings of instance ${id}`)
}

/** Postpones a host's expiry when needed; removes the expiry if the inventory has none. */
async function correctExpiry(lab: Ec2Lab, { name: host, expiry }: HostSpec, id: string): Promise<void> {
  const { account } = lab
  const seen = (await account.instances.get()).find(one => one.id === id)
  if (!seen || !needsExpiryUpdate(seen.expires, seen.atEnd, expiry, account.clock.now())) return
  lab.expiryChanged.add(host)
  if (seen.atEnd !== expiry?.atEnd && seen.atEnd !== 'stop') await setShutdownBehavior(lab, id, 'stop')
  const expires = expiry && expiryFrom(account.clock.now(), expiry.hours)
  if (expires !== undefined) {
    const Tags = tagList({ [expiresTag]: expires })
    await account.call('createTags', api => api.createTags({ Resources: [id], Tags }))
  } else {
    const Tags = [{ Key: expiresTag }, { Key: atEndTag }]
    await account.call('deleteTags', api => api.deleteTags({ Resources: [id], Tags }))
  }
  await waitUntilListed(
    lab,
    account.instances,
    now => now.some(one => one.id === id && one.expires === expires),
    `expiry tag of ${id}`,
  )
}
