import { expect, test } from 'vitest'
import { createTestContext } from '../testing/context.ts'
import { expiryFrom, needsExpiryUpdate, warnOfExpiry } from './expiry.ts'

const noon = Date.parse('2026-11-21T12:00:00Z')
const spec = { hours: 8, atEnd: 'terminate' } as const
const after = (hours: number) => noon + hours * 3_600_000

test('an expiry is in whole minutes and never early', () => {
  expect(expiryFrom(noon, 8)).toBe('2026-11-21T20:00:00.000Z')
  expect(expiryFrom(noon + 1, 8)).toBe('2026-11-21T20:01:00.000Z')
})

test('a host gets more time once half of it is over, and not before', () => {
  const expires = expiryFrom(noon, 8)
  expect(needsExpiryUpdate(expires, 'terminate', spec, noon)).toBe(false)
  expect(needsExpiryUpdate(expires, 'terminate', spec, after(3.9))).toBe(false)
  expect(needsExpiryUpdate(expires, 'terminate', spec, after(4.1))).toBe(true)
  expect(needsExpiryUpdate(expires, 'terminate', spec, after(99))).toBe(true)
})

test('a missing, unreadable or different expiry is set again', () => {
  const expires = expiryFrom(noon, 8)
  expect(needsExpiryUpdate(undefined, undefined, spec, noon)).toBe(true)
  expect(needsExpiryUpdate('soon', 'terminate', spec, noon)).toBe(true)
  expect(needsExpiryUpdate(expires, 'terminate', { ...spec, atEnd: 'stop' }, noon)).toBe(true)
  expect(needsExpiryUpdate(expires, 'terminate', { ...spec, hours: 2 }, noon)).toBe(true)
  expect(needsExpiryUpdate(expires, 'terminate', undefined, noon)).toBe(true)
  expect(needsExpiryUpdate(undefined, undefined, undefined, noon)).toBe(false)
})

test('names the data of the hosts that will be terminated, once half of the time is over', () => {
  const { lab } = createTestContext('ec2', { cp: {}, nfs: {}, off: {} }, { hours: 8 }, '')
  const expires = '2027-01-01T08:00:00Z'
  const instances = [
    { host: 'cp', state: 'running', atEnd: 'terminate', expires },
    { host: 'nfs', state: 'running', atEnd: 'stop', expires },
    { host: 'off', state: 'stopped', atEnd: 'terminate', expires },
  ]
  const at = (time: string) => warnOfExpiry(instances, lab, { all: 'etcd' }, Date.parse(`2027-01-01T${time}:00Z`))
  expect(at('04:00')).toBeUndefined()
  expect(at('07:15')).toMatch(/in 45 min: AWS then deletes cp with.*\nLost with cp: etcd\.\n.*--inventory test.yaml/)
})
