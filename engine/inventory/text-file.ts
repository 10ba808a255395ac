import { isAbsolute, relative, resolve, sep } from 'node:path'

/**
 * Decodes a text file: UTF-8, or UTF-16 as Windows PowerShell 5 and Notepad write it, with any line ends, and without a
 * Markdown fence that was copied from a chat or a README. Lines keep their numbers, so that errors match the line in an
 * editor.
 *
 * Bytes of another encoding become U+FFFD. The caller decides whether that matters: in a comment it does not.
 */
export function decodeTextFile(bytes: Uint8Array): string {
  return (
    new TextDecoder(encodingOf(bytes))
      .decode(bytes)
      .replace(/\r\n?/g, '\n')
      // Concatenated files have a byte-order mark at the start of each, and DOS programs end a file with Ctrl-Z.
      .replace(/^\uFEFF/gm, '')
      .replace(/\x1A$/, '')
      .replace(openingFence, '$1')
      .replace(closingFence, '\n')
  )
}

// No line of YAML or of an INI file begins like this, so each fence can be removed independently.
const openingFence = /^(\s*)(?:`{3,}[^`\n]*|~{3,}[^~\n]*)(?=\n)/
const closingFence = /\n[ \t]*(?:`{3,}|~{3,})\s*$/

/** Determined by the byte-order mark; without one, by the zero byte of the first character (YAML 1.2, section 5.2). */
function encodingOf([first, second]: Uint8Array): 'utf-8' | 'utf-16le' | 'utf-16be' {
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return 'utf-16le'
  if ((first === 0xfe && second === 0xff) || (first === 0 && second)) return 'utf-16be'
  return 'utf-8'
}

/** Shortens a path for display: relative if it is in the current folder, else as it was given. */
export function displayPath(given: string, cwd: string): string {
  const relativePath = relative(cwd, resolve(cwd, given))
  const isOutside =
    relativePath === '' || relativePath === '..' || relativePath.startsWith(`..${sep}`) || isAbsolute(relativePath)
  return isOutside ? given : relativePath
}
