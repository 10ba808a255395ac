// Reads the signing keys of upstream, and finds the renewed copy of an expired one.
import { type HttpOptions, httpGet } from '../engine/connection/http-get.ts'
import { explainRequestError } from '../engine/connection/proxy.ts'
import { checkedKey } from '../engine/resources/apt-repository.ts'
import { dearmour, header, lastExpiry } from '../engine/resources/openpgp.ts'

export class KeyUnreadable extends Error {
  readonly url: string
  readonly next: string
  /** Nothing is known about the key, because its server did not answer. */
  readonly isUnreachable: boolean

  /** `context` precedes the cause. */
  constructor(url: string, error: unknown, context = '') {
    const { cause, next } = explainRequestError(error)
    super(context + cause)
    this.url = url
    this.next = next
    this.isUnreachable = context === '' && !(error instanceof KeyNotFound || error instanceof NotAKey)
  }
}

/** Returns the key, or its renewed copy if it has expired and one is published. Throws `KeyUnreadable`. */
export async function readKey(
  url: string,
  fingerprint: string,
  signal: AbortSignal,
  options?: HttpOptions,
): Promise<string> {
  const key = await download(url, signal, options).catch(error => {
    throw new KeyUnreadable(url, error)
  })
  return expiresWithin(key, 0) ? findRenewedKey(key, url, fingerprint, signal) : key
}

/** pkgs.k8s.io answers 403 for a folder that does not exist. */
class KeyNotFound extends Error {}

class NotAKey extends Error {}

async function download(url: string, signal: AbortSignal, options?: HttpOptions): Promise<string> {
  const { ok, status, body } = await httpGet(url, signal, options)
  if (!ok) throw new (status === 403 || status === 404 ? KeyNotFound : Error)(`it answered ${status}`)
  const text = body.toString()
  if (/^\s*</.test(text)) throw new Error('the response is a web page, perhaps the login page of this network')
  if (!text.includes('BEGIN PGP PUBLIC KEY BLOCK')) throw new NotAKey('the answer is not an OpenPGP key')
  return text
}

/** Publishers extend a key's expiry in place. This many days before it expires, runs look for the renewed key. */
export const renewalDays = 30

/** False for a text that is not a key: the repository's own check reports that. */
export function expiresWithin(key: string, days: number): boolean {
  try {
    const end = lastExpiry(key)
    return end !== undefined && end.getTime() < Date.now() + days * 86_400_000
  } catch {
    return false
  }
}

export function matchesFingerprint(key: string, pinned: string): boolean {
  try {
    return checkedKey('kubernetes', key, pinned) === key
  } catch {
    return false
  }
}

/**
 * The key's URLs in the folders of the next three minors. One key signs all minors of Kubernetes, but a folder gets the
 * renewed key only with its next packages (kubernetes/release#3818).
 */
export function laterKeyUrls(url: string): readonly string[] {
  const [, before, minor, after] = /^(.*\/v1\.)(\d+)(\/.*)$/.exec(url) ?? []
  return minor === undefined ? [] : [1, 2, 3].map(later => `${before}${Number(minor) + later}${after}`)
}

/** Twenty years of releases. It ends the search on a server that answers for every folder. */
const maxMinors = 60

/** Searches until a minor is missing. Returns the expired key itself only if every later folder has answered. */
async function findRenewedKey(expired: string, url: string, fingerprint: string, signal: AbortSignal): Promise<string> {
  const found = new AbortController()
  const tryUrl = async (later: string): Promise<string | KeyUnreadable | KeyNotFound | undefined> => {
    try {
      const key = await download(later, AbortSignal.any([signal, found.signal]))
      if (expiresWithin(key, 0) || !matchesFingerprint(key, fingerprint)) return undefined
      found.abort()
      return key
    } catch (error) {
      const context = `the key has expired, and a renewed key may be at ${later}: `
      return error instanceof KeyNotFound ? error : new KeyUnreadable(later, error, context)
    }
  }
  let unread: KeyUnreadable | undefined
  for (let urls = laterKeyUrls(url), searched = 0; urls.length > 0 && searched < maxMinors; searched += urls.length) {
    const results = await Promise.all(urls.map(tryUrl))
    const extended = results.find(result => typeof result === 'string')
    if (extended) return mergeKeys(expired, extended)
    unread ??= results.find(result => result instanceof KeyUnreadable)
    if (results.at(-1) instanceof Error) break
    urls = laterKeyUrls(urls.at(-1) ?? '')
  }
  if (unread) throw unread
  return expired
}

const signatureTag = 2

/**
 * Merges the self-signatures of two copies of a key, like `gpg --import`. A renewal replaces the self-signature.
 * gpgv needs the new one; sqv, which apt uses in Debian 13, needs the one from the time when a list was signed.
 */
function mergeKeys(earlier: string, later: string): string {
  const old = splitKey(earlier)
  const packets = splitKey(later).flatMap(({ subject, signatures }) => [
    subject,
    ...(old.find(part => part.subject.equals(subject))?.signatures ?? []),
    ...signatures,
  ])
  return armour(Buffer.concat(packets))
}

/** A key, subkey or user id, with the signatures that follow it. */
interface KeyPart {
  readonly subject: Buffer
  readonly signatures: Buffer[]
}

function splitKey(key: string): readonly KeyPart[] {
  const bytes = Buffer.from(dearmour(key))
  const parts: KeyPart[] = []
  for (let at = 0; at < bytes.length;) {
    const { tag, end } = header(bytes, at)
    if (tag === signatureTag) parts.at(-1)?.signatures.push(bytes.subarray(at, end))
    else parts.push({ subject: bytes.subarray(at, end), signatures: [] })
    at = end
  }
  return parts
}

/** RFC 9580, 6.2. */
function armour(packets: Buffer): string {
  const lines = packets.toString('base64').replace(/.{1,64}/g, '$&\n')
  return `-----BEGIN PGP PUBLIC KEY BLOCK-----\n\n${lines}=${crc24(packets)}\n-----END PGP PUBLIC KEY BLOCK-----\n`
}

/** In base64. The RFC calls it optional, but GnuPG 2.2 needs it. */
function crc24(bytes: Buffer): string {
  let crc = 0xb704ce
  for (const byte of bytes) {
    crc ^= byte << 16
    for (let bit = 0; bit < 8; bit++) crc = crc & 0x800000 ? (crc << 1) ^ 0x1864cfb : crc << 1
  }
  return Buffer.from([crc >> 16, crc >> 8, crc]).toString('base64')
}
