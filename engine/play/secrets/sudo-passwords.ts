import type { Secret } from '../../shell/secret.ts'
import { ageSecrets } from './age-secrets.ts'
import { askSecret, secretFile } from './operator-secrets.ts'

const passwords = new Map<string, Promise<Secret>>()

/** Reads a `sudoPassword` of the inventory, once for all hosts: `ask`, `FILE.age#NAME`, or a file. */
export function sudoPassword(source: string): Promise<Secret> {
  const password = passwords.get(source) ?? read(source)
  passwords.set(source, password)
  return password
}

async function read(source: string): Promise<Secret> {
  if (source === 'ask') return askSecret('Password for sudo')
  const [, file, name] = /^(.+\.age)#(.+)$/.exec(source) ?? []
  return file && name ? (await ageSecrets(file))(name) : secretFile(source)
}
