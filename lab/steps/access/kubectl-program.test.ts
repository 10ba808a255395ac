import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, test, vi } from 'vitest'
import { serve } from '../../../engine/connection/testing/http.ts'
import { partialRun } from '../../../engine/play/testing/partial-run.ts'
import { present } from '../../../engine/resource/resource.ts'
import { needs } from '../../../engine/testing/needs.ts'
import { useEmptyFolder, writeFolder } from '../../../engine/testing/scratch.ts'
import { sha256Of } from '../../../kube/manifest/read/download.ts'
import { versions } from '../../../kube/versions.ts'
import { aptPaths } from '../../../mirror/apt.ts'
import { chooseKubectl, installKubectl } from './kubectl-program.ts'

const cache = useEmptyFolder()
beforeEach(() => {
  vi.stubEnv('XDG_CACHE_HOME', cache).stubEnv('ANDAMIO_DOWNLOADS', 'on')
  vi.spyOn(process.stderr, 'write').mockReturnValue(true)
})

/** The paths are those of kubernetes.io's "Install and Set Up kubectl". */
async function install(program: string, checksum = sha256Of(program)): Promise<string> {
  const server = await serve(({ url = '' }, response) => {
    const [match, suffix] = /^\/release\/v1\.36\.3\/bin\/\w+\/a\w+64\/kubectl(\.sha256)?$/.exec(url) ?? []
    response.writeHead(match ? 200 : 404).end(suffix ? checksum : program)
  })
  return readFileSync(await installKubectl('1.36.3', new AbortController().signal, server), 'utf8')
}

test('only a download with its checksum is kept, and then used again', async () => {
  await expect(install('altered', sha256Of('kubectl'))).rejects.toThrow('published checksum')
  await expect(install('<html>', '<html>')).rejects.toThrow('is not a checksum')
  expect([await install('kubectl'), await install('later')]).toEqual(['kubectl', 'kubectl'])
})

test('downloads can be turned off', async () => {
  vi.stubEnv('ANDAMIO_DOWNLOADS', 'off')
  await expect(install('kubectl')).rejects.toThrow('ANDAMIO_DOWNLOADS')
})

test.runIf(needs('dpkg-deb'))("the mirror's package needs no download", async () => {
  vi.stubEnv('ANDAMIO_DOWNLOADS', 'off')
  const { version } = versions.kubernetes
  const control = `Package: kubectl\nVersion: ${version}-1.1\nArchitecture: amd64\n`
  const tree = writeFolder({ 'DEBIAN/control': control, 'usr/bin/kubectl': 'packaged' })
  const packages = join(cache, 'andamio/mirror/apt/key', aptPaths.kubernetes, 'amd64')
  mkdirSync(packages, { recursive: true })
  execFileSync('dpkg-deb', ['--nocheck', '--build', tree, join(packages, `kubectl_${version}-1.1_amd64.deb`)], {
    stdio: 'pipe',
  })
  expect(readFileSync(await installKubectl(version, new AbortController().signal), 'utf8')).toBe('packaged')
})

/** The installed program answers as `kubectl version --client` does. */
function choose(installed: string) {
  writeFileSync(join(cache, 'kubectl'), `#!/bin/sh\necho Client Version: ${installed}\n`, { mode: 0o755 })
  vi.stubEnv('PATH', cache).stubEnv('ANDAMIO_DOWNLOADS', 'off')
  const reach = () => ({ readOn: async () => present('kubeadm\t1.36.3-1.1') })
  return chooseKubectl(partialRun({ reach, signal: new AbortController().signal }), 'cp')
}

test.each([
  ['v1.34.9', 'andamio/kubectl/1.36.3/kubectl'],
  ['v1.35.0', 'kubectl'],
  ['v1.37.1-eks', 'kubectl'],
  ['v1.38.0', 'andamio/kubectl/1.36.3/kubectl'],
  ['unknown', 'kubectl'],
])('with %s installed, a cluster of 1.36 gets %s', async (installed, path) => {
  await install('kubectl')
  expect(await choose(installed)).toEqual({ program: join(cache, path) })
})

test('an unsupported kubectl is used, with a warning, if there is no other', async () => {
  expect(await choose('v1.32.4')).toEqual({
    program: join(cache, 'kubectl'),
    problem: expect.stringContaining('1.32.4 does not support'),
  })
})
