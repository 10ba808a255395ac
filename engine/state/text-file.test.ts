import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { writeFolder } from '../testing/scratch.ts'
import { decodeTextFile, peekText, toText } from './text-file.ts'

const text = 'lab: own # für Ann\nprovider: static\n'
const utf16 = (content: string) => Buffer.from(content, 'utf16le')
const swapped = (content: string) => utf16(content).swap16()

describe('a text file', () => {
  it.each([
    ['UTF-8', Buffer.from(text)],
    ['UTF-8 with a byte-order mark', Buffer.from(`\uFEFF${text}`)],
    ['UTF-16, as Windows writes it', utf16(`\uFEFF${text}`)],
    ['UTF-16, high byte first', swapped(`\uFEFF${text}`)],
    ['line ends of Windows', Buffer.from(text.replaceAll('\n', '\r\n'))],
    ['line ends of old Macs', Buffer.from(text.replaceAll('\n', '\r'))],
    ['Ctrl-Z at the end', Buffer.from(`${text}\x1A`)],
  ])('is decoded: %s', (_, bytes) => {
    expect([decodeTextFile(bytes), toText(bytes, 'a.conf')]).toEqual([text, text])
  })

  it.each([
    ['both fences', `\`\`\`yaml\n${text}\`\`\`\n`, `\n${text}`],
    ['fences of tildes, an empty line before them', `\n~~~ yaml\n${text}~~~`, `\n\n${text}`],
    ['an opening fence alone', `\`\`\`\n${text}`, `\n${text}`],
    ['a closing fence alone', `${text}\`\`\`\n\n`, text],
    ['fences in a file of Windows', `\uFEFF\`\`\`yaml\r\n${text.replaceAll('\n', '\r\n')}\`\`\`\r\n`, `\n${text}`],
  ])('is read without its Markdown fence, with the same line numbers: %s', (_, written, read) => {
    expect(decodeTextFile(Buffer.from(written))).toBe(read)
  })

  it('keeps text that only resembles a fence', () => {
    const inside = 'a: |\n  ```\n  code\n  ```\nb: "~~~"\n'
    expect(decodeTextFile(Buffer.from(inside))).toBe(inside)
  })

  it('is read without the byte-order marks of joined files', () => {
    expect(decodeTextFile(Buffer.from('\uFEFFa: 1\r\n\uFEFFb: 2\r\n'))).toBe('a: 1\nb: 2\n')
  })

  it('marks the bytes of another encoding', () => {
    expect(decodeTextFile(Buffer.from('a: für\n', 'latin1'))).toBe('a: f\uFFFDr\n')
  })

  it.each([
    ['Latin-1', Buffer.from('a\r\nfür\n', 'latin1'), 'a.conf:2', 'not UTF-8'],
    ['UTF-16 without a mark', utf16(text), 'a.conf', 'without a byte order mark'],
    ['UTF-16 after UTF-8', Buffer.concat([Buffer.from(text), utf16(text)]), 'a.conf', 'mixes'],
    ['UTF-8 after UTF-16', Buffer.concat([utf16(`\uFEFF${text}`), Buffer.from('abc\n')]), 'a.conf', 'mixes'],
    ['only zeros', Buffer.alloc(9), 'a.conf', 'damaged'],
  ])('is refused with its place and the cause: %s', (_, bytes, place, cause) => {
    const failure = { code: 'file-encoding', place, message: expect.stringContaining(cause) }
    expect(() => toText(bytes, 'a.conf')).toThrow(
      expect.objectContaining({ failure: expect.objectContaining(failure) }),
    )
  })

  it('may have Latin-1 in comments, and U+FFFD in UTF-8', () => {
    const read = (line: string) => toText(Buffer.from(line, 'latin1'), 'a.conf', { hasComments: true })
    expect(read('# für\na b # für\n')).toBe('# f\uFFFDr\na b # f\uFFFDr\n')
    expect(() => read('a#für\n')).toThrow('not UTF-8')
    expect(toText(Buffer.from('\uFFFD'), 'a.conf')).toBe('\uFFFD')
  })

  it('may have Latin-1 in the comments of JavaScript, but not in its strings', () => {
    const read = (source: string) => toText(Buffer.from(source, 'latin1'), 'role.mjs', { isJavaScript: true })
    expect(read('/* für\n * für */\na() // für\n')).toContain('a()')
    expect(() => read("a('http://für # b')\n")).toThrow('not UTF-8')
  })

  it('gives an empty hint if it is missing, a folder or a device', () => {
    const folder = writeFolder({ a: '\uFEFFone\r\n' })
    expect([join(folder, 'a'), join(folder, 'b'), folder, '/dev/zero'].map(peekText)).toEqual(['one\n', '', '', ''])
  })

  it('may be empty', () => {
    expect(decodeTextFile(Buffer.alloc(0))).toBe('')
  })
})
