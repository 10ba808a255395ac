// Every text file of the user's is decoded here, so that the way in which it was saved does not matter.
import { isUtf8 } from 'node:buffer'
import { closeSync, openSync, readFileSync, readSync, statSync } from 'node:fs'
import { isAbsolute, relative, resolve, sep } from 'node:path'
import { legacyHookDecode } from '@exodus/bytes/encoding-lite.js'
import { usageError } from '../errors.ts'

interface TextFormat {
  /** Text after a `#` is a comment, whose encoding does not matter. */
  readonly hasComments?: boolean
  /** The same for the comments of JavaScript. */
  readonly isJavaScript?: boolean
}

const hashComment = /(^|\s)#.*/s
const javaScriptComment = /(^|\s)\/[/*].*|^\s*\*.*/s

/** Reads UTF-8, or UTF-16 with a byte order mark. Lines end with LF. Throws `file-encoding`. */
export const readText = (path: string, format?: TextFormat): string => toText(readFileSync(path), path, format)

/** Like `readText`, for a file that has been read. The error never quotes it, because it may be secret. */
export function toText(bytes: Uint8Array, file: string, { hasComments, isJavaScript }: TextFormat = {}): string {
  const invalid = (message: string, cause: string, place = file) =>
    usageError({ code: 'file-encoding', message, place, cause, next: `Save ${file} as UTF-8.` })
  const text = unifyLines(decodeText(bytes))
  // UTF-16 that is read as UTF-8 has NULs. UTF-8 that is read as UTF-16 loses the line feed at its end.
  if (text.includes('\0') || (bytes.at(-1) === 0x0a && !text.endsWith('\n')))
    throw invalid(
      'The file is damaged, mixes UTF-16 and UTF-8, or is UTF-16 without a byte order mark',
      "PowerShell's `>>` appends UTF-16 to any file",
    )
  if (isUtf8(bytes)) return text
  const comment = isJavaScript ? javaScriptComment : hasComments && hashComment
  const lines = text.split('\n').map(line => (comment ? line.replace(comment, '') : line))
  const number = lines.findIndex(line => line.includes('\uFFFD')) + 1
  if (number === 0) return text
  throw invalid(
    'The file is not UTF-8',
    `line ${number} may be in Latin-1, which Windows calls ANSI`,
    `${file}:${number}`,
  )
}

const maxHintBytes = 16 * 2 ** 20

/** For a hint, which must not stop a command: any encoding passes. Empty for a missing, special or huge file. */
export function peekText(path: string): string {
  try {
    const stats = statSync(path)
    return stats.isFile() && stats.size <= maxHintBytes ? unifyLines(decodeText(readFileSync(path))) : ''
  } catch {
    return ''
  }
}

/** The first bytes of a file, which may be of any size, or a pipe. */
export function readAtMost(path: string, maxBytes: number): Buffer {
  const file = openSync(path, 'r')
  try {
    const buffer = Buffer.allocUnsafe(maxBytes)
    let length = 0
    for (let read = -1; read !== 0 && length < maxBytes; length += read)
      read = readSync(file, buffer, length, maxBytes - length, null)
    // A copy, so that a small file does not keep the whole buffer.
    return Buffer.from(buffer.subarray(0, length))
  } finally {
    closeSync(file)
  }
}

/**
 * Decodes a user's file. A byte order mark, as Windows PowerShell 5 and Notepad write it, selects UTF-8 or UTF-16, and is
 * removed. Without one, `encoding` counts: invalid bytes become U+FFFD, and UTF-16 is full of U+0000. The caller must
 * report those, as `toText` does.
 */
export const decodeText = (bytes: Uint8Array, encoding = 'utf-8'): string => legacyHookDecode(bytes, encoding)

export const decodeTextFile = (bytes: Uint8Array, encoding?: string): string => cleanText(decodeText(bytes, encoding))

/**
 * Unifies line ends, and removes a Markdown fence that was copied from a chat or a README. Lines keep their numbers, so
 * that errors match the line in an editor.
 */
export const cleanText = (text: string): string =>
  unifyLines(text).replace(openingFence, '$1').replace(closingFence, '\n')

const unifyLines = (text: string): string =>
  text
    .replace(/\r\n?/g, '\n')
    // Concatenated files have a byte-order mark at the start of each, and DOS programs end a file with Ctrl-Z.
    .replace(/^\uFEFF/gm, '')
    .replace(/\x1A$/, '')

// No line of YAML or of an INI file begins like this, so each fence can be removed independently.
const openingFence = /^(\s*)(?:`{3,}[^`\n]*|~{3,}[^~\n]*)(?=\n)/
const closingFence = /\n[ \t]*(?:`{3,}|~{3,})\s*$/

/** Shortens a path for display: relative if it is in the current folder, else as it was given. */
export function displayPath(given: string, cwd: string): string {
  const relativePath = relative(cwd, resolve(cwd, given))
  const isOutside =
    relativePath === '' || relativePath === '..' || relativePath.startsWith(`..${sep}`) || isAbsolute(relativePath)
  return isOutside ? given : relativePath
}
