import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeEach, expect, test } from 'vitest'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { packageSources, secretsIn, withoutLogins } from './package-sources.ts'

const home = useEmptyFolder()
beforeEach(async () => {
  await mkdir(join(home, '.config/pip'), { recursive: true })
})

test('takes where packages come from, and nothing else', async () => {
  await writeFile(
    join(home, '.config/pip/pip.conf'),
    '[global]\nindex-url = https://pip.example.org/simple\ntarget = /home/me\nextra-index-url =\n  https://a.example.org\n  https://b.example.org\n',
  )
  await writeFile(
    join(home, '.npmrc'),
    // biome-ignore lint/suspicious/noTemplateCurlyInString: npm's own placeholder.
    'registry=https://npm.example.org/\nprefix=/home/me\n//npm.example.org/:_authToken=${TOKEN}\n',
  )
  const environment = {
    TOKEN: 'letters-and-numbers',
    PIP_FIND_LINKS: '/opt/wheels',
    PIP_TRUSTED_HOST: 'pip.example.org',
    PIP_REQUIRE_VIRTUALENV: '1',
    npm_config_fetch_retries: '9',
    https_proxy: 'http://me:open-sesame@proxy.example.org:3128',
  }
  const { files, variables, secrets } = await packageSources(environment, home)
  const pip = files['pip.conf'] ?? ''
  expect(pip).toContain('index-url = https://pip.example.org/simple\n')
  expect(pip).toContain('extra-index-url = \n  https://a.example.org\n  https://b.example.org\n')
  expect(pip).toContain('trusted-host = pip.example.org\n')
  expect(pip).not.toMatch(/target|find-links|virtualenv/)
  expect(files.npmrc).toContain(
    'registry=https://npm.example.org/\n//npm.example.org/:_authToken=letters-and-numbers\n',
  )
  expect(files.npmrc).toContain('fetch-retries=9\n')
  expect(files.npmrc).not.toContain('prefix')
  expect(secrets).toEqual(expect.arrayContaining(['letters-and-numbers', 'open-sesame']))
  expect(JSON.stringify(variables)).not.toMatch(/letters-and-numbers|open-sesame/)
})

test('finds passwords in addresses, npm settings and logins of apt', () => {
  const text = `https://me:in-a-url@example.org/simple https://example.org:443/a@b
//npm.example.org/:_authToken=in-a-token
machine deb.example.org login me password in-a-login
http://me:short@example.org`
  expect(secretsIn(text)).toEqual(['in-a-url', 'in-a-token', 'in-a-login'])
})

test('without logins, the sources stay and every credential goes', async () => {
  await writeFile(
    join(home, '.npmrc'),
    '@lab:registry=https://npm.example.org/\n//npm.example.org/:_password=c2VzYW1l\n',
  )
  const environment = {
    PIP_INDEX_URL: 'https://token-as-user@pip.example.org/simple',
    PIP_PROXY: 'me:sesame@proxy.example.org:3128',
    http_proxy: 'me:pw@proxy.example.org:3128',
    https_proxy: 'http://me:p@ss@proxy.example.org:3128',
  }
  const { files, proxies } = withoutLogins(await packageSources(environment, home))
  expect(proxies).toMatchObject({ http_proxy: 'proxy.example.org:3128', https_proxy: 'http://proxy.example.org:3128' })
  expect(files['pip.conf']).toContain('index-url = https://pip.example.org/simple\n')
  expect(files['pip.conf']).toContain('proxy = proxy.example.org:3128\n')
  expect(files.npmrc).toContain('@lab:registry=https://npm.example.org/\n')
  expect(files.npmrc).not.toContain('_password')
})

test('reads the file that PIP_CONFIG_FILE names', async () => {
  const file = join(home, 'other.conf')
  await writeFile(file, '[global]\nindex-url = https://other.example.org/simple\n')
  const { files } = await packageSources({ PIP_CONFIG_FILE: file }, home)
  expect(files['pip.conf']).toContain('index-url = https://other.example.org/simple\n')
})
