import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, test, vi } from 'vitest'
import { serve } from '../../../engine/connection/testing/http.ts'
import { needs } from '../../../engine/testing/needs.ts'
import { useEmptyFolder, writeFolder } from '../../../engine/testing/scratch.ts'
import { sha256Of } from '../../../kube/manifest/read/download.ts'
import { versions } from '../../../kube/versions.ts'
import { aptPaths } from '../../../mirror/apt.ts'
import { installKubectl } from './kubectl-program.ts'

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
