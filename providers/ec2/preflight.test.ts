import { expect, test, vi } from 'vitest'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { createTestContext } from '../testing/context.ts'
import type { Ec2Api } from './api.ts'
import { Journal } from './journal.ts'
import { ec2Provider } from './provider.ts'
import { diskTag, groupTag, hostTag, idTag, imageTag, labTag, tagList } from './resource-info.ts'
import { realClock } from './retry.ts'
import { sdkError } from './testing/error-responses.ts'

const state = useEmptyFolder()

type Spec = Readonly<Record<string, unknown>>

const subnet = 'subnet-0123456789abcdef0'
const image = 'ami-0123456789abcdef0'
const noSubnet = sdkError('InvalidSubnetID.NotFound', subnet)
const noImage = sdkError('InvalidAMIID.NotFound', image)
const forbidden = sdkError('UnauthorizedOperation')
const would = sdkError('DryRunOperation')

/** An account with a network and an image, and nothing of the lab. Fails on every real change. */
const fits: Readonly<Record<string, (spec: Spec) => object>> = {
  describeInstances: () => ({}),
  describeKeyPairs: () => ({}),
  describeSecurityGroups: () => ({}),
  describeVpcs: () => ({ Vpcs: [{ VpcId: 'vpc-1' }] }),
  describeImages: () => ({ Images: [{ ImageId: image }] }),
  createSecurityGroup: () => would,
  runInstances: () => would,
}

function inAccount(answers: typeof fits, settings: object = {}, types = ['t3.micro', 't3.small']) {
  const calls: string[] = []
  const asked = (name: string, answer: (spec: Spec) => object) => async (spec: Spec) => {
    calls.push(name)
    if (!name.startsWith('describe') && spec.DryRun !== true) throw new Error(`${name} would make something`)
    const result = answer(spec)
    if (result instanceof Error) throw result
    return result
  }
  const api = Object.entries({ ...fits, ...answers }).map(([name, answer]) => [name, asked(name, answer)])
  const hosts = Object.fromEntries(types.map((type, i) => [`h${i}`, { type }]))
  const provider = ec2Provider(createTestContext('ec2', hosts, { region: 'eu-west-1', ...settings }, state), {
    table: [],
    open: () => Object.fromEntries(api) as Ec2Api,
  })
  return { provider, calls }
}

test.each([
  ['nothing', {}, {}, []],
  ['a subnet', { describeSubnets: () => noSubnet, runInstances: () => noSubnet }, { subnet }, ['ec2-subnet-elsewhere']],
  ['an image', { describeImages: () => noImage }, { image }, ['ec2-image-unknown']],
  [
    'all at once',
    { describeSubnets: () => noSubnet, describeImages: () => noImage },
    { subnet, image },
    ['ec2-subnet-elsewhere', 'ec2-image-unknown'],
  ],
  [
    'each permission',
    { createSecurityGroup: () => forbidden, runInstances: () => forbidden },
    {},
    ['ec2-not-permitted', 'ec2-not-permitted'],
  ],
  [
    'each type',
    {
      runInstances: ({ InstanceType }: Spec) => sdkError('InvalidParameterValue', String(InstanceType)),
    },
    {},
    ['ec2-type-unknown', 'ec2-type-unknown'],
  ],
  ['a look', { describeVpcs: () => forbidden }, { network: '10.60.0.0/24' }, ['ec2-not-permitted']],
  ['a network', { describeVpcs: () => ({}), runInstances: () => sdkError('MissingInput') }, {}, ['ec2-no-network']],
])('AWS refuses %s: --check reports every error of the preflight', async (_, answers, settings, codes) => {
  const foreseen = await inAccount(answers, settings).provider.findBlockers?.()
  expect(foreseen?.map(({ code }) => code)).toEqual(codes)
  const real = inAccount(answers, settings).provider.preflight()
  if (codes.length === 0) await real
  else await expect(real).rejects.toMatchObject({ failure: foreseen?.[0] })
})

test('a run with all permissions tests them once', async () => {
  const { provider, calls } = inAccount({})
  await provider.preflight()
  const asked = calls.filter(name => !name.startsWith('describe'))
  expect(asked).toEqual(['createSecurityGroup', 'runInstances', 'runInstances'])
  expect(await provider.findBlockers?.()).toEqual([])
  expect(calls.filter(name => !name.startsWith('describe'))).toEqual(asked)
})

test('no further requests are sent without valid credentials, or if another lab has the name', async () => {
  const expired = inAccount({ createSecurityGroup: () => sdkError('RequestExpired') })
  expect(await expired.provider.findBlockers?.()).toMatchObject([{ code: 'ec2-credentials-expired' }])
  expect(expired.calls).not.toContain('runInstances')
  const Tags = tagList({ [labTag]: 'test', [idTag]: 'another', [hostTag]: 'h0' })
  const another = inAccount({ describeSecurityGroups: () => ({ SecurityGroups: [{ GroupId: 'sg-1', Tags }] }) })
  const taken = { code: 'lab-name-taken', cause: expect.stringMatching(/sg-1 carries .*=another, .*has no lab id/) }
  expect(await another.provider.findBlockers?.()).toMatchObject([taken])
  await expect(another.provider.preflight()).rejects.toMatchObject({ failure: taken })
  expect(another.calls).not.toContain('runInstances')
})

test('the advice about a missing image depends on whether the inventory names one', async () => {
  const nextOf = async (settings: object) => {
    const { provider } = inAccount({ describeImages: () => ({ Images: [] }) }, settings)
    return (await provider.findBlockers?.())?.map(({ code, next }) => [code, /leave it out/.test(next ?? '')])
  }
  expect(await nextOf({ image })).toEqual([['ec2-image-unknown', true]])
  expect(await nextOf({})).toEqual([['ec2-image-unknown', false]])
})

test('the message about missing credentials names a missing profile', async () => {
  vi.stubEnv('AWS_PROFILE', 'nosuch')
  const missing = Object.assign(new Error('Could not load credentials'), { name: 'CredentialsProviderError' })
  const { provider } = inAccount({ describeImages: () => missing })
  expect(await provider.findBlockers?.()).toMatchObject([
    { code: 'ec2-no-credentials', cause: expect.stringMatching(/^Could not load credentials; AWS_PROFILE is nosuch:/) },
  ])
})

/** The request fields that policies check most. */
interface Trial {
  readonly MetadataOptions?: { readonly HttpTokens?: string }
  readonly BlockDeviceMappings?: readonly { readonly Ebs?: { readonly Encrypted?: boolean } }[]
  readonly TagSpecifications?: readonly { readonly ResourceType: string; readonly Tags: readonly object[] }[]
  readonly SecurityGroupIds?: readonly string[]
  readonly Placement?: { readonly AvailabilityZone?: string }
}

test('the dry run has the tokens, encryption and tags of the real request, for policies that check them', async () => {
  const asked: Trial[] = []
  const runInstances = (spec: Spec) => {
    const trial = spec as Trial
    asked.push(trial)
    const safe = trial.MetadataOptions?.HttpTokens === 'required' && trial.BlockDeviceMappings?.[0]?.Ebs?.Encrypted
    return safe ? would : sdkError('UnauthorizedOperation', 'RunInstances', 'instance/*')
  }
  expect(await inAccount({ runInstances }).provider.findBlockers?.()).toEqual([])
  const [{ TagSpecifications = [] } = {}] = asked
  expect(TagSpecifications.map(({ ResourceType }) => ResourceType)).toEqual(['instance', 'volume', 'network-interface'])
  const tags = ['Name', labTag, idTag, hostTag, diskTag]
  for (const { Tags } of TagSpecifications) expect(Tags.map(tag => (tag as { Key: string }).Key)).toEqual(tags)
})

test('a policy on security groups counts once the lab has its own, not while AWS checks the default one', async () => {
  const runInstances = () => sdkError('UnauthorizedOperation', 'RunInstances', 'security-group/sg-default')
  expect(await inAccount({ runInstances }).provider.findBlockers?.()).toEqual([])
  const journal = new Journal(state, realClock)
  journal.initialize()
  const Tags = tagList({ [labTag]: 'test', [idTag]: journal.id ?? '', [groupTag]: 'all' })
  const describeSecurityGroups = () => ({ SecurityGroups: [{ GroupId: 'sg-1', VpcId: 'vpc-1', Tags }] })
  const withOwn = ({ SecurityGroupIds }: Trial) => (SecurityGroupIds?.[0] === 'sg-1' ? runInstances() : would)
  const { provider } = inAccount({ describeSecurityGroups, runInstances: withOwn })
  expect(await provider.findBlockers?.()).toMatchObject([{ code: 'ec2-not-permitted' }])
})

test('a zone without the type is fine if another one in the inventory has it', async () => {
  const runInstances = (spec: Spec) => {
    const zone = (spec as Trial).Placement?.AvailabilityZone ?? ''
    return zone === 'eu-west-1b' ? would : sdkError('Unsupported', 't3.micro', zone)
  }
  const foreseen = (zones: string[]) => inAccount({ runInstances }, { zones }, ['t3.micro']).provider.findBlockers?.()
  expect(await foreseen(['eu-west-1a', 'eu-west-1b'])).toEqual([])
  expect(await foreseen(['eu-west-1a'])).toMatchObject([{ code: 'ec2-type-unknown' }])
})

test('a full subnet and a disk smaller than its image are found before anything is created', async () => {
  const inSubnet = (free: number) =>
    inAccount(
      {
        describeSubnets: () => ({
          Subnets: [
            { SubnetId: subnet, VpcId: 'vpc-1', AvailabilityZone: 'eu-west-1a', AvailableIpAddressCount: free },
          ],
        }),
        describeInstanceTypeOfferings: () => offers({ 'eu-west-1a': ['t3.micro', 't3.small'] }),
      },
      { subnet },
    ).provider.findBlockers?.()
  expect(await inSubnet(2)).toEqual([])
  expect(await inSubnet(1)).toMatchObject([
    { code: 'subnet-small', cause: expect.stringMatching(/^1 of its addresses/) },
  ])

  const BlockDeviceMappings = [{ DeviceName: '/dev/xvda', Ebs: { VolumeSize: 30 } }]
  const describeImages = () => ({ Images: [{ ImageId: image, RootDeviceName: '/dev/xvda', BlockDeviceMappings }] })
  const small = { code: 'ec2-refused', message: 'The disk of h0 is smaller than its image', next: /disk: 30G/ }
  expect(await inAccount({ describeImages }, { image }).provider.findBlockers?.()).toMatchObject([
    { ...small, next: expect.stringMatching(small.next) },
  ])
})

const offers = (zones: Readonly<Record<string, readonly string[]>>) => ({
  InstanceTypeOfferings: Object.entries(zones).flatMap(([Location, types]) =>
    types.map(InstanceType => ({ Location, InstanceType })),
  ),
})

test('the network of the lab is created in a zone that has a type for every host', async () => {
  const network = { network: '10.60.0.0/24' }
  const refusedWith = async (
    zones: Readonly<Record<string, readonly string[]>> | Error,
    settings: object = network,
  ) => {
    const { provider } = inAccount(
      {
        describeInstanceTypeOfferings: () => (zones instanceof Error ? zones : offers(zones)),
        describeSubnets: () => ({}),
        describeVpcs: () => ({}),
        createVpc: () => would,
      },
      settings,
    )
    return (await provider.findBlockers?.())?.map(({ code, cause }) => `${code}: ${cause}`)
  }
  expect(await refusedWith({ 'eu-west-1a': ['t3.micro', 't3.small'] })).toEqual([])
  expect(await refusedWith({ 'eu-west-1a': ['t3.micro'], 'eu-west-1b': ['t3.small'] })).toEqual([
    'ec2-type-unknown: eu-west-1a has t3.micro; eu-west-1b has t3.small',
  ])
  const named = { ...network, zones: ['eu-west-1e'] }
  expect(await refusedWith({ 'eu-west-1a': ['t3.micro', 't3.small'] }, named)).toEqual([
    'ec2-type-unknown: eu-west-1e has no t3.micro; eu-west-1a has t3.micro, t3.small',
  ])
  // Without this permission the check is skipped, as before.
  expect(await refusedWith(sdkError('UnauthorizedOperation'))).toEqual([])
})

test('a lab whose image is gone gets the name of another one; a newly named image is used', async () => {
  const journal = new Journal(state, realClock)
  journal.initialize()
  const Tags = tagList({ [labTag]: 'test', [idTag]: journal.id ?? '', [groupTag]: 'all', [imageTag]: image })
  const latest = 'ami-0fedcba9876543210'
  const answers: typeof fits = {
    describeSecurityGroups: () => ({ SecurityGroups: [{ GroupId: 'sg-1', VpcId: 'vpc-1', Tags }] }),
    describeImages: ({ ImageIds }) =>
      String(ImageIds) === image ? noImage : { Images: [{ ImageId: ImageIds ? String(ImageIds) : latest }] },
  }
  const next = expect.stringMatching(`set another .image. .*such as ${latest}, the newest Ubuntu 24\\.04`)
  for (const settings of [{}, { image }])
    expect(await inAccount(answers, settings).provider.findBlockers?.()).toMatchObject([
      { code: 'ec2-image-unknown', next },
    ])
  expect(await inAccount(answers, { image: latest }).provider.findBlockers?.()).toEqual([])
})
