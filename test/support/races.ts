import assert from 'node:assert'
import { expect } from 'vitest'
import type { Connection } from '../../engine/connection/connection.ts'
import type { Lease } from '../../engine/play/locks/lease.ts'
import { LeaseRefused } from '../../engine/resource/writer.ts'
import { leaseOver } from './operators.ts'
import { randomFrom } from './random.ts'

/**
 * Runs this many races, each with 2 to 5 operators that request the lease within 50 ms. Returns how many did not have
 * exactly one winner; fails if a loser gets no name of the winner, or if a token does not increase.
 */
export async function races(count: number, connections: readonly Connection[], seed: number): Promise<number> {
  const random = randomFrom(seed)
  let unfair = 0
  let last = 0
  for (let race = 0; race < count; race++) {
    const runners = connections.slice(0, 2 + Math.floor(random() * 4)).map((connection, lane) => {
      const name = `race-${race}-lane-${lane}`
      return { name, lease: leaseOver(connection, name), delay: random() * 50 }
    })
    const ends = await Promise.all(runners.map(({ lease, delay }) => ask(lease, delay)))
    const winners = runners.filter((_, lane) => typeof ends[lane] === 'number')
    if (winners.length !== 1) unfair++
    for (const end of ends) {
      if (typeof end === 'number') {
        assert(end > last, `the token increases: ${end} after ${last}`)
        last = end
      } else
        expect(end.failure.message.includes(`a race by ${winners[0]?.name}, since `), end.failure.message).toBe(true)
    }
    for (const { lease } of winners) await lease.release()
  }
  return unfair
}

/** Returns the token, or the refusal. */
async function ask(lease: Lease, delay: number): Promise<number | LeaseRefused> {
  await new Promise(resolve => setTimeout(resolve, delay))
  try {
    const permit = await lease.permit()
    assert(permit !== undefined, 'an existing host grants or refuses the lease')
    return permit.token
  } catch (error) {
    if (error instanceof LeaseRefused && error.failure.code === 'lease-held') return error
    throw error
  }
}
