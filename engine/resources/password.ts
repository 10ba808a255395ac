import { createRequire } from 'node:module'
import { Secret, secretDigest } from '../shell/secret.ts'

/** The password of an account, which is compared with and stored as a hash in /etc/shadow. */
export interface Password {
  /** Stands for the password in reports. */
  digest(): string
  matches(stored: string): boolean
  hash(): Secret
}

/** Loaded on demand. Debian 11 and Ubuntu 20.04 and later accept bcrypt hashes. */
const bcrypt = (): typeof import('bcryptjs') => createRequire(import.meta.url)('bcryptjs')

/** Compared on this machine, with the stored salt, so that the password itself never reaches the host. */
export function plainPassword(password: Secret): Password {
  if (!(password instanceof Secret)) throw new TypeError('a password must be a Secret: use secretFile() or askSecret()')
  // A file that holds a password usually ends with a newline, which nobody can type at a prompt.
  const text = password.reveal().replace(/\r?\n$/, '')
  if (text === '' || Buffer.byteLength(text) > 72) throw new TypeError('a password must have 1 to 72 bytes')
  const compared = new Map<string, boolean>()
  return {
    digest: () => secretDigest(text),
    matches: stored => {
      // A hash of another kind, or one that would take minutes to compute, is replaced.
      if (!/^\$2[aby]\$(0[4-9]|1[0-4])\$/.test(stored)) return false
      if (!compared.has(stored)) compared.set(stored, bcrypt().compareSync(text, stored))
      return compared.get(stored) === true
    },
    hash: () => new Secret(bcrypt().hashSync(text, 10)),
  }
}

export function hashedPassword(given: Secret | string): Password {
  const hash = (given instanceof Secret ? given.reveal() : given).trim()
  if (!/^([!*]|\$\w+\$[^\s:]+)$/.test(hash)) throw new TypeError('passwordHash must be a crypt(5) hash, "!" or "*"')
  return {
    digest: () => secretDigest(hash),
    matches: stored => stored === hash,
    hash: () => new Secret(hash, { mixed: true }),
  }
}
