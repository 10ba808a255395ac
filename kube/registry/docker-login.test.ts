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
  const login = await findLogin(registry, { DOCKER_CONFIG: folder, XDG_RUNTIME_DIR: folder })
  return login && `${login.user} ${login.password.reveal()}`
}

test('reads the login of that registry only', async () => {
  const config = { auths: { 'https://index.docker.io/v1/': { auth: btoa('ana:open:sesame') } } }
  expect(await loginIn(config, 'docker.io')).toBe('ana open:sesame')
  expect(await loginIn(config, 'ghcr.io')).toBeUndefined()
})

test("asks Docker Desktop's credential helper", async () => {
  // As in docs.docker.com/reference/cli/docker/login, "Credential helper protocol".
  const script = `read -r server; [ "$1 $server" = 'get ghcr.io' ] && echo '{"Username":"david","Secret":"passw0rd1"}'`
  program('docker-credential-desktop', script)
  const config = { auths: { 'ghcr.io': {} }, credsStore: 'desktop' }
  expect(await loginIn(config, 'ghcr.io')).toBe('david passw0rd1')
  expect(await loginIn(config, 'quay.io')).toBeUndefined()
})
