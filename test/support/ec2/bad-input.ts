import assert from 'node:assert'
import { readdir } from 'node:fs/promises'
import { expect } from 'vitest'
import type { ResourceEnd } from '../../../engine/report/events.ts'
import { type ErrorResponse, errorResponse } from '../../../providers/ec2/testing/error-responses.ts'
import { figure, say } from '../log.ts'
import { accountState, createUntagged } from './account-state.ts'
import type { Faults } from './faults.ts'
import { ofArm } from './images.ts'
import { type Ran, type Rig, smallLab } from './rig.ts'

interface Bad {
  readonly what: string
  readonly code: string
  /** Text that the message or the cause must contain. */
  readonly names: RegExp
  readonly refuses?: readonly [action: string, ErrorResponse]
  readonly inventory?: string
  /** The error is found before anything is created. */
  readonly early?: true
}

const withSetting = (setting: string): string => smallLab.replace('ec2: { ', `ec2: { ${setting}, `)

const cases: readonly Bad[] = [
  {
    what: 'an expired token',
    code: 'ec2-credentials-expired',
    names: /expired/,
    refuses: ['DescribeInstances', errorResponse('RequestExpired')],
    early: true,
  },
  {
    what: 'unknown credentials',
    code: 'ec2-credentials-refused',
    names: /validate/,
    refuses: ['DescribeInstances', errorResponse('AuthFailure')],
    early: true,
  },
  {
    what: 'a missing permission to read',
    code: 'ec2-not-permitted',
    names: /ec2:DescribeInstances/,
    refuses: ['DescribeInstances', errorResponse('UnauthorizedOperation')],
    early: true,
  },
  {
    what: 'a missing permission to create hosts',
    code: 'ec2-not-permitted',
    names: /ec2:RunInstances/,
    refuses: ['RunInstances', errorResponse('UnauthorizedOperation', 'RunInstances', 'instance/*')],
    early: true,
  },
  {
    what: 'a missing permission to create a network',
    code: 'ec2-not-permitted',
    names: /ec2:CreateVpc/,
    refuses: ['CreateVpc', errorResponse('UnauthorizedOperation', 'CreateVpc', 'vpc/*')],
    inventory: withSetting('network: 10.60.0.0/24'),
    early: true,
  },
  {
    what: 'a region that the account has not enabled',
    code: 'ec2-credentials-refused',
    names: /subscribed/,
    refuses: ['DescribeInstances', errorResponse('OptInRequired')],
    early: true,
  },
  {
    what: 'the quota of networks',
    code: 'ec2-quota',
    names: /VPCs/,
    refuses: ['CreateVpc', errorResponse('VpcLimitExceeded')],
    inventory: withSetting('network: 10.60.0.0/24'),
  },
  {
    what: 'the quota of vCPUs',
    code: 'ec2-quota',
    names: /vCPU/,
    refuses: ['RunInstances', errorResponse('VcpuLimitExceeded')],
  },
  {
    what: 'the quota of security groups, after the first one',
    code: 'ec2-quota',
    names: /maximum/,
    refuses: ['AuthorizeSecurityGroupIngress', errorResponse('RulesPerSecurityGroupLimitExceeded')],
  },
  {
    what: 'a missing image',
    code: 'ec2-image-unknown',
    names: /ami-0ffffffffffffffff/,
    inventory: withSetting('image: ami-0ffffffffffffffff'),
    early: true,
  },
  {
    what: 'an image for ARM',
    code: 'ec2-image-unknown',
    names: /arm64/,
    inventory: withSetting(`image: ${ofArm}`),
    early: true,
  },
  {
    what: 'an unknown instance type',
    code: 'ec2-type-unknown',
    names: /t9/,
    refuses: ['RunInstances', errorResponse('InvalidParameterValue', 't9.medium')],
    early: true,
  },
  {
    what: 'a missing subnet',
    code: 'ec2-subnet-elsewhere',
    names: /subnet-0ffffffffffffffff/,
    inventory: withSetting('subnet: subnet-0ffffffffffffffff'),
    early: true,
  },
  {
    what: 'hosts that are too expensive',
    code: 'ec2-too-dear',
    names: /0\.01 USD/,
    inventory: withSetting('mostPerHour: 0.01'),
    early: true,
  },
  {
    what: 'hosts whose alternative types are too expensive',
    code: 'ec2-too-dear',
    names: /up to 0\.[0-9]+ USD an hour/,
    inventory: withSetting('mostPerHour: 0.2').replace('type: t3.micro', 'type: t3.micro, otherTypes: [m5.2xlarge]'),
    early: true,
  },
  {
    what: 'an image that prints no host key',
    code: 'ec2-no-host-key',
    names: /cloud-init has not printed one/,
    inventory: withSetting('hostKeys: console'),
  },
  {
    what: 'no capacity in any zone',
    code: 'ec2-no-capacity',
    names: /t3/,
    inventory: withSetting('zones: [eu-west-1a, eu-west-1b]'),
  },
]

const failureOf = ({ error }: Pick<Ran, 'error'>): { readonly code?: string; readonly text: string } => {
  const failure = (error as Pick<ResourceEnd, 'failure'> | undefined)?.failure
  return { ...(failure?.code ? { code: failure.code } : {}), text: JSON.stringify(failure ?? String(error)) }
}

/** Each fault causes one clear error, and leaves nothing without our tags. */
export async function badInput(rig: Rig): Promise<void> {
  for (const bad of cases) {
    const faults: Omit<Faults, 'clock'> = {
      refuses: (action, request) => {
        // Quotas are checked only when something is created.
        if (request.get('DryRun') === 'true' && bad.code === 'ec2-quota') return undefined
        const [refused, answer] = bad.refuses ?? []
        return refused === action ? answer : undefined
      },
      noRoom: () => bad.code === 'ec2-no-capacity',
    }
    await rig.reset(faults)
    await createUntagged(rig.account)
    const before = await accountState(rig.account)
    if (bad.early) await checkReports(rig, bad)
    const ran = await rig.up(bad.inventory)
    const { code, text } = failureOf(ran)
    expect(code, `${bad.what}: ${text}`).toEqual(bad.code)
    assert(bad.names.test(text), `${bad.what} is named: ${text}`)
    const after = await accountState(rig.account)
    expect(after.untagged, `${bad.what}: things without our tags`).toEqual(before.untagged)
    if (bad.early) expect(after.tagged, `${bad.what}: things that were created`).toEqual([])
    rig.proxy.setFaults({ clock: rig.clock })
    const down = await rig.down(bad.inventory)
    expect([down.error, (await accountState(rig.account)).tagged], `${bad.what}: down`).toEqual([undefined, []])
    say(`${bad.what}: ${bad.code}`)
  }
  await subnetElsewhere(rig)
  await noCredentials(rig)
  await wrongRegion(rig)
  await anotherLab(rig)
  await nextPlace(rig)
  figure('faults, each refused with one clear error', cases.length + 4, { atLeast: cases.length + 4 }, '')
}

/** Errors that up reports before it creates anything are also reported by check, which creates nothing. */
async function checkReports(rig: Rig, bad: Bad): Promise<void> {
  const { error, reminders } = await rig.up(bad.inventory, { check: true })
  const message = error === undefined ? reminders.join(' ') : failureOf({ error }).text
  assert(bad.names.test(message), `check reports ${bad.what}: ${message}`)
  expect((await accountState(rig.account)).tagged, `${bad.what}: things that check created`).toEqual([])
}

async function subnetElsewhere(rig: Rig): Promise<void> {
  await rig.reset()
  const { Subnets = [] } = await rig.account.describeSubnets({})
  const settings = `vpc: vpc-0ffffffffffffffff, subnet: ${Subnets[0]?.SubnetId}`
  const { code, text } = failureOf(await rig.up(withSetting(settings)))
  expect(code, `a subnet of another network: ${text}`).toBe('ec2-subnet-elsewhere')
  expect((await accountState(rig.account)).tagged, 'things created in another network').toEqual([])
  const inside = await rig.up(withSetting(`subnet: ${Subnets[0]?.SubnetId}`))
  expect(failureOf(inside).text, 'up in a subnet of the user').toBe('"undefined"')
}

/** No credentials in the environment, in the home folder, or from an AWS machine. */
async function noCredentials(rig: Rig): Promise<void> {
  await rig.reset()
  const { AWS_ACCESS_KEY_ID: key, HOME: home } = process.env
  delete process.env.AWS_ACCESS_KEY_ID
  process.env.HOME = rig.stateFolder
  const run = await rig.up()
  Object.assign(process.env, { AWS_ACCESS_KEY_ID: key, HOME: home })
  expect(failureOf(run).code, `no credentials: ${failureOf(run).text}`).toBe('ec2-no-credentials')
  expect(run.calls, 'calls without credentials').toEqual([])
}

/** An unknown region has no address. */
async function wrongRegion(rig: Rig): Promise<void> {
  await rig.reset()
  const { AWS_ENDPOINT_URL_EC2: endpoint } = process.env
  process.env.AWS_ENDPOINT_URL_EC2 = 'https://ec2.eu-west-9.amazonaws.invalid'
  const run = await rig.up(smallLab.replace('eu-west-1', 'eu-west-9'))
  process.env.AWS_ENDPOINT_URL_EC2 = endpoint
  const { code, text } = failureOf(run)
  expect(code, `an unknown region: ${text}`).toBe('ec2-not-reached')
  assert(/eu-west-9/.test(text), `the region is named: ${text}`)
}

/** Neither up nor down changes another user's lab with the same name. */
async function anotherLab(rig: Rig): Promise<void> {
  await rig.reset()
  await rig.up()
  const theirs = await accountState(rig.account)
  await rig.forget()
  for (const run of [await rig.up(), await rig.down()]) {
    const { failure } = run.error as { failure?: { code: string } }
    expect(failure?.code, `up or down of another lab: ${JSON.stringify(run.error)}`).toBe('lab-name-taken')
    expect(await accountState(rig.account), 'things of the other lab').toEqual(theirs)
    expect(await readdir(rig.stateFolder), 'write requests').toEqual([])
  }
}

/** If a zone has no capacity, up uses the next one that the inventory allows. */
async function nextPlace(rig: Rig): Promise<void> {
  await rig.reset({ noRoom: (type, zone) => zone === 'eu-west-1a' || type === 't3.medium' })
  const zones = withSetting('zones: [eu-west-1a, eu-west-1b]')
  const up = await rig.up(zones.replace('type: t3.medium', 'type: t3.medium, otherTypes: [t3a.medium]'))
  expect(failureOf(up).text, 'up without capacity in the first zones').toBe('"undefined"')
  const { Reservations = [] } = await rig.account.describeInstances({})
  const places = Reservations.flatMap(({ Instances = [] }) =>
    Instances.map(({ InstanceType, Placement }) => `${InstanceType} ${Placement?.AvailabilityZone}`),
  )
  expect(places.toSorted(), 'places').toEqual(['t3.micro eu-west-1b', 't3a.medium eu-west-1b'])
}
