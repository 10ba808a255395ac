import { expect, it } from 'vitest'
import type { Run } from '../../../engine/play/run/run.ts'
import { oncePerRun } from '../../../engine/play/steps/checks.ts'
import { selectByIds, sortByNumber, verifyLab, withoutRepeats } from './verify.ts'

it('sorts checks by number, those of the lab and of its systems together', () => {
  const ids = ['S1-A1', 'S1-A8', 'S1-A9-5MB', 'S1-A9-100MB', 'kv-1', 'S1-A5-probe', 'S1-A10', 'S1-A5', 'kv-2']
  const list = ids.map(id => ({ id, title: id, look: async () => '' }))
  expect(sortByNumber(list).map(({ id }) => id)).toEqual([
    ...['S1-A1', 'S1-A5-probe', 'S1-A5', 'S1-A8', 'S1-A9-5MB', 'S1-A9-100MB', 'S1-A10', 'kv-1', 'kv-2'],
  ])
})

it('selects checks by their ids, and refuses an id that none has', () => {
  const list = ['S3-10', 'S3-10-node', 'S3-21'].map(id => ({ id, title: id, look: async () => '' }))
  expect(selectByIds(list, ['S3-21', 'S3-10']).map(({ id }) => id)).toEqual(['S3-10', 'S3-21'])
  expect(() => selectByIds(list, ['S3-10', 'S3-22'])).toThrow('no check "S3-22"')
})

it('the production report takes neither a system nor --disturb', () => {
  expect(() => verifyLab({ production: true, disturb: true })).toThrow('cannot be combined with --disturb')
  expect(() => verifyLab({ production: true, disturb: false, system: 'raft' })).toThrow('with a system')
})

it('a check that two systems list is reported once, and under a second id its experiment is not repeated', async () => {
  let experiments = 0
  const check = { id: 'a', title: 'a', look: oncePerRun(async () => `experiment ${++experiments}`) }
  const list = withoutRepeats([check, { ...check }, { ...check, id: 'b' }, { ...check, look: async () => 'another' }])
  const [run, later] = [{}, {}] as [Run, Run]
  expect(await Promise.all(list.map(({ look }) => look(run)))).toEqual(['experiment 1', 'experiment 1', 'another'])
  expect(await check.look(later)).toBe('experiment 2')
})
