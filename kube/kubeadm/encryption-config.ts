import { dirname } from 'node:path/posix'
import { stringify } from 'yaml'
import { Secret } from '../../engine/shell/secret.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { parseMapping } from './compare.ts'
import type { NodePaths } from './config.ts'

/** The provider that does not encrypt. It counts as a key, so key rotation also turns encryption on and off. */
export const identityProvider = 'identity'

export const keyName = (generation: number): string => `key${generation}`

/** A provider of the API server's EncryptionConfiguration: secretbox with one key, or `identityProvider`. */
export interface Key {
  readonly name: string
  /** 32 bytes in base64. */
  readonly secret?: Secret
}

const configOf = (providers: readonly object[]): string =>
  stringify({
    apiVersion: 'apiserver.config.k8s.io/v1',
    kind: 'EncryptionConfiguration',
    resources: [{ resources: ['secrets'], providers }],
  })

const providerOf = (name: string, secret: string | undefined): object =>
  name === identityProvider ? { identity: {} } : { secretbox: { keys: [{ name, secret }] } }

/** The first key encrypts; all of them decrypt. */
export const encryptionConfig = (keys: readonly Key[]): string =>
  configOf(keys.map(({ name, secret }) => providerOf(name, secret?.reveal())))

/** Undefined unless the text is exactly what `encryptionConfig` writes. */
export function parseKeys(text: string): readonly Key[] | undefined {
  type Config = { resources?: { providers?: { secretbox?: { keys?: { name: string; secret: string }[] } }[] }[] }
  const keys = (parseMapping(text) as Config | undefined)?.resources?.[0]?.providers?.map(({ secretbox }): Key => {
    const [key] = secretbox?.keys ?? []
    return key ? { name: key.name, secret: new Secret(String(key.secret)) } : { name: identityProvider }
  })
  return keys && encryptionConfig(keys).trim() === text.trim() ? keys : undefined
}

/** Matches the lines of the file that name a key, and none with a secret. */
export const keyNameLine = '^ *- (name: |identity:)'

export const parseKeyNames = (lines: string): readonly string[] =>
  [...lines.matchAll(/- (?:name: (\S+)|identity:)/g)].map(([, name = identityProvider]) => name)

/** Creates the file with one key, which is generated on the host. An existing file is never replaced. */
export function createEncryptionScript({ encryption: file }: NodePaths, name: string): string {
  const secret = name === identityProvider ? '' : `"$(head -c 32 /dev/urandom | base64)"`
  return sh`
if [ ! -s ${file} ]; then (
  umask 077; mkdir -p ${dirname(file)}
  printf ${configOf([providerOf(name, 'SECRET')]).replace('SECRET', '%s')} ${raw(secret)} >${file}.new
  sync ${file}.new; mv ${file}.new ${file}
) fi`
}
