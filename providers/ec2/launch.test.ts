import { expect, test } from 'vitest'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { labLayout } from '../../engine/state/layout.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { createTestContext } from '../testing/context.ts'
import type { Ec2Api } from './api.ts'
import { createBootstrapKey } from './host-key.ts'
import { Journal } from './journal.ts'
import { describeInstance, describePlacementError } from './launch.ts'
import { ec2Provider } from './provider.ts'
import { groupTag, hostTag, idTag, imageTag, labTag, tagList } from './resource-info.ts'
import { type Clock, realClock } from './retry.ts'
import { serviceError } from './service-error.ts'
import { type Ec2ErrorCode, organizationDenial, sdkError } from './testing/error-responses.ts'

const place = { type: 't3.small', zone: 'eu-west-1a' }
const asThrown = (code: Ec2ErrorCode, ...names: string[]) =>
  serviceError(sdkError(code, ...names), 'runInstances', 'eu-west-1')

test('another placement is tried if AWS lacks capacity or does not support this one', () => {
  const full = asThrown('InsufficientInstanceCapacity', place.type, place.zone)
  expect(describePlacementError(full, place)).toBe('AWS has no capacity for t3.small in eu-west-1a')
  const noAddress = asThrown('InsufficientFreeAddressesInSubnet')
  expect(describePlacementError(noAddress, place)).toBe('eu-west-1a has no free address')
  expect(
    describePlacementError(asThrown('Unsupported', place.type, place.zone), { type: 't3.small', zone: undefined }),
  ).toMatch(/^AWS refuses t3\.small: Your requested instance type \(t3\.small\) is not supported .*[^.]$/)
  expect(describePlacementError(asThrown('VcpuLimitExceeded'), place)).toBeUndefined()
  expect(describePlacementError(new Error('Unsupported'), place)).toBeUndefined()
})

const state = useEmptyFolder()

/** A clock that advances only when something sleeps. */
function clock(): Clock {
  let now = Date.parse('2026-11-21T12:00:00Z')
  return {
    ...realClock,
    now: () => now,
    monotonic: () => now,
    sleep: async milliseconds => {
      now += milliseconds
    },
  }
}

type Spec = Readonly<Record<string, unknown>>

/** A lab with a security group, an image and a key pair. Returns its resources and the requests. */
function labWith(
  answers: Readonly<Record<string, (spec: Spec) => object>>,
  settings: object = {},
  keepsData: readonly string[] = [],
) {
  const time = clock()
  const journal = new Journal(state, time)
  journal.initialize()
  const marks = { [labTag]: 'test', [idTag]: journal.id ?? '' }
  const group = { GroupId: 'sg-1', VpcId: 'vpc-1', Tags: tagList({ ...marks, [groupTag]: 'all', [imageTag]: 'ami-1' }) }
  const calls: (readonly [name: string, spec: Spec])[] = []
  const all: typeof answers = {
    describeInstances: () => ({}),
    describeSecurityGroups: () => ({ SecurityGroups: [group] }),
    describeImages: () => ({ Images: [{ ImageId: 'ami-1' }] }),
    describeVpcs: () => ({ Vpcs: [{ VpcId: 'vpc-1', Tags: tagList(marks) }] }),
    ...answers,
  }
  const api = Object.entries(all).map(([name, answer]) => [
    name,
    async (spec: Spec) => {
      calls.push([name, spec])
      const result = answer(spec)
      if (result instanceof Error) throw result
      return result
    },
  ])
  const context = createTestContext('ec2', { cp: place }, { region: 'eu-west-1', ...settings }, state)
  const inventory = { ...context.lab, hosts: context.lab.hosts.map(host => ({ ...host, groups: ['storage'] })) }
  const provider = ec2Provider(
    { ...context, lab: inventory },
    {
      table: [],
      keepsData,
      clock: time,
      open: () => Object.fromEntries(api) as Ec2Api,
    },
  )
  const { shared, hosts } = provider.create()
  const resource = (kind: string): AnyResource => {
    const found = [...shared, ...(hosts.get('cp') ?? [])].find(one => one.kind === kind)
    if (!found) throw new Error(`there is no ${kind}`)
    return found
  }
  const requestsOf = (name: string) => calls.flatMap(([called, spec]) => (called === name ? spec : []))
  return {
    journal,
    time,
    marks,
    provider,
    requestsOf,
    apply: (kind: string) => resource(kind).apply(undefined as never, { is: 'absent' }),
  }
}

test('if the instance of an earlier request has ended, a new one is requested with another token', async () => {
  const ended = { InstanceId: 'i-1', State: { Name: 'terminated' } }
  const tokens = new Set<unknown>()
  const { journal, requestsOf, apply } = labWith({
    runInstances: ({ ClientToken }) => {
      tokens.add(ClientToken)
      return tokens.size === 1 ? sdkError('IdempotentInstanceTerminated') : { Instances: [{ InstanceId: 'i-2' }] }
    },
    describeInstances: () => ({ Reservations: [{ Instances: [ended] }] }),
  })
  // A run was killed after its request.
  createBootstrapKey('cp', labLayout(state).host('cp'))
  journal.recordNewRequest(describeInstance('cp'))
  await apply('ec2-instance')
  expect(requestsOf('runInstances')).toHaveLength(2)
  expect(tokens.size).toBe(2)
})

test.each([
  ['cp', ['storage'], true],
  ['cp', [], undefined],
  ['retired', ['storage'], undefined],
])(
  'the removal of %s with %j skips the shutdown, in which NFS clients would hang: %s',
  async (host, storage, skips) => {
    let Name = 'running'
    const lab = labWith(
      {
        describeInstances: () => {
          const Tags = tagList({ ...marks, [hostTag]: host })
          return { Reservations: [{ Instances: [{ InstanceId: 'i-1', State: { Name }, Tags }] }] }
        },
        terminateInstances: () => {
          Name = 'terminated'
          return {}
        },
      },
      {},
      storage,
    )
    const marks: Readonly<Record<string, string>> = lab.marks
    await lab.provider.find()
    const [removal] = lab.provider.destroy().hosts.get(host) ?? []
    await removal?.apply(undefined as never, { is: 'absent' })
    expect(lab.requestsOf('terminateInstances')).toEqual([{ InstanceIds: ['i-1'], SkipOsShutdown: skips }])
  },
)

test.each([
  ['running', /has instances in eu-west-1.*first run .*down/s],
  ['terminated', /may allow only one region/],
])("a service control policy's denial, in a lab with a %s instance", async (Name, advice) => {
  const { code, message } = organizationDenial('RunInstances')
  const lab = labWith({
    describeInstances: () => {
      const Tags = tagList({ ...marks, [hostTag]: 'other' })
      return { Reservations: [{ Instances: [{ InstanceId: 'i-1', State: { Name }, Tags }] }] }
    },
    runInstances: () => Object.assign(new Error(message), { name: code, $metadata: { httpStatusCode: 403 } }),
  })
  const marks: Readonly<Record<string, string>> = lab.marks
  await expect(lab.apply('ec2-instance')).rejects.toMatchObject({ failure: { next: expect.stringMatching(advice) } })
})

test('a call that does not know a new resource yet is repeated', async () => {
  let unknown = 3
  const { requestsOf, apply } = labWith({
    runInstances: () =>
      unknown-- > 0 ? sdkError('InvalidGroup.NotFound', 'sg-1') : { Instances: [{ InstanceId: 'i-1' }] },
  })
  await apply('ec2-instance')
  expect(requestsOf('runInstances')).toHaveLength(4)

  const never = labWith({ runInstances: () => sdkError('InvalidKeyPair.NotFound', 'andamio-test') })
  await expect(never.apply('ec2-instance')).rejects.toMatchObject({ failure: { code: 'ec2-not-shown' } })
})

test('a missing subnet is waited for if the lab made it, and refused if the inventory names it', async () => {
  const runInstances = () => sdkError('InvalidSubnetID.NotFound', 'subnet-1')
  const made: ReturnType<typeof labWith> = labWith(
    {
      runInstances,
      describeSubnets: () => ({ Subnets: [{ SubnetId: 'subnet-1', VpcId: 'vpc-1', Tags: tagList(made.marks) }] }),
    },
    { network: '10.60.0.0/24' },
  )
  await expect(made.apply('ec2-instance')).rejects.toMatchObject({ failure: { code: 'ec2-not-shown' } })
  const named = labWith({ runInstances }, { subnet: 'subnet-1' })
  await expect(named.apply('ec2-instance')).rejects.toMatchObject({ failure: { code: 'ec2-subnet-elsewhere' } })
  expect(named.requestsOf('runInstances')).toHaveLength(1)
})

test('the subnet of the own network of the lab is created in a zone that has the types', async () => {
  const Subnets: object[] = []
  const lab: ReturnType<typeof labWith> = labWith(
    {
      describeSubnets: () => ({ Subnets }),
      describeInstanceTypeOfferings: () => ({
        InstanceTypeOfferings: ['c', 'b'].map(zone => ({ Location: `eu-west-1${zone}`, InstanceType: place.type })),
      }),
      createSubnet: () => {
        Subnets.push({ SubnetId: 'subnet-1', VpcId: 'vpc-1', Tags: tagList(lab.marks) })
        return {}
      },
    },
    { network: '10.60.0.0/24' },
  )
  await lab.apply('ec2-subnet')
  expect(lab.requestsOf('createSubnet')).toMatchObject([{ CidrBlock: '10.60.0.0/24', AvailabilityZone: 'eu-west-1b' }])
})

test.each([
  ['InsufficientInstanceCapacity', { network: '10.60.0.0/24' }, /`otherTypes`/],
  ['Unsupported', { subnet: 'subnet-1' }, /describe-instance-type-offerings/],
] as const)('%s: hosts in one subnet get no advice to use another zone', async (code, settings, next) => {
  const lab: ReturnType<typeof labWith> = labWith(
    {
      runInstances: () => sdkError(code, place.type, place.zone),
      describeSubnets: () => ({ Subnets: [{ SubnetId: 'subnet-1', VpcId: 'vpc-1', Tags: tagList(lab.marks) }] }),
    },
    settings,
  )
  const failure = { next: expect.stringMatching(next) }
  await expect(lab.apply('ec2-instance')).rejects.toMatchObject({ failure })
})
