import { expect, test } from 'vitest'
import { isInRanges } from './checks.ts'
import { isRange } from './system.ts'

test.each(['10.20.0.9-10.20.0.10', '10.20.0.9-10.20.0.9', '10.20.0.64/28'])('%s is a range', text => {
  expect(isRange(text)).toBe(true)
})

test.each(['10.20.0.9', '10.20.0.200-210', '10.20.0.10-10.20.0.9', '10.20.0.300/28', '10.20.0.0/33'])(
  '%s is refused',
  text => {
    expect(isRange(text)).toBe(false)
  },
)

test('finds an address in a range or a CIDR block, and no address beside them', () => {
  const inPool = [63, 64, 79, 80, 240, 249, 250].filter(last =>
    isInRanges(`10.0.0.${last}`, ['10.0.0.64/28', '10.0.0.240-10.0.0.249']),
  )
  expect(inPool).toEqual([64, 79, 240, 249])
})
