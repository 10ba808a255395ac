/** Scripts as Windows saves them. Linux runs none with CRLF or a byte order mark, so the lab gets a converted copy. */
import { decodeText, readAtMost } from '../../engine/state/text-file.ts'

/** A larger file with `#!` is an installer with an archive at its end. */
const maxScriptBytes = 2 ** 20
/** Linux reads no more of a `#!` line. */
const headBytes = 256

/** As Latin-1, so that all other bytes stay as they are, whatever their encoding. */
function toText(content: Buffer): string {
  const isUtf16 = content[0] === 0xff || content[0] === 0xfe
  return (isUtf16 ? Buffer.from(`\uFEFF${decodeText(content)}`) : content).toString('latin1')
}

const byteOrderMark = /^\xEF\xBB\xBF/
const firstLineHasCrlf = /^[^\n]*\r\n/

const isScript = (path: string, text: string): boolean =>
  (path.endsWith('.sh') || /^#! *\//.test(text.replace(byteOrderMark, ''))) && !text.includes('\0')

/**
 * The content with LF and without a byte order mark; undefined if it is no script, or needs no change. The first line
 * decides: a later CRLF in a script that runs may be meant, as in an HTTP request.
 */
export function convertScript(path: string, content: Buffer): Buffer | undefined {
  const text = toText(content)
  if (content.length > maxScriptBytes || !isScript(path, text)) return undefined
  const converted = (firstLineHasCrlf.test(text) ? text.replace(/\r+\n/g, '\n') : text).replace(byteOrderMark, '')
  return converted === text ? undefined : Buffer.from(converted, 'latin1')
}

/** `convertScript` for a regular file. Of a file that is no script, it reads only the beginning. */
export function readConvertedScript(path: string): Buffer | undefined {
  if (!isScript(path, toText(readAtMost(path, headBytes)))) return undefined
  return convertScript(path, readAtMost(path, maxScriptBytes + 1))
}
