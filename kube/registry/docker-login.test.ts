import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { useFakePrograms } from '../images/testing/fake-programs.ts'
import { findLogin } from './docker-login.ts'

const program = useFakePrograms()

async function loginIn(config: object, registry: string): Promise<string | undefined> {
  const folder = writeFolder()
  await writeFile(join(folder, 'config.json'), JSON.stringify(config))
  const login = await findLogin(registry, { DOCKER_CONFIG: folder, HOME: folder })
  return login && `${login.user} ${login.password.reveal()}`
}

test('reads the login of that registry only', async () => {
  const config = { auths: { 'https://index.docker.io/v1/': { auth: btoa('ana:open:sesame') } } }
  expect(await loginIn(config, 'docker.io')).toBe('ana open:sesame')
  expect(await loginIn(config, 'ghcr.io')).toBeUndefined()
})

test.each([
  ['quay.io/team/web:1', 'web x'],
  ['quay.io/team/db@sha256:0a', 'team x'],
  ['quay.io/teams/web', 'all x'],
  ['quay.io', 'all x'],
  ['localhost:5000/team/web:1', 'local x'],
])('takes the most specific of the logins that Podman has for %s', async (name, login) => {
  // As in containers-auth.json(5).
  const users = { 'quay.io': 'all', 'quay.io/team': 'team', 'quay.io/team/web': 'web', 'localhost:5000/team': 'local' }
  const auths = Object.fromEntries(Object.entries(users).map(([key, user]) => [key, { auth: btoa(`${user}:x`) }]))
  expect(await loginIn({ auths }, name)).toBe(login)
})

test('an identity token is a password for Azure, and is named for other registries', async () => {
  const entry = { auth: btoa('ana:'), identitytoken: 'refresh' }
  const auths = { 'shop.azurecr.io': entry, 'quay.io': entry }
  expect(await loginIn({ auths }, 'shop.azurecr.io')).toBe('00000000-0000-0000-0000-000000000000 refresh')
  const failure = { code: 'registry-access', cause: expect.stringContaining('identity token') }
  await expect(loginIn({ auths }, 'quay.io')).rejects.toMatchObject({ failure })
})

test("asks Docker Desktop's credential helper", async () => {
  // As in docs.docker.com/reference/cli/docker/login, "Credential helper protocol".
  const script = `read -r server; [ "$1 $server" = 'get ghcr.io' ] && echo '{"Username":"david","Secret":"passw0rd1"}' && exit
echo credentials not found in native keychain; exit 1`
  program('docker-credential-desktop', script)
  const config = { auths: { 'ghcr.io': { auth: btoa('david:old') } }, credsStore: 'desktop' }
  expect(await loginIn(config, 'ghcr.io')).toBe('david passw0rd1')
  expect(await loginIn(config, 'quay.io')).toBeUndefined()
})

test.each([
  ['missing', 'docker-credential-missing is not installed'],
  ['pass', 'docker-credential-pass failed: pass not initialized'],
])('the error of the helper %s is reported', async (credsStore, cause) => {
  program('docker-credential-pass', 'echo pass not initialized; exit 1')
  await expect(loginIn({ credsStore }, 'ghcr.io')).rejects.toMatchObject({
    failure: { code: 'registry-access', cause },
  })
})

test.each(['snap/docker/current/.docker/config.json', '.config/containers/auth.json', 'run/containers/auth.json'])(
  'finds a login in %s',
  async file => {
    const HOME = writeFolder({ [file]: JSON.stringify({ auths: { 'docker.io': { auth: btoa('ana:sesame') } } }) })
    expect(await findLogin('docker.io', { HOME, XDG_RUNTIME_DIR: join(HOME, 'run') })).toMatchObject({ user: 'ana' })
  },
)

test.each([
  ['skaffold#3117', 'No stored credential for https://index.docker.io'],
  ['skaffold#659', 'The specified item could not be found in the keychain.'],
])('%s: a helper that has no login is not broken', async (_, output) => {
  program('docker-credential-desktop', `echo ${output}; exit 1`)
  expect(await loginIn({ credsStore: 'desktop' }, 'docker.io')).toBeUndefined()
})

test.each([
  ['for-win#808, an empty file', '', undefined],
  ['for-win#14950, a byte order mark', `\ufeff{"auths":{"docker.io":{"auth":"${btoa('ana:sesame')}"}}}\r\n`, 'ana'],
])('reads the settings of %s', async (_, text, user) => {
  const HOME = writeFolder({ '.docker/config.json': text })
  expect((await findLogin('docker.io', { HOME }))?.user).toBe(user)
})
