import { expect, test } from 'vitest'
import type { CheckedLab } from '../../../../kube/systems/system.ts'
import { parseServerCount } from './broker-log.ts'
import { abbreviateNames } from './client.ts'
import { describeConnectionStats, summarizeAttempts } from './connections.ts'
import { checks, disruptiveChecks } from './index.ts'
import { describeMount } from './replacement.ts'

async function checksOf(variant: string, disturb: boolean): Promise<readonly number[]> {
  const ends: (() => Promise<void>)[] = []
  const lab = {
    vars: { variant },
    run: { lab: {}, ending: { remind: () => undefined } },
    atEnd: (end: () => Promise<void>) => ends.push(end),
  }
  const given = lab as unknown as CheckedLab<{ variant: string }>
  const list = [...(await checks(given)), ...(disturb ? await disruptiveChecks(given) : [])]
  for (const end of ends) await end()
  return list.map(({ id }) => Number(id.slice('S1-A'.length)))
}

test('all checks run for the variant with shared storage, in order; others have fewer', async () => {
  const numbers = await checksOf('advanced2', true)
  expect(numbers).toEqual([2, 3, 4, 5, 6, 7, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23])
  expect(await checksOf('advanced2', false)).toEqual(numbers.filter(number => number < 19))
  for (const variant of ['basic', 'advanced1'])
    expect(await checksOf(variant, true)).toEqual([2, 3, 4, 5, 7, 10, 11, 12, 13, 14, 16, 17, 18])
})

test('reports an NFS mount with its source and free space, and refuses any other', () => {
  const df = '10.55.0.6:/mnt/nfs-share   9.8G  1.2G  8.1G  13% /proc/77/root/app/FileManagerDir'
  const nfs = '10.55.0.6:/mnt/nfs-share on /app/FileManagerDir type nfs4 (rw,noatime,vers=4.1,hard)'
  expect(describeMount(`${nfs}\n${df}`)).toBe('10.55.0.6:/mnt/nfs-share by nfs4, 8.1G of 9.8G free')
  expect(() => describeMount(nfs)).toThrow('df does not list /app/FileManagerDir')
  const local = '/dev/ubda on /app/FileManagerDir type ext4 (rw,relatime)'
  expect(() => describeMount(`${local}\n${df}`)).toThrow('/app/FileManagerDir is ext4 /dev/ubda')
})

test('reads the number of registered servers from the last line about one', () => {
  expect(
    parseServerCount('2026-01-01T00:00:00Z server registered: server-deployment-a at 10.244.1.7 (3 servers)'),
  ).toBe(3)
  expect(parseServerCount('2026-01-01T00:00:00Z server server-deployment-a left: lost (1 server)')).toBe(1)
  expect(parseServerCount('2026-01-01T00:00:00Z client connected from 10.244.0.0:4711')).toBeUndefined()
})

test('computes the longest outage from one connection per second', () => {
  const visit = (began: number, ended: number, succeeded: boolean) => ({ began, ended, succeeded: succeeded })
  const well = [visit(0, 50, true), visit(1000, 1040, true)]
  expect(describeConnectionStats(summarizeAttempts(well))).toBe('none of 2 connections failed meanwhile')
  const hung = [visit(0, 50, true), visit(1000, 6000, false), visit(2000, 2100, false), visit(3000, 3500, true)]
  expect(summarizeAttempts(hung)).toEqual({ connections: 4, failed: 2, longest: 2.5 })
  expect(summarizeAttempts([visit(0, 4000, false)]).longest).toBe(4)
})

test('shortens a long list of names to the last ones', () => {
  expect([abbreviateNames([]), abbreviateNames(['a', 'b'])]).toEqual(['none', 'a, b'])
  expect(abbreviateNames(['1', '2', '3', '4', '5', '6', '7', '8'])).toBe('4, 5, 6, 7, 8 and 3 more')
})
