import { beforeEach, expect, test } from 'vitest'
import type { Provider } from '../../engine/provider/provider.ts'
import type { Change, Emit } from '../../engine/report/events.ts'
import { absent } from '../../engine/resource/resource.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { createTestContext } from '../testing/context.ts'
import type { Ec2Api } from './api.ts'
import { Journal } from './journal.ts'
import { ec2Provider } from './provider.ts'
import { diskTag, groupTag, hostTag, idTag, labTag, tagList } from './resource-info.ts'
import { realClock } from './retry.ts'

const state = useEmptyFolder()
let id: string
beforeEach(() => {
  const journal = new Journal(state, realClock)
  journal.initialize()
  id = journal.id ?? ''
})

interface There {
  /** Network of the lab's security groups. */
  readonly groupsIn?: string
  /** A network with the lab's tags. */
  readonly own?: string
  /** Address range, and zone of the subnet. */
  readonly cidr?: string
  readonly zone?: string
  /** Disk size at the instance's creation. */
  readonly disk?: string
  /** Id of the lab that owns all this. */
  readonly lab?: string
  /** Type of the only instance; null for none. */
  readonly type?: string | null
}

/** An account whose default network is vpc-default, with vpc-mine and a subnet in each. */
function account({ groupsIn, own, cidr, zone = 'eu-west-1a', disk, lab = id, type = 't3.medium' }: There): Ec2Api {
  const made = disk === undefined ? {} : { [diskTag]: disk }
  const Tags = tagList({ [labTag]: 'test', [idTag]: lab, [hostTag]: 'cp', [groupTag]: 'all', ...made })
  const ofTheLab = own === undefined ? [] : [{ VpcId: own, CidrBlock: cidr, Tags }]
  const Placement = { AvailabilityZone: zone }
  const State = { Name: 'running' } as const
  const instance = (InstanceType: string) => ({ InstanceId: 'i-1', InstanceType, State, Placement, Tags })
  const answers: Readonly<Record<string, (spec: never) => object>> = {
    describeInstances: () => ({ Reservations: [{ Instances: type === null ? [] : [instance(type)] }] }),
    describeKeyPairs: () => ({}),
    describeSecurityGroups: () => ({
      SecurityGroups: groupsIn === undefined ? [] : [{ GroupId: 'sg-1', VpcId: groupsIn, Tags }],
    }),
    describeSubnets: ({ SubnetIds }: { SubnetIds?: string[] }) => ({
      Subnets: SubnetIds
        ? [{ SubnetId: SubnetIds[0], VpcId: SubnetIds[0]?.replace('subnet', 'vpc') }]
        : ofTheLab.map(({ VpcId }) => ({ SubnetId: 'subnet-own', VpcId, ...Placement, Tags })),
    }),
    describeVpcs: ({ Filters }: { Filters: { Name: string }[] }) => ({
      Vpcs: Filters[0]?.Name === 'is-default' ? [{ VpcId: 'vpc-default' }] : ofTheLab,
    }),
  }
  const calls = Object.entries(answers).map(([name, answer]) => [name, async (spec: never) => answer(spec)])
  return Object.fromEntries(calls) as Ec2Api
}

const provider = (there: There, settings: object = {}, size: object = {}, notices: string[] = []): Provider => {
  const hosts = { cp: { type: 't3.medium', ...size } }
  const context = createTestContext('ec2', hosts, { region: 'eu-west-1', ...settings }, state)
  const emit: Emit = event => void (event.type === 'notice' && notices.push(event.text))
  return ec2Provider({ ...context, emit }, { table: [], open: () => account(there) })
}

test.each([
  ['a VPC of its own', { groupsIn: 'vpc-default' }, { network: '10.60.0.0/24' }],
  ['vpc-mine', { groupsIn: 'vpc-default' }, { subnet: 'subnet-mine' }],
  ['vpc-mine', { groupsIn: 'vpc-default' }, { vpc: 'vpc-mine' }],
  ['vpc-default', { groupsIn: 'vpc-own', own: 'vpc-own' }, {}],
  ['vpc-mine', { groupsIn: 'vpc-own', own: 'vpc-own' }, { subnet: 'subnet-mine' }],
])('a lab does not move to %s, even without missing hosts, and --check says so', async (to, there, settings) => {
  const refused = {
    code: 'ec2-network-differs',
    message: `The lab is in the VPC ${there.groupsIn}, and the inventory wants ${to}`,
  }
  for (const type of [null, 't3.medium'])
    expect(await provider({ ...there, type }, settings).findBlockers?.()).toMatchObject([refused])
  await expect(provider(there, settings).preflight()).rejects.toMatchObject({ failure: refused })
})

test.each([
  [{ groupsIn: 'vpc-default' }, {}],
  [{ groupsIn: 'vpc-mine' }, { subnet: 'subnet-mine' }],
  [{ groupsIn: 'vpc-mine' }, { vpc: 'vpc-mine', subnet: 'subnet-mine' }],
  [{ groupsIn: 'vpc-own', own: 'vpc-own' }, { network: '10.60.0.0/24' }],
  [{}, { network: '10.60.0.0/24' }],
])('a lab that stays in its network is accepted: %o, %o', async (there, settings) => {
  expect(await provider(there, settings).findBlockers?.()).toEqual([])
  await provider(there, settings).preflight()
})

test.each([
  ["The lab's network is 10.60.0.0/24, and the inventory wants 10.61.0.0/24", { network: '10.61.0.0/24' }],
  [
    "The lab's subnet is in eu-west-1a, and the inventory wants eu-west-1b",
    { network: '10.60.0.0/24', zones: ['eu-west-1b'] },
  ],
])("%s: a lab's own network keeps its addresses and its zone", async (message, settings) => {
  const there = { groupsIn: 'vpc-own', own: 'vpc-own', cidr: '10.60.0.0/24' }
  expect(await provider(there, settings).findBlockers?.()).toMatchObject([{ code: 'ec2-network-differs', message }])
  const same = { network: '10.60.0.0/24', zones: ['eu-west-1a'] }
  expect(await provider(there, same).findBlockers?.()).toEqual([])
})

test('another lab of this name is the only problem reported if the account has nothing of ours', async () => {
  const there = { groupsIn: 'vpc-default', lab: 'theirs' }
  const taken = {
    code: 'lab-name-taken',
    message: 'The account has a lab test in eu-west-1, which was not made from this state folder',
    cause: expect.stringMatching(
      /^i-1 carries andamio:id=theirs, and .*ec2\.json has the id \w+, which no resource has$/,
    ),
    next: expect.stringContaining('XDG_STATE_HOME'),
  }
  const [here, elsewhere] = [provider(there), provider(there, { network: '10.60.0.0/24' })]
  expect(await here.findNameConflict?.()).toMatchObject(taken)
  for (const one of [here, elsewhere]) expect(await one.findBlockers?.()).toMatchObject([taken])
  await expect(here.preflight()).rejects.toMatchObject({ failure: taken })
  expect(await provider({ ...there, lab: id }).findNameConflict?.()).toBeUndefined()
})

test('things that only have the name of the lab are neither found nor removed', async () => {
  const theirs = provider({ groupsIn: 'vpc-default', lab: 'theirs' })
  expect(await theirs.find()).toEqual(new Map([['cp', { is: 'absent' }]]))
  const { shared, hosts } = theirs.destroy()
  expect([...hosts.keys()]).toEqual(['cp'])
  const removes = [...(hosts.get('cp') ?? []), ...shared].filter(one => /^ec2-(instance|rules|security)/.test(one.kind))
  expect(removes.map(({ kind, id }) => `${kind} ${id}`)).toEqual([
    ...['ec2-instance cp', 'ec2-rules all', 'ec2-security-group all'],
  ])
  for (const { probe } of removes) expect(await (probe.of === 'api' && probe.read(undefined))).toEqual({ is: 'absent' })
})

test('a host keeps its type, and a message says so; any of the allowed types is fine', async () => {
  const noticesOf = async (size: object, there: There = {}) =>
    (await provider(there, {}, size).unappliedDifferences?.()) ?? ['no answer']
  expect(await noticesOf({})).toEqual([])
  expect(await noticesOf({ type: 't3a.medium', otherTypes: ['t3.medium'] })).toEqual([])
  expect(await noticesOf({ type: 't3.large' }, { lab: 'another' })).toEqual([])
  expect(await noticesOf({ type: 't3.large' }, { type: null })).toEqual([])
  const [sentence = '', ...more] = await noticesOf({ type: 't3.large', otherTypes: ['t3a.large'] })
  expect(more).toEqual([])
  expect(sentence).toMatch(/^cp stays t3\.medium; the inventory says t3\.large\./)
  expect(sentence).toContain('npx zx playbooks/up.mjs --inventory test.yaml')
  expect(sentence).toMatch(/--instance-ids? i-1 /)
})

test('a different disk size or zone is reported too', async () => {
  const noticesOf = async (there: There, settings: object, size: object) =>
    (await provider({ cidr: 'none', ...there }, settings, size).unappliedDifferences?.()) ?? ['no answer']
  expect(await noticesOf({ disk: '20' }, { zones: ['eu-west-1b', 'eu-west-1a'] }, {})).toEqual([])
  // Made by an earlier version, without the tag.
  expect(await noticesOf({}, {}, { disk: '50G' })).toEqual([])
  expect(await noticesOf({ disk: '20' }, {}, { disk: '50G' })).toEqual([
    expect.stringMatching(/^cp keeps its original 20 GiB .*inventory says 50\. .*--size 50 .*andamio:disk,Value=50/),
  ])
  expect(await noticesOf({ disk: '20' }, {}, { disk: '10G' })).toEqual([expect.stringContaining('cannot shrink')])
  expect(await noticesOf({}, { zones: ['eu-west-1b'] }, {})).toEqual([
    expect.stringMatching(/^cp stays in eu-west-1a; the inventory says eu-west-1b\. .*all data on it lost/),
  ])
})

test('a private network as source of traffic from the internet gives a warning', async () => {
  const warned = async (settings: object) => {
    const notices: string[] = []
    await provider({ groupsIn: 'vpc-mine' }, { subnet: 'subnet-mine', ...settings }, {}, notices).findBlockers?.()
    return notices.map(text => text.split(' ')[0])
  }
  expect(await warned({ operators: '10.0.0.0/8', clients: '192.168.1.0/24' })).toEqual(['`operators`', '`clients`'])
  expect(await warned({ operators: '203.0.113.7/32' })).toEqual([])
  expect(await warned({ operators: '10.0.0.0/8', jump: ['admin@bastion.example'] })).toEqual([])
})

test('a check shows disk and place of a missing host, and the addresses of a missing network', async () => {
  const settings = { network: '10.60.0.0/24', zones: ['eu-west-1b'] }
  const { shared, hosts } = provider({}, settings, { disk: '50G' }).create()
  const plan = [...shared, ...(hosts.get('cp') ?? [])].flatMap(({ kind, diff }) => {
    const changes: readonly Change[] = /^ec2-(instance|vpc)$/.test(kind) ? diff(absent, { change: () => false }) : []
    return changes.map(({ attribute, after }) => [attribute, after])
  })
  expect(plan).toContainEqual(['disk', '50 GiB'])
  expect(plan).toContainEqual(['zone', 'eu-west-1b'])
  expect(plan).toContainEqual(['addresses', '10.60.0.0/24'])
})

test('unknown entries of a missing host are explained once, and only if there are any', () => {
  const notices: string[] = []
  const { pristine, estimate } = provider({}, {}, {}, notices)
  expect(pristine('cp', 'own-host-key', 'cp')).toEqual(absent)
  expect(notices).toEqual([])
  for (const host of ['cp', 'nfs']) expect(pristine(host, 'kernel-modules', 'kubernetes')).toBeUndefined()
  expect(notices).toEqual([
    expect.stringMatching(/^No host with this image was set up yet, .* The first up records them/),
  ])
  expect(estimate?.()).toMatch(
    /^A new lab of test\.yaml would cost about 0\.0\d USD an hour, .* until it is removed\.$/,
  )
})

test('what cannot work on EC2 is refused for a new lab, and only a warning for one that runs', async () => {
  const unsupported = { code: 'ec2-no-metallb', message: 'No MetalLB', next: 'Remove it.' }
  const warnings: string[] = []
  const emit: Emit = event => void (event.type === 'notice' && warnings.push(event.text))
  const context = { ...createTestContext('ec2', { cp: { type: 't3.medium' } }, { region: 'eu-west-1' }, state), emit }
  const findBlockers = (there: There) =>
    ec2Provider(context, { table: [], open: () => account(there), unsupported }).findBlockers?.()
  expect(await findBlockers({})).toEqual([])
  expect(warnings).toEqual(['No MetalLB. Remove it.'])
  expect(await findBlockers({ type: null })).toContainEqual(unsupported)
})

test('a host that got one of its other types is named and priced as that type', async () => {
  const size = { otherTypes: ['c7i-flex.large'] }
  const describe = async (lab: Provider) => {
    await lab.find()
    return { type: lab.instanceType?.('cp'), price: lab.describeTerms?.().price }
  }
  const asked = await describe(provider({ type: null }, {}, { type: 'c7i-flex.large' }))
  expect(await describe(provider({ type: 'c7i-flex.large' }, {}, size))).toEqual(asked)
  expect(asked.type).toBe('c7i-flex.large')
  expect(await describe(provider({ type: null }, {}, size))).toEqual({
    type: 't3.medium',
    price: expect.stringContaining('if only other types are available'),
  })
})
