import type { Image } from '@aws-sdk/client-ec2'
import { AndamioError } from '../../engine/errors.ts'
import { resolveImage } from './image.ts'
import { type Ec2Lab, filterOwned, findNameConflict, findOwnershipConflict, namePrefix } from './lab.ts'
import { describePlacementError, type HostSpec, instanceRequest, placements, toPlacementFields } from './launch.ts'
import { isFirstSubnet, vpcRequest } from './network.ts'
import { allHostsGroupName, type OwnedResource } from './resource-info.ts'
import { groupRequest } from './security-group.ts'
import { isFreePlanError, isServiceError, type ServiceError } from './service-error.ts'
import { refuseFullSubnet, refuseNetworkChange, refuseUnofferedTypes } from './vpc.ts'

/** After one of these errors all other calls would fail too. */
const fatalCodes = /^ec2-(busy|not-reached|no-credentials|credentials-\w+)$/

/**
 * Collects problems with the existing lab, and AWS's reasons for refusing what is missing. Network, image and each type
 * are tested with the real requests as dry runs (`DryRun`) before anything is created: otherwise missing permissions
 * would leave half a lab.
 */
export async function findPreflightErrors(
  lab: Ec2Lab,
  specs: readonly HostSpec[],
  checkLimits: () => Promise<void>,
): Promise<readonly AndamioError[]> {
  const { account, network } = lab
  const found: AndamioError[] = []
  const collect = async (check: () => Promise<unknown>): Promise<void> => {
    if (found.some(({ failure }) => fatalCodes.test(failure.code))) return
    try {
      await check()
    } catch (error) {
      if (!(error instanceof AndamioError)) throw error
      if (!found.some(one => hasSameMessage(one, error))) found.push(error)
    }
  }
  await collect(async () => {
    const taken = await findNameConflict(lab)
    if (taken) throw new AndamioError(taken)
  })
  if (found.length > 0) return found
  await collect(checkLimits)
  await collect(() => refuseNetworkChange(lab))
  if (specs.length === 0 || found.some(({ failure }) => failure.code === 'ec2-network-differs')) return found
  let vpcs: readonly OwnedResource[] | undefined
  await collect(async () => {
    vpcs = network.own === undefined ? [] : await account.network.vpcs.get()
  })
  if (vpcs === undefined) return found
  const groups = await account.groups.get()
  // A conflict with another lab of this name is reported later, by the resources' probes.
  if (findOwnershipConflict(lab, [...groups, ...vpcs]) !== undefined) return []
  const needsVpc = network.own !== undefined && vpcs.length === 0
  if (needsVpc) await collect(() => dryRunVpc(lab))
  else if (groups.length === 0) await collect(() => dryRunGroup(lab))
  if (network.subnet !== undefined) await collect(() => refuseFullSubnet(lab, specs))
  await collect(() => refuseUnofferedTypes(lab, specs))
  // AWS reports a missing VPC only after it has checked the permissions.
  const ignoredCodes = needsVpc || found.length > 0 ? ['VPCIdNotSpecified', 'MissingInput'] : []
  const images: Image[] = []
  await collect(async () => images.push(await resolveImage(lab)))
  const [image] = images
  if (image === undefined) return found
  await collect(async () => refuseSmallDisks(account.region, specs, image))
  // One host per list of types: AWS does not check the other differences between hosts.
  const byType = new Map(specs.toReversed().map(spec => [[spec.type, ...spec.otherTypes].join(), spec]))
  for (const spec of [...byType.values()].toReversed())
    await collect(() => dryRunInstance(lab, spec, image, ignoredCodes))
  return found
}

/** Several calls may report the same subnet or permission. Instance types are tested once, so never duplicated. */
const hasSameMessage = ({ failure: one }: AndamioError, { failure: other }: AndamioError): boolean =>
  one.message === other.message && other.code !== 'ec2-type-unknown'

const DryRun = true
/** A lab has no id before its first resource is created. */
const identityOf = ({ name, network, journal }: Ec2Lab) => ({ name, network, journal: { id: journal.id ?? 'dry-run' } })

async function dryRunVpc(lab: Ec2Lab): Promise<void> {
  const spec = { DryRun, ...vpcRequest(identityOf(lab)) }
  await expectDryRun(lab.account.call('createVpc', api => api.createVpc(spec)))
}

async function dryRunGroup(lab: Ec2Lab): Promise<void> {
  const spec = { DryRun, ...groupRequest(identityOf(lab), allHostsGroupName, await lab.vpc()) }
  await expectDryRun(lab.account.call('createSecurityGroup', api => api.createSecurityGroup(spec)))
}

/** Tries the placements as `launch` does, until AWS accepts one. */
async function dryRunInstance(
  lab: Ec2Lab,
  spec: HostSpec,
  image: Image,
  ignoredCodes: readonly string[],
): Promise<void> {
  const { account, network } = lab
  const [groups, keys, subnets] = await Promise.all([
    account.groups.get(),
    account.keys.get(),
    network.own === undefined ? [] : account.network.subnets.get(),
  ])
  const ids = filterOwned(lab, groups).flatMap(({ id, group }) => (spec.groups.includes(group) ? id : []))
  const subnet = network.subnet ?? filterOwned(lab, subnets).find(isFirstSubnet)?.id
  const keyPair = filterOwned(lab, keys).length > 0 ? namePrefix(lab) : undefined
  const request = instanceRequest(identityOf(lab), spec, {
    image,
    groups: ids,
    subnet,
    keyPair,
    since: account.clock.now(),
  })
  // Until the lab has its own security group and subnet, AWS checks the defaults.
  const defaults = [...(ids.length === 0 ? ['security-group'] : []), ...(subnet === undefined ? ['subnet', 'vpc'] : [])]
  const places = placements(spec, network)
  for (const [index, place] of places.entries()) {
    const trial = { DryRun, ...request, ...toPlacementFields(place) }
    try {
      await expectDryRun(
        account.call('runInstances', api => api.runInstances(trial)),
        ...ignoredCodes,
      )
      return
    } catch (error) {
      if (isServiceError(error, 'UnauthorizedOperation') && defaults.includes(findDeniedKind(error))) return
      if (isFreePlanError(error)) lab.ineligibleTypes.add(place.type)
      if (describePlacementError(error, place) === undefined || index + 1 === places.length) throw error
    }
  }
}

/**
 * The kind of resource that a policy refuses, from AWS's message: `... is not authorized to perform: ec2:RunInstances
 * on resource: arn:aws:ec2:eu-west-1:123456789012:security-group/sg-0123 ...`. '' if it names none.
 */
const findDeniedKind = ({ serviceMessage }: ServiceError): string =>
  /on resource: arn:[\w-]+:ec2:[\w-]*:\d*:([\w-]+)\//.exec(serviceMessage)?.[1] ?? ''

/** A disk can be larger than its image, but not smaller. */
function refuseSmallDisks(region: string, specs: readonly HostSpec[], image: Image): void {
  const { ImageId, RootDeviceName, BlockDeviceMappings = [] } = image
  const root = BlockDeviceMappings.find(({ DeviceName }) => DeviceName === RootDeviceName)
  const minGib = root?.Ebs?.VolumeSize ?? 0
  const small = specs.find(({ disk }) => disk < minGib)
  if (small === undefined) return
  throw new AndamioError({
    code: 'ec2-refused',
    message: `The disk of ${small.name} is smaller than its image`,
    place: `EC2 in ${region}, ${ImageId}`,
    cause: `the disk has ${small.disk} GiB, the image ${minGib}`,
    next: `Set \`disk: ${minGib}G\` or more for each host in the inventory, or use another \`image\`.`,
  })
}

async function expectDryRun(response: Promise<unknown>, ...ignoredCodes: readonly string[]): Promise<void> {
  try {
    await response
  } catch (error) {
    if (!isServiceError(error, 'DryRunOperation', ...ignoredCodes)) throw error
  }
}
