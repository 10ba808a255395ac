import { expect, it } from 'vitest'
import { defineRole } from '../../../engine/play/roles/role.ts'
import { labOf } from '../../../engine/play/testing/lab.ts'
import type { Outcome } from '../../../engine/report/events.ts'
import { compareRuns, findGroups } from './test-role.ts'

const file = (outcome: Outcome) => [{ kind: 'file', id: '/a', outcome }]

it.each([
  ['ok', 'changed', 'ok', 'changed, but --check did not list it: file /a'],
  ['would-change', 'ok', 'ok', 'listed by --check, but did not change: file /a'],
  ['would-change', 'changed', 'changed', 'changed again in the second run: file /a'],
] as const)('fails a role whose check, run and second run say %s, %s, %s', (check, run, again, cause) => {
  expect(() => compareRuns('web', file(check), file(run), file(again))).toThrow(
    expect.objectContaining({ failure: expect.objectContaining({ cause }) }),
  )
})

it('takes an unknown read for the resources within it', () => {
  const check = [{ kind: 'read', id: 'version', outcome: 'unknown' as const }]
  const run = file('changed').map(end => ({ ...end, within: 'read version' }))
  expect(compareRuns('web', check, run, file('ok'))).toContain('1 change; --check listed 0, and 1 as unknown')
})

it('passes a role whose attempt fails, and says so', () => {
  const run = file('ok').map(end => ({ ...end, ignored: { code: 'command-failed', message: '' } }))
  expect(compareRuns('web', file('would-change'), run, run)).toContain('an attempt failed and was ignored')
})

it('declares the groups that a role asks for, also before it needs its host', () => {
  const role = defineRole({
    name: 'proxy',
    vars: { group: 'web' },
    resources({ group }, { lab, facts }) {
      for (const name of ['all', group]) lab.hostsOf(name)
      facts.now()
      return []
    },
  })
  expect(findGroups(role, labOf(['scratch']))).toEqual({ web: {} })
})
