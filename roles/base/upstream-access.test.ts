import { execFile } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { describe, expect, test } from 'vitest'
import { proxyPassword, startProxy } from '../../engine/connection/testing/http.ts'
import type { Json } from '../../engine/report/events.ts'
import { bytes } from '../../engine/resources/content.ts'
import { rootFile } from '../../engine/resources/file-part.ts'
import { usePrivateRoot } from '../../engine/resources/testing/private-root.ts'
import { assertListContract, runAsPredicted, runList } from '../../engine/resources/testing/run-list.ts'
import { needs } from '../../engine/testing/needs.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { containerd } from '../containerd/role.ts'
import { changesOnEmptyHost, resourcesOf, secretContentHash, viewOf } from '../testing/role-fixture.ts'
import { fileSet } from './file-set.ts'
import { accessFiles } from './upstream-access.ts'

const folder = useSharedFolder()

function loginWith(password: string) {
  writeFileSync(join(folder, 'password'), password, { mode: 0o600 })
  return { user: 'ana', passwordFile: join(folder, 'password') }
}

function filesFor(upstream: Record<string, Json>) {
  const view = viewOf({ host: 'cp', others: { upstream } })
  const files = accessFiles({ ...view, lab: { ...view.lab, source: 'upstream' } })
  return {
    files,
    textOf: (name: string) => String(bytes(files.find(({ path }) => path.endsWith(name))?.content ?? '')),
  }
}

const url = 'http://proxy.test:3128'
const exec = promisify(execFile)

test.runIf(needs('tinyproxy', '/usr/lib/apt/apt-helper'))('apt downloads through the proxy', async () => {
  const proxy = await startProxy((_, response) => response.end('a package'))
  const { textOf } = filesFor({ proxy: { url, ...loginWith(proxyPassword) } })
  // An inventory cannot name a proxy on loopback.
  writeFileSync(join(folder, 'apt.conf'), textOf('99andamio-proxy').replaceAll('proxy.test:3128', proxy.host))
  const args = ['-c', join(folder, 'apt.conf'), 'download-file', 'http://debian.test/a.deb', join(folder, 'a.deb')]
  await exec('/usr/lib/apt/apt-helper', args)
  expect(readFileSync(join(folder, 'a.deb'), 'utf8')).toBe('a package')
})

test('any password reaches a build unchanged, and only root can read it', async () => {
  const password = 'p@ss "$&`id`\'/#%'
  const { files, textOf } = filesFor({ proxy: { url, noProxy: ['.k8s.io'], ...loginWith(password) } })
  const { stdout } = await exec('sh', ['-c', `${textOf('.env')}echo "$HTTPS_PROXY $no_proxy"`])
  const [proxy = '', direct] = stdout.trim().split(' ')
  expect(decodeURIComponent(new URL(proxy).password)).toBe(password)
  expect(direct).toMatch(/,10\.55\.0\.15,\.k8s\.io$/)
  expect(textOf('99andamio-proxy')).toContain('Acquire::https::Proxy::pkgs.k8s.io "DIRECT";')
  expect(files.filter(({ path }) => textOf(path).includes('ana:')).map(({ mode }) => mode)).toEqual(['0600', '0600'])
})

test("a mirror's login goes to the mirror, and not to the registry", () => {
  const upstream = { registries: { 'docker.io': { mirror: 'https://cache.test/v2/hub', ...loginWith('token') } } }
  const { textOf } = filesFor(upstream)
  expect(JSON.parse(textOf('config.json'))).toEqual({ auths: { 'cache.test': { auth: btoa('ana:token') } } })
  expect(textOf('90-andamio.conf')).toContain('[[registry.mirror]]\nlocation = "cache.test/hub"\ninsecure = false')
  expect(
    changesOnEmptyHost(resourcesOf(containerd, { host: 'cp', others: { upstream } }), 'file-set registries'),
  ).toEqual({
    '/etc/containerd/certs.d/docker.io/hosts.toml': secretContentHash(`server = "https://registry-1.docker.io"

[host."https://cache.test/v2/hub"]
capabilities = ["pull", "resolve"]
override_path = true

[host."https://cache.test/v2/hub".header]
Authorization = "Basic ${btoa('ana:token')}"
`),
  })
})

test.each<[Record<string, Json>, RegExp]>([
  [{ proxy: url }, /expected \{ url/],
  [{ proxy: { url: 'http://ana:secret@proxy.test' } }, /^(?!.*secret).*passwordFile/],
  [{ proxy: { url: 'http://localhost:3128' } }, /loopback/],
  [{ proxy: { url, user: 'ana' } }, /both user and passwordFile/],
  [{ proxy: { url, caFile: '/dev/null' } }, /PEM/],
  [{ registries: { 'docker.io': { mirror: url, user: 'ana', passwordFile: '/token' } } }, /clear text/],
  [{ registries: { dockerhub: {} } }, /such as docker.io/],
  [{ registries: { 'docker.io': { miror: url } } }, /known here: mirror/],
])('refuses %j', (upstream, cause) => {
  const failure = expect.objectContaining({ cause: expect.stringMatching(cause) })
  expect(() => filesFor(upstream)).toThrow(expect.objectContaining({ failure }))
})

describe('a set of files', () => {
  const root = usePrivateRoot()
  const setOf = (names: readonly string[], reload?: string) =>
    fileSet(
      'demo',
      names.map(name => rootFile(`/etc/demo/${name}`, name)),
      reload,
    )
  const run = (script: string) => root().writer.run(script, { what: 'look' })

  test('removes those that are no longer declared, and no others', async () => {
    await assertListContract(root(), [setOf(['a', 'b'])])
    await run('touch /etc/demo/own; echo edited >/etc/demo/b')
    await runAsPredicted(root(), setOf(['b', 'c']))
    expect(await run('cd /etc/demo; echo * $(cat b)')).toBe('b c own b')
    await runAsPredicted(root(), setOf([]))
    expect(await run('ls /etc/demo; [ ! -e /etc/andamio ]')).toBe('own')
  })

  test('brings back a file that was there before, also after a failed removal', async () => {
    await run('mkdir -p /etc/demo; echo mine >/etc/demo/own')
    await runAsPredicted(root(), setOf(['own']))
    await runAsPredicted(root(), setOf(['own', 'a']))
    await expect(runList(root(), [setOf([], 'false')])).rejects.toThrow()
    await runAsPredicted(root(), setOf([]))
    expect(await run('cd /etc/demo; echo * $(cat own)')).toBe('own mine')
  })

  test('repeats a reload that has failed', async () => {
    await expect(runList(root(), [setOf(['a'], 'false')])).rejects.toThrow()
    await runAsPredicted(root(), setOf(['a'], 'echo again >/etc/reloaded'))
    expect(await run('cat /etc/reloaded')).toBe('again')
  })
})
