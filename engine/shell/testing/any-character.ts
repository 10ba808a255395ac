import * as fc from 'fast-check'

/**
 * All characters of UTF-8, for `fc.string({ unit: anyCharacter })`. fast-check's own 'binary' is the same, but needs a
 * second per process to sort its characters.
 */
export const anyCharacter = fc
  .oneof(
    fc.integer({ min: 0, max: 0x7f }),
    fc.integer({ min: 0x80, max: 0xd7ff }),
    fc.integer({ min: 0xe000, max: 0x10ffff }),
  )
  .map(
    number => String.fromCodePoint(number),
    text => {
      if (typeof text !== 'string' || [...text].length !== 1) throw new Error('expected a single character')
      return text.codePointAt(0) ?? 0
    },
  )
