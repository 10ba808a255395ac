import { expect, test } from 'vitest'
import { completeIniEdit, type IniEdit } from './ini-edits.ts'
import { applyEdit } from './text-edits.ts'

const edit = (text: string, given: Partial<IniEdit>) =>
  applyEdit(text, completeIniEdit({ section: 'a', key: 'k', value: 9, ...given }, '/etc/app.ini'))

test.each<[string, string, Partial<IniEdit>]>([
  ['[a]\n  k  =  1 ; why\nkk=1\n[b]\nk=2', '[a]\n  k  =  9 ; why\nkk=1\n[b]\nk=2', {}],
  ['\ufeff[a]\r\nk: "x ; y"\r\n', '\ufeff[a]\r\nk: 9\r\n', {}],
  ['[a]\n;k = 1\nx = 1\n', '[a]\n;k = 1\nk = 9\nx = 1\n', {}],
  ['[a]\nx=1\n\n;[b]\n;k=1\n', '[a]\nx=1\nk=9\n\n;[b]\n;k=1\n', {}],
  ['[b]\nk = 1', '[b]\nk = 1\n\n[a]\nk = 9\n', {}],
  ['', '[a]\nk=9\n', {}],
  ['[a]\nk\n', '[a]\nk=9\n', {}],
  ['[a]\nk = ; unset\n', '[a]\nk = 9 ; unset\n', {}],
  ['[a]\nk=1\n# c\nk=2\n', '[a]\n# c\n', { value: [] }],
  ['[a]\nk=1', '[a]\nk=\nk=$&\n', { value: ['', '$&'] }],
  ['[a]\nk=1 \\\n# c\n [b] ; 2\nx=1\n', '[a]\nk=9\nx=1\n', { syntax: 'systemd' }],
  ['[A]\n   Id * : K = 1\n', '[A]\n   Id * : K = 9\n', { key: 'id * : k', syntax: 'samba' }],
])('%j becomes %j, and stays so', (before, after, given) => {
  expect([edit(before, given), edit(after, given)]).toEqual([after, after])
})

test('a key without a section stands before the first one', () => {
  expect(applyEdit('x=1\n[a]\nk=1\n', { key: 'k', value: 9 })).toBe('x=1\nk=9\n[a]\nk=1\n')
})

test.each<[string, Partial<IniEdit>, string]>([
  ['[a]\n[b]\n[a]\n', {}, 'in lines 1 and 3'],
  ['[a]\nk=1\nk=2\n', {}, 'set 2 times'],
  ['[a]\nk=1\n  2\n', {}, 'may continue'],
  ['[A]\nk=1\n', {}, 'spelled [A]'],
  ['[a]\n;k=1\n', { section: undefined as never }, 'needs its section'],
  ['[a]\n', { section: undefined as never, syntax: 'systemd' }, 'needs its section'],
  ['', { value: 'x\n[b]' }, 'one line'],
  ['', { section: '[a]' }, 'without brackets'],
  ['', { key: 'k=' }, 'not a key'],
  ['', { value: undefined as never }, 'must be a string'],
])('%j is refused with %j', (text, given, why) => {
  expect(() => edit(text, given)).toThrow(why)
})
