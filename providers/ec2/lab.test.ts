import { expect, test } from 'vitest'
import { findOwnershipConflict } from './lab.ts'

const lab = {
  name: 'test',
  journal: { id: 'mine' },
  account: { region: 'eu-west-1' },
} as Parameters<typeof findOwnershipConflict>[0]

test('things with our name and another id, or none, are not ours, and the reason is given', () => {
  expect(findOwnershipConflict(lab, [{ id: 'i-1', lab: 'mine' }])).toBeUndefined()
  const theirs =
    findOwnershipConflict(lab, [
      { id: 'i-1', lab: 'mine' },
      { id: 'i-2', lab: 'theirs' },
    ]) ?? ''
  expect(theirs).toBe('the account has another lab test in eu-west-1: i-2 belongs to lab id theirs, and ours is mine')
  const nobodys =
    findOwnershipConflict(lab, [
      { id: 'i-1', lab: 'mine' },
      { id: 'i-3', lab: undefined },
    ]) ?? ''
  expect(nobodys).toMatch(/^i-3 in eu-west-1 carries the tag andamio:lab=test and no andamio:id/)
  expect(nobodys).toMatch(/remove its tag andamio:lab/)
  expect(nobodys).not.toContain('undefined')
  // It does not belong to a lab without an id either.
  expect(findOwnershipConflict({ ...lab, journal: {} as typeof lab.journal }, [{ id: 'i-3', lab: undefined }])).toBe(
    nobodys,
  )
})
