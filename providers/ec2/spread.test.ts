import { expect, test } from 'vitest'
import { absent } from '../../engine/resource/resource.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { createTestContext } from '../testing/context.ts'
import type { Ec2Api } from './api.ts'
import { Journal } from './journal.ts'
import { describeInstance } from './launch.ts'
import { ec2Provider } from './provider.ts'
import { realClock } from './retry.ts'
import { sdkError } from './testing/error-responses.ts'

const state = useEmptyFolder()

const offered = {
  'us-east-1a': ['t3.medium'],
  'us-east-1b': ['t3a.medium'],
  'us-east-1c': ['t3.medium', 't3a.medium'],
  'us-east-1d': ['t3.medium'],
  'us-east-1-bos-1a': ['t3.medium', 't3a.medium'],
}
const would = () => Promise.reject(sdkError('DryRunOperation'))

/** Plans a new lab whose hosts are all in the group that is spread. Returns its subnets and the zones of its hosts. */
async function plan(names: readonly string[], settings: object = {}) {
  const api = {
    describeInstances: async () => ({}),
    describeKeyPairs: async () => ({}),
    describeSecurityGroups: async () => ({}),
    describeImages: async () => ({ Images: [{ ImageId: 'ami-1' }] }),
    describeVpcs: async () => ({ Vpcs: 'network' in settings ? [] : [{ VpcId: 'vpc-default' }] }),
    describeSubnets: async () => ({
      Subnets: 'network' in settings ? [] : Object.keys(offered).map(AvailabilityZone => ({ AvailabilityZone })),
    }),
    describeInstanceTypeOfferings: async () => ({
      InstanceTypeOfferings: Object.entries(offered).flatMap(([Location, types]) =>
        types.map(InstanceType => ({ Location, InstanceType })),
      ),
    }),
    createVpc: would,
    createSecurityGroup: would,
    runInstances: would,
  }
  const sizes = Object.fromEntries(names.map(name => [name, { type: 't3.medium', otherTypes: ['t3a.medium'] }]))
  const context = createTestContext('ec2', sizes, { region: 'us-east-1', ...settings }, state)
  const provider = ec2Provider(context, { table: [], spread: ['all'], open: () => api as unknown as Ec2Api })
  expect(await provider.findBlockers?.()).toEqual([])
  const { shared, hosts } = provider.create()
  const changes = [...hosts.values()].flatMap(([instance]) => instance?.diff(absent, { change: () => false }) ?? [])
  return {
    subnets: shared.flatMap(({ kind, id }) => (/^ec2-(subnet|vpc-range)$/.test(kind) ? id : [])),
    zones: changes.flatMap(({ attribute, after }) => (attribute === 'zone' ? after : [])),
  }
}

test("hosts go to the zones that offer the type of the price's estimate, and to no Local Zone", async () => {
  expect(await plan(['a', 'b', 'c', 'd'])).toEqual({
    subnets: [],
    zones: ['us-east-1c', 'us-east-1a', 'us-east-1d', 'us-east-1c'],
  })
})

test("the lab's own network gets a subnet only in the zones that are used, outside its first range", async () => {
  expect(await plan(['a', 'b'], { network: '10.60.0.0/24' })).toEqual({
    subnets: ['test', '100.64.0.0/19', 'us-east-1c'],
    zones: ['us-east-1a', 'us-east-1c'],
  })
  expect((await plan(['a', 'b'], { network: '100.64.0.0/24' })).subnets).toContain('100.65.0.0/19')
})

test('a group of one host is not spread', async () => {
  expect(await plan(['a'], { network: '10.60.0.0/24' })).toEqual({ subnets: ['test'], zones: [] })
})

test('a host that a killed run has requested keeps its zone, although EC2 does not list it yet', async () => {
  const journal = new Journal(state, realClock)
  journal.initialize()
  journal.recordAttempt(describeInstance('c'), 0, 'us-east-1c')
  expect((await plan(['a', 'b', 'c'])).zones).toEqual(['us-east-1a', 'us-east-1d', 'us-east-1c'])
})
