import { createHmac, randomBytes } from 'node:crypto'
import { inspect } from 'node:util'
import { placeholder, refusePlaceholders } from './placeholder.ts'

const mask = '***'
const revealed = new Set<string>()

/**
 * A value that is rendered as `***` everywhere: String, template, JSON, `util.inspect`, console. Only `reveal` returns
 * it; from then on `redact` masks it, because it may appear in the output of a tool.
 */
export class Secret {
  readonly #value: string
  /** Whether it consists of secrets that are revealed already, and of ordinary text, which must stay readable. */
  readonly #mixed: boolean

  constructor(value: string, { mixed = false }: { readonly mixed?: boolean } = {}) {
    if (!mixed) refusePlaceholders(value)
    this.#value = value
    this.#mixed = mixed
  }

  reveal(): string {
    if (!this.#mixed) revealed.add(this.#value)
    return this.#value
  }

  toString(): string {
    return placeholder(mask, 'a secret')
  }

  toJSON(): string {
    return this.toString()
  }

  [Symbol.toPrimitive](): string {
    return this.toString()
  }

  [inspect.custom](): string {
    return mask
  }
}

/** Values revealed so far in this process. For `redact` only. */
export function revealedSecrets(): ReadonlySet<string> {
  return revealed
}

let digestKey: Uint8Array = randomBytes(32)

/**
 * Makes digests comparable between two processes that share `key`: the one that writes a plan and the one that applies
 * it.
 */
export function useDigestKey(key: Uint8Array): void {
  digestKey = key
}

const keyId = (): string => createHmac('sha256', digestKey).update('id').digest('hex').slice(0, 8)

/**
 * Returns a digest that only shows whether two secret values are equal: `hmac-sha256:KEY:HEX`. Reports and plans may be
 * read by people who must not know the value, and a plain hash would let them test guesses.
 */
export const secretDigest = (value: string): string =>
  `hmac-sha256:${keyId()}:${createHmac('sha256', digestKey).update(value).digest('hex')}`

/** Returns the key ID in a digest of `secretDigest`; undefined for any other text. */
export const keyOfDigest = (text: string): string | undefined =>
  /^hmac-sha256:([\da-f]{8}):[\da-f]{64}$/.exec(text)?.[1]
