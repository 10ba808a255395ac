import { mkdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { AndamioError, usageError } from '../../engine/errors.ts'
import { secretFile } from '../../engine/play/secrets/operator-secrets.ts'
import { Secret } from '../../engine/shell/secret.ts'
import { createFile } from '../../engine/state/atomic.ts'
import { configsFolder } from '../../engine/state/folders.ts'

/** An age identity. */
export interface BackupKey {
  readonly file: string
  readonly identity: Secret
  readonly recipient: string
}

/** One key for all labs, outside the folders that `down` removes. */
export const defaultKeyFile = (): string => join(configsFolder(), 'backup.key')

/** Writes a new key as `age-keygen` does. Never replaces a file. */
export async function createKey(file: string): Promise<void> {
  const { generateX25519Identity, identityToRecipient } = await import('age-encryption')
  const identity = await generateX25519Identity()
  const text = `# public key: ${await identityToRecipient(identity)}\n${identity}\n`
  await mkdir(dirname(file), { recursive: true, mode: 0o700 })
  createFile(file, text, 0o600)
}

/** Throws `secret-unreadable` or `backup-key-wrong`. */
export async function readKey(file: string): Promise<BackupKey> {
  const { identityToRecipient } = await import('age-encryption')
  try {
    const [identity = ''] = /^AGE-SECRET-KEY-\S+/m.exec(secretFile(file).reveal()) ?? []
    return { file, recipient: await identityToRecipient(identity), identity: new Secret(identity) }
  } catch (error) {
    // The library's message quotes the key. A file that is no text may be the backup itself.
    if (error instanceof AndamioError && error.failure.code !== 'file-encoding') throw error
    throw usageError({
      code: 'backup-key-wrong',
      message: `${file} is not an age key`,
      place: file,
      next: 'Use a file with a line AGE-SECRET-KEY-..., as age-keygen writes it.',
    })
  }
}
