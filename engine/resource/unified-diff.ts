import { createHash } from 'node:crypto'
import { createTwoFilesPatch, FILE_HEADERS_ONLY } from 'diff'
import { redact } from '../shell/redact.ts'

/** Comparing two texts that share almost nothing can take long, and the result is not readable. */
const limitMilliseconds = 2000

/**
 * Returns the unified diff of two texts, with known secrets masked and certificates and keys shortened to one line;
 * `before` is null if there was no text. Undefined if comparing takes too long.
 */
export function unifiedDiff(name: string, before: string | null, after: string): string | undefined {
  const options = { headerOptions: FILE_HEADERS_ONLY, context: 3, timeout: limitMilliseconds }
  const from = before === null ? '/dev/null' : name
  const [oldText, newText] = [elideArmour(before ?? ''), elideArmour(after)]
  const patch = createTwoFilesPatch(from, name, oldText, newText, undefined, undefined, options)
  return patch === undefined ? undefined : redact(patch)
}

/** Certificates and keys in PEM or OpenPGP armour. */
const armour = /^([ \t]*)-----BEGIN ([A-Z0-9 ]+)-----[ \t]*\r?\n([\s\S]*?)^[ \t]*-----END \2-----[ \t]*\r?$/gm
/** Headers and the checksum of OpenPGP's armour, which are not content. */
const notContent = /^[ \t]*([A-Za-z-]+: .*|=[A-Za-z0-9+/]{4})?\r?$/

/**
 * Shortens each certificate and key in a text to one line with its fingerprint, so that different ones stay
 * distinguishable. For a certificate it is the fingerprint of `openssl x509 -fingerprint -sha256`.
 */
export const elideArmour = (text: string): string =>
  text.replace(armour, (block, indent: string, kind: string, body: string) => {
    const content = body.split('\n').filter(line => !notContent.test(line))
    const hash = createHash('sha256')
      .update(Buffer.from(content.join(''), 'base64'))
      .digest('hex')
    return `${indent}-----BEGIN ${kind}----- ${block.split('\n').length} lines, sha256 ${hash.slice(0, 16)}`
  })
