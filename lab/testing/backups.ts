import { existsSync } from 'node:fs'
import { mkdir, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { Encrypter } from 'age-encryption'
import { createKey, defaultKeyFile, readKey } from '../../kube/backup/key.ts'

/** Writes an age-encrypted file that passes for a backup, and creates its key if needed. */
export async function writeEncryptedFile(file: string, key: string = defaultKeyFile()): Promise<void> {
  if (!existsSync(key)) await createKey(key)
  const encrypter = new Encrypter()
  encrypter.addRecipient((await readKey(key)).recipient)
  await mkdir(dirname(file), { recursive: true })
  await writeFile(file, await encrypter.encrypt('a tar archive'))
}
