import { expect, test } from 'vitest'
import { isRange } from './system.ts'

test.each(['10.20.0.9-10.20.0.10', '10.20.0.9-10.20.0.9', '10.20.0.64/28'])('%s is a range', text => {
  expect(isRange(text)).toBe(true)
})

test.each([
  '10.20.0.9',
  '10.20.0.200-210',
  '10.20.0.10-10.20.0.9',
  '10.20.0.300/28',
  '10.20.0.0/33',
])('%s is refused', text => {
  expect(isRange(text)).toBe(false)
})
