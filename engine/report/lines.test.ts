import { expect, test } from 'vitest'
import type { Change } from './events.ts'
import { styleOf } from './layout.ts'
import { type DiffDisplay, formatDiff } from './lines.ts'
import { Sink } from './samples/sink.ts'

const display = (differing: Partial<DiffDisplay> = {}): DiffDisplay => ({
  style: styleOf(new Sink(), false),
  width: 80,
  verbose: false,
  ...differing,
})
const change = (more: Partial<Change>): Change => ({ attribute: 'content', before: 'x', after: 'y', ...more })
const patch = (name: string, ...lines: string[]) => [`--- ${name}`, `+++ ${name}`, ...lines, ''].join('\n')

test('a file name is omitted if the previous line has it', () => {
  const text = patch('/etc/hosts', '@@ -1,2 +1,2 @@', ' one', '-two', '+2')
  expect(formatDiff(change({ text }), '/etc/hosts', display())).toEqual([
    '| @@ -1,2 +1,2 @@',
    '|  one',
    '| -two',
    '| +2',
  ])
})

test('a file within another thing is named', () => {
  const text = patch('/etc/sysctl.d/90-x.conf', '@@ -1,1 +1,1 @@', '-a = 1', '+a = 2')
  expect(formatDiff(change({ text }), '90-x', display())[0]).toBe('| /etc/sysctl.d/90-x.conf')
})

test('a new file has only additions, with their number', () => {
  const text = '--- /dev/null\n+++ /etc/new\n@@ -0,0 +1,2 @@\n+one\n+two\n\\ No newline at end of file\n'
  expect(formatDiff(change({ text }), '/etc/new', display())).toEqual([
    '| new, 2 lines',
    '| +one',
    '| +two',
    '| \\ No newline at end of file',
  ])
})

test('the reason if a difference is not shown', () => {
  const [before, after] = [`sha256:${'1'.repeat(64)}`, `sha256:${'2'.repeat(64)}`]
  expect(formatDiff(change({ noText: 'too large (1.2 MB)', before, after }), 'x', display())).toEqual([
    '| content not shown: too large (1.2 MB), sha256 111111111111 -> 222222222222',
  ])
  const keyed = (digit: string) => `hmac-sha256:0a1b2c3d:${digit.repeat(64)}`
  const secret = change({ noText: 'a secret', before: keyed('3'), after: keyed('4') })
  expect(formatDiff(secret, 'x', display())).toEqual([
    '| content not shown: a secret, keyed hash 333333333333 -> 444444444444',
  ])
  expect(formatDiff(change({ noText: 'binary, 9 B', before: null, after }), 'x', display())).toEqual([
    '| content not shown: binary, 9 B, sha256 222222222222',
  ])
  expect(formatDiff(change({}), 'x', display())).toEqual([])
})

test('long lines are broken between words, with a deeper indentation', () => {
  const text = patch('x', '@@ -0,0 +1,1 @@', '+          # One manager of control groups makes nodes stable', '+')
  expect(formatDiff(change({ text }), 'x', display({ width: 42 })).slice(1)).toEqual([
    '| +          # One manager of control',
    '|      groups makes nodes stable',
    '| +',
  ])
})

test('a word that is longer than a line is broken, but not within a surrogate pair', () => {
  const text = patch('x', '@@ -0,0 +1,1 @@', `+${'🦫'.repeat(60)}`, `+${' '.repeat(60)}end`)
  const lines = formatDiff(change({ text }), 'x', display({ width: 42 })).slice(1)
  expect(lines).toEqual([`| +${'🦫'.repeat(39)}`, `|      ${'🦫'.repeat(21)}`, `| +${' '.repeat(39)}`, '|      end'])
})

test('a line that just fits stays whole, and no part exceeds the width', () => {
  const fitting = `+${'word '.repeat(8)}`.slice(0, 40)
  const long = `+${'some words '.repeat(30)}${'x'.repeat(100)}`
  const lines = formatDiff(change({ text: patch('x', fitting, long) }), 'x', display({ width: 42 }))
  expect(lines[0]).toBe(`| ${fitting}`)
  expect(Math.max(...lines.map(line => line.length))).toBe(42)
  const words = lines.slice(1).map(line => line.slice(2).trim())
  expect(words.join(' ').replaceAll(/(?<=x) (?=x)/g, '')).toBe(long)
})

test('a very long difference is cut, and complete on request', () => {
  const many = Array.from({ length: 400 }, (_, i) => `+line ${i}`)
  const text = patch('x', '@@ -0,0 +1,400 @@', ...many)
  const cut = formatDiff(change({ text }), 'x', display())
  expect(cut.at(-1)).toBe('| ... 281 more lines (all with --verbose)')
  expect(cut).toHaveLength(121)
  expect(formatDiff(change({ text }), 'x', display({ verbose: true }))).toHaveLength(401)
})
