import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import type { Connection } from '../../connection/connection.ts'
import { commandTimeout, unreachable } from '../../connection/failures.ts'
import { usePrivateRoot } from '../../resources/testing/private-root.ts'
import { busyStatus, type Holder, Lease } from './lease.ts'

const root = usePrivateRoot()
beforeEach(() => root().sh('rm -rf /var/lib/andamio /run/lock/andamio-lease*'))

const holder = (id: string, seat = ''): Holder => ({
  id,
  stateFolderId: seat,
  who: `it's ${id}@box, process 7`,
  what: 'up of lab "x"',
})
let time = 1000
const withouts: string[] = []

interface Over {
  readonly seat?: string
  readonly signal?: AbortSignal
  readonly connect?: () => Promise<Connection | undefined>
}
function lease(id: string, { seat, signal = new AbortController().signal, connect }: Over = {}): Lease {
  const created = new Lease({
    host: 'cp',
    me: holder(id, seat),
    clock: () => time,
    signal,
    connect: connect ?? (async () => root().connection),
    onUnreachable: cause => withouts.push(cause),
  })
  // A held lease would go on renewing itself during the next test files of this process.
  onTestFinished(() => created.release())
  return created
}

/** Sets the age of the last renewal. */
const age = (seconds: number) =>
  root().sh(`read -r now _ </proc/uptime; echo $((\${now%.*} - ${seconds})) >/run/lock/andamio-lease.renewed`)

const refuse = () => Promise.reject(new Error('unexpected request'))
const clockOf = async () => Number(await root().sh('date +%s'))

describe('a lease', () => {
  it('has one holder, is refused to others with its name, and is free after a release', async () => {
    const [one, two] = [lease('one'), lease('two')]
    const first = await one.permit()
    await expect(two.permit()).rejects.toMatchObject({
      exit: 75,
      failure: {
        code: 'lease-held',
        place: 'cp',
        message: expect.stringMatching(/: up of lab "x" by it's one@box, process 7, since 20\d\d-\d\d-\d\dT[\d:]+Z$/),
      },
    })
    await one.release()
    // Once refused, always refused: what the run knows about its hosts is outdated.
    await expect(two.permit()).rejects.toMatchObject({ failure: { code: 'lease-held' } })
    const third = await lease('three').permit()
    expect(third?.token).toBeGreaterThan(first?.token ?? Number.POSITIVE_INFINITY)
  })

  it('has one winner when many ask at once', async () => {
    for (let round = 0; round < 10; round++) {
      const all = Array.from({ length: 5 }, (_, index) => lease(`${round}-${index}`))
      const tries = await Promise.allSettled(all.map(one => one.permit()))
      const won = tries.flatMap((attempt, index) => (attempt.status === 'fulfilled' ? [index] : []))
      expect(won).toHaveLength(1)
      await all[won[0] ?? 0]?.release()
    }
  })

  it('is requested once for concurrent writes, and not again while it is fresh', async () => {
    const one = lease('one')
    const before = root().connection.roundTrips
    await Promise.all(Array.from({ length: 5 }, () => one.permit()))
    time += 23
    await one.permit()
    expect(root().connection.roundTrips - before).toBe(1)
  })

  it('expires 30 s after the last renewal, and not before', async () => {
    await lease('one').permit()
    // Stop the host's clock meanwhile: on a busy machine a second passes quickly.
    await root().sh('cat /proc/uptime >/srv/uptime; mount --bind /srv/uptime /proc/uptime')
    await age(29)
    await expect(lease('two').permit()).rejects.toMatchObject({ failure: { code: 'lease-held' } })
    await age(30)
    expect(await lease('two').permit()).toBeDefined()
    await root().sh('umount /proc/uptime')
  })

  it('survives a reboot of its host, and then counts as renewed at the boot', async () => {
    await lease('one').permit()
    await root().sh('rm /run/lock/andamio-lease*')
    // This machine has been up for longer than the term.
    expect(await lease('two').permit()).toBeDefined()
  })

  it('is taken over at once from a run at the same seat, because only one can run there', async () => {
    const dead = lease('one', { seat: 'here' })
    const first = await dead.permit()
    await expect(lease('two', { seat: 'elsewhere' }).permit()).rejects.toMatchObject({ exit: 75 })
    const second = await lease('three', { seat: 'here' }).permit()
    expect(second?.token).toBeGreaterThan(first?.token ?? Number.POSITIVE_INFINITY)
  })

  it('has tokens that never decrease, even if the clock is set back or the host is created again', async () => {
    await lease('one').permit()
    await root().sh('printf "%s\\n" 99999999999 "" "" x x x >/var/lib/andamio/lease')
    expect((await lease('two').permit())?.token).toBe(100_000_000_000)
    await root().sh('rm -rf /var/lib/andamio')
    const clock = await clockOf()
    expect((await lease('three').permit())?.token).toBeGreaterThanOrEqual(clock)
  })

  it('can be taken if its file is corrupt', async () => {
    await root().sh('mkdir -p /var/lib/andamio; echo rubbish >/var/lib/andamio/lease')
    expect(await lease('one').permit()).toBeDefined()
  })
})

describe('a holder that was suspended', () => {
  it('asks again before it writes, and continues if no other run has had the lease since', async () => {
    const one = lease('one')
    const first = await one.permit()
    await age(300)
    time += 300
    expect(await one.permit()).toEqual({ token: first?.token, until: time + 28 })
    await expect(lease('two').permit()).rejects.toMatchObject({ failure: { code: 'lease-held' } })
  })

  it('writes nothing more if another run has had it, even if that run has ended', async () => {
    const one = lease('one')
    await one.permit()
    await age(45)
    const two = lease('two')
    await two.permit()
    await two.release()
    time += 45
    await expect(one.permit()).rejects.toMatchObject({
      exit: 75,
      failure: { code: 'lease-lost', cause: expect.stringContaining("it's two@box") },
    })
    await expect(one.verify()).rejects.toMatchObject({ failure: { code: 'lease-lost' } })
    await one.release()
    expect(await lease('three').permit()).toBeDefined()
  })
})

it('is requested again by the next write if its renewal got no answer', async () => {
  const late = commandTimeout({ host: 'cp', command: 'sh -s', stderr: '' }, 20)
  let lose: (() => void) | undefined
  let losing = false
  const exec: Connection['exec'] = (...order) => {
    if (!losing) return root().connection.exec(...order)
    return new Promise((_, reject) => {
      lose = () => reject(late)
    })
  }
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  const one = lease('one', {
    connect: async () => ({ host: 'cp', roundTrips: 0, exec, forward: refuse, close: refuse }),
  })
  await one.permit()
  losing = true
  vi.advanceTimersByTime(10_000)
  vi.useRealTimers()
  await vi.waitUntil(() => lose !== undefined, { timeout: 30_000 })
  time += 45
  const permit = one.permit()
  losing = false
  lose?.()
  expect(await permit).toMatchObject({ until: time + 28 })
})

it("leaves a refusal to the write whose request a renewal has joined, as after a laptop's sleep", async () => {
  const unhandled = vi.fn()
  process.once('unhandledRejection', unhandled)
  onTestFinished(() => void process.off('unhandledRejection', unhandled))
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  const one = lease('one')
  await one.permit()
  await root().sh('sed -i 2s/one/two/ /var/lib/andamio/lease')
  time += 45
  const permit = one.permit()
  vi.advanceTimersByTime(10_000)
  vi.useRealTimers()
  await expect(permit).rejects.toMatchObject({ failure: { code: 'lease-lost' } })
  await new Promise(setImmediate)
  expect(unhandled).not.toHaveBeenCalled()
})

describe('a host that cannot hold it', () => {
  it('may not exist yet: then there is no lease, and no warning', async () => {
    let exists = false
    const one = lease('one', { connect: async () => (exists ? root().connection : undefined) })
    expect(await one.permit()).toBeUndefined()
    exists = true
    expect(await one.permit()).toBeDefined()
  })

  it('may be unreachable: that is reported once, and it is not tried again at every write', async () => {
    let tries = 0
    const connect = async () => {
      tries++
      throw unreachable('cp', 'it is silent')
    }
    const one = lease('one', { connect })
    withouts.length = 0
    for (let write = 0; write < 3; write++) expect(await one.permit()).toBeUndefined()
    time += 61
    await one.permit()
    expect([tries, withouts]).toEqual([2, ['it is silent']])
  })

  it('may lose the connection during a request: the request is repeated once before the run continues without a lease', async () => {
    const after = (fails: number): (() => Promise<Connection>) => {
      const exec: Connection['exec'] = (...order) => {
        if (fails-- > 0) return Promise.reject(unreachable('cp', 'the connection broke'))
        return root().connection.exec(...order)
      }
      return async () => ({ host: 'cp', roundTrips: 0, exec, forward: refuse, close: refuse })
    }
    expect(await lease('one', { connect: after(2) }).permit()).toBeUndefined()
    expect(await lease('two', { connect: after(1) }).permit()).toBeDefined()
  })

  it('may become unreachable with the lease on it: then the run ends, because another may hold the lab by now', async () => {
    let gone = false
    const exec: Connection['exec'] = (...order) => {
      if (!gone) return root().connection.exec(...order)
      time += 50
      return Promise.reject(unreachable('cp', 'it is silent'))
    }
    const one = lease('one', {
      connect: async () => ({ host: 'cp', roundTrips: 0, exec, forward: refuse, close: refuse }),
    })
    await one.permit()
    gone = true
    time += 24
    const error = { exit: 69, failure: { code: 'lease-unreachable', cause: 'it is silent' } }
    await expect(one.permit()).rejects.toMatchObject(error)
    gone = false
    await expect(one.permit()).rejects.toMatchObject(error)
  })

  it('may have too many requests: the run waits, then reports lock contention', async () => {
    const busy: Connection['exec'] = async () => {
      time += 50
      return { code: busyStatus, stdout: Buffer.of(), stderr: '' }
    }
    const connect = async () => ({ host: 'cp', roundTrips: 0, exec: busy, forward: refuse, close: refuse })
    await expect(lease('one', { connect }).permit()).rejects.toMatchObject({
      exit: 75,
      failure: { code: 'lease-busy' },
    })
    const interrupt = new AbortController()
    const connecting = () => connect().finally(() => interrupt.abort())
    const waiting = lease('two', { connect: connecting, signal: interrupt.signal }).permit()
    await expect(waiting).rejects.toMatchObject({ name: 'AbortError' })
  })

  it('may have a full disk: that is an error of its own', async () => {
    await root().sh('mkdir -p /var/lib/andamio/lease.new')
    await expect(lease('one').permit()).rejects.toMatchObject({
      exit: 70,
      failure: { code: 'lease-failed', cause: expect.stringContaining('lease.new') },
    })
  })
})
