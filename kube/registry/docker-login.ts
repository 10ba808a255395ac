import { execFile } from 'node:child_process'
import { readFile } from 'node:fs/promises'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import * as z from 'zod'
import { Secret } from '../../engine/shell/secret.ts'

export interface RegistryLogin {
  readonly user: string
  readonly password: Secret
}

const config = z.object({
  auths: z.record(z.string(), z.object({ auth: z.string().optional() })).default({}),
  credHelpers: z.record(z.string(), z.string()).default({}),
  credsStore: z.string().optional(),
})

/** Docker stores the login for Docker Hub under the URL of the v1 API. */
export const dockerHub = 'https://index.docker.io/v1/'

/** The login that `docker login` or `podman login` has stored on this machine for a registry, if there is one. */
export async function findLogin(registry: string, env = process.env): Promise<RegistryLogin | undefined> {
  const files = [
    join(env.DOCKER_CONFIG ?? join(homedir(), '.docker'), 'config.json'),
    env.REGISTRY_AUTH_FILE ?? join(env.XDG_RUNTIME_DIR ?? join(homedir(), '.config'), 'containers/auth.json'),
  ]
  for (const file of files) {
    // Missing files and helpers without an entry are usual. The caller reports that a login is needed.
    const login = await readLogin(file, registry).catch(() => undefined)
    if (login) return login
  }
  return undefined
}

async function readLogin(file: string, registry: string): Promise<RegistryLogin | undefined> {
  const { auths, credHelpers, credsStore } = config.parse(JSON.parse(await readFile(file, 'utf8')))
  const server = registry === 'docker.io' ? dockerHub : registry
  const { auth } = auths[server] ?? auths[registry] ?? auths[`https://${registry}`] ?? {}
  if (auth) {
    const [user = '', ...password] = Buffer.from(auth, 'base64').toString().split(':')
    return { user, password: new Secret(password.join(':')) }
  }
  const helper = credHelpers[server] ?? credsStore
  return helper ? runCredentialHelper(helper, server) : undefined
}

const helperResponse = z.object({ Username: z.string().min(1), Secret: z.string().min(1) })

/** The protocol of github.com/docker/docker-credential-helpers. */
async function runCredentialHelper(helper: string, server: string): Promise<RegistryLogin> {
  const running = promisify(execFile)(`docker-credential-${helper}`, ['get'], { timeout: 60_000 })
  running.child.stdin?.on('error', () => undefined).end(server)
  const response = helperResponse.parse(JSON.parse((await running).stdout))
  return { user: response.Username, password: new Secret(response.Secret) }
}
