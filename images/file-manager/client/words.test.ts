import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { isPattern, matcher } from './local-files.ts'
import { progressLine, Rate } from './people.ts'
import { escapeControls, formatDuration, formatSize, parseWords, quoted, truncateMiddle, widthOf } from './words.ts'

const texts = (line: string): string[] => parseWords(line).map(({ text }) => text)

describe('splitting a line into words', () => {
  test.each([
    ['upload a.txt  b.txt ', ['upload', 'a.txt', 'b.txt']],
    ['upload "two words.txt" two\\ words.txt', ['upload', 'two words.txt', 'two words.txt']],
    [`'it''s' "a\\"b" 'a\\b'`, ['its', 'a"b', 'a\\b']],
    ['a""b ""', ['ab', '']],
    ['  ', []],
    ['end\\', ['end\\']],
  ])('%s', (line, words) => {
    expect(texts(line)).toEqual(words)
  })

  test('refuses an unclosed quote', () => {
    expect(() => parseWords('upload "two words')).toThrow('the quote " is not closed')
  })

  test('returns any name that was quoted', async () => {
    const name = fc.string({ unit: 'grapheme', minLength: 1 }).filter(text => !/[\n\r]/.test(text))
    await fc.assert(
      fc.property(fc.array(name, { minLength: 1 }), names => {
        expect(texts(names.map(each => quoted(each)).join(' '))).toEqual(names)
        expect(texts(names.map(each => `"${quoted(each, '"')}"`).join(' '))).toEqual(names)
        expect(texts(names.map(each => `'${quoted(each, "'")}'`).join(' '))).toEqual(names)
        expect(parseWords(names.map(each => quoted(each)).join(' ')).some(({ pattern }) => isPattern(pattern))).toBe(
          false,
        )
      }),
    )
  })
})

describe('a pattern', () => {
  const names = ['a.txt', 'b.txt', 'b.md', '.hidden.txt', 'a[1].txt', 'ñ.txt', '*.txt']
  test.each([
    ['*.txt', ['a.txt', 'b.txt', 'a[1].txt', 'ñ.txt', '*.txt']],
    ['?.txt', ['a.txt', 'b.txt', 'ñ.txt', '*.txt']],
    ['[ab].*', ['a.txt', 'b.txt', 'b.md']],
    ['[!a-z].txt', ['ñ.txt', '*.txt']],
    ['[ñ~&|].txt', ['ñ.txt']],
    ['.*', ['.hidden.txt']],
    ['\\*.txt', ['*.txt']],
    ['"*".txt', ['*.txt']],
    ['a\\[1].txt', ['a[1].txt']],
    ['[z-a].txt', []],
    ['a.txt', ['a.txt']],
    ['a(.txt', []],
  ])('%s', (typed, found) => {
    const [word] = parseWords(typed)
    expect(names.filter(matcher(word?.pattern ?? ''))).toEqual(found)
  })

  test.each(['a.txt', '\\*', '[', 'a]b', '"*"'])('%s is not a pattern', typed => {
    expect(isPattern(parseWords(typed)[0]?.pattern ?? '')).toBe(false)
  })
})

const tally = {
  direction: 'upload',
  files: 1,
  began: 0,
  done: 0,
  same: 0,
  failed: 0,
  untried: 0,
  name: 'video.mp4',
} as const

test('escapes control characters in names', () => {
  expect(escapeControls('a\x1b[31mb\x07\n\u202e\u2028.txt')).toBe('a\\x1b[31mb\\x07\\x0a\\u{202e}\\u{2028}.txt')
  expect(escapeControls('\x9b2J\ud800')).toBe('\\x9b2J\\u{d800}')
  expect(escapeControls('señor 日本.txt')).toBe('señor 日本.txt')
})

test.each([
  [0, '0 B'],
  [1023, '1023 B'],
  [1024, '1.0 KiB'],
  [300 * 2 ** 20, '300 MiB'],
  [2 ** 30 * 1.25, '1.3 GiB'],
])('%i bytes are %s', (bytes, text) => expect(formatSize(bytes)).toBe(text))

test.each([
  [0.44, '0.4 s'],
  [12.4, '12 s'],
  [59.7, '1 min 0 s'],
  [185, '3 min 5 s'],
  [7800, '2 h 10 min'],
])('%f seconds are %s', (seconds, text) => expect(formatDuration(seconds)).toBe(text))

test('shortens a text in the middle to the width of the terminal', () => {
  expect(truncateMiddle('a-very-long-name.txt', 11)).toBe('a-ver…e.txt')
  expect(widthOf(truncateMiddle('日本語日本語日本語', 10))).toBeLessThanOrEqual(10)
  expect(truncateMiddle('short', 5)).toBe('short')
})

test('progress fits one line, with size, rate and remaining time', () => {
  const line = progressLine({ ...tally, moved: 2 ** 28, resumed: 2 ** 28, expected: 2 ** 30 }, 2 ** 26, 90)
  expect(line).toMatch(/^video\.mp4 {2}\[#+>\.+\] {3}50% {2}512 MiB of 1\.0 GiB {2}64\.0 MiB\/s {2}8\.0 s left$/)
  for (const columns of [20, 40, 60, 80, 200]) {
    const longer = progressLine({ ...tally, name: '日'.repeat(80), moved: 5, resumed: 0, expected: 10 }, 1, columns)
    expect(widthOf(longer)).toBeLessThanOrEqual(columns)
  }
})

test('the rate is that of the last few seconds', () => {
  const rate = new Rate()
  for (let second = 0; second <= 60; second++) rate.mark(second * 1000, second * 1_000_000)
  for (let second = 61; second <= 70; second++) rate.mark(second * 1000, 60_000_000)
  expect(rate.mark(71_000, 60_000_000)).toBe(0)
})

test('the rate is undefined until there is enough data, and ignores the time before the first byte', () => {
  const rate = new Rate()
  for (const second of [0, 1, 2, 3]) expect(rate.mark(second * 1000, 0)).toBeUndefined()
  expect(rate.mark(3_500, 1_000_000)).toBeUndefined()
  expect(rate.mark(4_000, 2_000_000)).toBe(2_000_000)
  const line = (of: number | undefined) => progressLine({ ...tally, moved: 5, resumed: 0, expected: 10 }, of, 90)
  expect(line(undefined)).toMatch(/50% {2}5 B of 10 B$/)
  expect(line(0)).toMatch(/50% {2}5 B of 10 B {2}waiting$/)
})
