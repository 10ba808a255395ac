import { randomFrom } from '../random.ts'
import type { Faults } from './faults.ts'

/** Random faults and kills; the same for the same seed. */
export interface RandomFaults {
  readonly faults: Omit<Faults, 'clock'>
  /** Number of calls after which the first up is killed, or name of the last call; undefined for no kill. */
  readonly killUp: number | string | undefined
  /** Whether up runs again before down. */
  readonly upAgain: boolean
  readonly killDown: number | undefined
}

const making = ['RunInstances', 'RunInstances', 'ImportKeyPair', 'CreateSecurityGroup', 'AuthorizeSecurityGroupIngress']

/**
 * Throttles the first 0 to 8 calls, hides new things for 0 to 300 s, and for up to a minute more from other calls, and
 * kills runs after any call.
 */
export function randomFaults(seed: number, callsOfUp: number, callsOfDown: number): RandomFaults {
  const random = randomFrom(seed)
  const upTo = (most: number) => Math.floor(random() * (most + 1))
  let throttled = upTo(8)
  const longest = random() < 0.3 ? 0 : upTo(300)
  const hidden = randomFrom(seed + 1_000_000)
  return {
    faults: {
      throttled: () => throttled-- > 0,
      hiddenSeconds: () => hidden() * longest,
      lagSeconds: () => (hidden() < 0.3 ? hidden() * 60 : 0),
      moveSeconds: upTo(30),
    },
    // Most calls only read; this makes kills at create requests more likely.
    killUp: random() < 0.3 ? making[upTo(making.length - 1)] : random() < 0.7 ? 1 + upTo(callsOfUp) : undefined,
    upAgain: random() < 0.6,
    killDown: random() < 0.4 ? 1 + upTo(callsOfDown) : undefined,
  }
}
