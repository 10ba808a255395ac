import type { Image } from '@aws-sdk/client-ec2'
import { AndamioError } from '../../engine/errors.ts'
import type { Json } from '../../engine/report/events.ts'
import { type Answer, absent, onOperator, present, type Resource } from '../../engine/resource/resource.ts'
import { predictFirstBootProbe } from '../local/pristine.ts'
import { isExpiryTimer } from './expiry.ts'
import { type Ec2Lab, requireOwned, waitUntilListed } from './lab.ts'
import { allHostsGroupName, imageTag, type SecurityGroupInfo, tagList } from './resource-info.ts'
import { isServiceError } from './service-error.ts'

/**
 * Canonical's account in the AWS partition of a region, from its guide "Find Ubuntu images on AWS". Account numbers are
 * valid in one partition only.
 */
const canonicalAccountId = (region: string): string =>
  region.startsWith('cn-') ? '837727238323' : region.startsWith('us-gov-') ? '513442679011' : '099720109477'

/** Graviton types have a `g` after their generation: `t4g`, `c7gn`. The first of them was `a1`. */
export const architectureOf = (type: string): 'amd64' | 'arm64' =>
  /^(a1\.|[a-z]+\d+[a-z]*g[a-z]*[.-])/.test(type) ? 'arm64' : 'amd64'

/** All types in an inventory share one architecture. */
export const labArchitecture = ({ types }: Ec2Lab) => architectureOf(types[0]?.[0] ?? '')

const ec2Architectures = { amd64: 'x86_64', arm64: 'arm64' } as const

/**
 * The image of the lab's hosts, found once and kept in a tag. Otherwise every new image would make all hosts outdated.
 */
export function pinnedImage(lab: Ec2Lab): Resource<string, undefined> {
  const desired = lab.image
  return {
    kind: 'ec2-image',
    id: lab.name,
    probe: onOperator(async () => {
      const image = findPinnedImage(lab, await lab.account.groups.get())
      return image === undefined ? absent : present(image)
    }),
    diff(current) {
      const before = current.is === 'present' ? current.state : null
      if (before !== null && (desired === undefined || before === desired)) return []
      return [{ attribute: 'image', before, after: desired ?? { late: 'the newest Ubuntu 24.04' } }]
    },
    async apply() {
      const { account } = lab
      const { ImageId = '' } = desired === undefined ? await newestImage(lab) : await imageOf(lab, desired)
      const isAllHostsGroup = ({ group }: SecurityGroupInfo) => group === allHostsGroupName
      await waitUntilListed(
        lab,
        account.groups,
        groups => groups.some(isAllHostsGroup),
        `security group ${allHostsGroupName}`,
      )
      const allHostsGroup = requireOwned(lab, await account.groups.get()).find(isAllHostsGroup)
      if (!allHostsGroup) throw new Error('the security group "all", whose tag holds the image ID, is missing')
      const tags = { Resources: [allHostsGroup.id], Tags: tagList({ [imageTag]: ImageId }) }
      await account.call('createTags', api => api.createTags(tags))
      await waitUntilListed(lab, account.groups, groups => findPinnedImage(lab, groups) === ImageId, 'image tag')
    },
  }
}

export const findPinnedImage = (lab: Ec2Lab, groups: Awaited<ReturnType<Ec2Lab['account']['groups']['get']>>) =>
  requireOwned(lab, groups).find(({ group }) => group === allHostsGroupName)?.image

/** Returns the image for new hosts, whether it is pinned yet or not. Requested once per run. */
export async function resolveImage(lab: Ec2Lab): Promise<Image> {
  const known = lab.image ?? findPinnedImage(lab, await lab.account.groups.get())
  return known === undefined ? newestImage(lab) : imageOf(lab, known)
}

const newestImage = (lab: Ec2Lab): Promise<Image> => lab.once('newest image', () => findNewest(lab))
export const imageOf = (lab: Ec2Lab, id: string): Promise<Image> => lab.once(id, () => describeImage(lab, id))

async function findNewest(lab: Ec2Lab): Promise<Image> {
  const { account } = lab
  const architecture = labArchitecture(lab)
  const namePattern = `ubuntu/images/hvm-ssd-gp3/ubuntu-noble-24.04-${architecture}-server-*`
  const spec = {
    Owners: [canonicalAccountId(account.region)],
    Filters: [
      { Name: 'name', Values: [namePattern] },
      { Name: 'architecture', Values: [ec2Architectures[architecture]] },
      { Name: 'state', Values: ['available'] },
    ],
  }
  const { Images = [] } = await account.call('describeImages', api => api.describeImages(spec))
  const [latest] = [...Images].sort((one, other) => (other.CreationDate ?? '').localeCompare(one.CreationDate ?? ''))
  if (latest) return latest
  throw imageError(
    account.region,
    `Canonical has no image called ${namePattern}`,
    'Set `image` under `ec2` in the inventory to your own AMI. ' +
      'If the account has a list of allowed images (Allowed AMIs), images from other accounts are hidden.',
  )
}

async function describeImage(lab: Ec2Lab, image: string): Promise<Image> {
  const { region } = lab.account
  const { Images = [] } = await lab.account
    .call('describeImages', api => api.describeImages({ ImageIds: [image] }))
    .catch(error => {
      if (isServiceError(error, /^InvalidAMIID\.(NotFound|Unavailable)$/)) return { Images: [] }
      throw error
    })
  const [found] = Images
  if (!found)
    throw imageError(region, `there is no image ${image}, or it is unavailable`, await adviseOnImage(lab, image))
  const architecture = ec2Architectures[labArchitecture(lab)]
  if ((found.Architecture ?? architecture) === architecture) return found
  const cause = `${image} is for ${found.Architecture}, and the lab's hosts are ${architecture}`
  throw imageError(region, cause, await adviseOnImage(lab, image))
}

/**
 * Advice for a missing image. A lab keeps its image when the inventory names none, so the user has to name another one.
 */
async function adviseOnImage(lab: Ec2Lab, image: string): Promise<string> {
  if (findPinnedImage(lab, await lab.account.groups.get()) !== image)
    return 'AMI IDs differ between regions: correct `image` under `ec2` in the inventory, or leave it out.'
  const latest = await newestImage(lab).catch(() => undefined)
  const suggestion = latest?.ImageId === undefined ? '' : `, such as ${latest.ImageId}, the newest Ubuntu 24.04`
  return (
    `The lab was made from this image. For new hosts, set another \`image\` under \`ec2\` ` +
    `in the inventory${suggestion}; existing hosts are not changed.`
  )
}

const imageError = (region: string, cause: string, next: string): AndamioError =>
  new AndamioError({
    code: 'ec2-image-unknown',
    message: 'There is no such image in this region',
    place: `EC2 in ${region}`,
    cause,
    next,
  })

/** Resource kinds whose first-boot state is the same on Debian 12, where it was recorded, and Ubuntu 24.04. */
const sameOnUbuntu = ['apt-repository', 'assertion', 'command', 'hostname', 'nfs-export', 'swap']

/**
 * Predicts probe results for an instance that does not exist yet. Ubuntu's image was never recorded: whatever the local
 * hosts' image lacks is absent there too, and a few kinds have the same state. The rest (loaded modules, kernel
 * settings, /etc/hosts) stays unknown until the host exists.
 */
export function predictInstanceProbe(
  host: string,
  kind: string,
  id: string,
  isCustomImage = false,
): Answer<Json> | undefined {
  // A new host serves the delivered key and has no expiry timer.
  if (kind === 'own-host-key' || isExpiryTimer(id)) return absent
  // Nothing is known about a custom image, and Ubuntu ships its own version of this package.
  if (isCustomImage || id === 'open-iscsi') return undefined
  const answer = predictFirstBootProbe(host, kind, id)
  return answer?.is === 'absent' || sameOnUbuntu.includes(kind) ? answer : undefined
}
