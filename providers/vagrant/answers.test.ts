import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { AndamioError } from '../../engine/errors.ts'
import { needs } from '../../engine/testing/needs.ts'
import { toolFailed } from '../shared/call-tool.ts'
import { extractError, guestScript, readGuest, readSshConfig, readStatus, vagrant } from './client.ts'
import answers from './fixtures/answers.json' with { type: 'json' }
import complaints from './fixtures/complaints.json' with { type: 'json' }
import { guestAt, runInGuest } from './testing/guest.ts'

const status = (text: string) =>
  [...readStatus(text).values()].map(({ name, provider, state }) => [name, provider, state])
const logins = (text: string) =>
  [...readSshConfig(text)].map(([name, { hostName, port, user, identityFiles, proxyCommand = null }]) => [
    ...[name, hostName, port, user, identityFiles, proxyCommand],
  ])

it.each(Object.entries(answers.status))('reads vagrant status: %s', (_, { text, reads }) => {
  expect(status(text)).toEqual(reads)
})

it.each(Object.entries(answers['ssh-config']))('reads vagrant ssh-config: %s', (_, { text, reads }) => {
  expect(logins(text)).toEqual(reads)
})

const odd = (cause: RegExp) =>
  expect.objectContaining({
    failure: expect.objectContaining({ code: 'tool-answer-odd', cause: expect.stringMatching(cause) }),
  })

it.each([
  ['', /names no machine/],
  ['Current machine states:\n\ncp   running (virtualbox)\n', /names no machine/],
  ['1763660000,cp,metadata,provider,virtualbox\n', /no state for cp/],
])('rejects an invalid status: %s', (text, cause) => {
  expect(() => readStatus(text)).toThrow(odd(cause))
})

it.each([
  ['', /names no host/],
  ['cp1 is not ready\n', /names no host/],
  ['Host cp1\n  HostName 127.0.0.1\n', /lacks its/],
  ['Host cp1\n  HostName 127.0.0.1\n  User vagrant\n  Port http\n', /lacks its/],
])('rejects an invalid ssh-config: %s', (text, cause) => {
  expect(() => readSshConfig(text)).toThrow(odd(cause))
})

const { stdout: guestOutput } = runInGuest(guestAt('192.168.56.10'), guestScript)

it.runIf(needs('root', 'ip'))('reads the keys, cards and default route of a machine', () => {
  const machine = guestAt('192.168.56.10')
  const bridge = { name: 'docker0', address: '172.17.0.1/16', virtual: true }
  const { stdout } = runInGuest({ ...machine, nics: [...machine.nics, bridge] }, guestScript)
  expect(readGuest('cp', `${stdout}ssh-rsa AAAA broken\n`)).toEqual({
    hostKeys: [expect.stringMatching(/^ssh-ed25519 AAAAC3/)],
    addresses: [
      { nic: 'eth0', address: '10.0.2.15', real: true },
      { nic: 'eth1', address: '192.168.56.10', real: true },
      { nic: 'docker0', address: '172.17.0.1', real: false },
    ],
    defaultNic: 'eth0',
  })
  expect(() => readGuest('cp', 'bash: cat: command not found')).toThrow(odd(/no host key/))
})

it.each(complaints)('reads errors of Vagrant 2.3.4, and gives advice: $next', ({ stdout, stderr, cause, next }) => {
  const result = { code: 1, stdout: Buffer.from(stdout), stderr }
  expect(toolFailed(vagrant, ['up'], result, extractError(stdout, stderr)).failure).toMatchObject({
    cause: expect.stringContaining(cause),
    next: expect.stringContaining(next),
  })
})

it('a damaged answer is read, or rejected with an error for users', async () => {
  const kinds = [
    ...Object.values(answers.status).map(({ text }) => [status, text] as const),
    ...Object.values(answers['ssh-config']).map(({ text }) => [logins, text] as const),
    [(text: string) => readGuest('cp', text), guestOutput] as const,
  ]
  const cut = fc.tuple(fc.constantFrom(...kinds), fc.nat(600), fc.nat(60), fc.string({ maxLength: 8 }))
  let rejected = 0
  await fc.assert(
    fc.property(cut, ([[read, text], from, length, put]) => {
      try {
        read(text.slice(0, from) + put + text.slice(from + length))
      } catch (error) {
        expect(error).toBeInstanceOf(AndamioError)
        rejected++
      }
    }),
    { numRuns: 5000 },
  )
  expect(rejected).toBeGreaterThan(100)
})
