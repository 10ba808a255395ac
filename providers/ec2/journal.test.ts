import { statSync } from 'node:fs'
import { expect, test } from 'vitest'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { Journal, visibilitySeconds } from './journal.ts'
import { tokenOf, userData } from './launch.ts'

const folder = useEmptyFolder()

test('the next run knows a request by the same nonce, until its result can no longer appear', () => {
  let now = 1_000_000
  const clock = { now: () => now, monotonic: () => now, sleep: async () => undefined }
  const first = new Journal(folder, clock)
  expect(() => first.recordRequest('x')).toThrow('before the lab has an id')
  first.initialize()
  expect(statSync(first.file).mode & 0o777).toBe(0o600)
  const request = first.recordRequest('instance of cp')
  now += 100_000
  const second = new Journal(folder, clock)
  expect(second.id).toBe(first.id)
  expect(second.pendingResources).toEqual(['instance of cp'])
  expect(second.recordRequest('instance of cp')).toMatchObject({ nonce: request.nonce, since: request.since, at: now })
  expect(second.recordAttempt('instance of cp', 2)).toMatchObject({ nonce: request.nonce, attempt: 2 })
  expect(second.recordNewRequest('instance of cp').nonce).not.toBe(request.nonce)
  now += visibilitySeconds * 1000
  expect(second.pendingResources).toEqual([])
  second.clearRequest('instance of cp')
  expect(first.findRequest('instance of cp')).toBeUndefined()
})

test('equal requests have equal tokens, others do not, and tokens are short enough for AWS', () => {
  const token = tokenOf('lab', 'cp', 'aa', 0)
  expect(tokenOf('lab', 'cp', 'aa', 0)).toBe(token)
  const others = [tokenOf('bal', 'cp', 'aa', 0), tokenOf('lab', 'nfs', 'aa', 0), tokenOf('lab', 'cp', 'ab', 0)]
  expect(new Set([token, ...others, tokenOf('lab', 'cp', 'aa', 1)]).size).toBe(5)
  expect(token).toMatch(/^[0-9a-f]{64}$/)
})

test('user data is small, and its only secret is the host key', () => {
  const text = userData({ host: 'cp', hostKey: { private: 'PRIVATE\n"quoted"\n', public: 'ssh-ed25519 AAAA' } })
  const [head, body = ''] = text.split('\n')
  expect(head).toBe('#cloud-config')
  expect(JSON.parse(body)).toEqual({
    hostname: 'cp',
    preserve_hostname: false,
    // Whatever the image's default is: /etc/hosts keeps the lab's names.
    manage_etc_hosts: false,
    ssh_deletekeys: true,
    ssh_keys: { ed25519_private: 'PRIVATE\n"quoted"\n', ed25519_public: 'ssh-ed25519 AAAA' },
  })
  expect(userData({ host: 'cp', expires: '2026-11-21T20:00:00.000Z' }).length).toBeLessThan(4096)
})
