import { expect, test, vi } from 'vitest'
import { convergeNested } from './converge.ts'
import { type AnyResource, onOperator, present } from './resource.ts'

test('a nested resource is applied if it differs, unless it refuses', async () => {
  const apply = vi.fn(async () => undefined)
  const setting: AnyResource = {
    kind: 'setting',
    id: 'a',
    probe: onOperator(async () => present('')),
    diff: current =>
      current.is === 'present' && current.state === 'new' ? [] : [{ attribute: 'value', before: null, after: 'new' }],
    refuse: current =>
      current.is === 'present' && current.state === 'locked' ? { code: 'locked', message: 'It is locked' } : undefined,
    apply,
  }
  await expect(convergeNested(setting, present('locked'), undefined)).rejects.toThrow('It is locked')
  expect([await convergeNested(setting, present('new'), undefined), apply.mock.calls.length]).toEqual([false, 0])
  expect([await convergeNested(setting, present('old'), undefined), apply.mock.calls.length]).toEqual([true, 1])
})
