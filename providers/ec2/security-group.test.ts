import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { listSecurityGroupNames, type OpenPort } from './lab.ts'
import { desiredRules, parseRules, permissionOf } from './security-group.ts'
import { findCidrProblem } from './validate.ts'

const groups = new Map([
  ['all', ['a', 'b']],
  ['web', ['a']],
  ['data', ['b']],
  ['empty', []],
])
const networks = { operators: ['203.0.113.7/32'], clients: ['198.51.100.0/24'] }
const idOf = (group: string) => `sg-${group}`
const nameOf = (id: string) => (groups.has(id.slice(3)) ? id.slice(3) : undefined)

const port = fc.integer({ min: 1, max: 65535 })
const line: fc.Arbitrary<OpenPort> = fc.record({
  to: fc.constantFrom('all', 'web', 'data', 'empty'),
  from: fc.constantFrom<OpenPort['from']>(
    'operators',
    'clients',
    { group: 'web' },
    { group: 'all' },
    { group: 'empty' },
  ),
  protocol: fc.constantFrom('tcp', 'udp'),
  ports: fc.tuple(port, port).map(([one, other]): [number, number] => [Math.min(one, other), Math.max(one, other)]),
  what: fc.constant('it'),
})

test('rules are read back exactly as they were written, for any table', async () => {
  await fc.assert(
    fc.property(fc.array(line, { maxLength: 12 }), table => {
      for (const group of listSecurityGroupNames(table, groups)) {
        const desired = desiredRules(group, table, groups, networks)
        const opened = [...desired].map(([rule, what]) => permissionOf(rule, what, idOf))
        expect([...parseRules(opened, nameOf).keys()].sort()).toEqual([...desired.keys()].sort())
        // Existing rules can be revoked in the form in which they are read.
        const taken = [...parseRules(opened, nameOf).values()]
        expect([...parseRules(taken, nameOf).keys()].sort()).toEqual([...desired.keys()].sort())
      }
    }),
  )
})

test('a group without hosts has no security group, and no rules in other groups', () => {
  const table: OpenPort[] = [
    { to: 'web', from: { group: 'empty' }, protocol: 'tcp', ports: [80, 80], what: 'it' },
    { to: 'web', from: { group: 'data' }, protocol: 'tcp', ports: [80, 90], what: 'it' },
  ]
  expect(listSecurityGroupNames(table, groups)).toEqual(['all', 'web', 'data'])
  expect([...desiredRules('web', table, groups, networks).keys()]).toEqual(['tcp 80-90 group data'])
})

test('each of several networks gets a rule', () => {
  const table: OpenPort[] = [{ to: 'web', from: 'operators', protocol: 'tcp', ports: [22, 22], what: 'SSH' }]
  const rules = desiredRules('web', table, groups, { ...networks, operators: ['192.0.2.1/32', '192.0.2.2/32'] })
  expect([...rules.keys()]).toEqual(['tcp 22 192.0.2.1/32', 'tcp 22 192.0.2.2/32'])
})

test('rules added from outside are seen, in every form that exists', () => {
  const seen = parseRules(
    [
      { IpProtocol: '-1', UserIdGroupPairs: [{ GroupId: 'sg-stranger', UserId: '1' }] },
      {
        IpProtocol: 'tcp',
        FromPort: 22,
        ToPort: 22,
        IpRanges: [{ CidrIp: '0.0.0.0/0' }],
        Ipv6Ranges: [{ CidrIpv6: '::/0' }],
      },
      { IpProtocol: 'udp', FromPort: 1, ToPort: 9, PrefixListIds: [{ PrefixListId: 'pl-1' }] },
    ],
    nameOf,
  )
  expect([...seen.keys()]).toEqual([
    'all all group sg-stranger',
    'tcp 22 0.0.0.0/0',
    'tcp 22 ::/0',
    'udp 1-9 list pl-1',
  ])
})

test.each([
  ['203.0.113.7/32', undefined],
  ['10.0.0.0/8', undefined],
  ['0.0.0.0/0', /whole world/],
  ['128.0.0.0/1', /large part/],
  ['10.0.0.1/24', /not a network/],
])('a network may be allowed: %s', (network, problem) => {
  const found = findCidrProblem(network, false)
  if (problem) expect(found?.message).toMatch(problem)
  else expect(found).toBeUndefined()
})

test('an address in place of a network gives a hint how to write it', () => {
  expect(findCidrProblem('10.1.2.3/24', false)?.next).toBe(
    'write 10.1.2.3/32 for this address, or 10.1.2.0/24 for its network',
  )
  expect(findCidrProblem('0.0.0.0/0', true)).toBeUndefined()
})
