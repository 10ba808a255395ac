import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { Secret } from '../shell/secret.ts'
import { applyEdit, type Edit } from './text-edits.ts'

const block = (text: string) => `# BEGIN andamio\n${text}\n# END andamio\n`

test.each<[string, string, Edit, string]>([
  ['the last match is replaced', '#a 1\na 2\nb\n', { line: 'a 3', match: /^#?a /g }, '#a 1\na 3\nb\n'],
  ['unique removes the other matches', 'a 1\nb\na 2\n', { line: 'a 3', match: /^a /, unique: true }, 'b\na 3\n'],
  ['a line that does not match its pattern (ansible#34690)', '#a\n#a\n', { line: 'a', match: /^#a/ }, '#a\na\n'],
  [
    'an anchor before the match (ansible#52329)',
    's\nx\na 1\n',
    { line: 'a 2', match: /^a/, after: /s/ },
    's\nx\na 2\n',
  ],
  ['an empty file (pyinfra#1075)', '', { line: 'a' }, 'a\n'],
  ['after an anchor', 's\nx\n', { line: 'a', after: /s/ }, 's\na\nx\n'],
  ['before an anchor', 'x\nMatch\nMatch\n', { line: 'a', before: /^Match/ }, 'x\na\nMatch\nMatch\n'],
  ['appending without a final newline', 'x', { line: 'a' }, 'x\na\n'],
  ['replacing without a final newline', 'a 1', { line: 'a 2', match: /^a/ }, 'a 2'],
  ['a line with CRLF', 'x\r\ny', { line: 'a' }, 'x\r\ny\r\na\r\n'],
  ['mixed line ends', 'a 1\r\nx\n', { line: 'a 2', match: /^a \d$/ }, 'a 2\r\nx\n'],
  ['a block with CRLF', 'x\r\n', { block: 'a\nb' }, `x\n${block('a\nb')}`.replaceAll('\n', '\r\n')],
  ['a new text of a block (pyinfra#1031)', `${block('a')}x\n`, { block: 'b\n' }, `${block('b')}x\n`],
  ['a tab in a marker (pyinfra#1258)', '', { block: 'a', name: 'n', comment: ';\t{}' }, ';\tBEGIN n\na\n;\tEND n\n'],
  ['shell syntax in a block (pyinfra#1758)', '', { block: '$(id) $& `x`' }, block('$(id) $& `x`')],
  ['an empty block', `x\n${block('a')}y\n`, { block: '' }, 'x\ny\n'],
  ['groups in a replacement', 'a swap\nb\nc swap\n', { replace: /^(\w swap)$/, with: '#$1' }, '#a swap\nb\n#c swap\n'],
  ['a secret is no pattern', 'PW\n', { replace: /PW/, with: new Secret('pass$&word') }, 'pass$&word\n'],
  ['removing whole lines only', 'a\nab\na', { remove: 'a' }, 'ab\n'],
])('%s', (_, before, edit, after) => {
  expect(applyEdit(before, edit)).toBe(after)
  expect(applyEdit(after, edit)).toBe(after)
})

test.each(['# BEGIN andamio\nx\n', `${block('a')}# END andamio\n`, '# END andamio\n# BEGIN andamio\n'])(
  'broken markers are refused: %j',
  text => expect(() => applyEdit(text, { block: 'a' })).toThrow('must each occur once'),
)

test('a line is set once, and all other lines stay', async () => {
  const texts = fc.array(fc.constantFrom('a', 'b', ' ', '\n', '\r\n')).map(parts => parts.join(''))
  const others = (text: string) => text.split(/\r?\n/).filter(line => /^[^a]/.test(line))
  await fc.assert(
    fc.property(texts, fc.boolean(), (text, unique) => {
      const edit = { line: 'a 1', match: /^a/, unique }
      const edited = applyEdit(text, edit)
      expect(edited.split(/\r?\n/)).toContain('a 1')
      expect(others(edited)).toEqual(others(text))
      expect(applyEdit(edited, edit)).toBe(edited)
    }),
  )
})
