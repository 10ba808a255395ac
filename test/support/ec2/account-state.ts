import type { EC2 } from '@aws-sdk/client-ec2'
import { hostTag, labTag, readTags } from '../../../providers/ec2/resource-info.ts'

/** Content of an account, read directly from moto, without the proxy's faults. */
export interface AccountState {
  /** Things with our tags, as `kind id`. */
  readonly tagged: readonly string[]
  /** Hosts whose instances have not terminated. */
  readonly hosts: readonly string[]
  /** Things without our tags. */
  readonly untagged: readonly string[]
}

const ended = /terminated|shutting-down/

export async function accountState(api: EC2): Promise<AccountState> {
  const [instances, groups, keys, volumes, cards, vpcs, subnets, gateways] = await Promise.all([
    api.describeInstances({}),
    api.describeSecurityGroups({}),
    api.describeKeyPairs({}),
    api.describeVolumes({}),
    api.describeNetworkInterfaces({}),
    api.describeVpcs({}),
    api.describeSubnets({}),
    api.describeInternetGateways({}),
  ])
  const alive = (instances.Reservations ?? [])
    .flatMap(({ Instances = [] }) => Instances)
    .filter(({ State }) => !ended.test(State?.Name ?? ''))
  const things = [
    ...alive.map(({ InstanceId, Tags }) => ({ name: `instance ${InstanceId}`, tags: Tags })),
    ...(groups.SecurityGroups ?? []).map(({ GroupId, Tags }) => ({ name: `group ${GroupId}`, tags: Tags })),
    ...(keys.KeyPairs ?? []).map(({ KeyName, Tags }) => ({ name: `key ${KeyName}`, tags: Tags })),
    ...(volumes.Volumes ?? []).map(({ VolumeId, Tags }) => ({ name: `volume ${VolumeId}`, tags: Tags })),
    ...(cards.NetworkInterfaces ?? []).map(({ NetworkInterfaceId, TagSet }) => ({
      name: `card ${NetworkInterfaceId}`,
      tags: TagSet,
    })),
    ...(vpcs.Vpcs ?? []).map(({ VpcId, Tags }) => ({ name: `network ${VpcId}`, tags: Tags })),
    ...(subnets.Subnets ?? []).map(({ SubnetId, Tags }) => ({ name: `subnet ${SubnetId}`, tags: Tags })),
    ...(gateways.InternetGateways ?? []).map(({ InternetGatewayId, Tags }) => ({
      name: `gateway ${InternetGatewayId}`,
      tags: Tags,
    })),
  ].map(({ name, tags }) => ({ name, tagged: labTag in readTags(tags) }))
  const names = (tagged: boolean) =>
    things
      .filter(thing => thing.tagged === tagged)
      .map(({ name }) => name)
      .sort()
  return {
    tagged: names(true),
    // moto keeps the network interfaces of terminated instances; AWS does not.
    untagged: names(false).filter(name => !name.startsWith('card ')),
    hosts: alive.flatMap(({ Tags }) => readTags(Tags)[hostTag] ?? []).sort(),
  }
}

/** Creates things of another user: one of each kind, without our tags. */
export async function createUntagged(api: EC2): Promise<void> {
  const { Vpcs = [] } = await api.describeVpcs({ Filters: [{ Name: 'is-default', Values: ['true'] }] })
  const { GroupId = '' } = await api.createSecurityGroup({
    GroupName: 'theirs',
    Description: 'theirs',
    VpcId: Vpcs[0]?.VpcId,
  })
  await api.runInstances({
    ImageId: 'ami-00000000000000001',
    MinCount: 1,
    MaxCount: 1,
    SecurityGroupIds: [GroupId],
    TagSpecifications: [{ ResourceType: 'instance', Tags: [{ Key: 'Name', Value: 'theirs' }] }],
  })
}
