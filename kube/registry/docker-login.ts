import { execFile } from 'node:child_process'
import { readFile } from 'node:fs/promises'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import * as z from 'zod'
import { usageError } from '../../engine/errors.ts'
import { Secret } from '../../engine/shell/secret.ts'
import { decodeText } from '../../engine/state/text-file.ts'

export interface RegistryLogin {
  readonly user: string
  readonly password: Secret
}

const config = z.object({
  auths: z
    .record(z.string(), z.object({ auth: z.string().optional(), identitytoken: z.string().optional() }))
    .default({}),
  credHelpers: z.record(z.string(), z.string()).default({}),
  credsStore: z.string().optional(),
})

/** Docker stores the login for Docker Hub under the URL of the v1 API. */
export const dockerHub = 'https://index.docker.io/v1/'

/** Those of Docker, of its snap, and of containers-auth.json(5). */
const listLoginFiles = (env: NodeJS.ProcessEnv, home = env.HOME ?? homedir()): readonly string[] => [
  ...(env.DOCKER_CONFIG ? [env.DOCKER_CONFIG] : [join(home, '.docker'), join(home, 'snap/docker/current/.docker')]).map(
    folder => join(folder, 'config.json'),
  ),
  ...(env.REGISTRY_AUTH_FILE
    ? [env.REGISTRY_AUTH_FILE]
    : [env.XDG_RUNTIME_DIR ?? [], env.XDG_CONFIG_HOME || join(home, '.config')]
        .flat()
        .map(folder => join(folder, 'containers/auth.json'))),
]

/**
 * The login that `docker login` or `podman login` has stored on this machine for a registry or a fully qualified image
 * name, if there is one. Without one, it throws `registry-access` if a file or a credential helper that may have it is
 * broken.
 */
export async function findLogin(name: string, env = process.env): Promise<RegistryLogin | undefined> {
  const [registry = '', ...path] = name.split('/')
  // Podman also stores logins for a namespace or a repository. The longest one counts.
  const scopes = path
    .map((_, end) => [registry, ...path.slice(0, end + 1)].join('/').replace(/[:@][^/]*$/, ''))
    .reverse()
  let firstError: Error | undefined
  const server = registry === 'docker.io' ? dockerHub : registry
  for (const file of listLoginFiles(env)) {
    const fail = (cause: string, next: string): undefined => {
      const message = `The login for ${registry} cannot be read`
      firstError ??= usageError({ code: 'registry-access', message, place: file, cause, next })
    }
    // The message of a JSON error quotes the file, which has passwords.
    const found = await readConfig(file).catch(({ code = 'it is not valid JSON' }: NodeJS.ErrnoException) =>
      code === 'ENOENT' ? undefined : fail(code, 'Correct or delete the file, and log in again.'),
    )
    if (!found) continue
    const helper = found.credHelpers[server] ?? found.credHelpers[registry] ?? found.credsStore
    const fromHelper =
      helper &&
      (await runCredentialHelper(helper, server).catch(({ message }: Error) =>
        fail(message, `Repair that program. Or remove "${helper}" from the file, and log in again.`),
      ))
    const entries = [...scopes, server, registry, `https://${registry}`].map(key => found.auths[key])
    const login = fromHelper || entries.map(loginOf).find(Boolean)
    if (!login) continue
    if (login.user !== identityTokenUser) return login
    if (registry.endsWith('.azurecr.io')) return { ...login, user: azureTokenUser }
    fail('it is an identity token, which only Docker and Podman can use', 'Log in again with an access token.')
  }
  if (firstError) throw firstError
  return undefined
}

/** In place of a user, it marks the password as an OAuth refresh token. */
const identityTokenUser = '<token>'
/** Azure takes such a token as the password of this user. */
const azureTokenUser = '00000000-0000-0000-0000-000000000000'

function loginOf({ auth, identitytoken }: z.infer<typeof config>['auths'][string] = {}): RegistryLogin | undefined {
  if (identitytoken) return { user: identityTokenUser, password: new Secret(identitytoken) }
  if (!auth) return undefined
  const [user = '', ...password] = Buffer.from(auth, 'base64').toString().split(':')
  return { user, password: new Secret(password.join(':')) }
}

const readConfig = async (file: string): Promise<z.infer<typeof config>> =>
  config.parse(JSON.parse(decodeText(await readFile(file)).trim() || '{}'))

const helperResponse = z.object({ Username: z.string(), Secret: z.string() })

/** The protocol of github.com/docker/docker-credential-helpers. Undefined if the helper has no such login. */
async function runCredentialHelper(helper: string, server: string): Promise<RegistryLogin | undefined> {
  const program = `docker-credential-${helper}`
  const running = promisify(execFile)(program, ['get'], { timeout: 60_000 })
  running.child.stdin?.on('error', () => undefined).end(server)
  try {
    const { Username, Secret: password } = helperResponse.parse(JSON.parse((await running).stdout))
    return Username && password ? { user: Username, password: new Secret(password) } : undefined
  } catch (error) {
    // Only the output of a helper that has failed is free of passwords.
    const { code, stdout = '', stderr = '' } = error as { code?: string | number; stdout?: string; stderr?: string }
    if (/credentials not found|No stored credential|not be found in the keychain/.test(stdout)) return undefined
    const output = typeof code === 'number' ? `${stdout}${stderr}`.trim() : ''
    throw new Error(`${program} ${code === 'ENOENT' ? 'is not installed' : `failed: ${output || 'it gave no login'}`}`)
  }
}
