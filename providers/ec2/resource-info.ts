import type {
  Filter,
  Instance,
  IpPermission,
  KeyPairInfo,
  ResourceType,
  SecurityGroup,
  Tag,
  TagSpecification,
} from '@aws-sdk/client-ec2'

/** An AWS resource and its owner. */
export interface OwnedResource {
  readonly id: string
  /** Id of the lab that it belongs to. */
  readonly lab: string | undefined
}

export interface InstanceInfo extends OwnedResource {
  readonly host: string
  readonly state: string
  /** Reason for the state, if AWS gives one. */
  readonly reason: string | undefined
  readonly type: string
  readonly image: string
  /** The idempotency token of the launch request. */
  readonly token: string | undefined
  readonly address: string | undefined
  readonly publicAddress: string | undefined
  readonly subnet: string | undefined
  /** Security groups, by id. */
  readonly groups: readonly string[]
  readonly metadata: { readonly tokens: string; readonly hops: number }
  readonly launched: string | undefined
  readonly expires: string | undefined
  /** What AWS does at expiry: `terminate` or `stop`. */
  readonly atEnd: string | undefined
  readonly zone: string | undefined
  /** Disk size at creation, in GiB. */
  readonly disk: number | undefined
  /** Id of the first volume. */
  readonly volume: string | undefined
}

export interface SecurityGroupInfo extends OwnedResource {
  readonly group: string
  readonly vpc: string | undefined
  /** Image pinned in this group's tags. */
  readonly image: string | undefined
  readonly permissions: readonly IpPermission[]
}

export interface KeyPairSummary extends OwnedResource {
  readonly name: string
  readonly fingerprint: string | undefined
}

/** AWS lists terminated instances for about an hour. */
export const isGone = ({ state }: InstanceInfo): boolean => state === 'terminated' || state === 'shutting-down'
export const isAlive = (instance: InstanceInfo): boolean => !isGone(instance)
/** Includes instances that are still stopping. */
export const isStopped = ({ state }: InstanceInfo): boolean => /^stop/.test(state)

/** Attachment of a disk or a network interface to an instance. */
interface Attachment {
  readonly InstanceId?: string | undefined
  readonly DeleteOnTermination?: boolean | undefined
}

/**
 * Whether AWS removes a volume or network interface by itself: it is being deleted, or is deleted along with a
 * terminated instance (`ended`).
 */
export const isAutoDeleted = (
  state: string | undefined,
  attachments: readonly Attachment[],
  ended: (instance: string) => boolean,
): boolean =>
  /^delet/.test(state ?? '') ||
  attachments.some(({ InstanceId = '', DeleteOnTermination }) => DeleteOnTermination && ended(InstanceId))

export function toInstanceInfo(instance: Instance): InstanceInfo {
  const tags = readTags(instance.Tags)
  return {
    id: instance.InstanceId ?? '',
    lab: tags[idTag],
    host: tags[hostTag] ?? '',
    state: instance.State?.Name ?? 'unknown',
    reason: instance.StateReason?.Message || undefined,
    type: instance.InstanceType ?? '',
    image: instance.ImageId ?? '',
    token: instance.ClientToken,
    address: instance.PrivateIpAddress,
    publicAddress: instance.PublicIpAddress,
    subnet: instance.SubnetId,
    groups: (instance.SecurityGroups ?? []).map(({ GroupId = '' }) => GroupId),
    metadata: {
      tokens: instance.MetadataOptions?.HttpTokens ?? 'optional',
      hops: instance.MetadataOptions?.HttpPutResponseHopLimit ?? 1,
    },
    launched: instance.LaunchTime?.toISOString(),
    expires: tags[expiresTag],
    atEnd: tags[atEndTag],
    zone: instance.Placement?.AvailabilityZone,
    disk: Number(tags[diskTag]) || undefined,
    volume: instance.BlockDeviceMappings?.[0]?.Ebs?.VolumeId,
  }
}

export function toSecurityGroupInfo(group: SecurityGroup): SecurityGroupInfo {
  const tags = readTags(group.Tags)
  return {
    id: group.GroupId ?? '',
    lab: tags[idTag],
    group: tags[groupTag] ?? '',
    vpc: group.VpcId,
    image: tags[imageTag],
    permissions: group.IpPermissions ?? [],
  }
}

export function toKeyPairSummary(key: KeyPairInfo): KeyPairSummary {
  const tags = readTags(key.Tags)
  return { id: key.KeyPairId ?? '', name: key.KeyName ?? '', lab: tags[idTag], fingerprint: tags[fingerprintTag] }
}

/** The lab's name. Only resources with this tag are read. */
export const labTag = 'andamio:lab'
/** The lab's id. Only resources with our id are changed. */
export const idTag = 'andamio:id'
export const hostTag = 'andamio:host'
export const groupTag = 'andamio:group'
/** On the security group of all hosts: the image of the lab's hosts. */
export const imageTag = 'andamio:image'
/** On each subnet but the first: its zone. */
export const zoneTag = 'andamio:zone'
export const fingerprintTag = 'andamio:fingerprint'
/** When the host shuts itself down: ISO 8601. */
export const expiresTag = 'andamio:expires'
/** What AWS does at expiry: `terminate` or `stop`. */
export const atEndTag = 'andamio:at-end'

/** Size of the host's disk at creation, in whole GiB. */
export const diskTag = 'andamio:disk'

/** Group of all hosts. */
export const allHostsGroupName = 'all'

export type Tags = Readonly<Record<string, string>>

export const readTags = (tags: readonly Tag[] | undefined): Tags =>
  Object.fromEntries((tags ?? []).map(({ Key = '', Value = '' }) => [Key, Value]))

export const tagList = (tags: Tags): Tag[] => Object.entries(tags).map(([Key, Value]) => ({ Key, Value }))

/** Sent with the create call, so that a resource never exists without tags. */
export const toTagSpecifications = (tags: Tags, ...kinds: readonly ResourceType[]): TagSpecification[] =>
  kinds.map(ResourceType => ({ ResourceType, Tags: tagList(tags) }))

export const labFilters = (lab: string): Filter[] => [{ Name: `tag:${labTag}`, Values: [lab] }]
