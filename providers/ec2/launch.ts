import { createHash } from 'node:crypto'
import type { Image, Instance, RunInstancesRequest } from '@aws-sdk/client-ec2'
import { AndamioError } from '../../engine/errors.ts'
import { type ExpirySpec, expiryFrom, expiryTimerUserData } from './expiry.ts'
import { createBootstrapKey, pinHostKeys, readBootstrapKey } from './host-key.ts'
import { findPinnedImage, imageOf } from './image.ts'
import { visibilitySeconds } from './journal.ts'
import { type Ec2Lab, type Identity, labTags, namePrefix, requireOwned, waitUntilListed } from './lab.ts'
import { ownSubnet } from './network.ts'
import {
  atEndTag,
  diskTag,
  expiresTag,
  hostTag,
  type InstanceInfo,
  isGone,
  type SecurityGroupInfo,
  toInstanceInfo,
  toTagSpecifications,
} from './resource-info.ts'
import { isFreePlanError, isServiceError, ServiceError } from './service-error.ts'

interface FirstBoot {
  readonly host: string
  /**
   * A host key generated here, so that the first connection can be verified. Without it, the host generates one and
   * prints it.
   */
  readonly hostKey?: { readonly private: string; readonly public: string } | undefined
  /** When the host shuts itself down: ISO 8601. */
  readonly expires?: string | undefined
}

/**
 * cloud-init configuration for the first boot. Everyone who may see the instance can read it, and so can programs on
 * the host. So it holds no secret but the host key, which is replaced after the first login.
 */
export const userData = ({ host, hostKey, expires }: FirstBoot): string =>
  // JSON is valid YAML and needs no extra quoting.
  `#cloud-config\n${JSON.stringify({
    hostname: host,
    preserve_hostname: false,
    // Images may let cloud-init rewrite /etc/hosts at every boot, without the names of the lab's other hosts.
    manage_etc_hosts: false,
    ssh_deletekeys: true,
    ...(hostKey
      ? { ssh_keys: { ed25519_private: hostKey.private, ed25519_public: hostKey.public } }
      : { ssh_genkeytypes: ['ed25519'] }),
    ...(expires === undefined ? {} : expiryTimerUserData(expires)),
  })}\n`

export const describeInstance = (host: string): string => `instance of ${host}`

/** Idempotency token: the same for the same host, generation and placement. At most 64 characters. */
export const tokenOf = (lab: string, host: string, nonce: string, attempt: number): string =>
  createHash('sha256').update([lab, host, nonce, attempt].join('/')).digest('hex')

/**
 * Starts an instance for a host that has none, and returns it. If a killed run has sent the same request, its token is
 * the same, and AWS returns that instance instead of a second one. Throws `ec2-no-capacity` if no placement has
 * capacity.
 */
export async function launch(lab: Ec2Lab, spec: HostSpec): Promise<InstanceInfo> {
  const { journal } = lab
  const what = describeInstance(spec.name)
  const layout = lab.layout.host(spec.name)
  // If a request was not listed in time, AWS never ran it: its token is unused.
  const delivered = lab.hostKeys === 'delivered'
  for (let fresh = !journal.isPending(what) || (delivered && !readBootstrapKey(layout)); ; fresh = true) {
    // A new token gets a new key, created first: requests with the same token must be identical.
    if (fresh && delivered) createBootstrapKey(spec.name, layout)
    if (fresh && !delivered) pinHostKeys(spec.name, layout, [])
    const first = fresh ? journal.recordNewRequest(what) : journal.recordRequest(what)
    const instance = await tryPlacements(lab, spec, await gatherInputs(lab, spec, first.since), first.attempt)
    // The instance from an earlier request was terminated: retry with a new token.
    if (instance && !isGone(instance)) return instance
    if (fresh) throw terminatedAtLaunch(lab, spec, instance)
  }
}

async function tryPlacements(
  lab: Ec2Lab,
  spec: HostSpec,
  inputs: Omit<LaunchInputs, 'subnet'>,
  from: number,
): Promise<InstanceInfo | undefined> {
  const { journal, account, network } = lab
  const what = describeInstance(spec.name)
  const zones = lab.zonesByHost.get(spec.name)
  const candidates = zones ? spreadPlacements(spec, zones) : placements(spec, network)
  // The inventory may have changed and allow fewer placements than last time.
  for (let attempt = from < candidates.length ? from : 0; ; attempt++) {
    const place = candidates[attempt] as Placement
    const subnet = network.own === undefined ? network.subnet : await ownSubnet(lab, zones && place.zone)
    const record = () => journal.recordAttempt(what, attempt, place.zone)
    const { nonce } = record()
    const ClientToken = tokenOf(namePrefix(lab), spec.name, nonce, attempt)
    const request = { ...instanceRequest(lab, spec, { ...inputs, subnet }), ...toPlacementFields(place), ClientToken }
    try {
      return await runInstance(lab, request, record)
    } catch (error) {
      if (isServiceError(error, 'IdempotentParameterMismatch'))
        return await findLaunchedByToken(lab, spec.name, ClientToken)
      if (isServiceError(error, 'IdempotentInstanceTerminated')) return await findTerminatedByToken(lab, ClientToken)
      const why = describePlacementError(error, place)
      if (why !== undefined && attempt + 1 < candidates.length) {
        const text = `${spec.name}: ${why}; trying ${describePlacement(candidates[attempt + 1] as Placement)}`
        lab.emit({ type: 'notice', level: 'warning', text })
        continue
      }
      // After a refusal nothing was created. Without a response, that is unknown.
      if (error instanceof ServiceError && error.answered) journal.clearRequest(what)
      throw zones && zones.length > 1 ? error : addSubnetAdvice(lab, error)
    } finally {
      account.instances.invalidate()
    }
  }
}

const describePlacement = ({ type, zone }: Placement): string => `${type}${zone ? ` in ${zone}` : ''}`

/** Explains why another placement may work when this one does not; undefined if that would not help. */
export function describePlacementError(error: unknown, place: Placement): string | undefined {
  if (isServiceError(error, /Insufficient\w*Capacity/)) return `AWS has no capacity for ${describePlacement(place)}`
  if (isServiceError(error, 'InsufficientFreeAddressesInSubnet'))
    return `${place.zone ?? 'the subnet'} has no free address`
  if (isFreePlanError(error)) return `the free plan of this account does not allow ${place.type}`
  // The zone lacks the type, or the type does not support the image, the disk or a setting. Only AWS knows.
  if (isServiceError(error, 'Unsupported'))
    return `AWS refuses ${describePlacement(place)}: ${error.serviceMessage.replace(/\.$/, '')}`
  return undefined
}

/** The same error with advice for hosts that share one subnet: they cannot move to another zone. */
function addSubnetAdvice({ account: { region }, network }: Ec2Lab, error: unknown): unknown {
  if ((network.subnet ?? network.own) === undefined || !(error instanceof ServiceError)) return error
  const { failure } = error
  const offers = `aws ec2 describe-instance-type-offerings --region ${region} --location-type availability-zone`
  const next = {
    'ec2-no-capacity':
      'All hosts are in one subnet, so in one zone: allow other types (`otherTypes` of the host), or run again later.',
    'ec2-type-unknown': `All hosts are in one subnet, so in one zone. Use a type offered in that zone: ${offers}`,
  }[failure.code]
  return next === undefined ? error : new AndamioError({ ...failure, next }, undefined, { cause: error })
}

export const toPlacementFields = ({ type, zone }: Placement): Partial<RunInstancesRequest> => ({
  InstanceType: type as Instance['InstanceType'],
  ...(zone ? { Placement: { AvailabilityZone: zone } } : {}),
})

async function runInstance(
  lab: Ec2Lab,
  request: RunInstancesRequest,
  recordAttempt: () => unknown,
): Promise<InstanceInfo | undefined> {
  const { Instances = [] } = await lab.account.call('runInstances', api => {
    // Refresh the timestamp on each attempt: a late request is listed late.
    recordAttempt()
    return api.runInstances(request)
  })
  return Instances[0] && toInstanceInfo(Instances[0])
}

/** Finds the instance whose token was used with other parameters: a killed run launched it before these changed. */
async function findLaunchedByToken(lab: Ec2Lab, host: string, token: string): Promise<InstanceInfo | undefined> {
  const wait = { who: host, what: 'a previously requested instance', limitSeconds: visibilitySeconds }
  return lab.account.poll(lab.account.instances, seen => seen.find(instance => instance.token === token), wait)
}

/** Returns the instance of a token as terminated, because EC2's list may still show an older state. */
async function findTerminatedByToken({ account }: Ec2Lab, token: string): Promise<InstanceInfo | undefined> {
  const seen = (await account.instances.get()).find(instance => instance.token === token)
  return seen && { ...seen, state: 'terminated' }
}

async function gatherInputs(lab: Ec2Lab, spec: HostSpec, since: number): Promise<Omit<LaunchInputs, 'subnet'>> {
  const { account, layout } = lab
  const idsIn = (seen: readonly SecurityGroupInfo[]) =>
    spec.groups.flatMap(group => seen.find(known => known.group === group)?.id ?? [])
  const hasAllGroups = (seen: readonly SecurityGroupInfo[]) => idsIn(seen).length === spec.groups.length
  await waitUntilListed(lab, account.groups, hasAllGroups, 'security groups')
  const seen = requireOwned(lab, await account.groups.get())
  const image = findPinnedImage(lab, seen)
  if (image === undefined) throw new Error('no image is pinned for the lab')
  const hostKey = lab.hostKeys === 'delivered' ? readBootstrapKey(layout.host(spec.name)) : undefined
  if (!hostKey && lab.hostKeys === 'delivered') throw new Error(`no key was made for ${spec.name}`)
  return { image: await imageOf(lab, image), groups: idsIn(seen), keyPair: namePrefix(lab), hostKey, since }
}

/** What an instance depends on. If any does not exist yet, only a dry run is possible. */
interface LaunchInputs {
  readonly image: Image
  /** Security groups, by id. */
  readonly groups: readonly string[]
  readonly subnet: string | undefined
  readonly keyPair?: string | undefined
  readonly hostKey?: FirstBoot['hostKey']
  /** Time of the first request: a repeated request must be identical. */
  readonly since: number
}

/**
 * Builds the request for a host's instance, without type, zone and token. Policies may depend on any field, so the dry
 * run uses the same request.
 */
export function instanceRequest(
  lab: Identity,
  spec: HostSpec,
  { image, groups, subnet, keyPair, hostKey, since }: LaunchInputs,
): RunInstancesRequest {
  const expires = spec.expiry && expiryFrom(since, spec.expiry.hours)
  const data = userData({ host: spec.name, hostKey, expires })
  return {
    ImageId: image.ImageId,
    MinCount: 1,
    MaxCount: 1,
    ...(keyPair === undefined ? {} : { KeyName: keyPair }),
    ...networkOf(subnet, [...groups], spec.publicAddress),
    UserData: Buffer.from(data).toString('base64'),
    MetadataOptions: { HttpTokens: 'required', HttpPutResponseHopLimit: 1, HttpEndpoint: 'enabled' },
    BlockDeviceMappings: [
      {
        DeviceName: image.RootDeviceName ?? '/dev/sda1',
        Ebs: { VolumeSize: spec.disk, VolumeType: 'gp3', Encrypted: true, DeleteOnTermination: true },
      },
    ],
    ...(spec.expiry ? { InstanceInitiatedShutdownBehavior: spec.expiry.atEnd } : {}),
    TagSpecifications: toTagSpecifications(
      {
        ...labTags(lab, { Name: `${lab.name}-${spec.name}` }),
        [hostTag]: spec.name,
        [diskTag]: String(spec.disk),
        ...(spec.expiry && expires ? { [expiresTag]: expires, [atEndTag]: spec.expiry.atEnd } : {}),
      },
      'instance',
      'volume',
      'network-interface',
    ),
  }
}

/** In an explicit subnet, the request overrides the subnet's public IP default. */
function networkOf(subnet: string | undefined, ids: string[], publicAddress: boolean): Partial<RunInstancesRequest> {
  // With none, AWS uses the VPC's default security group.
  const groups = ids.length > 0 ? ids : undefined
  if (subnet === undefined) return groups ? { SecurityGroupIds: groups } : {}
  const nic = { DeviceIndex: 0, SubnetId: subnet, AssociatePublicIpAddress: publicAddress }
  return { NetworkInterfaces: [{ ...nic, ...(groups ? { Groups: groups } : {}) }] }
}

const terminatedAtLaunch = (lab: Ec2Lab, { name }: HostSpec, instance: InstanceInfo | undefined): AndamioError =>
  new AndamioError({
    code: 'ec2-instance-ended',
    message: `The instance of ${name} was terminated immediately after launch`,
    place: `EC2 in ${lab.account.region}${instance ? `, ${instance.id}` : ''}`,
    cause: instance?.reason ?? 'AWS does not say why',
    next: 'Fix the cause above (a volume quota, an encryption key), then run the same command again.',
  })

/** A host as the inventory describes it. */
export interface HostSpec {
  readonly name: string
  readonly type: string
  /** Types to try, in this order, if AWS has no capacity for the first, or the free plan does not allow it. */
  readonly otherTypes: readonly string[]
  /** Zones to try, in this order; empty: AWS chooses. */
  readonly zones: readonly string[]
  /** The group whose hosts, including this one, are spread over zones. */
  readonly spread?: string | undefined
  /** GiB. */
  readonly disk: number
  /** Security groups, by their names in the lab. */
  readonly groups: readonly string[]
  /** The host has a public address. Otherwise it is reached through the inventory's jump hosts. */
  readonly publicAddress: boolean
  /** Undefined: the host stays until it is removed. */
  readonly expiry?: ExpirySpec | undefined
}

/** One combination of type and zone for a host. */
interface Placement {
  readonly type: string
  readonly zone: string | undefined
}

/** Placements in the order in which they are tried: the preferred type in every zone before any other type. */
export function placements({ type, otherTypes, zones }: HostSpec, network: Ec2Lab['network']): readonly Placement[] {
  const allowed = network.own === undefined ? zones : zones.slice(0, 1)
  return [type, ...otherTypes].flatMap((type): readonly Placement[] =>
    allowed.length === 0 ? [{ type, zone: undefined }] : allowed.map(zone => ({ type, zone })),
  )
}

/** For a host whose group is spread over zones, the zone matters more than the type. */
const spreadPlacements = ({ type, otherTypes }: HostSpec, zones: readonly string[]): readonly Placement[] =>
  zones.flatMap(zone => [type, ...otherTypes].map(type => ({ type, zone })))

const defaultDiskGib = 20

/** Converts `20G` or `20480M` to whole GiB. */
export function gibibytes(disk: string | undefined): number {
  if (disk === undefined) return defaultDiskGib
  const size = Number(disk.slice(0, -1))
  return disk.endsWith('G') ? size : Math.ceil(size / 1024)
}
