import { expect } from 'vitest'
import { networkError } from '../../../providers/ec2/testing/error-responses.ts'
import { accountState } from './account-state.ts'
import { noError, type Ran, type Rig, type RunSpec, smallLab } from './rig.ts'

/** With its own network a lab has the most kinds of calls, and the two that EC2 would carry out twice. */
const inventory = smallLab.replace('ec2: { ', 'ec2: { network: 10.60.0.0/24, ')

const kindsOfWholeLab = ['gateway', 'group', 'group', 'instance', 'instance', 'key', 'network', 'subnet']

/** What the lab has in the account, without the disks and network interfaces that come with an instance. */
async function listKinds(rig: Rig): Promise<readonly string[]> {
  const kinds = (await accountState(rig.account)).tagged.map(name => name.split(' ')[0] ?? '')
  return kinds.filter(kind => kindsOfWholeLab.includes(kind)).sort()
}

/** Picks the first call of each kind, apart from the first three of a run, which are sent before EC2 has answered. */
class FirstCalls {
  readonly picked = new Set<string>()
  #calls = 0

  picks(action: string, isDryRun: boolean): boolean {
    const kind = isDryRun ? `${action} (dry run)` : action
    this.#calls += 1
    if (this.#calls <= 3 || this.picked.has(kind)) return false
    this.picked.add(kind)
    return true
  }
}

/** Runs up and down, each with a fault at each kind of call. `inject` sets the fault up. */
async function liveWith(rig: Rig, what: string, inject: (calls: FirstCalls) => RunSpec): Promise<void> {
  await rig.reset()
  const [ofUp, ofDown] = [new FirstCalls(), new FirstCalls()]
  const up = await rig.up(inventory, inject(ofUp))
  noError(up, `up with ${what}`)
  expect(await listKinds(rig), `the lab after ${what}`).toEqual(kindsOfWholeLab)
  const down = await rig.down(inventory, inject(ofDown))
  noError(down, `down with ${what}`)
  expect((await accountState(rig.account)).tagged, `things left after ${what}`).toEqual([])
  expect([...ofUp.picked], 'calls of up with a fault').toEqual(expect.arrayContaining([...new Set(up.calls)]))
  expect([...ofDown.picked], 'calls of down with a fault').toEqual(expect.arrayContaining([...new Set(down.calls)]))
}

export async function stalledCalls(rig: Rig): Promise<void> {
  for (const lost of ['request', 'response'] as const)
    await liveWith(rig, `a lost ${lost}`, calls => {
      rig.proxy.setFaults({
        clock: rig.clock,
        moveSeconds: 10,
        // Longer than the timeout, so that what a lost request has created is not listed at once.
        hiddenSeconds: () => 90,
        stalls: (action, form) => (calls.picks(action, form.has('DryRun')) ? lost : undefined),
        stalled: () => rig.clock.recordStall(),
      })
      return {}
    })
}

export async function shortOutages(rig: Rig): Promise<void> {
  for (const code of ['ENOTFOUND', 'ENETUNREACH', 'EHOSTUNREACH', 'ENETDOWN', 'EADDRNOTAVAIL'])
    await liveWith(rig, code, calls => {
      let end = 0
      return {
        offline(action, isDryRun) {
          if (calls.picks(action, isDryRun)) end = rig.clock.now() + 30_000
          return rig.clock.now() < end ? networkError(code) : undefined
        },
      }
    })
}

const closingText = ({ earlyExitReminders }: Ran): string => earlyExitReminders.map(({ text }) => text).join(' ')

/** The network is lost for good while the instances boot. */
export async function lastingOutage(rig: Rig): Promise<void> {
  await rig.reset({ moveSeconds: 60 })
  const began = rig.clock.now()
  const up = await rig.up(inventory, {
    offline: () => (rig.clock.now() > began ? networkError('ENETUNREACH') : undefined),
  })
  const next = expect.stringContaining("this machine's connection")
  expect(up.error).toMatchObject({ failure: { code: 'ec2-busy', cause: expect.stringContaining('ENETUNREACH'), next } })
  expect((rig.clock.now() - began) / 1000, 'injected seconds until the end: one limit for all calls').toBeLessThan(330)
  expect(closingText(up)).toMatch(/2 instances of the lab rig run .* USD an hour/)
  noError(await rig.up(inventory), 'up with the network back')
  expect(await listKinds(rig), 'the resumed lab').toEqual(kindsOfWholeLab)
}

/** EC2 stops answering at the second launch, or while both instances boot. */
export async function interruptedWhileStalled(rig: Rig): Promise<void> {
  for (const answered of [1, 2]) {
    const interrupt = new AbortController()
    let [launches, interruptedAt] = [0, 0]
    await rig.reset({
      moveSeconds: 60,
      stalls(action, form) {
        if (action === 'RunInstances' && !form.has('DryRun')) return ++launches > answered ? 'response' : undefined
        return launches >= 2 ? 'response' : undefined
      },
      async stalled() {
        interruptedAt ||= rig.clock.now()
        interrupt.abort()
        await rig.clock.expireTimers()
      },
    })
    const up = await rig.up(smallLab, { interrupt: interrupt.signal })
    expect(rig.clock.now() - interruptedAt, 'injected milliseconds after the interrupt').toBeLessThanOrEqual(2000)
    expect(closingText(up)).toMatch(/To remove it all/)
    for (const host of ['cp', 'nfs']) expect(closingText(up)).toContain(host)
    rig.proxy.setFaults({ clock: rig.clock })
    noError(await rig.down(), 'down')
    expect((await accountState(rig.account)).tagged, 'things left').toEqual([])
  }
}
