import { expect, test } from 'vitest'
import { playbookFailure } from './playbook-error.ts'

const placeOf = (...frames: string[]) =>
  playbookFailure(Object.assign(new Error('no'), { stack: ['Error: no', ...frames].join('\n    at ') }))?.place

// The forms are those of V8's stack traces.
test.each([
  'resources (file:///home/ana/lab%20(1)/role.mjs:3:7)',
  'file:///home/ana/lab%20(1)/role.mjs:3:7',
  'resources (/home/ana/lab (1)/role.mjs:3:7)',
  '/home/ana/lab (1)/role.mjs:3:7',
])('a mistake has its line in a folder with parentheses: %s', frame => {
  expect(placeOf(frame)).toBe('/home/ana/lab (1)/role.mjs:3:7')
})

test('evaluated code has the line that evaluates it', () => {
  expect(placeOf('eval (eval at f (/lab/role.mjs:3:7), <anonymous>:1:1)', 'f (/lab/role.mjs:3:7)')).toBe(
    '/lab/role.mjs:3:7',
  )
})
