import { expect, test } from 'vitest'
import { present } from '../../engine/resource/resource.ts'
import { dataFolder } from './data-folder.ts'

test.each([
  ['10001 10001 770', false],
  ['0 10001 2770', false],
  ['0 0 777', false],
  ['10001 10001 555', true],
  ['10001 10001 77', true],
  ['0 0 770', true],
])('with owner, group and mode %s, there is an outage: %s', (stat, isOutage) => {
  expect(dataFolder('/srv/files', 10001).health?.findOutage(present(stat), 'nfs') !== undefined).toBe(isOutage)
})
