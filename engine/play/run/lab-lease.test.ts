import { expect, test } from 'vitest'
import { LeaseRefused } from '../../resource/writer.ts'
import type { LabLease } from '../locks/lease.ts'
import { MajorityLease } from './lab-lease.ts'

/** The lease on one host, by the contract of `Permission`. A test changes its state. */
class HostLease implements LabLease {
  state: 'ours' | 'absent' | 'silent' | 'lease-unreachable' | 'lease-held' | 'lease-lost'
  token: number
  refused: LeaseRefused | undefined
  acquiredAt = 0
  isReleased = false

  constructor(token: number, state: HostLease['state'] = 'ours') {
    this.token = token
    this.state = state
  }

  async permit() {
    await Promise.resolve()
    if (this.state === 'ours') return { token: this.token, until: 1000 + this.token }
    if (this.state === 'absent') return undefined
    if (this.state === 'silent') return new Promise<never>(() => undefined)
    this.refused ??= new LeaseRefused({ code: this.state, message: this.state, next: 'Run again.' })
    throw this.refused
  }

  async verify() {
    await this.permit()
  }

  async release() {
    this.isReleased = true
  }
}

async function heldOnThree() {
  const hosts = [new HostLease(5), new HostLease(9), new HostLease(7)] as const
  const lease = new MajorityLease(hosts)
  return { hosts, lease, first: await lease.permit() }
}

test('a permit has the highest token of any host, and ends with the first lease', async () => {
  expect((await heldOnThree()).first).toEqual({ token: 9, until: 1005 })
})

test.each([0, 1, 2] as const)('the run keeps its token and does not wait when host %i is lost', async index => {
  const { hosts, lease } = await heldOnThree()
  for (const state of ['silent', 'lease-unreachable'] as const) {
    hosts[index].state = state
    await lease.verify()
    expect([await lease.permit(), lease.refused]).toMatchObject([{ token: 9 }, undefined])
  }
})

test('the run ends when it has lost the majority', async () => {
  const { hosts, lease } = await heldOnThree()
  hosts[0].state = hosts[2].state = 'lease-unreachable'
  await expect(lease.permit()).rejects.toMatchObject({ failure: { code: 'lease-unreachable' } })
  await expect(lease.verify()).rejects.toBe(lease.refused)
})

test('another holder on a single host ends the run, at its start and later', async () => {
  const contested = new MajorityLease([new HostLease(1), new HostLease(1), new HostLease(1, 'lease-held')])
  await expect(contested.permit()).rejects.toMatchObject({ failure: { code: 'lease-held' } })
  const { hosts, lease } = await heldOnThree()
  hosts[0].state = 'lease-lost'
  await expect(lease.permit()).rejects.toMatchObject({ failure: { code: 'lease-lost' } })
})

test('hosts that are created during the run do not raise its token', async () => {
  const hosts = [1, 2, 3].map(token => new HostLease(token, 'absent'))
  const lease = new MajorityLease(hosts)
  expect(await lease.permit()).toBeUndefined()
  for (const host of hosts) {
    host.state = 'ours'
    expect(await lease.permit()).toMatchObject({ token: 1 })
  }
  await lease.release()
  expect(hosts.map(({ isReleased }) => isReleased)).toEqual([true, true, true])
})
