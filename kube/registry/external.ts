import { statSync } from 'node:fs'
import { homedir } from 'node:os'
import { isAbsolute, join } from 'node:path'
import { createProxyAgent } from '../../engine/connection/proxy.ts'
import { usageError } from '../../engine/errors.ts'
import type { ApiTarget } from '../../engine/resource/probe.ts'
import { absent, present, unknown } from '../../engine/resource/resource.ts'
import { Secret } from '../../engine/shell/secret.ts'
import { readText } from '../../engine/state/text-file.ts'
import { RegistryClient } from './client.ts'
import type { RegistryLogin } from './docker-login.ts'
import { registryUrl } from './inspect.ts'
import { type RegistryReader, type RegistryWriter, retryingWriter } from './target.ts'

/** A registry other than the lab's, with the account for pushes. */
export interface ExternalRegistry {
  /** Host as in image names: `docker.io`, `registry.example.org:5000`. */
  readonly registry: string
  /** Path prefix of the images: `me`, a project, `project/repository`. May be empty if a user is set. */
  readonly account: string
  /** User for the login, if it is not the account: `AWS`, `org+robot`, `_json_key`. */
  readonly user?: string
  /** File with the password or access token only; absolute or in `~/`, readable only by its owner. */
  readonly passwordFile: string
  /** PEM file of the certificate authority, if this machine does not trust it already; otherwise empty. */
  readonly caFile: string
}

/** Repository names in the distribution specification. */
const repository = /^[a-z0-9]+((\.|_|__|-+)[a-z0-9]+)*(\/[a-z0-9]+((\.|_|__|-+)[a-z0-9]+)*)*$/
const host = /^([A-Za-z0-9.-]+|\[[0-9a-fA-F:]+\])(:\d+)?$/
/** RFC 7617: a user name must not contain a colon or control characters. */
const invalidUser = /[:\u0000-\u001f\u007f]/

/** Throws `registry-access` if nothing could be pushed with these settings. */
export function checkAccount({ registry, account, user = '' }: ExternalRegistry): void {
  const placeOf = (variable: string) => `vars: { images: { ${variable} } }`
  if (!host.test(registry))
    throw accessError(
      registry,
      placeOf('registry'),
      `${registry} is not a host name with an optional port; put any path in account`,
    )
  if (account === '' && user === '') throw accessError(registry, placeOf('account'), 'account is not set')
  if (account !== '' && !repository.test(account))
    throw accessError(
      registry,
      placeOf('account'),
      `${account} is not a valid image name prefix (lower-case letters and digits); if it is the login name, set user`,
    )
  if (invalidUser.test(user))
    throw accessError(registry, placeOf('user'), 'a user name cannot contain colons or control characters')
}

export interface Credentials {
  readonly login: RegistryLogin
  /** PEM; undefined for a public CA. */
  readonly ca: string | undefined
}

export const readRegistryCa = ({ registry, caFile }: ExternalRegistry): string | undefined =>
  caFile === '' ? undefined : readText(pathOf(registry, 'caFile', caFile), { hasComments: true })

/** Reads the account's login and the registry's CA. Throws `registry-access`. */
export function readRegistryCredentials(settings: ExternalRegistry): Credentials {
  const { registry, account, user, passwordFile } = settings
  return {
    login: { user: user || account, password: readPassword(registry, passwordFile) },
    ca: readRegistryCa(settings),
  }
}

export const externalRegistry = (settings: ExternalRegistry): ApiTarget<RegistryReader, RegistryWriter> =>
  registryTarget(settings.registry, () => readRegistryCredentials(settings))

export async function openClient(
  registry: string,
  { login, ca }: Credentials,
  mayWrite?: () => Promise<void>,
): Promise<RegistryClient> {
  const { hostname: name, port } = new URL(registryUrl(registry))
  const server = {
    address: name,
    name,
    port: Number(port || 443),
    ...(ca && { ca }),
    proxyAgent: await createProxyAgent(),
  }
  return new RegistryClient({ ...server, login: { ...login, onlyAfterChallenge: true } }, mayWrite)
}

/** Uses the account's password for reading, too, because the repository may be private. */
export function registryTarget(
  registry: string,
  readCredentials: () => Credentials,
): ApiTarget<RegistryReader, RegistryWriter> {
  return {
    name: registry,
    async open(lab) {
      const client = await openClient(registry, readCredentials(), lab.mayWrite)
      return present({
        reader: {
          digestOf: (repository, tag) =>
            client.digestOf(repository, tag).then(
              digest => (digest === undefined ? absent : present(digest)),
              (error: Error) => unknown(`${registry}: ${error.message}`),
            ),
        },
        writerFor: () => retryingWriter(client, lab.signal),
        roundTrips: () => client.roundTrips,
        close: async () => client.close(),
      })
    },
  }
}

/** Throws `registry-access` if the file does not exist, is empty, or is readable by others. */
function readPassword(registry: string, file: string): Secret {
  const path = pathOf(registry, 'passwordFile', file)
  try {
    if ((statSync(path).mode & 0o077) !== 0) throw new Error('others may read it: chmod 600 it')
    const password = readText(path).trim()
    if (password === '') throw new Error('it is empty')
    return new Secret(password)
  } catch (error) {
    throw accessError(registry, path, (error as Error).message)
  }
}

function pathOf(registry: string, variable: string, file: string): string {
  if (file.startsWith('~/')) return join(homedir(), file.slice(2))
  if (isAbsolute(file)) return file
  throw accessError(
    registry,
    `vars: { images: { ${variable} } }`,
    `${file === '' ? 'no file is set' : `${file} is relative`}`,
  )
}

const accessError = (registry: string, place: string, cause: string) =>
  usageError({
    code: 'registry-access',
    message: `Images cannot be pushed to ${registry}`,
    place,
    cause,
    next: 'Set account (or user, if the login differs) and passwordFile: the absolute path of a file with mode 0600 that contains the password or, better, an access token.',
  })
