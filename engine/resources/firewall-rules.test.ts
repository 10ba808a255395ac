import { expect, test } from 'vitest'
import { Late } from '../resource/late.ts'
import { allowsConnection, type FirewallRule, renderRules } from './firewall-rules.ts'

const connection = { from: '192.0.2.7', port: 2222, interface: 'eth0' }

test.each<[FirewallRule, boolean]>([
  [{ port: 2222 }, true],
  [{ port: 22 }, false],
  [{ port: '2000-3000', from: ['2001:db8::/32', '192.0.2.0/24'] }, true],
  [{ port: 2222, protocol: 'udp' }, false],
  [{ from: '192.0.2.8' }, false],
  [{ from: '::/0' }, false],
  [{ from: [] }, false],
  [{ interface: 'eth0' }, true],
  [{ port: 2222, interface: 'wg0' }, false],
])('%j matches the connection: %s', (rule, matches) => {
  expect(allowsConnection({ allow: [rule], deny: [] }, connection)).toBe(matches)
  expect(allowsConnection({ allow: [{ port: 2222 }], deny: [rule] }, connection)).toBe(!matches)
})

test.each([
  {},
  { port: 0 },
  { port: '9-1' },
  { port: 'ssh' },
  { from: 'web' },
  { from: '10.0.0.0/33' },
  { port: 1, from: undefined },
])('%j is refused', rule => expect(() => renderRules({ allow: [rule as FirewallRule], deny: [] })).toThrow(TypeError))

test('an empty list of addresses opens nothing, and a late one makes the rules late', () => {
  expect(renderRules({ allow: [{ port: 5432, from: [] }], deny: [] })).not.toContain('5432')
  expect(renderRules({ allow: [{ from: new Late<string>('address', () => undefined) }], deny: [] })).toBeUndefined()
})
